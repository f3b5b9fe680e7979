//! Builds the tags that this node announces.

use core::net::IpAddr;

use crate::agent::inputs::admission::Admission;
use crate::agent::operator::overrides::{Override, Overrides};
use crate::agent::outputs::{fingerprint, turn_tag};
use crate::agent::{AppConfig, Identity, OwnApp, VERSION};
use crate::check::AppState;
use crate::delivery::inputs::tag::jobs_of;
use crate::delivery::{self, Delivery};
use crate::encoding::hash::gist;
use crate::limits::{LONG_TAGS_COUNT_MAX, LONG_TAGS_MAX, LONG_TAGS_NODES_MAX, META_MAX, REASON_MAX};
use crate::membership::{Member, State};
use crate::safety::copies::CopyState;
use crate::safety::ranking::tags::SelfReport;
use crate::safety::{Address, outside};
use crate::tags::{Announcement, Entry, Name, encode, from_text, node_in_maint, size};
use crate::text::{printable, shortened};
use crate::time::Instant;
use crate::view;

/// The most bytes that the encoding adds for one more tag.
const TAG_OVERHEAD: usize = 8;
const LOST_ADDRESS: &str = "it has lost its address; correct that in its file, and install it";

/// All that this node has to announce, in the order in which it gets room.
pub struct OwnTags {
    /// The operator's tags come last, and the maintenance of other nodes before them.
    needed: Vec<Entry>,
    hints: Vec<Entry>,
    /// They share the room that is left.
    causes: Vec<Entry>,
    fingerprint: String,
}

/// The tags as they go over the wire.
pub struct Encoded {
    pub meta: Vec<u8>,
    /// Empty if `meta` announces no long tags.
    pub long: Vec<u8>,
    /// Who does not get the needed tags, for the operator.
    pub problem: Option<String>,
}

