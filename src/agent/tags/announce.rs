//! Decides when this node's tags go to gossip: at once, except for the minor changes of a spare server.
//!
//! Gossip carries only about four changes a second for a whole large cluster. Some tags change with a single check
//! result, or on all nodes at once, as after a stall. A spare is not published, so no visitor depends on those
//! tags. It announces such a change after a random delay, and not at all if it is undone by then. In a cluster of only the
//! first few, there is no delay.

use core::time::Duration;

use crate::agent::Facts;
use crate::agent::logging::Outbox;
use crate::agent::logging::throttle::Kind;
use crate::delivery::inputs::line::FIRST_FEW;
use crate::rng::Rng;
use crate::safety::outside;
use crate::safety::ranking::tags::follows_single_results;
use crate::tags::{Name, Tags};
use crate::time::Instant;

/// The tags that this node has announced.
#[derive(Default)]
pub struct Announcer {
    /// The metadata that gossip was last given.
    pub meta: Vec<u8>,
    /// When a minor change, which was held back, will be announced.
    pub minor_due_at: Option<Instant>,
    /// The message for `status` if the tags are too long to reach every member.
    pub problem: Option<String>,
}

impl Announcer {
    /// Takes the current metadata, and returns whether to announce it now.
    pub fn update(&mut self, now: Instant, meta: &[u8], facts: &Facts, rng: &mut Rng) -> bool {
        let has_changed = meta != self.meta;
        if has_changed && self.holds_back(now, meta, facts, rng) {
            return false;
        }
        self.minor_due_at = None;
        has_changed
    }

    /// Stores the message that some tags do not fit, so that `status` shows it. Logs it if it is new.
    pub fn note_problem(&mut self, now: Instant, problem: Option<String>, outbox: &mut Outbox) {
        if problem == self.problem {
            return;
        }
        if let Some(text) = &problem {
            let occurrences = 1;
            let event = outbox.throttle.hit(now, Kind::TagsTooLong, occurrences, || text.clone());
            outbox.log_throttled(event);
        }
        self.problem = problem;
    }
}

/// The longest delay, for each member behind the first few. If all nodes change a tag at once, that spreads them to four a second.
const DELAY_PER_MEMBER: Duration = Duration::from_millis(250);

impl Announcer {
    /// Whether the new tags `meta`, which differ from the announced ones, must wait.
    fn holds_back(&mut self, now: Instant, meta: &[u8], facts: &Facts, rng: &mut Rng) -> bool {
        let members_behind = facts.membership.members().len().saturating_sub(FIRST_FEW);
        if members_behind == 0 || !is_spare(facts) || !major_tags(meta).eq(major_tags(&self.meta)) {
            return false;
        }
        let delay_max = DELAY_PER_MEMBER * members_behind as u32;
        now < *self.minor_due_at.get_or_insert_with(|| now + rng.duration_below(delay_max))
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

fn is_spare(facts: &Facts) -> bool {
    let is_desired = facts.decisions.iter().any(|app| app.overall.desires(&facts.identity.node));
    facts.rules.has_settled && !is_desired && !facts.is_published()
}
