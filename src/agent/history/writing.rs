//! Has a child write the history file, and takes its result.
//!
//! The child gets this node's new *spans*, which are times with one state, and what a peer has sent. The *journal* keeps
//! the spans until the write has succeeded, so that a failed write loses nothing.

use super::child_input;
use crate::agent::logging::events::Event;
use crate::agent::{Action, Agent, HistoryJob, LogEvent};
use crate::time::Instant;

impl Agent {
    /// Starts the child. `peer_rows` is the part of the history that a peer has sent, and may be empty.
    pub(super) fn begin_history_write(&mut self, now: Instant, peer_rows: &str) {
        let pending = self.shared_history(now);
        let input = child_input(&pending, peer_rows);
        self.actions.push_back(Action::History { job: HistoryJob::Write, input });

        let time = self.history.process_time(now);
        self.history.journal.begin_write(time, pending.spans);
        // The write covers the open spans up to now, so only what follows remains to be written.
        for span in self.apps.iter_mut().flat_map(|own| &mut own.history.spans) {
            span.since = time;
        }
    }

    /// Takes the result of a write, and plans the next exchange with a peer. The first line of `output` has the hashes
    /// of the file's rows, which that exchange sends. Further lines describe problems that did not stop the write.
    pub(super) fn end_history_write(&mut self, now: Instant, output: Result<&str, String>) {
        let problem = match output {
            Ok(text) => {
                let (hashes, problem) = text.split_once('\n').unwrap_or((text, ""));
                self.history.hashes = hashes.into();
                // The file has recorded the last reboot, if there was one.
                self.history.reboot = None;
                self.history.journal.commit();
                Some(problem.trim_end().to_owned()).filter(|problem| !problem.is_empty())
            }
            Err(why) => {
                self.history.journal.roll_back();
                // The disk may be full. A write of the state file shows that, and tells the other nodes.
                self.state_file.test_disk();
                Some(format!("cannot write the history of uptime: {why}"))
            }
        };

        // After a problem, write again soon. Log the problem only if it is new.
        if let Some(text) = &problem {
            self.history.schedule.handle_problem(now);
            if problem != self.history.problem {
                self.emit(Event::warn(now, LogEvent::HistoryFailed, text));
            }
        }
        self.history.problem = problem;
        self.history.schedule.plan_round(now, self.membership.members().len(), &mut self.rng);
    }
}
