//! Checks that a node's tags will fit, even with the longest values that they can take.
//!
//! Gossip carries a member's tags in its *metadata*, which memberlist limits to 512 bytes. With many apps or handlers,
//! picored's tags exceed that. They then travel separately as *long tags*, and the metadata only announces them. That has
//! limits of its own, on the size of the cluster and of the tags.

use core::cmp::Reverse;

use crate::agent;
use crate::agent::tags::{Node, longest};
use crate::limits::{INSTANCES_MAX, LONG_TAGS_COUNT_MAX, LONG_TAGS_MAX, LONG_TAGS_NODES_MAX, META_MAX};
use crate::tags::{Announcement, Entry, size, size_of};
use crate::text::{cut, printable};

/// The error message lists at most this many tags, preferring the largest.
const PARTS_MAX: usize = 40;
/// The error message shortens tag names to this length.
const PART_NAME_MAX: usize = 128;

/// Why a node's tags could exceed a limit.
pub struct TagsProblem {
    /// The message for the operator.
    pub text: String,
    pub blame: TagsBlame,
}

/// The part of the configuration that has to shrink.
#[derive(Clone, Copy, PartialEq)]
pub enum TagsBlame {
    /// The node's own tags, its addresses, or the cluster's name.
    OwnTags,
    AppsAndHandlers,
}

/// Returns a problem if the tags could exceed a limit.
pub fn problem(config: &agent::Config) -> Option<TagsProblem> {
    let cluster = &config.membership;
    let node = Node { cluster: &cluster.cluster, gossip: None, publish: &config.publish, tags: &config.tags };
    // `longest` returns the node's tags, each with the longest value that it can take.
    let all = longest(&node, &config.apps, &config.handlers);
    let total = size(&all);
    if total <= META_MAX {
        return None;
    }
    // The node needs long tags. Serf agents cannot read those, so the tags that do not belong to an app or a handler,
    // including the operator's own, must still fit into the metadata.
    let mut in_meta = longest(&node, &[], &[]);
    if size(&in_meta) <= META_MAX {
        // The entry that announces the long tags needs room there too. Only its size matters, so it is built for empty
        // long tags, and with the suffix that makes it longest (`true`).
        in_meta.push(Announcement::entry(&[], true));
    }
    if let Some(text) = too_long(&in_meta) {
        return Some(TagsProblem { text, blame: TagsBlame::OwnTags });
    }
    // Long tags only work in a cluster of limited size.
    let (servers, apps) = (cluster.members.len().max(cluster.join.len()), config.apps.len());
    if servers > LONG_TAGS_NODES_MAX || servers * apps > INSTANCES_MAX {
        let text = format!(
            "{servers} servers with {apps} apps are too many: these apps and handlers exceed {META_MAX} bytes of \
             gossip metadata, which works for up to {LONG_TAGS_NODES_MAX} servers, and up to {INSTANCES_MAX} servers \
             times apps; split the cluster, or give one app several DNS names"
        );
        return Some(TagsProblem { text, blame: TagsBlame::AppsAndHandlers });
    }
    // These permanent tags may use only half of the limits for long tags. The other half is kept for the tags that come
    // and go, such as the causes of failures.
    let (bytes_max, count_max) = (LONG_TAGS_MAX / 2, LONG_TAGS_COUNT_MAX / 2);
    if total <= bytes_max && all.len() <= count_max {
        return None;
    }
    let text = format!(
        "these apps and handlers need more than {count_max} tags or {bytes_max} bytes of them; a handler takes one \
         for each of its \"apps\", which are all by default, so list only those that it is for"
    );
    Some(TagsProblem { text, blame: TagsBlame::AppsAndHandlers })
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
         shorter names, fewer addresses or tags",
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
