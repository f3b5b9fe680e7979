//! The state is written by a child: a disk may take many seconds to say that a file is safe there, and the loop waits for
//! nothing. Runs that must not come before that are held back, but for [`STORE_MAX`] at most.

use core::time::Duration;
use std::collections::VecDeque;

use super::children::{Child, Job, Purpose, stored};
use super::{Driver, Slot, small};
use crate::check::attempt::Exit;
use crate::delivery::{Run, RunId, Signal};
use crate::time::Instant;

/// So long the state is waited for. A handler that is late by more does harm, too.
const STORE_MAX: Duration = Duration::from_secs(5);
/// A writer that is late may go on for so long: killed it would have to begin anew, and the disk may be done soon.
const WRITER_MAX: Duration = Duration::from_secs(120);
/// At the end the child is looked at again after this time.
const STORE_POLL: Duration = Duration::from_millis(1);

/// What the driver knows of it. States are counted as the agent gives them out, and answered in that order.
#[derive(Default)]
pub struct Storing {
    given: u64,
    answered: u64,
    /// The one that is being written.
    writing: u64,
    /// It came while another one was being written, and takes the place of those that came before it.
    next: Option<String>,
    /// Since when `next` or a text that it replaced waits.
    since: Instant,
    /// Runs, each with the state that is to be stored before it.
    runs: VecDeque<(u64, RunId, Box<Run>)>,
}

impl Driver {
    /// The agent is told of each state once, in order.
    pub(super) fn store(&mut self, now: Instant, text: String) {
        self.storing.given += 1;
        let Some(is_late) = self.writer().map(is_late) else { return self.write(now, now, text) };
        if self.storing.next.replace(text).is_none() {
            self.storing.since = now;
        }
        if is_late {
            self.answer(now, self.storing.given, &Err(slow()));
        }
    }

    /// `since`: when it, or one before it that it holds as well, was given out.
    fn write(&mut self, now: Instant, since: Instant, text: String) {
        self.storing.writing = self.storing.given;
        let purpose = Purpose::Store { until: Some(since + STORE_MAX), is_late: false };
        if let Err(error) = self.start_child(Job::store(&self.state, text), purpose) {
            let why = format!("no process can be started to write it: {error}");
            self.answer(now, self.storing.given, &Err(why));
        }
    }

    /// For all up to this one that were not answered yet.
    fn answer(&mut self, now: Instant, up_to: u64, result: &Result<(), String>) {
        while self.storing.answered < up_to {
            self.storing.answered += 1;
            self.agent.handle_persisted(now, result.clone());
        }
    }

    /// The child has ended.
    pub(super) fn store_ended(&mut self, now: Instant, exit: &Exit, output: &[u8]) {
        let result = stored(exit, output).map(|doubt| {
            if let Some(doubt) = self.state.written(doubt) {
                ::log::warn!("event=state-doubtful {doubt}");
            }
        });
        // Of one that was late, that was said already.
        self.answer(now, self.storing.writing, &result);
        if let Some(text) = self.storing.next.take() {
            let is_waited_for = self.storing.answered < self.storing.given;
            self.write(now, if is_waited_for { self.storing.since } else { now }, text);
        }
        self.release(now);
    }

    /// The child takes too long.
    pub(super) fn writer_timeout(&mut self, now: Instant, index: usize) {
        let Some(Slot::Child(child)) = self.slots.get_mut(index) else { return };
        let Purpose::Store { until, is_late } = &mut child.purpose else { return };
        if *is_late {
            *until = None;
            return child.signal(Signal::Kill);
        }
        (*until, *is_late) = (Some(now + WRITER_MAX), true);
        self.answer(now, self.storing.given, &Err(slow()));
        self.release(now);
        self.drain(now);
    }

    /// Starts it when the states that were given out before it are stored.
    pub(super) fn run_when_stored(&mut self, now: Instant, id: RunId, run: Box<Run>) {
        self.storing.runs.push_back((self.storing.given, id, run));
        self.release(now);
    }

    fn release(&mut self, now: Instant) {
        while self.storing.runs.front().is_some_and(|(after, ..)| *after <= self.storing.answered)
            && let Some((_, id, mut run)) = self.storing.runs.pop_front()
        {
            self.start_run(now, id, &mut run);
        }
    }

    /// True: it had not been started, and will not be.
    pub(super) fn drop_held_run(&mut self, now: Instant, id: RunId) -> bool {
        if let Some(place) = self.preparing.runs.iter().position(|(its, _)| *its == id) {
            self.preparing.runs.remove(place);
        } else if let Some(place) = self.storing.runs.iter().position(|(_, its, _)| *its == id) {
            self.storing.runs.remove(place);
        } else {
            return false;
        }
        let why = "the disk took too long to save the state or to read the handler's secrets".into();
        self.agent.handle_exit(now, id, Exit::NotStarted(why), &[]);
        true
    }

