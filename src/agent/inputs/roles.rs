//! Applies `safety/role/` to this server's apps, raises its alarms, and starts the children of `tools/standby/`.
//!
//! A server has a *term* (`Role::term`) only while it considers itself the primary. Without one, it is a standby.
//!
//! There are three children. The *copy* runs on a standby and fetches the primary's data. The *look-up* asks DNS which
//! servers it has, when the role rules need to know. The *inspection* runs on the primary and tests whether its data is
//! still there, because after a boot the volume may be missing. A *vacancy* is a time in which no server is the primary.

use core::time::Duration;

use super::own_hand_over::AlarmChange;
use crate::agent::logging::event_text;
use crate::agent::{Action, Agent, OwnApp};
use crate::control::children::look_up::Published;
use crate::encoding::names::names;
use crate::safety::hand_over::takes_writes;
use crate::safety::ranking::backup::Copying;
use crate::safety::role::{DataCheck, Role, RoleFacts};
use crate::time::{Instant, earliest};

/// The time from the start of one copy to the start of the next. A long copy is followed by a pause of its own length.
const COPY_EVERY: Duration = Duration::from_secs(60);
/// The pause between two look-ups, and between two inspections while the primary's data is in doubt.
const SHORT_PAUSE: Duration = Duration::from_secs(5);
const INSPECT_EVERY: Duration = Duration::from_secs(3_600);

names! {
    /// A child process that the daemon starts for the apps with read-only standbys.
    pub enum StandbyJob {
        /// Copies the data of each app, and reports through the control socket.
        Copy = "run",
        /// Asks DNS which servers it has, and prints a [`Published`] for each app.
        LookUp = "look-up",
        /// On the primary: reports through the control socket whether its data is there, and lets old saves expire.
        Inspect = "inspect",
    }
}

/// The timers of the children, indexed by [`StandbyJob`].
#[derive(Default)]
pub struct StandbyJobs([Timer; 3]);

#[derive(Default)]
struct Timer {
    /// Set while some app needs this job.
    is_wanted: bool,
    due_at: Instant,
    /// When the running child has started. `None` while none runs.
    started: Option<Instant>,
}

impl StandbyJobs {
    pub fn copy_soon(&mut self, now: Instant) {
        self.0[StandbyJob::Copy as usize].due_at = now;
    }
}

impl Timer {
    /// When to start the next child. `None` while one runs, or while no app needs the job.
    fn deadline(&self) -> Option<Instant> {
        if self.is_wanted && self.started.is_none() { Some(self.due_at) } else { None }
    }
}

impl Agent {
    /// Updates this server's role in each app. A newly requested promotion makes the next copy due at once.
    pub(crate) fn review_roles(&mut self, now: Instant) {
        for own in &mut self.apps {
            let named = match own.policy.named_primary() {
                Some(named) if own.has_role() => named,
                _ => {
                    own.role = Role::default();
                    continue;
                }
            };
            let app = &*own.app.config().name;
            let mut runs = self.delivery.jobs_of(app).map(|(_, job)| job.last_success()).peekable();
            // Without a handler, a decision counts as published.
            let published_at = if runs.peek().is_some() { runs.max().flatten() } else { Some(now) };

            // A server is called when the configuration has changed to name it as the primary, and its promotion is still
            // to come.
            let was_called = own.role.saved.is_called;
            own.role.update(&RoleFacts {
                now,
                unix_secs: self.wall.unix_secs(now),
                me: &self.identity.node,
                app,
                named,
                copying: own.policy.copying(),
                membership: &self.membership,
                may_act: self.rules.may_act.is_ok(),
                has_majority: self.rules.votes.has_majority(),
                can_save: self.store.problem().is_none(),
                published_at,
            });
            if own.role.saved.is_called && !was_called {
                self.standby_jobs.copy_soon(now);
            }
        }
    }

