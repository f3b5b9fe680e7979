//! Starts three kinds of children, and passes their results to the agent.
//!
//! The children for the hand-over test it, or write its marks. The children for a site with a standby copy the data,
//! inspect it on the primary, or look up which servers are in DNS. Those for the upkeep follow changing addresses.

use core::time::Duration;
use std::borrow::Cow;

use super::disk_jobs::DiskResult;
use crate::agent::{HandOverJob, LogEvent, StandbyJob, UpkeepJob};
use crate::check::attempt::Exit;
use crate::delivery::Signal;
use crate::driver::children::{ChildCommand, DiskJob, Purpose};
use crate::driver::{Driver, Slot, log};
use crate::time::Instant;

/// How long an exit waits for the end of the leases.
const RELEASE_MAX: Duration = Duration::from_secs(3);

impl Driver {
    pub fn start_hand_over(&mut self, now: Instant, job: HandOverJob, input: String) {
        let child = ChildCommand::hand_over(job, &self.reader.path, input);
        if let Err(why) = self.start_disk_job(now, DiskJob::HandOver(job), child) {
            self.hand_over_ended(now, job, Err(why));
        }
    }

    /// Gives the agent the child's output, or `None` if the child has failed.
    pub fn hand_over_ended(&mut self, now: Instant, job: HandOverJob, result: DiskResult<'_>) {
        let output = output_of(result);
        if let Err(why) = &output {
            log::warn(LogEvent::ChildFailed, &format!("the marks for the hand-over are not current: {why}"));
        }
        self.agent.handle_hand_over(now, job, output.as_deref().ok());
    }

    pub fn start_standby_job(&mut self, now: Instant, job: StandbyJob) {
        if let Err(why) =
            self.start_disk_job(now, DiskJob::Standby(job), ChildCommand::standby(job, &self.reader.path))
        {
            self.standby_job_ended(now, job, Err(why));
        }
    }

    pub fn standby_job_ended(&mut self, now: Instant, job: StandbyJob, result: DiskResult<'_>) {
        self.agent.handle_standby_job(now, job, own_words(result).as_deref().map_err(String::as_str));
    }

    pub fn start_upkeep(&mut self, now: Instant, job: UpkeepJob, input: String) {
        let child = ChildCommand::upkeep(job, &self.reader.path, input);
        if let Err(why) = self.start_disk_job(now, DiskJob::Upkeep(job), child) {
            self.upkeep_ended(now, job, Err(why));
        }
    }

    /// Waits for the child that ends the leases, if the daemon has started one for its exit.
    pub fn finish_release(&mut self) {
        let release = DiskJob::Upkeep(UpkeepJob::Release);
        if self.disk_child(&release).is_none() {
            return;
        }
        // This child would hold the lock of the marks while it waits for the daemon's answer.
        if let Some(child) = self.disk_child(&DiskJob::Upkeep(UpkeepJob::Peers)) {
            child.signal(Signal::Kill);
        }
        for index in 0..self.slots.end() {
            if let Some(Slot::Child(child)) = self.slots.get_mut(index)
                && matches!(&child.purpose, Purpose::Disk(job) if *job == release)
            {
                child.wait(RELEASE_MAX);
            }
        }
    }

    pub fn upkeep_ended(&mut self, now: Instant, job: UpkeepJob, result: DiskResult<'_>) {
        self.agent.handle_upkeep(now, job, own_words(result).as_deref().map_err(String::as_str));
    }
}

/// The child's output if it has exited with 0, and otherwise an error message.
fn output_of(result: DiskResult<'_>) -> Result<Cow<'_, str>, String> {
    let (exit, output) = result?;
    let text = String::from_utf8_lossy(output);
    if *exit == Exit::Code(0) { Ok(text) } else { Err(format!("{exit}: {}", text.trim())) }
}

/// Like [`output_of`], for a child that explains its own failures, so that its exit code would add nothing.
fn own_words(result: DiskResult<'_>) -> Result<Cow<'_, str>, String> {
    match result {
        Ok((Exit::Code(1..), why)) if !why.is_empty() => Err(String::from_utf8_lossy(why).trim().into()),
        result => output_of(result),
    }
}