    /// The process ends, so now the loop may wait: until the last state is stored.
    pub(super) fn finish_storing(&mut self, now: Instant) {
        let mut start = std::time::Instant::now();
        self.preparing.runs.clear();
        self.storing.runs.clear();
        // What it writes is old, and it has had its time.
        if let Some(late) = self.writer().filter(|writer| is_late(writer)) {
            late.signal(Signal::Kill);
        }
        while let Some(index) = self.slots.find(is_writer) {
            if start.elapsed() > STORE_MAX {
                ::log::warn!(
                    "event=state-not-stored the latest state was not saved, so the next start loads an \
                     older one: {}",
                    slow()
                );
                return;
            }
            let Some(Slot::Child(child)) = self.slots.get_mut(index) else { return };
            child.handle_ready(self.poll.registry(), super::slots::token(index), small(&mut self.scratch));
            match child.reap(small(&mut self.scratch)) {
                Some(exit) => {
                    if let Some(Slot::Child(child)) = self.slots.close(index) {
                        self.child_ended(now, *child, exit);
                    }
                    // The next one has as much time.
                    start = std::time::Instant::now();
                }
                None => std::thread::sleep(STORE_POLL),
            }
        }
    }

    /// The child that writes the state: there is never a second one.
    fn writer(&self) -> Option<&Child> {
        self.slots.iter().find_map(|(_, slot)| match slot {
            Slot::Child(child) if is_writer(slot) => Some(&**child),
            _ => None,
        })
    }
}

fn is_writer(slot: &Slot) -> bool {
    matches!(slot, Slot::Child(child) if matches!(child.purpose, Purpose::Store { .. }))
}

fn is_late(writer: &Child) -> bool {
    matches!(writer.purpose, Purpose::Store { is_late: true, .. })
}

fn slow() -> String {
    format!("the disk takes longer than {} s", STORE_MAX.as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::Action;
    use crate::driver::streams::tests::driver;

    const SECOND: Duration = Duration::from_secs(1);

    /// One whose children are `program`. `yes` does not end while nobody reads what it prints.
    fn driver_with(program: &str) -> Driver {
        let mut driver = driver();
        driver.trampoline = program.into();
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
        // What comes while one is written waits for no longer than that.
        for n in 1..5 {
            persist(&mut driver, now + SECOND * n);
            run(&mut driver, now + SECOND * n, RunId::from(n) + 1);
        }
        assert_eq!(counts(&driver), (1, 5));
        driver.handle_timeouts(now + STORE_MAX - SECOND);
        assert_eq!(counts(&driver), (1, 5));
        driver.handle_timeouts(now + STORE_MAX);
        assert_eq!(counts(&driver), (6, 0), "the handlers run");
        // There is never a second one that writes, and nobody waits for the late one.
        persist(&mut driver, now + STORE_MAX);
        run(&mut driver, now + STORE_MAX, 9);
        assert_eq!(counts(&driver), (7, 0));
        assert_eq!(driver.next_deadline(), Some(now + STORE_MAX + WRITER_MAX));
    }

    #[test]
    fn a_run_that_is_held_back_and_ended_was_never_started() {
        let (mut driver, now) = (driver_with("/usr/bin/yes"), Instant::ZERO);
        persist(&mut driver, now);
        (1..4).for_each(|id| run(&mut driver, now, id));
        for signal in [Signal::Term, Signal::Kill] {
            driver.perform(now, Action::Signal { id: 1, signal });
            driver.perform(now, Action::Signal { id: 3, signal });
            assert_eq!(counts(&driver), (1, 1));
        }
        driver.handle_timeouts(now + STORE_MAX);
        assert_eq!(counts(&driver), (2, 0));
    }

    /// Method: `yes` is the writer that never ends, `true` the one that has written.
    #[test]
    fn a_writer_that_never_ends_is_killed_and_the_newest_state_written() {
        let (mut driver, now) = (driver_with("/usr/bin/yes"), Instant::ZERO);
        persist(&mut driver, now);
        driver.handle_timeouts(now + STORE_MAX);
        persist(&mut driver, now + STORE_MAX);
        assert!(driver.storing.next.is_some());
        driver.trampoline = "/usr/bin/true".into();
        let end = now + STORE_MAX + WRITER_MAX;
        driver.handle_timeouts(end);
        assert_eq!(driver.next_deadline(), None);
        let start = std::time::Instant::now();
        while driver.slots.find(is_writer).is_some() {
            driver.reap(end);
            assert!(start.elapsed() < 60 * SECOND, "it was killed, and the next one ends by itself");
            std::thread::sleep(STORE_POLL);
        }
        assert!(driver.storing.next.is_none());
    }

    #[test]
    fn at_the_end_a_late_writer_makes_room_for_the_last_state() {
        let (mut driver, now) = (driver_with("/usr/bin/yes"), Instant::ZERO);
        persist(&mut driver, now);
        driver.handle_timeouts(now + STORE_MAX);
        driver.trampoline = "/usr/bin/true".into();
        persist(&mut driver, now + STORE_MAX);
        driver.finish_storing(now + STORE_MAX);
        assert!(driver.slots.find(is_writer).is_none() && driver.storing.next.is_none());
    }
}
