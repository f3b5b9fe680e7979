//! Restarts the daemon when the machine gets another IP address, for example from DHCP.
//!
//! Without a restart, the node would keep telling its peers that it is alive at the old address. This applies only to an
//! address that the daemon has detected, and not to one that the configuration sets. The new address must be found twice
//! in a row, because an address may appear briefly while an interface is reconfigured.

use core::net::IpAddr;

use super::Driver;
use super::log::{self, Level};
use super::net::advertise;
use super::tasks::loading::ReadRequest;
use crate::agent::LogEvent;
use crate::time::Instant;

/// The state of the periodic search for a new address.
pub(super) struct AddressWatch {
    /// The address that the daemon detected at its start, and advertises. `None` if the configuration sets the address,
    /// or if the restart has begun.
    detected: Option<IpAddr>,
    /// The other address that the last search found, if any.
    replacement: Option<IpAddr>,
}

impl AddressWatch {
    pub fn new(detected: Option<IpAddr>) -> Self {
        Self { detected, replacement: None }
    }

    /// Whether a new address was found, so that the next search should come soon.
    pub fn awaits_confirmation(&self) -> bool {
        self.replacement.is_some()
    }
}

impl Driver {
    /// Looks for a new address. When it finds the same one a second time, it starts a child that checks the
    /// configuration file, because the daemon could not start again with an invalid one. The result goes to
    /// [`Self::restart_for_address`].
    pub(super) fn watch_address(&mut self, now: Instant) {
        let Some(old) = self.address.detected else { return };
        // `local` is the address that the gossip sockets are bound to, and `join` has the addresses of the peers to
        // join.
        let new = advertise::new_address(old, self.sockets.local, &self.sockets.join);
        let is_confirmed = new.is_some() && self.address.replacement == new;
        self.address.replacement = new;
        if is_confirmed {
            self.read_config(now, ReadRequest::Restart);
        }
    }

    /// Restarts the daemon to advertise its new address, unless `check` says that the configuration file is invalid.
    pub(super) fn restart_for_address(&mut self, now: Instant, check: Result<(), String>) {
        let (Some(old), Some(new)) = (self.address.detected, self.address.replacement) else { return };
        let fields = [("old", &*old.to_string()), ("new", &*new.to_string())];
        match check.and_then(|()| self.agent.restart(now)) {
            Ok(()) => {
                self.address.detected = None;
                let text = "restarting to advertise the new address";
                log::event(Level::Warn, LogEvent::AddressChanged, &fields, &text);
                self.perform_actions(now);
            }
            // `watch_address` tries again later.
            Err(error) => {
                self.address.replacement = None;
                let text =
                    format!("still advertising the old address, because picored cannot restart: {error}");
                log::event(Level::Error, LogEvent::AddressChanged, &fields, &text);
            }
        }
    }

    /// Logs a warning if the detected address is private, although the node probably should advertise a public one.
    pub(super) fn warn_of_private_address(&self) {
        let Some(address) = self.address.detected else { return };
        let join = self.agent.membership().join_entries().flat_map(|entry| entry.addrs);
        let join: Vec<IpAddr> = join.map(|addr| addr.ip()).collect();
        if let Some(text) = advertise::private_address_warning(address, self.sockets.local, &join) {
            log::event(Level::Warn, LogEvent::Config, &[("path", "advertise")], &text);
        }
    }
}
