//! Waiting for a condition.

use std::time::{Duration, Instant};

/// Panics if `done` has not become true after `limit`.
pub fn wait_for(what: &str, limit: Duration, done: impl FnMut() -> bool) {
    assert!(within(limit, done), "waited {limit:?} in vain for {what}");
}

/// Returns whether `wanted` became true within 20 s.
pub fn soon(wanted: impl FnMut() -> bool) -> bool {
    within(Duration::from_secs(20), wanted)
}

pub fn within(time: Duration, mut wanted: impl FnMut() -> bool) -> bool {
    let until = Instant::now() + time;
    while Instant::now() < until {
        if wanted() {
            return true;
        }
        std::thread::sleep(Duration::from_millis(40));
    }
    wanted()
}
