//! Carries out the plan for one zone, and confirms the result.
//!
//! A *plan* lists how the zone's records differ from the wanted ones. The provider's adapter sends the writes, and reports
//! each one with the `handle_*` methods. A refusal that affects only one write does not stop the others. Afterwards the plan
//! is made again, and the update has succeeded if no change is left.

use super::{Update, read};
use crate::dns::error::{Error, ErrorClass, Result};
use crate::dns::plan::{WritePlan, WriteStep};
use crate::dns::records::words;

impl Update<'_> {
    /// Carries out the plan. It fails if the records still differ afterwards.
    pub(super) fn write(&mut self, plan: &WritePlan) -> Result<()> {
        let mut rest = self.write_once(plan)?;
        // In a network split, both sides can write at once, and each deletes the records that the other kept. The name is
        // then left without an address. Resolvers would cache that empty answer, so it is repaired now and not in the
        // daemon's next attempt.
        if self.has_empty_name(&rest) {
            rest = self.write_once(&rest)?;
        }

        if self.task.provider.may_limit_ttl() && self.refused_writes.is_empty() {
            rest.changes.retain(|change| change.moves_addresses());
        }
        if rest.changes.is_empty() { Ok(()) } else { Err(self.failure(&rest)) }
    }

    /// Carries out the plan once. Returns what is left to do.
    fn write_once(&mut self, plan: &WritePlan) -> Result<WritePlan> {
        let provider = self.task.provider;
        provider.write(self, plan)?;

        // Read the records again if the run confirms its writes.
        let confirms = self.task.reads_again && !provider.confirms_writes();
        // Read them again too if someone else has changed them meanwhile, or if a write was refused.
        let is_unsure = self.is_disturbed || !self.refused_writes.is_empty();
        if confirms || is_unsure { self.read_again() } else { self.plan() }
    }

    /// Reads the records again. Returns what is left to do.
    pub fn read_again(&mut self) -> Result<WritePlan> {
        self.records = read(self.task.provider, self.zone, &self.names)?;
        self.report_changes();
        self.plan()
    }

    /// Whether one of the names that still differ has no address at all.
    fn has_empty_name(&self, rest: &WritePlan) -> bool {
        let has_address =
            |name: &str| self.records.iter().any(|record| record.name == name && record.family().is_some());
        rest.changes.iter().any(|change| !has_address(&change.set.name))
    }

    /// The error for the changes that are left after writing.
    fn failure(&self, rest: &WritePlan) -> Error {
        if !self.refused_writes.is_empty() {
            // `Busy` means that a record was locked or broken for the moment.
            let is_temporary = self.refused_writes.iter().any(|refusal| refusal.kind == ErrorClass::Busy);
            let mut texts =
                Vec::from_iter(self.refused_writes.iter().map(|refusal| refusal.message.as_str()));
            texts.dedup();
            return Error::new(
                if is_temporary { ErrorClass::Busy } else { ErrorClass::Refused },
                texts.join("; "),
            );
        }

        let mut text = "the server accepted the changes, but these records still differ".to_owned();
        for change in &rest.changes {
            let current =
                if change.current.is_empty() { "none".into() } else { words(change.current_addresses()) };
            text += &format!(", {}: {current}", change.set);
        }
        Error::new(ErrorClass::Unavailable, text)
    }

    /// For a dry run: applies the plan to `records` only, so that the report says what would change.
    pub(super) fn pretend(&mut self, plan: &WritePlan) {
        for step in plan.set_steps(&self.task.wanted.ttl) {
            self.handle_done(&step);
        }
    }

    /// Tells the run's report how the records of each name differ from those that were first read.
    fn report_changes(&self) {
        for name in &self.names {
            self.task.report.handle_records(name, &self.original, &self.records);
        }
    }
}

/// The methods for the adapters.
impl Update<'_> {
    /// Sends the steps that are allowed, one after the other.
    pub fn send_each<S: WriteStep>(
        &mut self,
        steps: &[S],
        send: impl Fn(&mut Self, &S) -> Result<()>,
    ) -> Result<()> {
        for step in steps {
            if self.allows(step) {
                match send(self, step) {
                    Ok(()) => self.handle_done(step),
                    Err(error) => self.handle_failure(error)?,
                }
            }
        }
        Ok(())
    }

    /// Sends one transaction. While `send` waits for the answer, and if none comes, the report has the steps as uncertain.
    pub fn send_together(
        &mut self,
        steps: &[impl WriteStep],
        send: impl FnOnce() -> Result<()>,
    ) -> Result<()> {
        let mut expected = self.records.clone();
        steps.iter().for_each(|step| step.apply(&mut expected));
        for name in &self.names {
            self.task.report.handle_uncertain(name, &self.records, &expected);
        }

        let result = send();
        if result.as_ref().is_err_and(|error| error.status.is_none()) {
            return result;
        }
        for name in &self.names {
            self.task.report.handle_uncertain(name, &[], &[]);
        }
        result.map(|()| steps.iter().for_each(|step| self.handle_done(step)))
    }

    /// Whether the step is safe now. A removal is not, until the name has a wanted address.
    pub fn allows(&self, step: &impl WriteStep) -> bool {
        step.is_allowed(&self.records, self.task.wanted)
    }

    /// Notes that `step` was written: applies it to our copy of the records, and updates the report.
    pub fn handle_done(&mut self, step: &impl WriteStep) {
        step.apply(&mut self.records);
        self.report_changes();
    }

    /// Keeps an error that affects only one write, so that the run goes on. Any other error is returned.
    pub fn handle_failure(&mut self, error: Error) -> Result<()> {
        if !error.affects_one_write() {
            return Err(error);
        }
        self.refused_writes.push(error);
        Ok(())
    }

    /// Takes the result of a DELETE request. If someone else has already deleted the record, that counts as success,
    /// and the records are read again afterwards.
    pub fn handle_deletion(&mut self, result: Result<()>) -> Result<()> {
        if result.as_ref().is_err_and(Error::is_not_found) {
            self.is_disturbed = true;
            return Ok(());
        }
        result
    }
}
