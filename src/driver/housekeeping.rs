//! The driver's periodic work: it looks for changes on the machine that raise no event.
//!
//! Every 10 s it reports the date and the machine's addresses to the agent. Every minute it also *rescans*: it looks for
//! a new address to advertise, changed routes, a removed control socket and changed secrets of the handlers.

use core::time::Duration;

use super::Driver;
use super::log::Level;
use super::net::advertise;
use super::os::clock;
use crate::time::Instant;

/// How often the agent is told the date and the machine's addresses. It is short because a machine without a clock
/// battery learns the date only after booting, and the state file should not keep a wrong date for long.
const HOUSEKEEPING_INTERVAL: Duration = Duration::from_secs(10);
const RESCAN_INTERVAL: Duration = Duration::from_mins(1);

/// When the periodic work was last done.
pub(super) struct Housekeeping {
    last_run: Instant,
    last_rescan: Instant,
}

impl Housekeeping {
    pub fn new(now: Instant) -> Self {
        Self { last_run: Instant::ZERO, last_rescan: now }
    }
}

impl Driver {
    /// Does the work that is due. It has no deadline of its own, because the gossip wakes the loop often enough.
    pub(super) fn do_housekeeping(&mut self, now: Instant) {
        if now.since(self.housekeeping.last_run) < HOUSEKEEPING_INTERVAL {
            return;
        }
        self.housekeeping.last_run = now;
        self.agent.handle_wall_clock(now, clock::unix_now());
        self.report_interfaces(now);

        let is_rescan_due = now.since(self.housekeeping.last_rescan) >= RESCAN_INTERVAL;
        // Whether sending from the advertised address has failed since the last time. That, or a new address that must
        // be seen a second time, is a reason to look before the next rescan.
        let source_failed = core::mem::take(&mut self.sockets.source_failed);
        let address_may_be_stale = source_failed || self.address.awaits_confirmation();
        if is_rescan_due || address_may_be_stale {
            self.watch_address(now);
        }
        if is_rescan_due || self.sockets.needs_route_check(source_failed) {
            self.sockets.check_routes();
        }
        if is_rescan_due {
            self.housekeeping.last_rescan = now;
            self.restore_control(Level::Debug);
            self.watch_secrets(now);
        }
    }

    /// Tells the agent which addresses this machine has, if it wants to know.
    pub(super) fn report_interfaces(&mut self, now: Instant) {
        if !self.agent.watches_interfaces() {
            return;
        }

        let present = advertise::interface_addresses();
        if !present.is_empty() {
            self.agent.handle_interfaces(now, &present);
            self.perform_actions(now);
        }
    }
}
