//! Writes the state file through a child, the *writer*, because a disk may take many seconds to sync.
//!
//! The agent *submits* states, and each is *answered* with success or an error. Only one writer runs at a time. If states 5
//! and 6 arrive while 4 is being written, only 6 is written next, and its result answers both.
//!
//! A handler's run waits until all states before it are answered, so that the file knows of the run if picored crashes. A
//! writer that misses its deadline is *late*. All states are then answered with an error, so that a slow disk cannot stop a
//! failover. The late writer may still finish.

use std::collections::VecDeque;

use super::disk_jobs::DiskResult;
use crate::agent::LogEvent;
use crate::check::attempt::Exit;
use crate::delivery::{Run, RunId, Signal};
use crate::driver::children::{ChildCommand, DiskJob, Purpose, stored};
use crate::driver::os::clock::wait_until;
use crate::driver::{Driver, Slot, log};
use crate::time::Instant;

/// The kind of child that writes the state file.
const WRITER: DiskJob = DiskJob::WriteState;

/// The pending writes. States are numbered in the order in which the agent submits them.
#[derive(Default)]
pub struct Storing {
    /// The number of the newest state.
    submitted: u64,
    /// The number of the newest state whose result the agent has got.
    answered: u64,
    /// The number of the state that is being written.
    writing: u64,
    /// The newest state that arrived during the current write. It supersedes older ones.
    next: Option<String>,
    /// Since when a state has been waiting in `next`. Replacing it with a newer state does not change this time.
    since: Instant,
    /// The handlers' runs that wait for a state to be answered, oldest first.
    runs: VecDeque<WaitingRun>,
}

/// A handler's run that waits for a state to be stored.
struct WaitingRun {
    /// The number of that state.
    after_state: u64,
    id: RunId,
    run: Box<Run>,
}

impl Driver {
    /// Writes a state, or queues it if a write is in progress. The agent gets exactly one result for each state, in
    /// order.
    pub fn store(&mut self, now: Instant, text: String) {
        self.storing.submitted += 1;
        // If no writer is running, start one.
        let Some(is_late) = self.disk_child(&WRITER).map(|writer| writer.is_late) else {
            return self.write(now, now, text);
        };
        if self.storing.next.is_none() {
            self.storing.since = now;
        }
        self.storing.next = Some(text);
        if is_late {
            self.answer(now, self.storing.submitted, &Err(WRITER.late_text()));
        }
    }

    /// Starts the writer for the newest state. Its deadline counts from `since`.
    fn write(&mut self, now: Instant, since: Instant, text: String) {
        self.storing.writing = self.storing.submitted;
        if let Err(why) = self.start_disk_job(since, WRITER, ChildCommand::store(&self.state, text)) {
            self.answer(now, self.storing.submitted, &Err(why));
        }
    }

    /// Reports `result` for all unanswered states up to this number.
    fn answer(&mut self, now: Instant, up_to: u64, result: &Result<(), String>) {
        while self.storing.answered < up_to {
            self.storing.answered += 1;
            self.agent.handle_persisted(now, result.clone());
        }
    }

    /// Handles a writer that has ended, or has become late.
    pub fn state_written(&mut self, now: Instant, result: DiskResult<'_>) {
        match result {
            Ok((exit, output)) => self.writer_ended(now, exit, output),
            Err(why) => self.answer(now, self.storing.submitted, &Err(why)),
        }
        self.start_waiting_runs(now);
    }

    fn writer_ended(&mut self, now: Instant, exit: &Exit, output: &[u8]) {
        let result = stored(exit, output).map(|warning| {
            if let Some(warning) = self.state.written(warning) {
                log::warn(LogEvent::StateDoubtful, &warning);
            }
        });
        // This does nothing for a late writer, whose timeout was already reported.
        self.answer(now, self.storing.writing, &result);
        if let Some(text) = self.storing.next.take() {
            // If the next state is still unanswered, the time that it has queued counts against its deadline. If it was
            // already answered with an error, nothing waits for it, and its writer gets the full time.
            let is_waited_for = self.storing.answered < self.storing.submitted;
            self.write(now, if is_waited_for { self.storing.since } else { now }, text);
        }
    }

    /// Starts the run once all earlier states are stored.
    pub fn run_when_stored(&mut self, now: Instant, id: RunId, run: Box<Run>) {
        self.storing.runs.push_back(WaitingRun { after_state: self.storing.submitted, id, run });
        self.start_waiting_runs(now);
    }

    fn start_waiting_runs(&mut self, now: Instant) {
        while self.storing.runs.front().is_some_and(|first| first.after_state <= self.storing.answered)
            && let Some(WaitingRun { id, mut run, .. }) = self.storing.runs.pop_front()
        {
            self.start_run(now, id, &mut run);
        }
    }

    /// Cancels a run that still waits for its secrets or for the state, and reports it as not started. Returns whether
    /// there was one.
    pub fn cancel_waiting_run(&mut self, now: Instant, id: RunId) -> bool {
        if let Some(place) = self.preparing.runs.iter().position(|(its, _)| *its == id) {
            self.preparing.runs.remove(place);
        } else if let Some(place) = self.storing.runs.iter().position(|waiting| waiting.id == id) {
            self.storing.runs.remove(place);
        } else {
            return false;
        }
        let why = "the disk took too long to save the state or to read the handler's secrets".into();
        self.agent.handle_exit(now, id, Exit::NotStarted(why), &[]);
        true
    }

