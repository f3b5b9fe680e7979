//! Connects the checks of this node's apps to the driver. Each execution of a check is an *attempt*: the check asks for it,
//! the driver carries it out, and the outcome goes back to the check.

use super::CheckResults;
use crate::agent::inputs::attempts::Owner;
use crate::agent::logging::event_text;
use crate::agent::{Action, Agent, AppConfig, OwnApp};
use crate::check::attempt::Outcome;
use crate::check::{self, names};
use crate::delivery::EventKind;
use crate::limits::LATE_REQUESTS_MAX;
use crate::time::Instant;

impl Agent {
    /// Forwards the checks' actions to the driver, and sets `needs_pass` if an app changed.
    pub(crate) fn drain_checks(&mut self, now: Instant) {
        start_late_requests(now, &mut self.apps);
        // `removed_apps` are those that a reload has removed while their check programs were still running.
        for own in self.apps.iter_mut().chain(&mut self.removed_apps) {
            let app = own.number;
            while let Some(action) = own.checks.poll_action() {
                match action {
                    check::Action::Start { check, target, timeout } => {
                        let id = self.attempts.start(Owner::Check { app, check }, target.is_child());
                        self.actions.push_back(Action::Attempt { id, target, timeout });
                    }
                    check::Action::Abort { check } => {
                        let aborted = self.attempts.abort(Owner::Check { app, check });
                        // The driver does not report an aborted connection, and the check does not wait for it.
                        if let Some(id) = aborted {
                            self.actions.push_back(Action::AttemptAbort { id });
                        }
                    }
                    check::Action::Kill { check } => {
                        if let Some(id) = self.attempts.find(Owner::Check { app, check }) {
                            self.actions.push_back(Action::AttemptKill { id });
                        }
                    }
                }
            }
            let results = CheckResults::of(&own.checks);
            self.needs_pass |= results != own.last_results;
            own.last_results = results;
        }
        self.removed_apps.retain(|own| !own.checks.is_idle());
    }

    /// Tells the checks if the input at `now` comes late, so that they do not take that for a slow app.
    pub(crate) fn report_lateness_to_checks(&mut self, now: Instant) {
        let late = self.lateness.of_input(now, self.lateness.deadline.get());
        for own in &mut self.apps {
            own.checks.handle_lateness(now, late);
        }
    }

    /// Gives the outcome of an attempt to the check or probe that has asked for it.
    pub(crate) fn attempt_ended(&mut self, now: Instant, owner: Owner, outcome: Outcome) {
        match owner {
            Owner::Check { app, check } => {
                let mut apps = self.apps.iter_mut().chain(&mut self.removed_apps);
                if let Some(own) = apps.find(|own| own.number == app) {
                    let outcome = match outcome {
                        // The check could not be started for lack of resources. With the setting `verify`,
                        // `NoResources` makes other nodes probe the app instead. Without that setting they cannot, so
                        // it becomes `NotTried`, which fails the check.
                        Outcome::NoResources(why) if own.policy.verify.is_none() => Outcome::NotTried(why),
                        outcome => outcome,
                    };
                    own.checks.handle_attempt(now, check, outcome);
                    self.drain_checks(now);
                    self.sample_failures(now);
                }
            }
            Owner::Probe(id) => {
                let has_answered_before = self.rules.probes.has_answered_before(id);
                if self.rules.probes.handle_result(now, id, &outcome) {
                    self.note_probe_result(outcome.passed(), has_answered_before);
                }
            }
        }
    }

    /// Logs a change in whether the web server has a good certificate for each of an app's DNS names, and tells the
    /// event handlers.
    pub(crate) fn report_names(&mut self, now: Instant) {
        for index in 0..self.apps.len() {
            let own = &mut self.apps[index];
            let verdict = own.checks.names();
            let (kind, text) = match &verdict {
                _ if verdict == own.logged_names => continue,
                names::Verdict::Unknown => continue,
                names::Verdict::Fine => (EventKind::NameRecovered, "no domain fails any more"),
                names::Verdict::Failing(why) => (EventKind::NameFailing, &**why),
            };
            let before = core::mem::replace(&mut own.logged_names, verdict.clone());

            self.delivery.handle_own_state(kind, Some(own.name()), text);
            // A first result that is fine ends no alarm, and is not logged.
            if kind.is_alarm() || before != names::Verdict::Unknown {
                let event = event_text::of_own_app(now, kind, own.name(), text);
                self.emit(event);
            }
        }
    }

    /// The settings of the apps that are in effect.
    pub fn app_configs(&self) -> Vec<AppConfig> {
        let config = |own: &OwnApp| AppConfig {
            check: own.checks.config().clone(),
            policy: own.policy.clone(),
            publish: own.publish.clone(),
        };
        self.apps.iter().map(config).collect()
    }
}

/// Gives the free places for a late answer to the checks that have waited longest.
fn start_late_requests(now: Instant, apps: &mut [OwnApp]) {
    let open: usize = apps.iter().map(|own| own.checks.late_requests()).sum();
    for _ in open..LATE_REQUESTS_MAX {
        let wanting = apps.iter_mut().filter(|own| own.checks.wants_late_request_since().is_some());
        let Some(own) = wanting.min_by_key(|own| own.checks.wants_late_request_since()) else { return };
        own.checks.start_late_request(now);
    }
}
