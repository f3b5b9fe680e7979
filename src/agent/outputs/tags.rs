//! Builds the tags that this node announces.

use core::net::IpAddr;

use crate::agent::VERSION;
use crate::agent::operator::overrides::{Override, Overrides};
use crate::agent::outputs::fingerprint;
use crate::agent::{AppConfig, Identity, OwnApp};
use crate::check::AppState;
use crate::delivery::{self, Delivery};
use crate::encoding::hash::gist;
use crate::limits::{META_MAX, REASON_MAX};
use crate::safety::outside;
use crate::tags::{Entry, Name, encode, from_text, node_in_maint};
use crate::text::{printable, shortened};
use crate::view;

/// The most bytes that the encoding adds for one more tag.
const TAG_OVERHEAD: usize = 8;

/// The encoded tags, and the names of those that did not fit.
pub struct OwnMeta {
    pub bytes: Vec<u8>,
    pub left_out: Vec<String>,
}

/// Encodes this node's tags. If `withdrawn` is set, all its apps appear in maintenance. So do the `retired` members.
///
/// Tags beyond [`META_MAX`] bytes are dropped: first the operator's, then the maintenance of other nodes, newest first.
/// The configuration check ensures that the rest fits, but it cannot know the restored overrides. Dropping all tags
/// instead would make this node appear to have no apps.
pub fn own_meta(
    identity: &Identity,
    apps: &[OwnApp],
    delivery: &Delivery,
    overrides: &Overrides,
    retired: &[&str],
    withdrawn: bool,
) -> OwnMeta {
    let node = identity.in_tags();
    let mut tags = node.own();
    for own in apps.iter().filter(|own| own.app.has_instance()) {
        let state = if withdrawn { AppState::Maint } else { own.app.state() };
        let mark = if own.app.is_forced() && !withdrawn { "!" } else { "" };
        let word = if own.app.is_untried() && !withdrawn { view::UNTRIED } else { state.as_str() };
        node.add_app(&mut tags, &own.app.config().name, &format!("{word}{mark}"), &own.publish);
    }
    for own in apps {
        tags.extend(own.observer.tag().map(|value| Name::Observer(&own.app.config().name).with(&value)));
    }
    tags.extend(delivery.tags());
    tags.extend(overrides.tags());
    tags.retain(|(name, _)| node_in_maint(name).is_none_or(|node| !retired.contains(&node)));
    tags.extend(retired.iter().map(|node| Name::Maint(node).with("*")));
    tags.extend(node.of_operator());
    // Peers never add an unintended private address (`view::unset`). This tag also lets them remove one that is already
    // published. If the tag does not fit, the address stays.
    let sees_public = |own: &OwnApp| {
        own.published(delivery)
            .iter()
            .flat_map(|set| set.iter())
            .any(|address| !view::is_private(address.addr))
    };
    let gossip = identity.advertise.ip();
    let mut left_out = Vec::new();
    while encode(&tags).is_none() {
        left_out.extend(tags.pop().map(|(name, _)| name));
    }
    if identity.publish.is_empty() && view::is_private(gossip) && apps.iter().any(sees_public) {
        push_if_fits(&mut tags, Name::Publish.with(view::UNSET));
    }
    for own in apps.iter().filter(|own| own.policy.backup.is_some() && own.app.has_instance()) {
        let number = own.last_failure.number().to_string();
        push_if_fits(&mut tags, Name::LastFailure(&own.app.config().name).with(&number));
    }
    // A failure is announced even if its words find no room.
    let retests = || delivery.failed_retests().map(|(name, words)| (Name::Retest(name).to_string(), words));
    retests().for_each(|(name, _)| push_if_fits(&mut tags, (name, "?".into())));
    for own in apps {
        if let Some(expiry) = own.app.certificate().filter(|expiry| expiry.is_near) {
            push_if_fits(&mut tags, Name::Certificate(&own.app.config().name).with(&expiry.at.to_string()));
        }
    }
    if let Some(handler) = delivery.closed_door() {
        push_if_fits(&mut tags, Name::Door.with(handler));
    }
    if let Some(hash) = retests().map(|(_, words)| gist(words)).reduce(u32::wrapping_add) {
        push_if_fits(&mut tags, Name::RetestHash.with(&format!("{hash:x}")));
    }
    if apps.iter().any(|own| own.app.has_instance()) {
        push_if_fits(&mut tags, Name::Start.with(&format!("{:x}", identity.start)));
    }
    let ends = apps.iter().filter_map(|own| overrides.of_own(&own.app.config().name));
    if let Some(end) = ends.filter(|entry| entry.state == AppState::Maint).filter_map(Override::end).min() {
        push_if_fits(&mut tags, Name::MaintEnd.with(&end.to_string()));
    }
    // The causes share the remaining room.
    let causes = apps.iter().filter(|own| own.app.has_instance() && !withdrawn);
    let causes: Vec<_> = causes
        .filter_map(|own| Some((Name::Why(&own.app.config().name).to_string(), own.cause(overrides)?)))
        .chain(overrides.list().filter_map(reason))
        .chain(retired.iter().map(|node| (Name::MaintWhy(node).to_string(), "retired; run scripts/deploy")))
        .chain(retests())
        .collect();
    let room = (META_MAX - encode(&tags).unwrap_or_default().len()) / causes.len().max(1);
    for (key, cause) in causes {
        let cause = from_text(cause);
        let cause = shortened(&cause, room.saturating_sub(key.len() + TAG_OVERHEAD).min(REASON_MAX));
        if !cause.is_empty() {
            tags.retain(|(name, _)| *name != key);
            push_if_fits(&mut tags, (key, cause.into()));
        }
    }
    let fingerprint = fingerprint::tag(apps, delivery);
    if !fingerprint.is_empty() {
        push_if_fits(&mut tags, Name::Fingerprint.with(&fingerprint));
    }
    OwnMeta { bytes: encode(&tags).unwrap_or_default(), left_out }
}

