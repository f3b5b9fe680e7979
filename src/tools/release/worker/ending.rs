//! Ends the turn of `maint run`: tells the daemon and the operator the outcome, and chooses the exit code.

use core::time::Duration;

use super::Worker;
use super::lease::reboot_wait;
use super::output::{refused, say};
use crate::control::Lapse;
use crate::driver::os::exit;
use crate::text::duration;
use crate::tools::client::Failure;
use crate::tools::release::turn::{Lease, TurnOutcome};

/// The advice after a failed command.
const REPAIR: &str = "Repeat or correct the command, or run `picored maint off` on this server";

impl Worker<'_> {
    /// Tells the daemon and the operator how the turn has ended, and returns the exit code.
    pub(super) fn finish(&self, outcome: TurnOutcome) -> Result<u8, Failure> {
        // The daemon may never have granted the turn, or an operator may have ended it meanwhile.
        let has_turn = self.renew_lease().is_ok_and(|lease| lease != Lease::NotGranted);
        let result = match outcome {
            TurnOutcome::Rebooting => {
                self.daemon.note_release();
                let wait = duration(reboot_wait());
                say(&format!("this server returns by itself after the reboot, or in {wait} if none comes"));
                return Ok(exit::DONE);
            }
            // The server is published again, but only because the failed release was undone.
            TurnOutcome::Back if self.is_undoing => Err(refused(
                "the release has failed. This server has gone back to the one before, and its turn is over",
            )),
            TurnOutcome::Back => {
                say("the turn is over");
                Ok(exit::DONE)
            }
            TurnOutcome::Cancelled(why) => Err(self.cancel(&why, has_turn)?),
            TurnOutcome::Failed(why) if has_turn => {
                self.daemon.end_turn(Some(why.clone()))?;
                // With `--force`, the server may have the turn without being in maintenance.
                let stays = if self.daemon.is_out(&self.apps)? { "stays out" } else { "keeps the turn" };
                Err(refused(&format!("{why}. This server {stays}, and no other gets a turn. {REPAIR}")))
            }
            TurnOutcome::Failed(why) | TurnOutcome::NotBack(why) => Err(refused(&why)),
        };

        // The daemon expects this process to keep renewing its *lease* on the turn, and would take its exit for a
        // crash. So the lease is ended: it is renewed for no time, with nothing to do when it runs out.
        if self.has_lease {
            let takes_standbys_visitors = false;
            let _ = self.daemon.keep_turn(Duration::ZERO, Lapse::Nothing, takes_standbys_visitors);
        }
        result
    }

    /// Gives the turn back, and returns the message for the operator.
    fn cancel(&self, why: &str, has_turn: bool) -> Result<Failure, Failure> {
        let mut text = format!("{why}. The command was not run");
        if has_turn {
            self.daemon.cancel_turn()?;
            // A turn that is still listed after the cancellation is an earlier one, which has failed.
            text += if self.daemon.turns()?.is_empty() {
                ", and this server returns"
            } else {
                ", and this server stays out after its earlier failure"
            };
        }
        Ok(Failure { code: self.exit_code, ..refused(&text) })
    }
}
