//! Keeps something that fails again and again out of DNS for longer each time. It is used for apps (`check::hold`) and
//! for whole servers (`membership::absence`).

use core::time::Duration;

/// An outage is a flap if it follows another within this time.
pub const WINDOW: Duration = Duration::from_mins(10);
/// Doubling never makes a hold longer than this. If the setting `hold_up` is itself longer, the hold is `hold_up`.
const HOLD_MAX: Duration = Duration::from_mins(10);

/// How long something stays unpublished after it has recovered: the setting `hold_up`, doubled for each flap in a row.
pub fn hold(hold_up: Duration, flaps: u32) -> Duration {
    // The limit of 16 doublings keeps the shift from overflowing.
    hold_up.saturating_mul(1 << flaps.min(16)).min(HOLD_MAX.max(hold_up))
}
