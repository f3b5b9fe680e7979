//! Checks that a node's tags fit into memberlist's 512 bytes of metadata.

use core::cmp::Reverse;

use crate::agent;
use crate::agent::outputs::tags::Node;
use crate::limits::META_MAX;
use crate::tags::{Entry, node_in_maint, size, size_of};
use crate::text::{cut, printable};

/// The error message lists at most this many tags, preferring the largest.
const PARTS_MAX: usize = 40;
/// The error message shortens tag names to this length.
const PART_NAME_MAX: usize = 128;

/// Returns an error if the tags, including the operator's, could exceed the limit.
pub fn problem(config: &agent::Config) -> Option<String> {
    too_long(&longest(&config.membership.cluster, config, &[]))
}

/// Returns an error if `new` leaves no room for the maintenance tags (`m.NODE`). If they did not fit before
/// either, only further growth is an error.
pub fn problem_of_reload(old: &agent::Config, new: &agent::Config, maint_tags: &[Entry]) -> Option<String> {
    if maint_tags.is_empty() {
        return None;
    }
    // The name of the cluster stays until a restart.
    let longest = |config| longest(&old.membership.cluster, config, maint_tags);
    let tags = longest(new);
    if size(&tags) <= META_MAX.max(size(&longest(old))) {
        return None;
    }
    let nodes: Vec<&str> = maint_tags.iter().filter_map(|(name, _)| node_in_maint(name)).collect();
    Some(format!(
        "{}, or end the maintenance of {} that was set here (`picored maint off --node`) and set it on \
         another node",
        too_long(&tags)?,
        printable(&nodes.join(", ")),
    ))
}

fn longest(cluster: &str, config: &agent::Config, maint_tags: &[Entry]) -> Vec<Entry> {
    let node = Node { cluster, gossip: None, publish: &config.publish, tags: &config.tags };
    agent::outputs::tags::longest(&node, &config.apps, &config.handlers, maint_tags)
}

/// Returns an error with the size of each tag if they do not fit.
fn too_long(tags: &[Entry]) -> Option<String> {
    let total = size(tags);
    if total <= META_MAX {
        return None;
    }
    let mut largest: Vec<&Entry> = tags.iter().collect();
    if tags.len() > PARTS_MAX {
        largest.sort_by_key(|tag| Reverse(size_of(tag)));
        largest.truncate(PARTS_MAX);
    }
    let part = |tag: &&Entry| format!("{} {}", printable(cut(&tag.0, PART_NAME_MAX)), size_of(tag));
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