/// Collects this node's tags. If `withdrawn` is set, all its apps appear in maintenance. So do the `retired` members.
pub fn own(
    identity: &Identity,
    apps: &[OwnApp],
    delivery: &Delivery,
    overrides: &Overrides,
    retired: &[&str],
    withdrawn: bool,
) -> OwnTags {
    let node = identity.in_tags();
    let mut tags = node.own();
    tags.reserve_exact(2 * apps.len() + 4);
    for own in apps.iter().filter(|own| own.app.has_instance()) {
        let state = if withdrawn { AppState::Maint } else { own.state() };
        let mark = if own.app.is_forced() && !withdrawn { "!" } else { "" };
        let word =
            if own.app.is_untried() && state == AppState::Unknown { view::UNTRIED } else { state.as_str() };
        let word = if state != AppState::Maint && identity.has_lost_all(own) {
            AppState::Down.as_str()
        } else {
            word
        };
        let remaining = identity.lost_by(own).map(|_| identity.remaining_for(own)).unwrap_or_default();
        let publish = if remaining.is_empty() { &own.publish } else { &remaining };
        node.add_app(&mut tags, own.name(), &format!("{word}{mark}"), publish);
    }
    for own in apps {
        tags.extend(own.observer.tag().map(|value| Name::Observer(own.name()).with(&value)));
    }
    tags.extend(delivery.tags());
    tags.extend(turn_tag::entry(apps, overrides));
    tags.extend(overrides.tags());
    tags.retain(|(name, _)| node_in_maint(name).is_none_or(|node| !retired.contains(&node)));
    tags.extend(retired.iter().map(|node| Name::Maint(node).with("*")));
    tags.extend(node.of_operator());
    // Peers never add an unintended private address (`view::lacks_publish`). This tag also lets them remove one that is already
    // published. If the tag does not fit, the address stays.
    let is_public = |address: &Address| !view::is_private(address.addr);
    let sees_public = |own: &OwnApp| own.published(delivery).is_some_and(|set| set.iter().any(is_public));
    let gossip = identity.advertise.ip();
    let mut hints =
        Vec::from_iter((identity.admission == Admission::Awaited).then(|| Name::Newcomer.with("1")));
    if identity.publish.is_empty() && view::is_private(gossip) && apps.iter().any(sees_public) {
        hints.push(Name::Publish.with(view::UNSET));
    }
    for own in apps.iter().filter(|own| own.has_role()) {
        hints.extend(own.role.term.map(|term| Name::Writer(own.name()).with(&term.to_string())));
        hints.push(own.role.position().entry(own.name()));
    }
    add_copies(&mut hints, identity.release, apps);
    for own in apps.iter().filter(|own| own.policy.backup.is_some() && own.app.has_instance()) {
        let number = own.last_failure.number().to_string();
        hints.push(Name::LastFailure(own.name()).with(&number));
        hints.extend(own.data_copy.is_failing().then(|| Name::CopyFailure(own.name()).with("?")));
        hints.extend(own.standby.lacks_proof().then(|| Name::Writable(own.name()).with("1")));
        hints.extend(
            turn_tag::kept_place(own, overrides).filter(|_| !withdrawn).map(|place| place.entry(own.name())),
        );
    }
    for own in apps.iter().filter(|_| !withdrawn) {
        let report = if identity.has_lost_all(own) { SelfReport::without_address() } else { own.report() };
        report.write(own.name(), &mut hints);
    }
    // A failure is announced even if its words find no room.
    let retests = || delivery.failed_retests().map(|(name, words)| (Name::Retest(name).to_string(), words));
    retests().for_each(|(name, _)| hints.push((name, "?".into())));
    for own in apps {
        if let Some(expiry) = own.app.certificate().filter(|expiry| expiry.is_near) {
            hints.push(Name::Certificate(own.name()).with(&expiry.at.to_string()));
        }
    }
    if let Some(handler) = delivery.closed_door() {
        hints.push(Name::Door.with(handler));
    }
    if let Some(hash) = retests().map(|(_, words)| gist(words)).reduce(u32::wrapping_add) {
        hints.push(Name::RetestHash.with(&format!("{hash:x}")));
    }
    if apps.iter().any(|own| own.app.has_instance()) {
        hints.push(Name::Start.with(&format!("{:x}", identity.start)));
    }
    let ends = apps.iter().filter_map(|own| overrides.of_own(own.name()));
    if let Some(end) = ends.filter(|entry| entry.state == AppState::Maint).filter_map(Override::end).min() {
        hints.push(Name::MaintEnd.with(&end.to_string()));
    }
    let failing_copies = apps.iter().filter(|own| own.data_copy.is_failing());
    let causes = apps.iter().filter(|own| own.app.has_instance() && !withdrawn);
    let causes: Vec<_> = causes
        .filter_map(|own| Some((Name::Why(own.name()).to_string(), identity.cause(own, overrides)?)))
        .chain(overrides.list().filter_map(reason))
        .chain(retired.iter().map(|node| (Name::MaintWhy(node).to_string(), "retired; run scripts/deploy")))
        .chain(retests())
        .chain(failing_copies.map(|own| (Name::CopyFailure(own.name()).to_string(), &*own.data_copy.cause)))
        .chain(delivery.failed_audits().map(|(name, fault)| (Name::DnsDiffers(name).to_string(), fault)))
        .chain(delivery.unmanaged_records().map(|(name, text)| (Name::Unmanaged(name).to_string(), text)))
        .chain(
            apps.iter()
                .filter_map(|own| Some((Name::FailingName(own.name()).to_string(), own.failing_name()?))),
        )
        .map(|(name, cause)| (name, from_text(cause)))
        .collect();
    OwnTags { needed: tags, hints, causes, fingerprint: fingerprint::tag(apps, delivery) }
}

fn add_copies(hints: &mut Vec<Entry>, release: u64, apps: &[OwnApp]) {
    if release > 0 {
        hints.push(Name::Release.with(&release.to_string()));
    }
    for own in apps {
        if let Some(content) = own.copy.content {
            hints.push(Name::Content(own.name()).with(&content.to_string()));
        }
        if own.copy_state() != CopyState::Current {
            hints.push(Name::Copy(own.name()).with(own.copy_state().as_str()));
        }
    }
}

impl OwnTags {
    pub fn add_hints(&mut self, hints: Vec<Entry>) {
        self.hints.extend(hints);
    }

