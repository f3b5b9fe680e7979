//! Chooses the tags for the gossip metadata if not even the needed tags fit into it.
//!
//! Current versions then fetch the *long tags*, which are complete. Members of an old version cannot, and see only this
//! excerpt. So it has first what they need most, such as the state of the apps that they serve too.

use super::OwnTags;
use super::encoding::push_if_fits;
use crate::delivery::inputs::tag::jobs_of;
use crate::limits::META_MAX;
use crate::membership::Member;
use crate::tags::{Announcement, Entry, Name, encode};

impl OwnTags {
    /// Builds the metadata that announces `long`. It leaves out the apps, so that it does not grow with them. But `old`
    /// members would remove this node from any app that they miss here. So the apps are included for them, and also if
    /// this node `knows_nobody` and may be about to meet such members.
    pub(super) fn excerpt(&self, long: &[u8], old: &[&Member], knows_nobody: bool) -> Vec<u8> {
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
