//! Gossip carries a few hundred bytes of tags, the *metadata*. This file chooses an excerpt for it if not even the
//! *needed* tags fit, which are those that the safety rules read.
//!
//! Current versions then fetch the *long tags*, which are complete. Members of an old version cannot, and see only the
//! excerpt. So the excerpt begins with what they need most, such as the state of the apps that they serve too.

use super::OwnTags;
use super::encoding::push_if_fits;
use crate::delivery::inputs::tag::jobs_of;
use crate::limits::META_MAX;
use crate::membership::Member;
use crate::tags::{Announcement, Entry, Name, encode};

impl OwnTags {
    /// Builds the metadata that announces the encoded long tags `long`. `old` are the members of old versions.
    ///
    /// The apps' tags are normally left out, so that the metadata does not grow with the number of apps. But an old
    /// member would remove this node from DNS for any app whose tag it does not see. So they are included if there are
    /// old members, and also if this node `knows_nobody` yet and may be about to meet some.
    pub(super) fn excerpt(&self, long: &[u8], old: &[&Member], knows_nobody: bool) -> Vec<u8> {
        // Sort the tags by their priority, from 0 to 6, and add them in that order as far as they fit.
        let mut ranks: [Vec<Entry>; 7] = Default::default();
        for entry in self.needed.iter().chain(&self.hints) {
            if let Some(rank) = rank_in_excerpt(&entry.0, old, knows_nobody) {
                ranks[rank].push(entry.clone());
            }
        }
        let is_needed = true; // Tells the members that they must fetch the long tags.
        let mut tags = vec![Announcement::entry(long, is_needed)];
        for entry in ranks.into_iter().flatten() {
            push_if_fits(&mut tags, entry, META_MAX);
        }

        // If the tag `p.APP` with an app's own addresses did not fit, drop the app's state too. Otherwise the app would
        // be published at the node's addresses.
        let kept = tags.clone();
        for (name, _) in self.needed.iter().filter(|entry| !kept.contains(entry)) {
            if let Some(app) = name.strip_prefix("p.") {
                tags.retain(|(name, _)| Name::parse(name) != Some(Name::App(app)));
            }
        }
        encode(&tags)
    }
}

/// The priority of a tag in [`OwnTags::excerpt`], where 0 is the highest. `None` leaves the tag out.
fn rank_in_excerpt(name: &str, old: &[&Member], knows_nobody: bool) -> Option<usize> {
    match Name::parse(name) {
        // The cluster's name, the version and the node's addresses.
        Some(Name::Cluster | Name::Version | Name::Publish) => Some(0),
        // The state and the addresses of the apps that an old member knows.
        Some(Name::App(app) | Name::PublishApp(app)) if old.iter().any(|member| knows_app(member, app)) => {
            Some(1)
        }
        // The tags of a job or of an observer, if an old member has the same tag.
        Some(name @ (Name::Handler(_) | Name::Observer(_)))
            if old.iter().any(|member| member.tags().has(name)) =>
        {
            Some(2)
        }
        // The maintenance of other nodes, the claim to a turn, and the turn's end.
        Some(Name::Maint(_) | Name::Claim | Name::Until) => Some(3),
        None => Some(4), // the operator's tags
        // The sign of a restart, the end of a maintenance, and the stage of a turn.
        Some(Name::Start | Name::MaintEnd | Name::Run) => Some(5),
        // The remaining apps.
        Some(Name::App(_) | Name::PublishApp(_)) if knows_nobody || !old.is_empty() => Some(6),
        Some(_) => None,
    }
}

/// Whether the member serves `app`, or has a handler for it.
fn knows_app(member: &Member, app: &str) -> bool {
    member.tags().has(Name::App(app)) || jobs_of(member).any(|(_, job_app)| job_app == app)
}
