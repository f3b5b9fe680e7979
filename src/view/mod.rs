//! Reads an app's instances, with their states and addresses, from the members' tags.

mod verdict;

pub use verdict::{Rank, Verdict};

use core::net::IpAddr;
use std::rc::Rc;

use crate::check::{AppState, Strain};
use crate::collections::sorted_set;
use crate::limits::ADDRESSES_PER_INSTANCE_MAX;
use crate::membership::{Absences, Knowledge, Member, Membership, State};
use crate::tags::Name;
use crate::time::Instant;

/// An app on one node, as its tags and its member state show it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Instance {
    pub node: Rc<str>,
    pub member: State,
    /// The state in the node's last `a.APP` tag.
    pub app: AppState,
    pub forced: bool,
    /// The state is unknown because the node cannot start a check.
    pub untried: bool,
    /// It is untried because the node's file no longer has the app (`agent/decisions/rollout.rs`).
    pub has_dropped: bool,
    /// `None` too if its node is not running.
    pub strain: Option<Strain>,
    /// The running node whose `m.NODE` tag puts this instance into maintenance.
    pub withdrawn_by: Option<Box<str>>,
    /// Its server has the turn for a release or a reboot.
    pub has_turn: bool,
    /// When the member entered its state.
    pub since: Instant,
    pub absences: Absences,
    /// See `safety/steadiness.rs`.
    pub last_failure: Option<u32>,
    /// The sorted addresses from `p.APP`, or else from `p`, or else the gossip address.
    pub addrs: Vec<IpAddr>,
    /// The one of several that a failed server seems to have left; see [`new_address`].
    pub old_address: Option<IpAddr>,
    /// Another server has a newer copy of the site. Set by the safety rules.
    pub is_behind: bool,
    /// Set by the safety rules, not read from its tags.
    pub fault: Option<Fault>,
    /// See [`Verdict::announced`].
    pub finding: Option<Verdict>,
    /// What its latest checks say, where its other tags hide that.
    pub latest: Option<Verdict>,
    /// Why the hold rule keeps it out after an absence. It is set after the choice, and only reports read it.
    pub hold: Option<Verdict>,
    /// What the verify rule has found, while the server is published and its node does not check it.
    pub probe: Probe,
    /// It has served without its picored, and the site needs it, so an answer publishes it again.
    pub may_return: bool,
}

/// Of several results for one node, the first in this order counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Probe {
    Answered,
    Pending,
    /// No address answered, or the app has nothing to probe.
    Failed,
}

/// What other nodes have found wrong with an instance that announces itself as up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The deadtime rule: neither its node nor its public endpoint answers.
    Silent,
    /// The outside rule: two observers cannot reach its public endpoint.
    Unreachable,
}

impl Instance {
    /// The instance of a member that has no tags for the app, but is still published at `addrs`.
    pub fn dropped_by(member: &Member, addrs: Vec<IpAddr>) -> Self {
        Self {
            node: member.name.clone(),
            member: member.state,
            app: AppState::Unknown,
            forced: false,
            untried: true,
            has_dropped: true,
            finding: None,
            latest: None,
            hold: None,
            probe: Probe::Failed,
            may_return: false,
            is_behind: false,
            strain: None,
            withdrawn_by: None,
            has_turn: false,
            since: member.since,
            absences: member.absences,
            last_failure: None,
            addrs,
            old_address: None,
            fault: None,
        }
    }

    /// Whether its node is alive or suspected, and the app is up and not in maintenance.
    pub fn is_up(&self) -> bool {
        self.member.is_running() && self.effective() == AppState::Up
    }

    /// Whether the app is neither down nor in maintenance, as far as its node has said.
    pub fn may_be_up(&self) -> bool {
        matches!(self.effective(), AppState::Up | AppState::Unknown)
    }

    /// Whether it is up, and other nodes have found no fault.
    pub fn is_good(&self) -> bool {
        self.is_up() && self.fault.is_none()
    }

    /// Whether the visitors of `other` can use this instance. Many have no IPv6.
    pub fn can_replace(&self, other: &Self) -> bool {
        self.addrs.iter().any(IpAddr::is_ipv4) || !other.addrs.iter().any(IpAddr::is_ipv4)
    }

    /// Whether the verify rule has taken its old address out of `addrs`.
    pub fn has_moved(&self) -> bool {
        self.old_address.is_some_and(|old| !self.addrs.contains(&old))
    }

    pub fn is_silent(&self) -> bool {
        self.fault == Some(Fault::Silent)
    }

    /// Whether an operator set maintenance, on its own node or on another one.
    pub fn in_maintenance(&self) -> bool {
        self.app == AppState::Maint || self.withdrawn_by.is_some()
    }

