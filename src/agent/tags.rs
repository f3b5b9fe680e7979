//! Builds the tags that this node announces.

use core::net::IpAddr;

use crate::agent::overrides::Overrides;
use crate::agent::{Identity, OwnApp};
use crate::check::AppState;
use crate::control::text::{cut, printable};
use crate::delivery::{self, Delivery};
use crate::limits::{META_MAX, REASON_MAX};
use crate::membership::START_TAG;
use crate::safety::outside;
use crate::view;
use crate::wire::serf;

/// This version, as the tag `v` and `--version` show it.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The most bytes that the encoding adds for one more tag.
const TAG_OVERHEAD: usize = 8;

/// The encoded tags, and the names of those that did not fit.
pub struct OwnMeta {
    pub bytes: Vec<u8>,
    pub left_out: Vec<String>,
}

/// Encodes this node's tags. If `withdrawn` is set, all its apps appear in maintenance.
///
/// Tags beyond [`META_MAX`] bytes are dropped: first the operator's, then the maintenance of other nodes, newest first.
/// The configuration check ensures that the rest fits, but it cannot know the restored overrides. Dropping all tags
/// instead would make this node appear to have no apps.
pub fn own_meta(
    identity: &Identity,
    apps: &[OwnApp],
    delivery: &Delivery,
    overrides: &Overrides,
    withdrawn: bool,
) -> OwnMeta {
    let mut tags = own_tags(identity, apps, withdrawn);
    tags.extend(delivery.tags());
    tags.extend(overrides.tags());
    tags.extend(identity.tags.iter().map(|(name, value)| (name.to_string(), value.to_string())));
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
        push_if_fits(&mut tags, "p".into(), view::UNSET);
    }
    if apps.iter().any(|own| own.app.has_instance()) {
        push_if_fits(&mut tags, START_TAG.into(), &format!("{:x}", identity.start));
    }
    // The causes share the remaining room.
    let causes = apps.iter().filter(|own| own.app.has_instance() && !withdrawn);
    let causes: Vec<_> =
        causes.filter_map(|own| Some((why_key(&own.app.config().name), own.cause(overrides)?))).collect();
    let room = (META_MAX - encode(&tags).unwrap_or_default().len()) / causes.len().max(1);
    for (key, cause) in causes {
        let cause = cut(cause, room.saturating_sub(key.len() + TAG_OVERHEAD).min(REASON_MAX));
        if !cause.is_empty() {
            push_if_fits(&mut tags, key, cause);
        }
    }
    OwnMeta { bytes: encode(&tags).unwrap_or_default(), left_out }
}

/// The tag that says why `app` is down or in maintenance.
pub fn why_key(app: &str) -> String {
    format!("w.{app}")
}

fn push_if_fits(tags: &mut Vec<(String, String)>, name: String, value: &str) {
    tags.push((name, value.into()));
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
    let nodes: Vec<&str> = names.iter().filter_map(|name| name.strip_prefix("m.")).collect();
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

/// Returns all tags with the longest values that apps and handlers can produce.
pub fn longest(
    identity: &Identity,
    apps: &[OwnApp],
    handlers: &[delivery::Config],
    overrides: &Overrides,
) -> Vec<(String, String)> {
    const LONGEST: &str = "unknown!";
    let mut tags = own_tags(identity, apps, false);
    for (_, state) in tags.iter_mut().filter(|(name, _)| name.starts_with("a.")) {
        *state = LONGEST.into();
    }
    tags.retain(|(name, _)| !name.starts_with("o."));
    let observed = apps.iter().filter(|own| own.policy.outside.is_some());
    tags.extend(observed.map(|own| (outside::key(&own.app.config().name), outside::longest_tag())));
    tags.extend(Delivery::tags_max(handlers));
    tags.extend(overrides.tags());
    tags.extend(identity.tags.iter().map(|(name, value)| (name.to_string(), value.to_string())));
    tags
}

fn encode(tags: &[(String, String)]) -> Option<Vec<u8>> {
    let mut sorted: Vec<(&str, &str)> = tags.iter().map(|(name, value)| (&**name, &**value)).collect();
    // The sort is stable, so picored's tag wins over an operator's tag with the same name.
    sorted.sort_by_key(|&(name, _)| name);
    sorted.dedup_by_key(|&mut (name, _)| name);
    let meta = serf::encode_tags(sorted.into_iter());
    (meta.len() <= META_MAX).then_some(meta)
}

fn own_tags(identity: &Identity, apps: &[OwnApp], withdrawn: bool) -> Vec<(String, String)> {
    let gossip = [identity.advertise.ip().to_canonical()];
    let publish: &[IpAddr] = if identity.publish.is_empty() { &gossip } else { &identity.publish };
    let mut tags =
        vec![("cluster".to_owned(), identity.cluster.to_string()), ("v".to_owned(), VERSION.to_owned())];
    tags.extend(view::publish_tag(&identity.publish, &gossip).map(|value| ("p".to_owned(), value)));
    for own in apps.iter().filter(|own| own.app.has_instance()) {
        let name = &own.app.config().name;
        let state = if withdrawn { AppState::Maint } else { own.app.state() };
        let mark = if own.app.is_forced() && !withdrawn { "!" } else { "" };
        let word = if own.app.is_untried() && !withdrawn { view::UNTRIED } else { state.as_str() };
        tags.push((format!("a.{name}"), format!("{word}{mark}")));
        if !own.publish.is_empty() {
            let value = view::publish_tag(&own.publish, publish);
            tags.extend(value.map(|value| (format!("p.{name}"), value)));
        }
    }
    for own in apps {
        tags.extend(own.observer.tag().map(|value| (outside::key(&own.app.config().name), value)));
    }
    tags
}
