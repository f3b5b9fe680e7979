//! Starts the driver's children, limits their number and dispatches their results.
//!
//! A *slot* is an entry in the driver's table of connections and children, and `index` is its position. A child's `Purpose`
//! says who gets its result. A child that works on a disk is *late* once it has missed its deadline; its failure was
//! reported then, so its exit is ignored.

use core::time::Duration;
use std::io;

use crate::agent::{AttemptId, LogEvent};
use crate::check::attempt::Exit;
use crate::delivery::{Run, RunId, Signal};
use crate::driver::children::{Child, ChildCommand, DiskJob, Purpose, check_outcome, not_started, resolved};
use crate::driver::os::clock::wait_until;
use crate::driver::os::slots::token;
use crate::driver::{Driver, Slot, log, read_buffer};
use crate::limits::CHILDREN_MAX;
use crate::membership::ResolveId;
use crate::time::Instant;

/// How long a look-up may take before it is killed. This is twice the usual timeout for one name server.
const RESOLVE_MAX: Duration = Duration::from_secs(10);
/// How long a restart waits for killed children.
const KILL_MAX: Duration = Duration::from_secs(2);

impl Driver {
    /// Starts a handler. If that fails, the agent is told at once.
    pub fn start_run(&mut self, now: Instant, id: RunId, run: &mut Run) {
        // The filter will mask the handler's secrets in its output.
        let filter = self.output_filter(&run.handler);
        if let Err(error) = self.start_child(ChildCommand::run(run), Purpose::Run { id, filter }, None) {
            self.agent.handle_exit(now, id, not_started(&error), &[]);
        }
    }

    /// Starts the child that looks up the addresses of `host`.
    pub fn start_resolve(&mut self, now: Instant, id: ResolveId, host: &str) {
        let deadline = Some(now + RESOLVE_MAX);
        if let Err(error) = self.start_child(ChildCommand::resolve(host), Purpose::Resolve { id }, deadline) {
            self.agent.handle_resolved(now, id, &[], &error.to_string());
        }
    }

    /// Starts the child that asks the name servers which records they have, to compare them with the published sets.
    pub fn start_audit(&mut self, now: Instant, questions: String) {
        if self
            .start_disk_job(now, DiskJob::Audit, ChildCommand::audit(&self.reader.path, questions))
            .is_err()
        {
            // An empty output tells the agent that the child has failed.
            self.agent.handle_audit(now, "");
        }
    }

    /// Starts a child and gives it a slot. `deadline` is `None` if the driver does not limit its time, as for checks
    /// and handlers, whose timeouts the agent enforces.
    pub fn start_child(
        &mut self,
        job: ChildCommand<'_>,
        purpose: Purpose,
        deadline: Option<Instant>,
    ) -> io::Result<()> {
        let full = || io::Error::other("too many child processes");
        // The child that writes the state file may exceed the limit by one, so that hung children cannot prevent a
        // write.
        let room = CHILDREN_MAX + usize::from(matches!(purpose, Purpose::Disk(DiskJob::WriteState)));
        if self.slots.count(|slot| matches!(slot, Slot::Child(_))) >= room {
            return Err(full());
        }
        let index = self.slots.vacant().ok_or_else(full)?;
        let mut child = Child::spawn(&self.trampoline, job, purpose)?;
        child.deadline = deadline;
        if let Err(error) = child.register(self.poll.registry(), token(index)) {
            // The child still gets a slot, so that it is reaped and its failure is reported.
            let text = format!("cannot read the output of a child process, so it is killed: {error}");
            log::warn(LogEvent::ChildFailed, &text);
            child.signal(Signal::Kill);
        }
        self.slots.put(index, Slot::Child(Box::new(child)));
        Ok(())
    }

    /// Writes the input and reads the output of a child whose pipes are ready.
    pub fn child_event(&mut self, index: usize) {
        if let Some(Slot::Child(child)) = self.slots.get_mut(index) {
            child.handle_ready(self.poll.registry(), token(index), read_buffer(&mut self.scratch));
        }
    }

