//! An `event` handler's part of the state file.
//!
//! It has the events that are still to be sent, the log of the last alert about each subject, and each node's last run.
//! So a restart neither loses an alert nor repeats one. The field names of `SavedQueue` are those of the file, and
//! cannot change.

use super::EventQueue;
use crate::delivery::inputs::config::Config;
use crate::delivery::inputs::tag::NUMBER_MAX;
use crate::delivery::records::alert_log::AlertLog;
use crate::delivery::records::record::{Record, RunEntry};
use crate::delivery::saved::SavedQueue;
use crate::time::Instant;

impl EventQueue {
    /// The handler's state for the file. `delivered` is the hash of the event that this node's last run has sent,
    /// `greatest` is the highest run number of any node, and `words` is the log.
    pub fn saved(&self) -> SavedQueue {
        let RunEntry { number, hash: delivered } = self.replica.own_run();
        SavedQueue {
            number,
            greatest: self.highest_run_number,
            delivered,
            running_since: self.state.running_since(),
            events: self.backlog.saved(),
            runs: Some(self.replica.record.clone()),
            words: self.log.saved(),
        }
    }

    /// Loads the handler's state after a restart.
    pub fn restore(&mut self, now: Instant, unix_now: u64, config: &Config, saved: SavedQueue) {
        if let Some(runs) = saved.runs.filter(Record::is_valid) {
            self.log = AlertLog::restore(&saved.words, &runs);
            self.replica.record = runs;
        }

        // This node's last run has its own fields, which files without `runs` have too. The number 0 means that it
        // never ran.
        let own = RunEntry { number: saved.number.min(NUMBER_MAX), hash: saved.delivered };
        if own.number > 0 {
            self.replica.record.add_run(&self.replica.me, own);
        }
        self.highest_run_number = saved.greatest.max(self.replica.record.greatest_number());

        // A run was under way when the file was written. Its process may still be running, so the next run waits for
        // it.
        if let Some(started) = saved.running_since {
            self.state.adopt_orphan(now, unix_now, config, started);
        }
        self.backlog.restore(now, unix_now, config, saved.events);
    }
}