/// The tag's name and the reason, if `entry` is the maintenance of another node.
fn reason(entry: &Override) -> Option<(String, &str)> {
    Some((Name::MaintWhy(entry.node.as_ref()?).to_string(), &*entry.reason)).filter(|(_, it)| !it.is_empty())
}

fn push_if_fits(tags: &mut Vec<Entry>, tag: Entry) {
    tags.push(tag);
    if encode(tags).is_none() {
        tags.pop();
    }
}

/// Explains to the operator which tags were left out, if any.
pub fn tags_problem(left_out: &[String]) -> Option<String> {
    if left_out.is_empty() {
        return None;
    }
    let listed = |names: &[&str]| printable(&names.join(", ")).into_owned();
    let names: Vec<&str> = left_out.iter().map(|name| &**name).collect();
    let nodes: Vec<&str> = names.iter().filter_map(|name| node_in_maint(name)).collect();
    let advice = match nodes.is_empty() {
        true => String::new(),
        false => format!(
            "the maintenance of {} set here has no effect: set it on another node and end it here \
             (`picored maint off --node`), or ",
            listed(&nodes)
        ),
    };
    Some(format!(
        "this node's gossip metadata exceeds {META_MAX} bytes, so the other nodes do not see its tags {}: \
         {advice}use shorter or fewer tags, apps or handlers",
        listed(&names)
    ))
}

/// Returns the tags that must always fit, with the longest values that apps and handlers can produce.
pub fn longest(
    node: &Node<'_>,
    apps: &[AppConfig],
    handlers: &[delivery::Config],
    overrides: &[Entry],
) -> Vec<Entry> {
    let mut tags = node.own();
    for app in apps.iter().filter(|app| app.check.is_served()) {
        node.add_app(&mut tags, &app.check.name, "unknown!", &app.publish);
    }
    let observed = apps.iter().filter(|app| app.policy.outside.is_some());
    tags.extend(observed.map(|app| Name::Observer(&app.check.name).with(&outside::longest_tag())));
    tags.extend(Delivery::tags_max(handlers));
    tags.extend(node.of_operator());
    tags.extend_from_slice(overrides);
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
    pub fn in_tags(&self) -> Node<'_> {
        let gossip = Some(self.advertise.ip().to_canonical());
        Node { cluster: &self.cluster, gossip, publish: &self.publish, tags: &self.tags }
    }
}