    /// Blocks until the last state is stored. Call this only before an exit or restart.
    pub fn finish_storing(&mut self, now: Instant) {
        self.preparing.runs.clear();
        self.storing.runs.clear();
        // Kill a late writer, so that the newest state can be written.
        if let Some(late) = self.disk_child(&WRITER).filter(|writer| writer.is_late) {
            late.signal(Signal::Kill);
        }
        // The event loop no longer runs, so feed, read and reap each writer here.
        while let Some(index) = self.slots.find(is_writer) {
            let mut ended = None;
            wait_until(WRITER.time_max(), &mut || {
                self.child_event(index);
                ended = self.take_exited(index);
                ended.is_some()
            });
            let Some((child, exit)) = ended else {
                let text = "the latest state was not saved, so the next start loads an older one";
                return log::warn(LogEvent::StateNotStored, &format_args!("{text}: {}", WRITER.late_text()));
            };
            // If a newer state is waiting, this starts another writer, and the loop waits for that one too.
            self.child_ended(now, child, exit);
        }
    }
}

fn is_writer(slot: &Slot) -> bool {
    matches!(slot, Slot::Child(child) if matches!(child.purpose, Purpose::Disk(WRITER)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::Action;
    use crate::driver::tasks::disk_jobs::WRITER_MAX;
    use crate::driver::tasks::streams::tests::driver;
    use core::time::Duration;

    const SECOND: Duration = Duration::from_secs(1);

    /// Returns a driver whose children all run `program`. `yes` never exits.
    fn driver_with(program: &str) -> Driver {
        let mut driver = driver();
        driver.trampoline = program.into();
        // The agent starts children of its own.
        while driver.agent.poll_action().is_some() {}
        driver
    }

    fn persist(driver: &mut Driver, now: Instant) {
        driver.perform(now, Action::Persist { text: "{}".into() });
    }

    fn run(driver: &mut Driver, now: Instant, id: RunId) {
        let run =
            Run { handler: "dns".into(), argv: Vec::new(), env: Vec::new(), stdin: Vec::new(), user: None };
        driver.perform(now, Action::Run { id, run: Box::new(run) });
    }

    /// Children, and runs that are held back.
    fn counts(driver: &Driver) -> (usize, usize) {
        (driver.slots.count(|slot| matches!(slot, Slot::Child(_))), driver.storing.runs.len())
    }

    #[test]
    fn a_slow_disk_holds_back_a_handler_for_seconds_and_the_loop_not_at_all() {
        let (mut driver, now) = (driver_with("/usr/bin/yes"), Instant::ZERO);
        persist(&mut driver, now);
        run(&mut driver, now, 1);
        // Later states share the first one's deadline.
        for n in 1..5 {
            persist(&mut driver, now + SECOND * n);
            run(&mut driver, now + SECOND * n, RunId::from(n) + 1);
        }
        assert_eq!(counts(&driver), (1, 5));
        driver.handle_timeouts(now + WRITER.time_max() - SECOND);
        assert_eq!(counts(&driver), (1, 5));
        driver.handle_timeouts(now + WRITER.time_max());
        assert_eq!(counts(&driver), (6, 0), "the handlers run");
        // No second writer starts, and runs do not wait for the late one.
        persist(&mut driver, now + WRITER.time_max());
        run(&mut driver, now + WRITER.time_max(), 9);
        assert_eq!(counts(&driver), (7, 0));
        assert_eq!(driver.next_deadline(), Some(now + WRITER.time_max() + WRITER_MAX));
    }

    #[test]
    fn a_cancelled_run_never_starts() {
        let (mut driver, now) = (driver_with("/usr/bin/yes"), Instant::ZERO);
        persist(&mut driver, now);
        (1..4).for_each(|id| run(&mut driver, now, id));
        for signal in [Signal::Term, Signal::Kill] {
            driver.perform(now, Action::Signal { id: 1, signal });
            driver.perform(now, Action::Signal { id: 3, signal });
            assert_eq!(counts(&driver), (1, 1));
        }
        driver.handle_timeouts(now + WRITER.time_max());
        assert_eq!(counts(&driver), (2, 0));
    }

    /// `yes` stands in for a writer that hangs, and `true` for one that succeeds.
    #[test]
    fn a_writer_that_never_ends_is_killed_and_the_newest_state_written() {
        let (mut driver, now) = (driver_with("/usr/bin/yes"), Instant::ZERO);
        persist(&mut driver, now);
        driver.handle_timeouts(now + WRITER.time_max());
        persist(&mut driver, now + WRITER.time_max());
        assert!(driver.storing.next.is_some());
        driver.trampoline = "/usr/bin/true".into();
        let end = now + WRITER.time_max() + WRITER_MAX;
        driver.handle_timeouts(end);
        assert_eq!(driver.next_deadline(), None);
        let start = std::time::Instant::now();
        while driver.slots.find(is_writer).is_some() {
            driver.reap(end);
            assert!(start.elapsed() < 60 * SECOND, "it was killed, and the next one ends by itself");
            std::thread::sleep(Duration::from_millis(1));
        }
        assert!(driver.storing.next.is_none());
    }

    #[test]
    fn at_the_end_a_late_writer_makes_room_for_the_last_state() {
        let (mut driver, now) = (driver_with("/usr/bin/yes"), Instant::ZERO);
        persist(&mut driver, now);
        driver.handle_timeouts(now + WRITER.time_max());
        driver.trampoline = "/usr/bin/true".into();
        persist(&mut driver, now + WRITER.time_max());
        driver.finish_storing(now + WRITER.time_max());
        assert!(driver.slots.find(is_writer).is_none() && driver.storing.next.is_none());
    }
}
