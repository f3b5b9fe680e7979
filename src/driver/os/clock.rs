//! The monotonic clock for deadlines, and the wall clock.

use core::time::Duration;
use std::time::{SystemTime, UNIX_EPOCH};

use rustix::time::{ClockId, clock_gettime};

use crate::time::Instant;

/// Reads `CLOCK_BOOTTIME`. That clock goes on while the machine is suspended, so afterwards the agent sees that the
/// event loop has woken up late.
pub fn now() -> Instant {
    Instant::BOOT + Duration::try_from(clock_gettime(ClockId::Boottime)).unwrap_or_default()
}

/// Returns when process 1 started. In a container that is later than the host's boot.
pub fn started() -> Instant {
    // proc_pid_stat(5): `starttime` is the 20th field after the process's name. It counts ticks since the boot, and a
    // tick is 10 ms on all supported platforms.
    let stat = std::fs::read_to_string("/proc/1/stat").unwrap_or_default();
    let ticks = stat.rsplit_once(") ").and_then(|(_, fields)| fields.split(' ').nth(19)?.parse::<u64>().ok());
    Instant::BOOT + Duration::from_millis(10 * ticks.unwrap_or(0))
}

/// Returns a text that changes whenever the machine boots, or its container starts.
pub fn boot() -> String {
    let id = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    format!("{} {}", id.trim(), started().since(Instant::BOOT).as_millis())
}

/// Returns the time since 1970, UTC. It goes through the C library, so that a test can fake it for one process.
pub fn unix_now() -> Duration {
    // A machine without a clock battery may report a date before 1970.
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// Blocks until `is_done` or for at most `limit`, and returns whether it is done. The running loop must not call this.
pub fn wait_until(limit: Duration, is_done: &mut dyn FnMut() -> bool) -> bool {
    let start = std::time::Instant::now();
    while !is_done() {
        if start.elapsed() > limit {
            return false;
        }
        std::thread::sleep(Duration::from_millis(1));
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_clock_does_not_go_back() {
        let first = now();
        assert!(first >= Instant::BOOT, "{first:?}");
        assert!(now() >= first);
    }
}
