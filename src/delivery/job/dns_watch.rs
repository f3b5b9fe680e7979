//! A primary that has lost contact with its standby watches DNS for its own address.
//!
//! If a partition splits the voters in halves, the standby publishes itself, because the primary may be dead. A primary
//! that is alive is then *displaced*. So it asks the name servers every few seconds, and runs the handler as soon as
//! its address is gone. It then pauses the watch, so that two sides that both think they have the primary do not keep
//! overwriting each other.
//!
//! This is part of the Resync rule (`resync.rs`). A *resync* is a run that repeats the published set in case somebody
//! else has changed DNS. Resyncs are frequent in the first 15 minutes of a partition, and then slow down.

use core::time::Duration;

use crate::time::Instant;

/// How often a primary checks DNS while the resyncs are frequent.
const CHECK_EVERY: Duration = Duration::from_secs(5);

/// How often a primary checks DNS once the resyncs have slowed down.
const CHECK_LATER_EVERY: Duration = Duration::from_secs(30);

/// How long the watch pauses after a primary has restored its address. This must be shorter than the time between the
/// trials in `safety/role/wait.rs`. There, a former primary that has booted publishes itself as a trial, and assumes
/// that this primary is dead if nobody undoes that.
const WATCH_REST: Duration = Duration::from_mins(10);

/// One job's watch of DNS.
#[derive(Default)]
pub struct DnsWatch {
    state: WatchState,
    /// Set if the name servers' last answer had none of the published addresses. A second such answer in a row starts
    /// no further run, because the name servers may just be slow to show the result of the first run.
    was_displaced: bool,
}

#[derive(Clone, Copy, Default, PartialEq)]
enum WatchState {
    #[default]
    Off,
    Watching {
        next_check: Instant,
    },
    /// DNS has lost the primary's address, so a run is due.
    Displaced,
    /// The run that restores the address has begun, and DNS is not checked for a while.
    Resting {
        until: Instant,
    },
}

impl DnsWatch {
    /// Starts or stops the watch. `is_primary_in_half` is set while exactly half of the voters are alive, and this half
    /// has the primary and can publish it. Returns whether a run is due, because the other half has replaced the
    /// primary in DNS.
    pub fn update(&mut self, now: Instant, is_primary_in_half: bool) -> bool {
        if !is_primary_in_half {
            *self = Self::default();
            return false;
        }

        let has_rested = matches!(self.state, WatchState::Resting { until } if until <= now);
        if self.state == WatchState::Off || has_rested {
            self.state = WatchState::Watching { next_check: now };
        }
        self.state == WatchState::Displaced
    }

    /// When the name servers are to be asked next.
    pub fn next_check(&self) -> Option<Instant> {
        if let WatchState::Watching { next_check } = self.state { Some(next_check) } else { None }
    }

    /// Notes that the name servers are being asked, and plans the next check.
    pub fn handle_check(&mut self, now: Instant, resyncs_are_frequent: bool) {
        let pause = if resyncs_are_frequent { CHECK_EVERY } else { CHECK_LATER_EVERY };
        self.state = WatchState::Watching { next_check: now + pause };
    }

    /// Takes an answer of the name servers. `is_displaced` means that they have none of the published addresses.
    pub fn handle_answer(&mut self, is_displaced: bool) {
        if is_displaced && !self.was_displaced && self.next_check().is_some() {
            self.state = WatchState::Displaced;
        }
        self.was_displaced = is_displaced;
    }

    /// Notes that a run begins. If the run restores the primary's address, the watch rests afterwards. After any other
    /// run, the next `update` starts it afresh.
    pub fn handle_run(&mut self, now: Instant) {
        let resting = WatchState::Resting { until: now + WATCH_REST };
        self.state = if self.state == WatchState::Displaced { resting } else { WatchState::Off };
    }
}