    /// It has not left and is not in maintenance, though it may be down.
    pub fn is_in_service(&self) -> bool {
        self.member != State::Left && !self.in_maintenance()
    }

    /// Its node is running, but has no check result yet.
    pub fn awaits_check(&self) -> bool {
        self.member.is_running() && self.app == AppState::Unknown && !self.untried
    }

    /// Returns the state, with maintenance taking precedence over the node's own tag.
    pub fn effective(&self) -> AppState {
        if self.in_maintenance() { AppState::Maint } else { self.app }
    }

    /// Whether only a probe can tell if it serves: its node failed or cannot start a check, while the app was neither
    /// down nor in maintenance.
    pub fn may_still_serve(&self) -> bool {
        (self.member == State::Dead || (self.member.is_running() && self.untried)) && self.may_be_up()
    }
}

/// The instances of `app` among `members`, sorted by node. Members without an `a.APP` tag have none.
pub fn instances<'a>(app: &str, members: impl Iterator<Item = &'a Member>) -> Vec<Instance> {
    instances_with(app, members, &|_| None)
}

/// Like [`instances`], but `untagged` may supply one for a member without the tag.
pub fn instances_with<'a>(
    app: &str,
    members: impl Iterator<Item = &'a Member>,
    untagged: &dyn Fn(&Member) -> Option<Instance>,
) -> Vec<Instance> {
    let (mut found, mut withdrawn) = (Vec::with_capacity(members.size_hint().0), Vec::new());
    for member in members {
        found.extend(instance(app, member).or_else(|| untagged(member)));
        if member.state.is_running() {
            withdrawn.extend(withdrawn_by(app, member));
        }
    }
    // The sort is stable, so the first member that withdraws a node is the one reported.
    withdrawn.sort_by_key(|(node, _)| *node);
    for instance in &mut found {
        let at = withdrawn.partition_point(|(node, _)| **node < *instance.node);
        let by = withdrawn.get(at).filter(|(node, _)| **node == *instance.node);
        instance.withdrawn_by = by.map(|(_, by)| (*by).into());
    }
    found.sort_by(|a, b| a.node.cmp(&b.node));
    found
}

/// Returns the nodes where `member`'s `m.NODE` tags put `app` into maintenance. Each is paired with
/// `member`'s name.
fn withdrawn_by<'a>(app: &'a str, member: &'a Member) -> impl Iterator<Item = (&'a str, &'a str)> {
    let covering = member.tags().each(Name::Maint).filter(move |(_, value)| lists_app(value, app));
    covering.map(|(node, _)| (node, &*member.name))
}

/// Whether the value of an `m.NODE` tag covers `app`.
pub fn lists_app(value: &str, app: &str) -> bool {
    value.split(',').map(str::trim).any(|name| name == "*" || name == app)
}

/// `member`'s instance of `app`, if its tags show one or have not arrived.
pub fn instance(app: &str, member: &Member) -> Option<Instance> {
    let tags = member.tags();
    let assumed = (member.knowledge() == Knowledge::Partial).then_some(AppState::Unknown.as_str());
    let state = tags.get(Name::App(app)).or(assumed)?;
    // A state from a later version counts as unknown, so it neither adds nor removes an address.
    let (announced, forced) = parse_state(state).unwrap_or((AppState::Unknown, state.ends_with('!')));
    // The tags of a running member that is known only from the state file may be stale.
    let app_state = if member.state.is_running() && !member.heard { AppState::Unknown } else { announced };
    let addrs = tags.get(Name::PublishApp(app)).map(parse_addresses).filter(|addrs| !addrs.is_empty());
    let strain = tags.get(Name::Strain(app)).filter(|_| member.state.is_running() && member.heard);
    let addrs = addrs.unwrap_or_else(|| published_by(member));
    let gossip = member.addr.ip().to_canonical();
    let has_moved = member.state == State::Dead
        && addrs.len() > 1
        && new_address(member).is_some()
        && addrs.contains(&gossip);
    let finding = Verdict::announced(tags, app);
    Some(Instance {
        node: member.name.clone(),
        member: member.state,
        app: app_state,
        forced,
        has_turn: tags.has(Name::Until),
        untried: state == UNTRIED && member.heard,
        has_dropped: false,
        strain: strain.and_then(Strain::parse),
        withdrawn_by: None,
        since: member.since,
        absences: member.absences,
        last_failure: tags.get(Name::LastFailure(app)).and_then(|number| number.parse().ok()),
        addrs,
        old_address: has_moved.then_some(gossip),
        finding,
        latest: tags.get(Name::Latest(app)).and_then(Verdict::parse),
        hold: None,
        probe: Probe::Failed,
        may_return: false,
        is_behind: false,
        fault: None,
    })
}

