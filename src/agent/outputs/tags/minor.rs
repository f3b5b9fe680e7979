//! Holds back the minor changes of a spare server's tags.
//!
//! Gossip carries only about four changes a second for a whole large cluster. Some tags change with a single check
//! result, or on all nodes at once, as after a stall. A *spare* server is not published, so no visitor depends on those
//! tags. It announces such a change after a random delay, and not at all if it is undone by then. In a cluster of only the
//! first few, there is no delay.

use core::time::Duration;

use crate::agent::Agent;
use crate::delivery::inputs::line::FIRST_FEW;
use crate::safety::outside;
use crate::safety::ranking::tags::follows_single_results;
use crate::tags::{Name, Tags};
use crate::time::Instant;

/// The longest delay, for each member behind the first few. If all nodes change a tag at once, that spreads them to four a second.
const DELAY_PER_MEMBER: Duration = Duration::from_millis(250);

impl Agent {
    /// Whether the new tags `meta`, which differ from the announced ones, must wait.
    pub(super) fn holds_back(&mut self, now: Instant, meta: &[u8]) -> bool {
        let members_behind = self.membership.members().len().saturating_sub(FIRST_FEW);
        if members_behind == 0 || !self.is_spare() || !major_tags(meta).eq(major_tags(&self.announced_meta)) {
            return false;
        }
        let delay_max = DELAY_PER_MEMBER * members_behind as u32;
        now < *self.minor_tags_due.get_or_insert_with(|| now + self.rng.duration_below(delay_max))
    }

    fn is_spare(&self) -> bool {
        let is_desired = self.decisions.iter().any(|app| app.overall.desires(&self.identity.node));
        self.rules.has_settled && !is_desired && !self.is_published()
    }
}

/// The tags whose changes are announced at once.
fn major_tags(meta: &[u8]) -> impl Iterator<Item = (&str, &str)> {
    Tags::of(meta).all().filter(|(name, value)| match Name::parse(name) {
        Some(name) if follows_single_results(name) => false,
        Some(Name::LastFailure(_) | Name::PacketLoss) => false,
        Some(Name::Observer(_)) => outside::reports_failure(value),
        _ => true,
    })
}