    /// `peers` are the other members. In a large cluster, explanations are not worth long tags, and are cut instead.
    pub fn encode(&self, peers: &[&Member]) -> Encoded {
        let long = self.fit(self.needed.clone(), LONG_TAGS_MAX);
        let alone = |meta| Encoded { meta, long: Vec::new(), problem: None };
        if long.len() <= META_MAX {
            return alone(long);
        }
        let is_large = peers.len() >= LONG_TAGS_NODES_MAX;
        let announcing = || [&self.needed[..], &[Announcement::entry(&long, false)]].concat();
        let fits = size(&self.needed) <= META_MAX;
        if fits && !is_large && size(&announcing()) <= META_MAX {
            return Encoded { meta: self.fit(announcing(), META_MAX), long, problem: None };
        }
        // One that has left may return when this node cannot be reached, so the excerpt is for it too.
        let old: Vec<&Member> = peers.iter().copied().filter(|it| it.tags().predate_long_tags()).collect();
        let present = old.iter().find(|member| member.state != State::Left);
        if fits && (is_large || present.is_some()) {
            return alone(self.fit(self.needed.clone(), META_MAX));
        }
        let problem = match present {
            _ if size(&self.needed) > LONG_TAGS_MAX => Some(format!(
                "this node's tags exceed {LONG_TAGS_MAX} bytes, so the maintenance that was set here last has no \
                 effect; end it, and set it on another node"
            )),
            Some(member) => Some(format!(
                "this node's apps, handlers and tags need more than {META_MAX} bytes of gossip metadata, and {} runs \
                 an old version that sees only a part of them; upgrade picored there",
                printable(&member.name)
            )),
            None => None,
        };
        Encoded { meta: self.excerpt(&long, &old, peers.is_empty()), long, problem }
    }

    /// The metadata beside long tags that are needed. It says nothing about apps, so that it does not grow with them,
    /// unless there are `old` members. They would remove this node from any app that they miss here. A node that
    /// `knows_nobody` may be about to meet some.
    fn excerpt(&self, long: &[u8], old: &[&Member], knows_nobody: bool) -> Vec<u8> {
        let knows_app = |app: &str| {
            old.iter().any(|it| it.tags().has(Name::App(app)) || jobs_of(it).any(|(_, its)| its == app))
        };
        let rank = |name: &str| match Name::parse(name) {
            Some(Name::Cluster | Name::Version | Name::Publish) => Some(0),
            Some(Name::App(app) | Name::PublishApp(app)) if knows_app(app) => Some(1),
            Some(name @ (Name::Handler(_) | Name::Observer(_))) => {
                old.iter().any(|it| it.tags().has(name)).then_some(2)
            }
            Some(Name::Maint(_) | Name::Claim | Name::Until) => Some(3),
            None => Some(4),
            Some(Name::Start | Name::MaintEnd | Name::Run) => Some(5),
            Some(Name::App(_) | Name::PublishApp(_)) if knows_nobody || !old.is_empty() => Some(6),
            Some(_) => None,
        };
        let mut ranks: [Vec<Entry>; 7] = Default::default();
        for entry in self.needed.iter().chain(&self.hints) {
            rank(&entry.0).into_iter().for_each(|rank: usize| ranks[rank].push(entry.clone()));
        }
        let mut tags = vec![Announcement::entry(long, true)];
        ranks.into_iter().flatten().for_each(|entry| push_if_fits(&mut tags, entry, META_MAX));
        // Without its addresses, an app would be published at the node's.
        let kept = tags.clone();
        for (name, _) in self.needed.iter().filter(|entry| !kept.contains(entry)) {
            if let Some(app) = name.strip_prefix("p.") {
                tags.retain(|(name, _)| Name::parse(name) != Some(Name::App(app)));
            }
        }
        encode(&tags)
    }

