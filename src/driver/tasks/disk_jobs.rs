//! Starts the children that may block on a disk, enforces their deadlines, and passes their results on.
//!
//! A *job* here is a kind of such work, for example writing the state file, and not a handler's job. Each job has at
//! most one child at a time.
//!
//! A child that misses its deadline is *late*. Its job is reported as failed at once, and the child is killed; only the
//! one that writes the state file gets more time first. A hung disk can keep a killed child alive. Until it has exited,
//! the same job fails without starting another child.

use core::time::Duration;

use crate::agent::{HandOverJob, StandbyJob, UpkeepJob};
use crate::check::attempt::Exit;
use crate::delivery::Signal;
use crate::driver::children::{Child, ChildCommand, DiskJob, Purpose};
use crate::driver::{Driver, Slot};
use crate::time::Instant;

/// How a child ended and what it printed, or else why there is no result.
pub type DiskResult<'a> = Result<(&'a Exit, &'a [u8]), String>;

/// How long a late state writer may continue. Killing it sooner would only start the same slow write again.
pub const WRITER_MAX: Duration = Duration::from_mins(2);

impl DiskJob {
    /// How long the child may take before it is late.
    pub fn time_max(&self) -> Duration {
        Duration::from_secs(match self {
            // A handler's run waits for these two, so they are short.
            Self::WriteState => 5,
            Self::ReadSecrets(_) => 3,
            // Shorter than the time for which the command line waits for a reply.
            Self::ReadConfig | Self::WriteKeys => 7,
            // These may ask name servers. The audit does so to compare DNS with the published sets.
            Self::History(_)
            | Self::Audit
            | Self::Standby(StandbyJob::LookUp)
            | Self::Upkeep(UpkeepJob::Locate | UpkeepJob::Peers | UpkeepJob::Release) => 60,
            Self::HandOver(HandOverJob::Mark) => 10,
            // These make several requests for each site.
            Self::HandOver(HandOverJob::Prove) | Self::Upkeep(UpkeepJob::WebFiles | UpkeepJob::Pages) => 600,
            // Inspecting the primary's data may count all rows of a site's database.
            Self::Standby(StandbyJob::Inspect) => 600,
            // The child limits each app's command.
            Self::Standby(StandbyJob::Restart) => 600,
            // A first copy may have many gigabytes.
            Self::Standby(StandbyJob::Copy) => 6 * 3_600,
        })
    }

    /// The error message for a child that has missed its deadline.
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
            Self::ReadConfig | Self::Audit | Self::Upkeep(_) => "read the configuration",
            Self::WriteKeys | Self::HandOver(_) => "write them",
            Self::Standby(_) => "copy the data",
        }
    }
}

impl Driver {
    /// The child of this job, late or not, if it has not been reaped yet.
    pub fn disk_child(&self, kind: &DiskJob) -> Option<&Child> {
        self.find_child(&|purpose| matches!(purpose, Purpose::Disk(its) if its == kind))
    }

    /// Whether a child is doing this job and is not late, so that its result is still to come.
    pub fn is_busy(&self, kind: &DiskJob) -> bool {
        self.disk_child(kind).is_some_and(|child| !child.is_late)
    }

    /// Starts `command` as the child for the job `kind`. It fails if the job's previous child has not exited. The
    /// deadline counts from `since`. After `Ok`, [`Self::disk_job_ended`] follows exactly once.
    pub fn start_disk_job(
        &mut self,
        since: Instant,
        kind: DiskJob,
        command: ChildCommand<'_>,
    ) -> Result<(), String> {
        if self.disk_child(&kind).is_some() {
            return Err(kind.late_text());
        }
        let deadline = since + kind.time_max();
        let task = kind.task();
        self.start_child(command, Purpose::Disk(kind), Some(deadline))
            .map_err(|error| format!("no process can be started to {task}: {error}"))
    }

    /// Kills the child at `index` in `slots`, which has reached its deadline, and reports its job as failed. The child
    /// that writes the state file is reported as failed too, but is killed only after a further [`WRITER_MAX`].
    ///
    /// This also kills a child that is too slow in looking up a host name. That failure is reported when the child has
    /// exited.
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

    /// Passes the result of a job to the code that waits for it.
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
            DiskJob::Upkeep(job) => self.upkeep_ended(now, *job, result),
            DiskJob::History(job) => self.history_ended(now, *job, result),
        }
    }
}
