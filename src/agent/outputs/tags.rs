//! Builds the tags that this node announces.
//!
//! Gossip carries at most [`META_MAX`] bytes of tags, as *metadata*. A node that has more also offers *long tags*, which hold
//! all of them and travel by push/pull (`wire/README.md`). Its metadata then announces those, and has as much as fits.
//!
//! Old versions cannot read long tags. If not even the essential tags fit into the metadata, it becomes an *excerpt*, which
//! has first what those versions need most. A *retired* member is a server that the configuration keeps in maintenance if
//! it comes back.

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
use crate::safety::outside;
use crate::safety::ranking::tags::SelfReport;
use crate::tags::{Announcement, Entry, Name, encode, from_text, node_in_maint, size};
use crate::text::{printable, shortened};
use crate::time::Instant;
use crate::view;

/// The most bytes that the encoding adds for one more tag.
const TAG_OVERHEAD: usize = 8;
const LOST_ADDRESS: &str = "it has lost its address; correct that in its file, and install it";

/// Everything that this node has to announce. If the room is short, an earlier field takes precedence over a later one.
pub struct OwnTags {
    /// The tags that the safety rules need. The operator's tags come last, and the maintenance of other nodes just
    /// before them.
    needed: Vec<Entry>,
    /// Short tags that are announced as far as they fit.
    hints: Vec<Entry>,
    /// Explanations for the operator. They share the room that is left, and are cut to fit.
    causes: Vec<Entry>,
    /// Hashes of the settings that decide what is published, by which the nodes notice that their files differ.
    fingerprint: String,
}

/// The tags as they go over the wire.
pub struct Encoded {
    pub meta: Vec<u8>,
    /// The encoded long tags. Empty if `meta` announces none.
    pub long: Vec<u8>,
    /// A message for the operator if some of the needed tags do not reach every member.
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
    OwnTags {
        needed: needed_tags(identity, apps, delivery, overrides, retired, withdrawn),
        hints: hints(identity, apps, delivery, overrides, withdrawn),
        causes: causes(identity, apps, delivery, overrides, retired, withdrawn),
        fingerprint: fingerprint::tag(apps, delivery),
    }
}

/// Builds [`OwnTags::needed`].
fn needed_tags(
    identity: &Identity,
    apps: &[OwnApp],
    delivery: &Delivery,
    overrides: &Overrides,
    retired: &[&str],
    withdrawn: bool,
) -> Vec<Entry> {
    let node = identity.in_tags();
    let mut tags = node.own();
    tags.reserve_exact(2 * apps.len() + 4);

    for own in apps.iter().filter(|own| own.app.has_instance()) {
        let remaining =
            if identity.lost_by(own).is_some() { identity.remaining_for(own) } else { Vec::new() };
        let publish = if remaining.is_empty() { &own.publish } else { &remaining };
        node.add_app(&mut tags, own.name(), &app_value(identity, own, withdrawn), publish);
    }
    for own in apps {
        if let Some(value) = own.observer.tag() {
            tags.push(Name::Observer(own.name()).with(&value));
        }
    }

    tags.extend(delivery.tags());
    tags.extend(turn_tag::entry(apps, overrides));
    tags.extend(overrides.tags());
    tags.retain(|(name, _)| node_in_maint(name).is_none_or(|node| !retired.contains(&node)));
    tags.extend(retired.iter().map(|node| Name::Maint(node).with("*")));
    tags.extend(node.of_operator());
    tags
}

/// The value of the tag `a.APP`: the app's state, followed by `!` if an operator has forced it.
fn app_value(identity: &Identity, own: &OwnApp, withdrawn: bool) -> String {
    let state = if withdrawn { AppState::Maint } else { own.state() };
    let word = if state != AppState::Maint && identity.has_lost_all(own) {
        AppState::Down.as_str()
    } else if state == AppState::Unknown && own.app.is_untried() {
        view::UNTRIED
    } else {
        state.as_str()
    };
    let mark = if own.app.is_forced() && !withdrawn { "!" } else { "" };
    format!("{word}{mark}")
}

