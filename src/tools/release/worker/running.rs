//! Runs the operator's command during the turn of `maint run`, and tests the sites afterwards.
//!
//! If the command or a test fails, and the caller has given a command that goes back to the previous release, that *undo*
//! runs in the same way, and is tested too. The worker calls these methods in each round, until they report that they are
//! done.

use core::time::Duration;

use super::Worker;
use super::output::say;
use crate::driver::os::clock;
use crate::driver::os::console::print;
use crate::text::duration;
use crate::tools::client::Failure;
use crate::tools::release::caller::{switched_folder, tests_private_files, undo_command};
use crate::tools::release::command::RunningCommand;
use crate::tools::release::log::LOG_PATH;
use crate::tools::release::machine::COMMAND_ALARM;
use crate::tools::release::turn::Progress;

/// The time after which the operator is told how to stop the command.
const SLOW_COMMAND: Duration = Duration::from_secs(30);

impl Worker<'_> {
    /// Starts the command at the first call, and says how far it has come.
    pub(super) fn run_command(&mut self) -> Progress {
        let start = || {
            let log = std::env::var(LOG_PATH).unwrap_or_default();
            say(&format!("running the command. It goes on after Control-C, and writes to {log}"));
            RunningCommand::start(&self.options.command)
        };
        let command = self.command.get_or_insert_with(start);
        let progress = command.progress();

        let is_slow = self.machine.time_in_state(clock::now()) >= SLOW_COMMAND;
        if is_slow && let Some(group) = command.process_group() {
            self.wait_messages
                .show(&format!("the command is still running; `kill -- -{group}` on this server stops it"));
        }
        // Prepare the comparison of the home pages, which `check` makes.
        if progress == Progress::Done {
            self.comparison.handle_command_end(switched_folder().as_ref());
        }
        progress
    }

    /// Tells the daemon that the turn has failed, because the command has run for so long that it may hang. That sends
    /// the operator an alert. The command goes on, and if it succeeds after all, so does the turn.
    pub(super) fn report_slow_command(&self) {
        let why = format!("its command still runs after {}", duration(COMMAND_ALARM));
        let _ = self.daemon.end_turn(Some(why));
    }

    /// Tests the sites after the command: their health checks, their home pages, and that visitors cannot download
    /// private files. If all pass, it tells the daemon that the turn has succeeded. `spent` is the time since the
    /// command ended.
    pub(super) fn check(&mut self, spent: Duration) -> Result<Progress, Failure> {
        // An earlier turn had failed and left this server broken. The undo has only restored that broken state, so the
        // server must not return.
        if self.is_undoing && self.has_failed_before {
            return Ok(Progress::Failed("the release has failed, and so had the turn before it".into()));
        }
        if let Some(why) = self.daemon.failing_check(&self.apps, spent)? {
            return Ok(Progress::Pending(why));
        }

        if let Some(why) = self.home_page_fault()? {
            self.wait_messages.show(&why);
            return Ok(Progress::Pending(why));
        }

        // deploy's command has tested the private files too. But an application that serves its files itself may have
        // started only after that test, so it is repeated.
        if tests_private_files()
            && !self.is_undoing
            && let Some(folder) = switched_folder()
        {
            match folder.test_private_files(self.config) {
                Ok(warning) => print(&warning),
                Err(why) => return Ok(Progress::Failed(why)),
            };
        }

        self.daemon.note_release();
        self.daemon.end_turn(None)?;
        Ok(Progress::Done)
    }

    /// Compares the remaining home pages with what they were before the command, and returns the first fault. Between
    /// two visits it tells the daemon that this process is alive.
    fn home_page_fault(&mut self) -> Result<Option<String>, Failure> {
        loop {
            match self.comparison.visit_after() {
                Ok(true) => self.renew_lease()?,
                Ok(false) => return Ok(None),
                Err(why) => return Ok(Some(why)),
            };
        }
    }

    /// Starts the undo. It first reports the failure to the daemon, so that the operator gets an alert even if the undo
    /// succeeds and the server returns.
    pub(super) fn undo(&mut self, why: String) {
        say(&format!("going back to the release before: {why}"));
        let _ = self.daemon.end_turn(Some(why));
        self.command = undo_command().map(|words| RunningCommand::start(&words));
        self.is_undoing = true;
    }
}