    /// Encodes `tags`, and as much of the rest as fits into `max` bytes.
    fn fit(&self, mut tags: Vec<Entry>, max: usize) -> Vec<u8> {
        while size(&tags) > max || tags.len() > LONG_TAGS_COUNT_MAX {
            tags.pop();
        }
        tags.reserve_exact(self.hints.len() + self.causes.len() + 1);
        self.hints.iter().for_each(|hint| push_if_fits(&mut tags, hint.clone(), max));
        let room = (max - size(&tags)) / self.causes.len().max(1);
        for (key, cause) in &self.causes {
            let cause = shortened(cause, room.saturating_sub(key.len() + TAG_OVERHEAD).min(REASON_MAX));
            if !cause.is_empty() {
                tags.retain(|(name, _)| name != key);
                push_if_fits(&mut tags, (key.clone(), cause.into()), max);
            }
        }
        if !self.fingerprint.is_empty() {
            push_if_fits(&mut tags, Name::Fingerprint.with(&self.fingerprint), max);
        }
        encode(&tags)
    }
}

/// The tag's name and the reason, if `entry` is the maintenance of another node.
fn reason(entry: &Override) -> Option<(String, &str)> {
    Some((Name::MaintWhy(entry.node.as_ref()?).to_string(), &*entry.reason)).filter(|(_, it)| !it.is_empty())
}

fn push_if_fits(tags: &mut Vec<Entry>, tag: Entry, max: usize) {
    tags.push(tag);
    if size(tags) > max || tags.len() > LONG_TAGS_COUNT_MAX {
        tags.pop();
    }
}

/// Returns the tags that must always fit, with the longest values that apps and handlers can produce.
pub fn longest(node: &Node<'_>, apps: &[AppConfig], handlers: &[delivery::Config]) -> Vec<Entry> {
    let mut tags = node.own();
    for app in apps.iter().filter(|app| app.check.is_served()) {
        node.add_app(&mut tags, &app.check.name, "unknown!", &app.publish);
    }
    let observed = apps.iter().filter(|app| app.policy.outside.is_some());
    tags.extend(observed.map(|app| Name::Observer(&app.check.name).with(&outside::longest_tag())));
    tags.extend(Delivery::tags_max(handlers));
    tags.extend(node.of_operator());
    tags
}

/// The settings of a node that go into its tags.
pub struct Node<'a> {
    pub cluster: &'a str,
    /// `None` while the address is not known.
    pub gossip: Option<IpAddr>,
    pub publish: &'a [IpAddr],
    /// The configuration has left out those that would collide with picored's own.
    pub tags: &'a [(Box<str>, Box<str>)],
}

impl Node<'_> {
    fn own(&self) -> Vec<Entry> {
        let mut tags = vec![Name::Cluster.with(self.cluster), Name::Version.with(VERSION)];
        let publish = view::publish_tag(self.publish, self.gossip.as_slice());
        tags.extend(publish.map(|value| Name::Publish.with(&value)));
        tags
    }

    fn add_app(&self, tags: &mut Vec<Entry>, app: &str, state: &str, publish: &[IpAddr]) {
        let default = if self.publish.is_empty() { self.gossip.as_slice() } else { self.publish };
        tags.push(Name::App(app).with(state));
        tags.extend(view::publish_tag(publish, default).map(|value| Name::PublishApp(app).with(&value)));
    }

    fn of_operator(&self) -> impl Iterator<Item = Entry> {
        self.tags.iter().map(|(name, value)| (name.to_string(), value.to_string()))
    }
}

impl Identity {
    /// What `status` and `why` say about the local instance.
    pub fn summary(&self, now: Instant, own: &OwnApp) -> String {
        if self.has_lost_all(own) { LOST_ADDRESS.into() } else { own.summary(now) }
    }

    /// The value of `w.APP`.
    pub fn cause<'a>(&self, own: &'a OwnApp, overrides: &'a Overrides) -> Option<&'a str> {
        if self.has_lost_all(own) && own.state() != AppState::Maint {
            return Some(LOST_ADDRESS);
        }
        own.cause(overrides)
    }

    pub fn in_tags(&self) -> Node<'_> {
        let gossip = Some(self.advertise.ip().to_canonical());
        Node { cluster: &self.cluster, gossip, publish: &self.publish, tags: &self.tags }
    }
}