/// Builds [`OwnTags::hints`], with the most important first.
fn hints(
    identity: &Identity,
    apps: &[OwnApp],
    delivery: &Delivery,
    overrides: &Overrides,
    withdrawn: bool,
) -> Vec<Entry> {
    let mut hints = Vec::new();
    if identity.admission == Admission::Awaited {
        hints.push(Name::Newcomer.with("1"));
    }
    // Peers never add an unintended private address (`view::lacks_publish`). This tag also lets them remove one that is already
    // published. If the tag does not fit, the address stays.
    if would_publish_private_address(identity, apps, delivery) {
        hints.push(Name::Publish.with(view::UNSET));
    }

    for own in apps.iter().filter(|own| own.has_role()) {
        if let Some(term) = own.role.term {
            hints.push(Name::Writer(own.name()).with(&term.to_string()));
        }
        hints.push(own.role.position().entry(own.name()));
    }
    add_copies(&mut hints, identity.release, apps);
    for own in apps.iter().filter(|own| own.policy.backup.is_some() && own.app.has_instance()) {
        add_backup_hints(&mut hints, own, overrides, withdrawn);
    }
    if !withdrawn {
        for own in apps {
            let report =
                if identity.has_lost_all(own) { SelfReport::without_address() } else { own.report() };
            report.write(own.name(), &mut hints);
        }
    }

    // A failed dry run is announced even if there is no room for its cause.
    for (handler, _) in delivery.failed_retests() {
        hints.push(Name::Retest(handler).with("?"));
    }
    for own in apps {
        if let Some(expiry) = own.app.certificate().filter(|expiry| expiry.is_near) {
            hints.push(Name::Certificate(own.name()).with(&expiry.at.to_string()));
        }
    }
    if let Some(handler) = delivery.closed_door() {
        hints.push(Name::Door.with(handler));
    }
    if let Some(hash) = delivery.failed_retests().map(|(_, words)| gist(words)).reduce(u32::wrapping_add) {
        hints.push(Name::RetestHash.with(&format!("{hash:x}")));
    }
    if apps.iter().any(|own| own.app.has_instance()) {
        hints.push(Name::Start.with(&format!("{:x}", identity.start)));
    }

    let in_effect = apps.iter().filter_map(|own| overrides.of_own(own.name()));
    if let Some(end) =
        in_effect.filter(|entry| entry.state == AppState::Maint).filter_map(Override::end).min()
    {
        hints.push(Name::MaintEnd.with(&end.to_string()));
    }
    hints
}

/// Whether this node has only its private gossip address to publish, although one of its apps has public addresses in DNS.
fn would_publish_private_address(identity: &Identity, apps: &[OwnApp], delivery: &Delivery) -> bool {
    if !identity.publish.is_empty() || !view::is_private(identity.advertise.ip()) {
        return false;
    }
    let mut sets = apps.iter().filter_map(|own| own.published(delivery));
    sets.any(|set| set.iter().any(|address| !view::is_private(address.addr)))
}

/// Adds the hints about an app that has backups.
fn add_backup_hints(hints: &mut Vec<Entry>, own: &OwnApp, overrides: &Overrides, withdrawn: bool) {
    let app = own.name();
    hints.push(Name::LastFailure(app).with(&own.last_failure.number().to_string()));
    if own.data_copy.is_failing() {
        hints.push(Name::CopyFailure(app).with("?"));
    }
    if own.standby.lacks_proof() {
        hints.push(Name::Writable(app).with("1"));
    }
    if !withdrawn && let Some(place) = turn_tag::kept_place(own, overrides) {
        hints.push(place.entry(app));
    }
}

