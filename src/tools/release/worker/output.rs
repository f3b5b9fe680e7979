//! What the worker of `maint run` prints during a turn: a line for each new state, and the reasons why it waits.

use core::time::Duration;

use super::Worker;
use crate::driver::os::console::print;
use crate::driver::os::{clock, exit};
use crate::text::{duration, visible};
use crate::tools::client::Failure;
use crate::tools::release::turn::{Drain, Progress, TurnState};

/// The time after which every wait prints its reason.
const LONG_WAIT: Duration = Duration::from_secs(7);

/// Prints the reasons for waiting, without repeating one in every round.
#[derive(Default)]
pub struct WaitMessages {
    /// The reason that was last printed in the current state. It is empty if none was.
    last: String,
}

impl WaitMessages {
    pub fn show(&mut self, why: &str) {
        if why != self.last {
            say(&format!("waiting: {why}"));
            self.last = why.into();
        }
    }

    /// Forgets the last reason, because a new state begins.
    pub fn reset(&mut self) {
        self.last.clear();
    }
}

impl Worker<'_> {
    /// Prints the reason for a wait that has lasted for [`LONG_WAIT`] without any message.
    pub(super) fn explain_long_wait(&mut self, progress: &Progress) {
        let Progress::Pending(why) = progress else { return };
        let is_unexplained = self.wait_messages.last.is_empty();
        let is_long = self.machine.time_in_state(clock::now()) >= LONG_WAIT;

        // A running command has its own message.
        if is_unexplained && is_long && self.machine.state() != TurnState::Running {
            self.wait_messages.show(why);
        }
    }

    /// Tells the operator that the turn has entered `state`.
    pub(super) fn announce(&self, state: TurnState) {
        match state {
            TurnState::Draining(Drain::Provider) => {
                say("it is this server's turn");
                // The daemon lists the turn as overrides, which note the apps that were down when it began.
                let turns = self.daemon.turns().unwrap_or_default();
                let down: Vec<String> =
                    turns.into_iter().filter(|turn| turn.was_down).filter_map(|turn| turn.app).collect();
                if !down.is_empty() {
                    say(&format!("already down, and so not waited for: {}", down.join(", ")));
                }
            }
            TurnState::Draining(Drain::Caches) if self.options.is_quick => {
                // These apps have no working hand-over, or no server to hand over to.
                if !self.quick.unprotected.is_empty() {
                    let apps = self.quick.unprotected.join(", ");
                    say(&format!(
                        "no server takes over {apps} now: its visitors get errors while the application is down"
                    ));
                }
                say(&format!("waiting {} for running requests", duration(self.times().drain)))
            }
            TurnState::Draining(Drain::Caches) => {
                if let Some(warning) = self.dns.zones.as_ref().and_then(|zones| zones.warning()) {
                    say(&warning);
                }
                say(&format!("waiting {} for the last visitors", duration(self.times().drain)))
            }
            // The command that has just ended was the undo of a failed release.
            TurnState::Checking if self.is_undoing => say("waiting for the checks"),
            TurnState::Checking => say("the command has succeeded; waiting for the checks"),
            TurnState::Returning => say("ending the maintenance"),
            TurnState::Waiting
            | TurnState::Draining(Drain::NameServers)
            | TurnState::Copying
            | TurnState::Running => {}
        }
    }
}

/// Prints a line, and ignores a failure: a full disk under the log must not change the result.
pub fn say(text: &str) {
    print(&format!("{}\n", visible(text)));
}

/// The failure with this text and the exit code for a refusal.
pub fn refused(text: &str) -> Failure {
    Failure::new(exit::REFUSED, visible(text).into())
}
