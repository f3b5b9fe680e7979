//! Starts the children that read and write the history of uptime (`tools/workers/history.rs`).

use core::time::Duration;

use super::disk_jobs::DiskResult;
use crate::agent::HistoryJob;
use crate::check::attempt::Exit;
use crate::delivery::Signal;
use crate::driver::children::{ChildCommand, DiskJob, Purpose};
use crate::driver::os::clock::wait_until;
use crate::driver::{Driver, Slot};
use crate::text::printable;
use crate::time::Instant;

/// The child that updates the history's file.
const WRITER: DiskJob = DiskJob::History(HistoryJob::Write);
/// How long an exit waits for the last write.
const LAST_WRITE_MAX: Duration = Duration::from_secs(2);

impl Driver {
    pub fn start_history(&mut self, now: Instant, job: HistoryJob, input: String) {
        let child = ChildCommand::history(job, &self.reader.path, input);
        if let Err(why) = self.start_disk_job(now, DiskJob::History(job), child) {
            self.agent.handle_history(now, job, Err(why));
        }
    }

    /// Gives the agent the child's output. After a failure, the error is that output, or the exit status if there is
    /// none.
    pub fn history_ended(&mut self, now: Instant, job: HistoryJob, result: DiskResult<'_>) {
        let output =
            result.and_then(|(exit, output)| match (exit, str::from_utf8(output).unwrap_or_default()) {
                (Exit::Code(0), text) => Ok(text),
                (_, "") => Err(exit.to_string()),
                (_, text) => Err(printable(text.trim_end()).into()),
            });
        self.agent.handle_history(now, job, output);
    }

    /// Writes the part of the history that is only in memory, and blocks until that is done. Call this before an exit or
    /// restart. The child gets an empty path for the configuration, so that it spends no time on asking name servers.
    pub fn finish_history(&mut self, now: Instant) {
        let Some(input) = self.agent.last_history(now) else { return };
        // An earlier writer may still run.
        if let Some(earlier) = self.disk_child(&WRITER) {
            earlier.signal(Signal::Kill);
        }
        let _ = self.start_child(
            ChildCommand::history(HistoryJob::Write, "".as_ref(), input),
            Purpose::Disk(WRITER),
            None,
        );
        // The event loop no longer runs, so feed, read and reap the writers here until none is left.
        wait_until(LAST_WRITE_MAX, &mut || {
            for index in 0..self.slots.end() {
                if let Some(Slot::Child(child)) = self.slots.get_mut(index)
                    && matches!(child.purpose, Purpose::Disk(WRITER))
                {
                    self.child_event(index);
                    self.take_exited(index);
                }
            }
            self.disk_child(&WRITER).is_none()
        });
    }
}
