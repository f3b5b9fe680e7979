//! Checks that a node's tags fit into memberlist's 512 bytes of metadata.

use core::cmp::Reverse;
use core::net::IpAddr;

use crate::agent::{self, AppConfig};
use crate::control::text::{cut, printable};
use crate::delivery::Delivery;
use crate::limits::META_MAX;
use crate::safety::outside;

/// The error message lists at most this many tags, preferring the largest.
const PARTS_MAX: usize = 40;
/// The error message shortens tag names to this length.
const PART_NAME_MAX: usize = 128;

/// A tag's name and the longest value that it can have.
pub type Tag = (String, String);

/// Returns an error if the tags, including the operator's, could exceed the limit.
pub fn problem(agent: &agent::Config, operators: &[(Box<str>, Box<str>)]) -> Option<String> {
    let version = env!("CARGO_PKG_VERSION");
    let handlers = Delivery::tags_max(&agent.handlers);
    let cluster = &agent.membership.cluster;
    too_long(&longest(cluster, version, &agent.apps, &agent.publish, handlers, operators))
}

/// Returns an error if `new` leaves no room for the maintenance tags (`m.NODE`). If they did not fit before
/// either, only further growth is an error.
pub fn problem_of_reload(old: &agent::Config, new: &agent::Config, maint_tags: &[Tag]) -> Option<String> {
    if maint_tags.is_empty() {
        return None;
    }
    let longest = |config: &agent::Config| {
        let handlers = Delivery::tags_max(&config.handlers);
        let (version, operators) = (env!("CARGO_PKG_VERSION"), &config.tags);
        // The name of the cluster stays until a restart.
        let cluster = &old.membership.cluster;
        let mut tags = longest(cluster, version, &config.apps, &config.publish, handlers, operators);
        tags.extend_from_slice(maint_tags);
        tags
    };
    let tags = longest(new);
    if total(&tags) <= META_MAX.max(total(&longest(old))) {
        return None;
    }
    let nodes: Vec<&str> = maint_tags.iter().filter_map(|(name, _)| name.strip_prefix("m.")).collect();
    Some(format!(
        "{}, or end the maintenance of {} that was set here (`picored maint off --node`) and set it on \
         another node",
        too_long(&tags)?,
        printable(&nodes.join(", ")),
    ))
}

/// Returns all tags with their longest possible values.
fn longest(
    cluster: &str,
    version: &str,
    apps: &[AppConfig],
    publish: &[IpAddr],
    handlers: Vec<Tag>,
    operators: &[(Box<str>, Box<str>)],
) -> Vec<Tag> {
    let mut tags: Vec<Tag> = vec![("cluster".into(), cluster.into()), ("v".into(), version.into())];
    if !publish.is_empty() {
        tags.push(("p".into(), addresses(publish)));
    }
    for app in apps.iter().filter(|app| app.check.is_served()) {
        tags.push((format!("a.{}", app.check.name), "unknown!".into()));
        if !app.publish.is_empty() {
            tags.push((format!("p.{}", app.check.name), addresses(&app.publish)));
        }
    }
    let observed = apps.iter().filter(|app| app.policy.outside.is_some());
    tags.extend(observed.map(|app| (outside::key(&app.check.name), outside::longest_tag())));
    tags.extend(handlers);
    tags.extend(operators.iter().map(|(name, value)| (name.to_string(), value.to_string())));
    tags
}

fn addresses(list: &[IpAddr]) -> String {
    list.iter().map(IpAddr::to_string).collect::<Vec<_>>().join(",")
}

/// Returns an error with the size of each tag if they do not fit.
fn too_long(tags: &[Tag]) -> Option<String> {
    let total = total(tags);
    if total <= META_MAX {
        return None;
    }
    let mut largest: Vec<&Tag> = tags.iter().collect();
    if tags.len() > PARTS_MAX {
        largest.sort_by_key(|tag| Reverse(size(tag)));
        largest.truncate(PARTS_MAX);
    }
    let part = |tag: &&Tag| format!("{} {}", printable(cut(&tag.0, PART_NAME_MAX)), size(tag));
    let mut parts: Vec<String> = largest.iter().map(part).collect();
    if tags.len() > PARTS_MAX {
        parts.push(format!("and {} more", tags.len() - PARTS_MAX));
    }
    Some(format!(
        "this node's gossip metadata could reach {total} bytes, and the limit is {META_MAX}: {}; use \
         shorter names, fewer addresses, apps, handlers or tags",
        parts.join(", ")
    ))
}

/// Returns the encoded size in bytes.
fn total(tags: &[Tag]) -> usize {
    // Serf's encodeTags writes 0xFF and then a MessagePack map of raw strings.
    let head = if tags.len() < 16 { 2 } else { 4 };
    head + tags.iter().map(size).sum::<usize>()
}

fn size((name, value): &Tag) -> usize {
    let raw = |text: &str| text.len() + if text.len() < 32 { 1 } else { 3 };
    raw(name) + raw(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tags_fit_up_to_the_last_byte() {
        // 2 + (1+7 + 1+7) + (1+1 + 3+n)
        let with = |n| vec![("cluster".to_string(), "default".to_string()), ("x".into(), "y".repeat(n))];
        assert_eq!(too_long(&with(512 - 2 - 16 - 5)), None);
        let said = too_long(&with(512 - 2 - 16 - 4)).unwrap();
        assert!(said.contains("513 bytes") && said.contains("cluster 16, x 495"), "{said}");
    }
}
