//! Flap damping, for apps (`check::hold`) and for whole servers (`membership::absence`).

use core::time::Duration;

/// An outage is a flap if it follows another within this time.
pub const WINDOW: Duration = Duration::from_secs(600);
/// The limit for doubling. A larger `hold_up` still applies in full.
const HOLD_MAX: Duration = Duration::from_secs(600);

/// How long something stays unpublished after it has recovered: `hold_up`, doubled for each flap in a row.
pub fn hold(hold_up: Duration, flaps: u32) -> Duration {
    hold_up.saturating_mul(1 << flaps.min(16)).min(HOLD_MAX.max(hold_up))
}