    /// Reaps the children that have exited, and reports their results. It checks every child, because one SIGCHLD may
    /// stand for several exits.
    pub fn reap(&mut self, now: Instant) {
        for index in 0..self.slots.end() {
            if let Some((child, exit)) = self.take_exited(index) {
                self.child_ended(now, child, exit);
                self.perform_actions(now);
            }
        }
    }

    /// If the slot holds a child that has exited, reaps it and closes the slot.
    pub fn take_exited(&mut self, index: usize) -> Option<(Child, Exit)> {
        let Slot::Child(child) = self.slots.get_mut(index)? else { return None };
        let exit = child.reap(read_buffer(&mut self.scratch))?;
        let Slot::Child(child) = self.slots.close(index)? else { return None };
        Some((*child, exit))
    }

    /// Passes the result of a reaped child on, according to its purpose.
    pub fn child_ended(&mut self, now: Instant, mut child: Child, exit: Exit) {
        let output = child.output().to_vec();
        match &child.purpose {
            Purpose::Run { id, filter } => {
                // While a handler fails, its secrets are read again periodically, in case the operator repairs them.
                self.preparing.set_failed(&filter.handler, exit != Exit::Code(0));
                self.agent.handle_exit(now, *id, exit, &filter.output(&output));
            }
            Purpose::Check { id, target } => {
                // Remember the certificate chain that the child has verified, so that the next check need not.
                if target.is_https() {
                    self.trusted.note(&output);
                }
                self.agent.handle_attempt(now, *id, check_outcome(target, &exit, &output));
            }
            Purpose::Resolve { id } => match resolved(&exit, &output) {
                // The text is the error in case `addresses` is empty.
                Ok(addresses) => self.agent.handle_resolved(now, *id, &addresses, "no address"),
                Err(error) => self.agent.handle_resolved(now, *id, &[], &error),
            },
            Purpose::Disk(kind) if !child.is_late => self.disk_job_ended(now, kind, Ok((&exit, &output))),
            // The state's writer is the exception among late children. Its failure is already reported, but it may
            // still have written the file, and a newer state may be waiting for it to end.
            Purpose::Disk(DiskJob::WriteState) => self.state_written(now, Ok((&exit, &output))),
            Purpose::Disk(_) => {}
        }
    }

    /// Kills and reaps all children before a restart. A child that outlasts [`KILL_MAX`] is left behind.
    pub fn end_children(&mut self) {
        for (_, slot) in self.slots.iter() {
            if let Slot::Child(child) = slot {
                child.signal(Signal::Kill);
            }
        }
        wait_until(KILL_MAX, &mut || {
            for index in 0..self.slots.end() {
                self.take_exited(index);
            }
            self.find_child(&|_| true).is_none()
        });
    }

    /// Signals a handler's run. If the run has not started yet, it is cancelled instead.
    pub fn signal_run(&mut self, now: Instant, id: RunId, signal: Signal) {
        if self.cancel_waiting_run(now, id) {
            return;
        }
        self.signal_child(signal, |purpose| matches!(purpose, Purpose::Run { id: its, .. } if *its == id));
    }

    /// Aborts an attempt of a check. If it is a connection, that is closed, and no result is reported. If it is a
    /// child, that gets `signal`, and its exit is reported as usual.
    pub fn abort_attempt(&mut self, id: AttemptId, signal: Signal) {
        let wanted = |slot: &Slot| matches!(slot, Slot::Attempt(attempt) if attempt.id == id);
        if let Some(index) = self.slots.find(wanted) {
            self.slots.close(index);
            return;
        }
        self.signal_child(signal, |purpose| matches!(purpose, Purpose::Check { id: its, .. } if *its == id));
    }

    fn signal_child(&self, signal: Signal, is: impl Fn(&Purpose) -> bool) {
        if let Some(child) = self.find_child(&is) {
            child.signal(signal);
        }
    }

    pub fn find_child(&self, is: &dyn Fn(&Purpose) -> bool) -> Option<&Child> {
        self.slots.iter().find_map(|(_, slot)| match slot {
            Slot::Child(child) if is(&child.purpose) => Some(&**child),
            _ => None,
        })
    }
}