/// The address from which a member connects, while it does not answer at its own. A private source of a public member
/// is only a proxy on the way.
pub fn new_address(member: &Member) -> Option<IpAddr> {
    let (new, old) = (member.seen_at?, member.addr.ip().to_canonical());
    let is_alike = new.is_ipv4() == old.is_ipv4() && is_private(new) == is_private(old);
    is_alike.then_some(new)
}

/// Returns a node's default addresses: `p`, or else its gossip address.
pub fn published_by(member: &Member) -> Vec<IpAddr> {
    let tagged = member.tags().get(Name::Publish).map(parse_addresses).filter(|addrs| !addrs.is_empty());
    tagged.unwrap_or_else(|| vec![member.addr.ip().to_canonical()])
}

/// The value of `p` that withholds a private gossip address. A node announces it if it has no `publish`
/// setting and public addresses are published. Older versions ignore it because it is not an address.
pub const UNSET: &str = "unset";

/// Returns the instances without a `publish` setting whose private address would be mixed with public ones, where
/// clients could not reach it. If all addresses are private, that is taken as intended.
pub fn unset<'a>(
    app: &str,
    instances: &'a [Instance],
    membership: &Membership,
    is_published: impl Fn(&Instance) -> bool,
) -> Vec<&'a Instance> {
    let present = instances.iter().filter(|it| it.member != State::Left);
    let any_is_public = present.clone().any(|it| has_public(&it.addrs));
    let is_unset = |instance: &Instance| {
        let Some(tags) = membership.member(&instance.node).map(Member::tags) else { return false };
        // Older versions do not announce `UNSET`, so their address stays if it is already published.
        !tags.has(Name::PublishApp(app))
            && tags.get(Name::Publish).map_or(!is_published(instance), |value| value == UNSET)
    };
    present.filter(|it| any_is_public && !has_public(&it.addrs) && is_unset(it)).collect()
}

pub fn has_public(addrs: &[IpAddr]) -> bool {
    !addrs.iter().all(|addr| is_private(*addr))
}

/// The value of `a.APP` while a check cannot be started. Older versions read it as `unknown`.
pub const UNTRIED: &str = "untried";

/// Parses an `a.APP` tag into the state and whether it is forced. Returns `None` for an unrecognized state.
pub fn parse_state(value: &str) -> Option<(AppState, bool)> {
    if value == UNTRIED {
        return Some((AppState::Unknown, false));
    }
    let state = AppState::parse(value.strip_suffix('!').unwrap_or(value))?;
    Some((state, value.ends_with('!')))
}

/// Whether the address is unreachable from the internet.
pub fn is_private(ip: IpAddr) -> bool {
    match ip.to_canonical() {
        IpAddr::V4(ip) => {
            let shared = ip.octets()[0] == 100 && ip.octets()[1] & 0xC0 == 64; // RFC 6598
            ip.is_private() || ip.is_loopback() || ip.is_link_local() || shared
        }
        IpAddr::V6(ip) => ip.is_loopback() || ip.is_unique_local() || ip.is_unicast_link_local(),
    }
}

/// Parses comma-separated addresses and skips invalid ones.
fn parse_addresses(value: &str) -> Vec<IpAddr> {
    let parsed = value.split(',').filter_map(|part| part.trim().parse::<IpAddr>().ok());
    sorted_set(parsed.map(|addr| addr.to_canonical()).take(ADDRESSES_PER_INSTANCE_MAX).collect())
}

