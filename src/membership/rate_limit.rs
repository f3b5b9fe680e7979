//! Limits how often a peer's messages can make this node send a ping or request a member list.

use core::time::Duration;

use crate::time::Instant;

/// The minimum pause before the same request is made again.
const ASK_AGAIN: Duration = Duration::from_secs(5);

/// Whether a request that was last made at `asked_at` may be made now. If so, sets `asked_at` to `now`.
pub(super) fn ask_now(asked_at: &mut Option<Instant>, now: Instant) -> bool {
    let is_due = asked_at.is_none_or(|at| now.since(at) >= ASK_AGAIN);
    if is_due {
        *asked_at = Some(now);
    }
    is_due
}