/// Builds [`OwnTags::causes`].
fn causes(
    identity: &Identity,
    apps: &[OwnApp],
    delivery: &Delivery,
    overrides: &Overrides,
    retired: &[&str],
    withdrawn: bool,
) -> Vec<Entry> {
    let mut causes = Vec::new();
    let mut add = |name: Name<'_>, cause: &str| causes.push((name.to_string(), from_text(cause)));

    for own in apps.iter().filter(|own| own.app.has_instance() && !withdrawn) {
        if let Some(cause) = identity.cause(own, overrides) {
            add(Name::Why(own.name()), cause);
        }
    }
    for entry in overrides.list() {
        if let Some(node) = &entry.node
            && !entry.reason.is_empty()
        {
            add(Name::MaintWhy(node), &entry.reason);
        }
    }
    for node in retired {
        add(Name::MaintWhy(node), "retired; run scripts/deploy");
    }
    for (handler, words) in delivery.failed_retests() {
        add(Name::Retest(handler), words);
    }
    for own in apps.iter().filter(|own| own.data_copy.is_failing()) {
        add(Name::CopyFailure(own.name()), &own.data_copy.cause);
    }
    for (handler, fault) in delivery.failed_audits() {
        add(Name::DnsDiffers(handler), fault);
    }
    for (handler, records) in delivery.unmanaged_records() {
        add(Name::Unmanaged(handler), records);
    }
    for own in apps {
        if let Some(cause) = own.failing_name() {
            add(Name::FailingName(own.name()), cause);
        }
    }
    causes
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

impl Encoded {
    fn without_long_tags(meta: Vec<u8>) -> Self {
        Self { meta, long: Vec::new(), problem: None }
    }
}

impl OwnTags {
    pub fn add_hints(&mut self, hints: Vec<Entry>) {
        self.hints.extend(hints);
    }

    /// Encodes the tags for gossip. `peers` are the other members. In a large cluster, explanations are cut rather than
    /// sent as long tags.
    pub fn encode(&self, peers: &[&Member]) -> Encoded {
        let long = self.fit(self.needed.clone(), LONG_TAGS_MAX);
        if long.len() <= META_MAX {
            return Encoded::without_long_tags(long);
        }
        let is_large = peers.len() >= LONG_TAGS_NODES_MAX;
        let announcing = || [&self.needed[..], &[Announcement::entry(&long, false)]].concat();
        let fits = size(&self.needed) <= META_MAX;
        // The metadata has room for the needed tags and the announcement, so only the rest depends on long tags.
        if fits && !is_large && size(&announcing()) <= META_MAX {
            return Encoded { meta: self.fit(announcing(), META_MAX), long, problem: None };
        }
        // An old member that has left may return while this node cannot be reached, so the excerpt must serve it too.
        let old: Vec<&Member> = peers.iter().copied().filter(|it| it.tags().predate_long_tags()).collect();
        let present = old.iter().find(|member| member.state != State::Left);
        if fits && (is_large || present.is_some()) {
            return Encoded::without_long_tags(self.fit(self.needed.clone(), META_MAX));
        }
        // From here on the needed tags travel as long tags, and the metadata is only an excerpt.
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

    /// Builds the metadata for a node whose needed tags fit only into long tags. It leaves out the apps, so that it
    /// does not grow with them. But `old` members cannot read long tags, and would remove this node from any app that
    /// they miss here. So the apps are included for them, and also if this node `knows_nobody` and may be about to meet
    /// such members.
    fn excerpt(&self, long: &[u8], old: &[&Member], knows_nobody: bool) -> Vec<u8> {
        let mut ranks: [Vec<Entry>; 7] = Default::default();
        for entry in self.needed.iter().chain(&self.hints) {
            if let Some(rank) = rank_in_excerpt(&entry.0, old, knows_nobody) {
                ranks[rank].push(entry.clone());
            }
        }
        let mut tags = vec![Announcement::entry(long, true)];
        for entry in ranks.into_iter().flatten() {
            push_if_fits(&mut tags, entry, META_MAX);
        }

        // Drop an app whose addresses did not fit, or it would be published at the node's addresses.
        let kept = tags.clone();
        for (name, _) in self.needed.iter().filter(|entry| !kept.contains(entry)) {
            if let Some(app) = name.strip_prefix("p.") {
                tags.retain(|(name, _)| Name::parse(name) != Some(Name::App(app)));
            }
        }
        encode(&tags)
    }

    /// Encodes `tags`, and as many of the hints, the causes and the fingerprint as fit into `max` bytes.
    fn fit(&self, mut tags: Vec<Entry>, max: usize) -> Vec<u8> {
        while size(&tags) > max || tags.len() > LONG_TAGS_COUNT_MAX {
            tags.pop();
        }
        tags.reserve_exact(self.hints.len() + self.causes.len() + 1);
        for hint in &self.hints {
            push_if_fits(&mut tags, hint.clone(), max);
        }
        let room = (max - size(&tags)) / self.causes.len().max(1);
        for (key, cause) in &self.causes {
            let cause = shortened(cause, room.saturating_sub(key.len() + TAG_OVERHEAD).min(REASON_MAX));
            if !cause.is_empty() {
                // A hint may have announced this tag with the placeholder `?`, which the cause now replaces.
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

/// The priority of a tag in [`OwnTags::excerpt`], where 0 is the highest. `None` leaves the tag out.
fn rank_in_excerpt(name: &str, old: &[&Member], knows_nobody: bool) -> Option<usize> {
    match Name::parse(name) {
        Some(Name::Cluster | Name::Version | Name::Publish) => Some(0),
        Some(Name::App(app) | Name::PublishApp(app)) if old.iter().any(|member| knows_app(member, app)) => {
            Some(1)
        }
        Some(name @ (Name::Handler(_) | Name::Observer(_)))
            if old.iter().any(|member| member.tags().has(name)) =>
        {
            Some(2)
        }
        Some(Name::Maint(_) | Name::Claim | Name::Until) => Some(3),
        None => Some(4), // the operator's tags
        Some(Name::Start | Name::MaintEnd | Name::Run) => Some(5),
        Some(Name::App(_) | Name::PublishApp(_)) if knows_nobody || !old.is_empty() => Some(6),
        Some(_) => None,
    }
}

/// Whether the member serves `app`, or has a handler for it.
fn knows_app(member: &Member, app: &str) -> bool {
    member.tags().has(Name::App(app)) || jobs_of(member).any(|(_, job_app)| job_app == app)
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
    /// The gossip address, or `None` while it is not known.
    pub gossip: Option<IpAddr>,
    pub publish: &'a [IpAddr],
    /// The operator's tags. The configuration has left out those that would collide with picored's own.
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