/// Returns the value of a `p` or `p.APP` tag, or `None` if the default makes it redundant. Private addresses
/// are always announced, to show that they are intended (see [`unset`]).
pub fn publish_tag(publish: &[IpAddr], default: &[IpAddr]) -> Option<String> {
    let publish = sorted_set(publish.to_vec());
    let is_explicit = publish.iter().any(|addr| is_private(*addr) && !addr.is_loopback());
    if publish.is_empty() || (!is_explicit && publish == sorted_set(default.to_vec())) {
        return None;
    }
    Some(publish.iter().map(IpAddr::to_string).collect::<Vec<_>>().join(","))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::serf;

    fn member() -> Member {
        Member::new("fra1", "[::ffff:192.0.2.1]:7946".parse().expect("an address"), Instant::ZERO)
    }

    fn with(tags: &[(&str, &str)]) -> Option<Instance> {
        let mut member = member();
        member.meta = serf::encode_tags(tags.iter().copied()).into();
        instance("web", &member)
    }

    fn addrs(tags: &[(&str, &str)]) -> Vec<String> {
        with(tags).expect("an instance").addrs.iter().map(IpAddr::to_string).collect()
    }

    #[test]
    fn a_member_without_the_app_s_tag_has_no_instance() {
        assert_eq!(with(&[("a.webmail", "up"), ("web", "up"), ("p", "192.0.2.5")]), None);
        assert_eq!(instances("web", [member()].iter()), []);
    }

    fn tagged(name: &str, tags: &[(&str, &str)]) -> Member {
        let mut member = Member::new(name, "192.0.2.1:7946".parse().expect("an address"), Instant::ZERO);
        member.meta = serf::encode_tags(tags.iter().copied()).into();
        member
    }

    #[test]
    fn only_a_running_member_can_put_another_node_into_maintenance() {
        let fra = tagged("fra1", &[("a.web", "up"), ("a.db", "up")]);
        let mut par = tagged("par1", &[("a.web", "up"), ("m.fra1", "db, web")]);
        let by = |app: &str, par: &Member| {
            let found = instances(app, [&fra, par].into_iter());
            (found[0].withdrawn_by.clone(), found[0].is_good())
        };
        assert_eq!(by("web", &par), (Some("par1".into()), false));
        par.state = State::Suspect;
        assert_eq!(by("db", &par), (Some("par1".into()), false));
        assert!(instances("web", [&fra, &par].into_iter())[1].is_good(), "it does not withdraw itself");
        for (gone, tags) in [(State::Dead, "*"), (State::Left, "*"), (State::Alive, "webmail")] {
            par = tagged("par1", &[("m.fra1", tags)]);
            par.state = gone;
            assert_eq!(by("web", &par), (None, true), "{gone:?} {tags}");
        }
        let all = tagged("par1", &[("m.fra1", "*")]);
        assert_eq!(by("db", &all), (Some("par1".into()), false));
    }

    #[test]
    fn a_restored_member_has_no_check_result() {
        let mut fra = tagged("fra1", &[("a.web", "up")]);
        fra.heard = false;
        assert_eq!(instances("web", [&fra].into_iter())[0].app, AppState::Unknown);
        fra.state = State::Dead;
        assert_eq!(instances("web", [&fra].into_iter())[0].app, AppState::Up, "its last tag counts");
    }

    #[test]
    fn the_state_and_the_forced_flag_are_parsed() {
        for (value, state, forced) in [
            ("up", AppState::Up, false),
            ("down!", AppState::Down, true),
            ("maint", AppState::Maint, false),
            ("unknown", AppState::Unknown, false),
            ("sideways", AppState::Unknown, false),
            ("", AppState::Unknown, false),
        ] {
            let found = with(&[("a.web", value)]).expect("an instance");
            assert_eq!((found.app, found.forced), (state, forced), "{value}");
        }
    }

    #[test]
    fn addresses_come_from_the_app_tag_then_the_node_tag_then_the_gossip_address() {
        let (app, p, p_app) =
            (("a.web", "up"), ("p", "192.0.2.9,2001:db8::1,192.0.2.8"), ("p.web", "192.0.2.7"));
        assert_eq!(addrs(&[p_app, p, app]), ["192.0.2.7"]);
        assert_eq!(addrs(&[app, p, ("p.other", "192.0.2.6")]), ["192.0.2.8", "192.0.2.9", "2001:db8::1"]);
        assert_eq!(addrs(&[app]), ["192.0.2.1"]);
        assert_eq!(addrs(&[app, ("p.web", "nonsense")]), ["192.0.2.1"]);
    }

    #[test]
    fn a_node_publishes_its_tagged_addresses_or_else_its_gossip_address() {
        let mut node = member();
        assert_eq!(published_by(&node), [node.addr.ip().to_canonical()]);
        node.meta = serf::encode_tags([("p", "2001:db8::1,192.0.2.9")].into_iter()).into();
        let addrs: Vec<String> = published_by(&node).iter().map(IpAddr::to_string).collect();
        assert_eq!(addrs, ["192.0.2.9", "2001:db8::1"]);
    }

    #[test]
    fn the_number_of_addresses_per_instance_is_limited() {
        let many: Vec<String> = (0..30).map(|n| format!("192.0.2.{n}")).collect();
        assert_eq!(addrs(&[("a.web", "up"), ("p", &many.join(","))]).len(), ADDRESSES_PER_INSTANCE_MAX);
    }

    #[test]
    fn a_publish_tag_is_written_only_when_needed_and_round_trips() {
        let ip = |s: &str| s.parse::<IpAddr>().expect("an address");
        let gossip = [ip("192.0.2.1")];
        assert_eq!(publish_tag(&[], &gossip), None);
        assert_eq!(publish_tag(&gossip, &gossip), None);
        let tag = publish_tag(&[ip("2001:db8::1"), ip("192.0.2.2")], &gossip).expect("a tag");
        assert_eq!(tag, "192.0.2.2,2001:db8::1");
        assert_eq!(addrs(&[("a.web", "up"), ("p", &tag)]), ["192.0.2.2", "2001:db8::1"]);
    }
}
