//! The Unix signals that the running daemon handles.
//!
//! TERM and INT stop it, HUP reloads the configuration, and CHLD makes it collect its children's results.

use rustix::process::Signal as UnixSignal;

use super::log::{self, Level};
use super::tasks::loading::ReadRequest;
use super::{Driver, End};
use crate::agent::{ClientId, LogEvent};
use crate::time::Instant;

impl Driver {
    pub(super) fn handle_signals(&mut self, now: Instant) {
        let pending: Vec<i32> = self.signals.pending().collect();
        for signal in pending {
            match UnixSignal::from_named_raw(signal) {
                Some(UnixSignal::TERM | UnixSignal::INT) => self.handle_stop_signal(now, signal),
                Some(UnixSignal::CHILD) => {
                    log::handle_child();
                    self.reap(now);
                }
                Some(UnixSignal::HUP) => {
                    self.reload(now, None);
                    self.perform_actions(now);
                }
                _ => {}
            }
        }
    }

    /// Starts a reload. `client` has asked for it, or is `None` for HUP. The control socket's file is recreated first
    /// if it is missing, so that HUP repairs it even if the configuration is invalid.
    pub(super) fn reload(&mut self, now: Instant, client: Option<ClientId>) {
        self.notify.reloading();
        self.restore_control(Level::Warn);
        self.read_config(now, ReadRequest::Reload(client));
    }

    /// Handles TERM or INT. The first signal stops the daemon gracefully, and the second at once.
    fn handle_stop_signal(&mut self, now: Instant, signal: i32) {
        if self.got_stop_signal {
            log::event(Level::Warn, LogEvent::Stop, &[("reason", "second-signal")], &"exiting at once");
            // 128 plus the signal's number is how a shell reports a process that a signal has ended.
            self.end = Some(End::Exit(u8::try_from(128 + signal).unwrap_or(u8::MAX)));
            return;
        }
        self.got_stop_signal = true;
        self.agent.stop(now);
        self.perform_actions(now);
    }

    /// Whether TERM or INT has arrived, even if the loop has not handled it. This discards other pending signals.
    pub(super) fn has_stop_signal(&mut self) -> bool {
        self.got_stop_signal || self.signals.pending().any(is_stop_signal)
    }
}

fn is_stop_signal(signal: i32) -> bool {
    matches!(UnixSignal::from_named_raw(signal), Some(UnixSignal::TERM | UnixSignal::INT))
}
