//! The one rule for children that touch a disk: one at a time for each job, with a deadline.
//!
//! A child that misses its deadline is *late*: its job fails at once, and the child is killed. A hung disk can keep it
//! alive. Until it has exited, the same job fails without starting another child.
//!
//! A *job* is a kind of work here, such as writing the state file, and not a handler's job. The *audit* compares DNS with
//! the published sets.

use core::time::Duration;

use crate::agent::{HandOverJob, StandbyJob};
use crate::check::attempt::Exit;
use crate::delivery::Signal;
use crate::driver::children::{Child, ChildCommand, DiskJob, Purpose};
use crate::driver::{Driver, Slot};
use crate::time::Instant;

/// How a child ended and what it printed, or else why there is no result.
pub type DiskResult<'a> = Result<(&'a Exit, &'a [u8]), String>;

/// How long a late state writer may continue. Killing it sooner would only start the same slow write again.
pub const WRITER_MAX: Duration = Duration::from_secs(120);

impl DiskJob {
    /// How long the child may take before it is late.
    pub fn time_max(&self) -> Duration {
        Duration::from_secs(match self {
            // These two delay a run.
            Self::WriteState => 5,
            Self::ReadSecrets(_) => 3,
            // Shorter than the command line's timeout.
            Self::ReadConfig | Self::WriteKeys => 7,
            // These may ask name servers.
            Self::History(_) | Self::Audit | Self::Standby(StandbyJob::LookUp) => 60,
            Self::HandOver(HandOverJob::Mark) => 10,
            // This tests the hand-over, with several requests for each site.
            Self::HandOver(HandOverJob::Prove) => 600,
            // It may count all rows of a site's database.
            Self::Standby(StandbyJob::Inspect) => 600,
            // A first copy may have many gigabytes.
            Self::Standby(StandbyJob::Copy) => 6 * 3_600,
        })
    }

    pub fn late_text(&self) -> String {
        let secs = self.time_max().as_secs();
        match self {
            Self::WriteState => format!("the disk takes longer than {secs} s"),
            _ => format!("the disk has not responded for {secs} s"),
        }
    }

    /// The words that complete "no process can be started to …".
    fn task(&self) -> &'static str {
        match self {
            Self::WriteState | Self::History(_) => "write it",
            Self::ReadSecrets(_) => "read it",
            Self::ReadConfig | Self::Audit => "read the configuration",
            Self::WriteKeys | Self::HandOver(_) => "write them",
            Self::Standby(_) => "copy the data",
        }
    }
}

impl Driver {
    pub fn disk_child(&self, kind: &DiskJob) -> Option<&Child> {
        self.find_child(&|purpose| matches!(purpose, Purpose::Disk(its) if its == kind))
    }

    /// Whether a result of this job is still to come. Further work must wait for it.
    pub fn is_busy(&self, kind: &DiskJob) -> bool {
        self.disk_child(kind).is_some_and(|child| !child.is_late)
    }

    /// Starts the child for a job, unless its last one is still there. The deadline counts from `since`. After `Ok`,
    /// [`Self::disk_job_ended`] follows exactly once.
    pub fn start_disk_job(
        &mut self,
        since: Instant,
        kind: DiskJob,
        job: ChildCommand<'_>,
    ) -> Result<(), String> {
        if self.disk_child(&kind).is_some() {
            return Err(kind.late_text());
        }
        let deadline = since + kind.time_max();
        let task = kind.task();
        self.start_child(job, Purpose::Disk(kind), Some(deadline))
            .map_err(|error| format!("no process can be started to {task}: {error}"))
    }

    /// Kills a child that has reached its deadline, and reports its disk job as failed. Only the state's writer gets
    /// more time first. A look-up is reported when its child has exited.
    pub fn child_timeout(&mut self, now: Instant, index: usize) {
        let Some(Slot::Child(child)) = self.slots.get_mut(index) else { return };
        let was_late = core::mem::replace(&mut child.is_late, true);
        let may_continue = !was_late && matches!(child.purpose, Purpose::Disk(DiskJob::WriteState));
        if may_continue {
            child.deadline = Some(now + WRITER_MAX);
        } else {
            child.deadline = None;
            child.signal(Signal::Kill);
        }
        if !was_late && let Purpose::Disk(kind) = &child.purpose {
            let kind = kind.clone();
            self.disk_job_ended(now, &kind, Err(kind.late_text()));
            self.perform_actions(now);
        }
    }

    pub fn disk_job_ended(&mut self, now: Instant, kind: &DiskJob, result: DiskResult<'_>) {
        match kind {
            DiskJob::WriteState => self.state_written(now, result),
            DiskJob::ReadSecrets(handler) => self.secrets_read(now, handler, result),
            DiskJob::ReadConfig => self.config_read(now, result),
            DiskJob::WriteKeys => self.keys_written(now, result),
            DiskJob::Audit => {
                let output = result.ok().and_then(|(_, output)| str::from_utf8(output).ok());
                self.agent.handle_audit(now, output.unwrap_or_default());
            }
            DiskJob::HandOver(job) => self.hand_over_ended(now, *job, result),
            DiskJob::Standby(job) => self.standby_job_ended(now, *job, result),
            DiskJob::History(job) => self.history_ended(now, *job, result),
        }
    }
}
