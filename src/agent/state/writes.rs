//! Decides when the state file is written, and takes the result of each write.
//!
//! Most changes are written within five seconds. The record of a handler's run and the effect of an operator's command
//! are written at once, and the command gets its reply only afterwards. A text that equals the last one is not written
//! again.
//!
//! Errors in writing the log are kept here too, because they often have the same cause: a full disk.

use core::time::Duration;
use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hasher};

use crate::agent::logging::{Outbox, event_text};
use crate::agent::{Action, ClientId};
use crate::control::{Done, reply_line};
use crate::tags::{Entry, Name, from_text};
use crate::text::shortened;
use crate::time::Instant;

/// The minimum time between writes that are not urgent.
const WRITE_INTERVAL: Duration = Duration::from_secs(5);

/// The time between writes for news about other members, for each member. The file grows with the cluster, and so does
/// the number of changes. A node learns all such news again after a restart.
const CLUSTER_INTERVAL_PER_MEMBER: Duration = Duration::from_millis(300);

/// The delay after a failed write.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// The most bytes of an error message in the tag `t.disk`.
const DISK_ERROR_MAX: usize = 48;

/// Tracks the writes of the state file and the clients that wait for them.
#[derive(Default)]
pub struct StateFile {
    /// False if the agent runs without a state file.
    pub exists: bool,
    /// The text that identifies the current boot of the machine. It is saved, so that the next process can detect a
    /// reboot.
    pub boot: Box<str>,
    /// The apps' strains from the file, which wait here until it is known whether the machine has rebooted.
    pub strains: Vec<(Box<str>, Box<str>)>,
    /// Set if the state may have changed since the last write.
    changed: bool,
    /// Set if what this node knows about other members may have changed since the last write.
    has_cluster_changed: bool,
    /// The earliest time at which such a change is looked for.
    next_cluster_check: Instant,
    /// The earliest time for a write that is not urgent.
    next_write: Instant,
    /// The hash of the last text sent to the driver. `None` before the first write and after a failure.
    written_hash: Option<u64>,
    /// Why the last write failed.
    problem: Option<String>,
    /// Why the log cannot be written.
    log_problem: Option<String>,
    /// One entry per pending write, with the reply that waits for it, if any.
    pending_writes: VecDeque<Option<DeferredReply>>,
}

/// The reply to a command, which is sent once its change is in the state file.
pub struct DeferredReply {
    pub client: ClientId,
    pub message: String,
}

impl StateFile {
    /// The first write is due at once, so that a problem shows at the start.
    pub fn new(now: Instant) -> Self {
        Self { exists: true, changed: true, next_write: now, ..Self::default() }
    }

    /// The message for the operator if the last write has failed.
    pub fn problem(&self) -> Option<String> {
        let why = self.problem.as_ref()?;
        Some(format!("cannot save the state, so a restart would lose recent changes: {why}"))
    }

    /// The tag that tells the other nodes about a failed write. They must raise the alert, because a mailer here may
    /// need the disk too.
    pub fn disk_tag(&self) -> Option<Entry> {
        // The message begins with the path, which would use up the room.
        let error = self.problem.as_ref()?.rsplit(": ").next()?;
        Some(Name::Disk.with(&from_text(&shortened(error, DISK_ERROR_MAX))))
    }

    /// Writes the state file again to test the disk, after another file could not be written.
    pub fn test_disk(&mut self) {
        self.written_hash = None;
        self.note_change();
    }

    /// The message for the operator if the log cannot be written.
    pub fn log_problem(&self) -> Option<String> {
        self.log_problem.as_ref().map(|why| format!("cannot write the log: {why}"))
    }

    /// Notes that something has changed that may belong in the file.
    pub fn note_change(&mut self) {
        // Without a state file, there is never anything to write.
        self.changed = self.exists;
    }

    /// Like [`Self::note_change`], for news about other members. In a large cluster it is written later.
    pub fn note_change_of_cluster(&mut self) {
        self.has_cluster_changed = self.exists;
    }

    /// When the file is next due to be written.
    pub fn deadline(&self) -> Option<Instant> {
        if self.changed {
            Some(self.next_write)
        } else if self.has_cluster_changed {
            Some(self.next_write.max(self.next_cluster_check))
        } else {
            None
        }
    }

    /// Writes `text` unless the file has it already.
    pub fn write_if_changed(&mut self, now: Instant, text: String, members: usize, outbox: &mut Outbox) {
        self.changed = false;
        self.has_cluster_changed = false;
        let interval = CLUSTER_INTERVAL_PER_MEMBER * members as u32;
        if interval > WRITE_INTERVAL {
            self.next_cluster_check = now + interval;
        }
        if self.written_hash != Some(hash(&text)) {
            self.write(now, text, None, outbox);
        }
    }

    /// Has the driver write `text`. `reply` is sent when that has ended.
    pub fn write(&mut self, now: Instant, text: String, reply: Option<DeferredReply>, outbox: &mut Outbox) {
        self.written_hash = Some(hash(&text));
        self.next_write = now + WRITE_INTERVAL;
        self.pending_writes.push_back(reply);
        outbox.push(Action::Persist { text });
    }

    /// Takes the result of [`Action::Persist`]. The error is shown to the operator.
    pub fn handle_written(&mut self, now: Instant, result: Result<(), String>, outbox: &mut Outbox) {
        if let Some(DeferredReply { client, mut message }) = self.pending_writes.pop_front().flatten() {
            if let Err(why) = &result {
                message += &format!(". This could not be saved and is lost at the next restart: {why}");
            }
            outbox.reply(client, reply_line(&Done { message }));
        }
        match result {
            Ok(()) => self.note_write_succeeded(now, outbox),
            Err(why) => self.note_write_failed(now, why, outbox),
        }
    }

    fn note_write_succeeded(&mut self, now: Instant, outbox: &mut Outbox) {
        if self.problem.is_some() {
            self.problem = None;
            outbox.emit(event_text::state_stored(now));
        }
    }

    /// Schedules another write, and logs the error unless it is the same as before.
    fn note_write_failed(&mut self, now: Instant, why: String, outbox: &mut Outbox) {
        self.written_hash = None;
        self.changed = true;
        self.next_write = now + RETRY_INTERVAL;
        let is_new = self.problem.as_ref() != Some(&why);
        self.problem = Some(why);
        if is_new && let Some(problem) = self.problem() {
            outbox.emit(event_text::state_not_stored(now, &problem));
        }
    }

    /// Takes the current error of writing the log, if any.
    pub fn handle_log(&mut self, now: Instant, problem: Option<String>, outbox: &mut Outbox) {
        if problem != self.log_problem
            && let Some(why) = &problem
        {
            outbox.emit(event_text::log_not_written(now, why));
            self.test_disk();
        }
        self.log_problem = problem;
    }
}

fn hash(text: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(text.as_bytes());
    hasher.finish()
}
