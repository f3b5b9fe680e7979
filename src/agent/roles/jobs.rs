//! Decides when the daemon starts the children in `tools/standby/`, and takes their results.
//!
//! The *copy* runs on a standby and fetches the primary's data. The *look-up* asks DNS which servers it has, when the role
//! rules need to know. The *inspection* runs on the primary and tests whether its data is still there, because after a boot
//! the volume may be missing. The *restart* runs the operator's `role_command` on a standby. Each child serves all apps.

use core::time::Duration;

use crate::agent::logging::Outbox;
use crate::agent::logging::events::Event;
use crate::agent::{Action, Facts, LogEvent, OwnApp, StandbyJob};
use crate::control::children::look_up::Published;
use crate::safety::ranking::publish_limit::Copying;
use crate::safety::role::DataCheck;
use crate::time::{Instant, earliest};

/// The time from the start of one copy to the start of the next. A long copy is followed by a pause of its own length.
const COPY_EVERY: Duration = Duration::from_mins(1);
/// The pause between two look-ups, and between two inspections while the primary's data is in doubt.
const SHORT_PAUSE: Duration = Duration::from_secs(5);
/// The pause between two inspections while the primary's data is known to be there.
const INSPECT_EVERY: Duration = Duration::from_hours(1);

/// The timers of the children, indexed by [`StandbyJob`].
#[derive(Default)]
pub struct StandbyJobs([Timer; 4]);

/// The schedule of one of the children.
#[derive(Default)]
struct Timer {
    /// Set while some app needs this job.
    is_wanted: bool,
    /// The earliest start of the next child.
    due_at: Instant,
    /// When the running child has started. `None` while none runs.
    started: Option<Instant>,
}

impl StandbyJobs {
    /// Makes the next copy due at once.
    pub fn copy_soon(&mut self, now: Instant) {
        self.0[StandbyJob::Copy as usize].due_at = now;
    }

    pub fn deadline(&self) -> Option<Instant> {
        earliest(self.0.iter().map(Timer::deadline))
    }
}

impl Timer {
    /// When to start the next child. `None` while one runs, or while no app needs the job.
    fn deadline(&self) -> Option<Instant> {
        if self.is_wanted && self.started.is_none() { Some(self.due_at) } else { None }
    }
}

impl StandbyJobs {
    /// Decides which children the apps need, and starts those that are due.
    pub fn start_due(&mut self, now: Instant, has_settled: bool, apps: &mut [OwnApp], outbox: &mut Outbox) {
        let copies = has_settled && apps.iter().any(|own| own.copies_data() || own.role.saved.is_called);
        let restarts = apps.iter().any(|own| own.role.restart.is_due());
        let looks_up = apps.iter().any(|own| own.role.needs_look_up());
        // The sources are the apps whose primary this server is (only a primary has a `term`), and whose data picored
        // copies itself. While the data of any is in doubt, inspect it again soon.
        let mut sources =
            apps.iter().filter(|own| own.role.term.is_some() && own.policy.copying() == Copying::Made);
        let inspects = sources.clone().next().is_some();
        if sources.any(|own| own.role.saved.data_check != DataCheck::Intact) {
            let timer = &mut self.0[StandbyJob::Inspect as usize];
            timer.due_at = timer.due_at.min(now + SHORT_PAUSE);
        }

        for (job, is_wanted) in [
            (StandbyJob::Copy, copies),
            (StandbyJob::LookUp, looks_up),
            (StandbyJob::Inspect, inspects),
            (StandbyJob::Restart, restarts),
        ] {
            let timer = &mut self.0[job as usize];
            timer.is_wanted = is_wanted;
            if timer.deadline().is_some_and(|at| at <= now) {
                timer.started = Some(now);
                outbox.push(Action::Standby { job });
                if job == StandbyJob::Restart {
                    apps.iter_mut().for_each(|own| own.role.restart.handle_start());
                }
            }
        }
    }

    /// Takes the output of [`Action::Standby`], or why that has failed.
    pub fn handle_end(
        &mut self,
        now: Instant,
        job: StandbyJob,
        result: Result<&str, &str>,
        facts: &Facts,
        apps: &mut [OwnApp],
        outbox: &mut Outbox,
    ) {
        let timer = &mut self.0[job as usize];
        let started = timer.started.take().unwrap_or(now);

        // Plan the next run.
        match job {
            // `copy_soon` was called during this run, for a promotion. The next copy stays due at once.
            StandbyJob::Copy if timer.due_at > started => {}
            StandbyJob::Copy => timer.due_at = (started + COPY_EVERY).max(now + now.since(started)),
            StandbyJob::LookUp => timer.due_at = now + SHORT_PAUSE,
            StandbyJob::Inspect => timer.due_at = now + INSPECT_EVERY,
            StandbyJob::Restart => timer.due_at = now,
        }
        if let (StandbyJob::Restart, Ok(why) | Err(why)) = (job, result)
            && !why.is_empty()
        {
            outbox.emit(Event::warn(now, LogEvent::RoleCommand, why.replace('\n', "; ")));
        }
        for own in apps.iter_mut() {
            // Only a look-up and a failed copy have a result here. Otherwise the children report through the control
            // socket.
            match (job, result) {
                (StandbyJob::Copy, Ok(_)) | (StandbyJob::Inspect, _) => {}
                (StandbyJob::Restart, _) => {
                    // The child prints a line for each app whose command has failed.
                    let start = format!("{}: ", own.name());
                    let failure =
                        result.unwrap_or_default().lines().find_map(|line| line.strip_prefix(&start));
                    if let Some(failure) = failure {
                        own.data_copy.handle_lack(failure);
                    }
                    own.role.restart.handle_end();
                }
                (StandbyJob::Copy, Err(why)) => own.data_copy.handle_failure(why),
                (StandbyJob::LookUp, _) => {
                    let servers =
                        Published::read(result.unwrap_or_default(), &own.checks.config().name).servers;
                    own.role.handle_look_up(now, &facts.identity.node, &servers, &facts.membership);
                }
            }
        }
    }
}