    /// Raises and clears the alarms about a failing copy, lost writes and a missing primary, once this node has settled.
    pub(crate) fn report_roles(&mut self, now: Instant) {
        if !self.rules.has_settled {
            return;
        }

        let mut findings = Vec::new();
        for (own, app) in self.apps.iter_mut().zip(&self.decisions) {
            if !own.copies_data() {
                own.data_copy.handle_success();
            }
            let has_writes = own.copies_data() && app.instances.iter().any(takes_writes);
            own.data_copy.update(now, self.wall.unix_secs(now), has_writes);
            if let Some(found) = own.data_copy.poll_event() {
                let text = if found.kind.is_alarm() { &own.data_copy.cause } else { found.text };
                findings.push((app.name.clone(), text.to_owned(), found));
            }

            if let Some((kind, place)) = own.data_copy.poll_lost_writes() {
                let found = AlarmChange { kind, text: "", is_news: kind.is_alarm() };
                findings.push((app.name.clone(), place.to_owned(), found));
            }

            own.vacancy.update(now, &self.identity.node, app);
            if let Some(found) = own.vacancy.poll_event() {
                let text = app.vacancy().map_or(found.text.into(), |vacancy| vacancy.to_string());
                findings.push((app.name.clone(), text, found));
            }
        }

        for (app, text, found) in findings {
            self.delivery.handle_own_state(found.kind, Some(&app), &text);
            if found.is_news {
                self.emit(event_text::of_own_app(now, found.kind, &app, &text));
            }
        }
    }

    /// Decides which children the apps need, and starts those that are due.
    pub(crate) fn start_standby_jobs(&mut self, now: Instant) {
        let copies = self.rules.has_settled && self.apps.iter().any(OwnApp::copies_data);
        let looks_up = self.apps.iter().any(|own| own.role.needs_look_up());
        // The sources are the apps whose primary this server is, and whose data picored copies itself.
        let mut sources =
            self.apps.iter().filter(|own| own.role.term.is_some() && own.policy.copying() == Copying::Made);
        let inspects = sources.clone().next().is_some();
        if sources.any(|own| own.role.saved.data_check != DataCheck::Intact) {
            let timer = &mut self.standby_jobs.0[StandbyJob::Inspect as usize];
            timer.due_at = timer.due_at.min(now + SHORT_PAUSE);
        }

        for (job, is_wanted) in
            [(StandbyJob::Copy, copies), (StandbyJob::LookUp, looks_up), (StandbyJob::Inspect, inspects)]
        {
            let timer = &mut self.standby_jobs.0[job as usize];
            timer.is_wanted = is_wanted;
            if timer.deadline().is_some_and(|at| at <= now) {
                timer.started = Some(now);
                self.actions.push_back(Action::Standby { job });
            }
        }
    }

    /// Takes the output of [`Action::Standby`], or why that has failed.
    pub fn handle_standby_job(&mut self, now: Instant, job: StandbyJob, result: Result<&str, &str>) {
        self.begin(now);
        let timer = &mut self.standby_jobs.0[job as usize];
        let started = timer.started.take().unwrap_or(now);

        match job {
            // `copy_soon` was called during this run, for a promotion. The next copy stays due at once.
            StandbyJob::Copy if timer.due_at > started => {}
            StandbyJob::Copy => timer.due_at = (started + COPY_EVERY).max(now + now.since(started)),
            StandbyJob::LookUp => timer.due_at = now + SHORT_PAUSE,
            StandbyJob::Inspect => timer.due_at = now + INSPECT_EVERY,
        }
        for own in &mut self.apps {
            match (job, result) {
                (StandbyJob::Copy, Ok(_)) | (StandbyJob::Inspect, _) => {}
                (StandbyJob::Copy, Err(why)) => own.data_copy.handle_failure(why),
                (StandbyJob::LookUp, _) => {
                    let servers = Published::read(result.unwrap_or_default(), &own.app.config().name).servers;
                    own.role.handle_look_up(now, &self.identity.node, &servers, &self.membership);
                }
            }
        }
        self.dirty = true;
        self.finish_frequent(now);
    }

    pub(crate) fn roles_deadline(&self) -> Option<Instant> {
        let of_app = |own: &OwnApp| {
            earliest([own.role.next_deadline(), own.data_copy.next_deadline(), own.vacancy.next_deadline()])
        };
        earliest(self.standby_jobs.0.iter().map(Timer::deadline).chain(self.apps.iter().map(of_app)))
    }
}

impl OwnApp {
    /// Whether this server is the app's primary or one of its read-only standbys.
    pub fn has_role(&self) -> bool {
        self.policy.has_read_only_standby() && self.app.has_instance()
    }

    /// Whether this server is a standby of the app, and `copy` says how it gets the data.
    fn copies_data(&self) -> bool {
        self.has_role() && self.role.term.is_none() && self.policy.copying() != Copying::Unknown
    }
}
