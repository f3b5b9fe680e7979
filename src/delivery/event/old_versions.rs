//! Finds out which events the nodes of versions 0.1 and 0.2 have sent.
//!
//! Those versions keep no log of sent alerts. Their tag only has a hash of the last event that they delivered. This
//! node looks in its *backlog*, its queue of unsent events, for an event with that hash, and enters it into its own
//! log. The hash includes the member's *incarnation*, a counter in gossip that a node raises when its tags change.

use super::EventQueue;
use crate::delivery::inputs::occurrence::Occurrence;
use crate::delivery::inputs::tag::{Availability, Hash, Tag};
use crate::delivery::inputs::world::World;
use crate::delivery::records::alert_log::SentAlert;
use crate::delivery::records::record::RunEntry;
use crate::encoding::hash::Fnv;
use crate::membership::Member;
use crate::tags::Name;

impl EventQueue {
    /// Logs what nodes of versions 0.1 and 0.2 have sent. They keep no log, but their tag shows their last event.
    pub(super) fn read_old_versions(&mut self, world: &World<'_>) {
        for member in world.others().filter(|member| !keeps_a_log(member)) {
            if let Some(alert) = self.newly_sent_by(world, member) {
                self.replica.record.add_run(&member.name, alert.run);
                self.log.record_success(alert, &self.replica.record);
            }
        }
    }

    /// The queued event that the tag of `old_node` shows as delivered, unless it is in the log already. Events that
    /// were queued before it do not count as delivered, because those versions skip some events.
    fn newly_sent_by(&self, world: &World<'_>, old_node: &Member) -> Option<SentAlert> {
        let tag = Tag::of(old_node, &self.state.key)?;
        let Hash::Of(hash) = tag.hash else { return None };
        let is_logged = self.replica.record.run_of(&old_node.name).hash == Some(hash);
        // A run number is implausible if it is far above all that are known.
        if is_logged || !self.replica.is_plausible(tag.number) {
            return None;
        }

        // Skip the events about which the log already has a newer alert.
        let mut candidates = self.backlog.events().filter(|event| !self.log.is_ahead_of(world, event));
        let event = candidates.find(|event| has_hash(event, &old_node.name, hash))?.clone();

        // While the old node is running the handler, its tag has the number of the current run, but still the hash of
        // the previous run.
        let number =
            if tag.state == Availability::Running { tag.number.saturating_sub(1) } else { tag.number };
        let run = RunEntry { number, hash: Some(hash) };
        Some(SentAlert { event, sender: old_node.name.clone(), run, needs_follow_up: false })
    }
}

/// Whether `member` runs version 0.3 or later.
pub(super) fn keeps_a_log(member: &Member) -> bool {
    member.tags().has(Name::Version) && !member.tags().predate(3)
}

/// Whether `wanted` is the hash of `event`, allowing for a slightly different incarnation. Two nodes may see an app's
/// change one incarnation apart. If the app is on `runner`, the old node that sent the event, they may be two apart,
/// because the start and the end of the run each raise the incarnation.
fn has_hash(event: &Occurrence, runner: &str, wanted: u32) -> bool {
    let apart = if event.app.is_some() { 1 + i32::from(*event.node == *runner) } else { 0 };
    (-apart..=apart).any(|offset| event_hash(event, event.incarnation.wrapping_add_signed(offset)) == wanted)
}

/// The hash that a handler's tag shows for a delivered event. Nodes of versions 0.1 and 0.2 use it to find that event
/// in their queues.
pub(super) fn event_hash(event: &Occurrence, incarnation: u32) -> u32 {
    let mut hash = Fnv::start();
    hash.field(event.kind.as_str().as_bytes());
    hash.field(event.app.as_deref().unwrap_or_default().as_bytes());
    hash.field(event.node.as_bytes());
    hash.write(&incarnation.to_be_bytes()).hash()
}
