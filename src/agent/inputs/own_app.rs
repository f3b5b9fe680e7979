//! The apps of this node's configuration, and their checks.
//!
//! The checks alone do not decide which state this server announces for an app. Its *standing* does, and can differ in both
//! directions. An app whose checks pass is out if its *copy*, the version of the site that it serves, has missed a release.
//! An app that fails some checks is *kept* in if the whole site is overloaded, because its visitors would only add to the
//! others' load. A *review* brings the standing up to date. An app is *untried* if its checks cannot even be started.

use crate::agent::history::app_history::AppHistory;
use crate::agent::inputs::attempts::Owner;
use crate::agent::inputs::observations::Observer;
use crate::agent::inputs::own_copy::OwnDataCopy;
use crate::agent::inputs::own_hand_over::{OwnHandOver, OwnStandby};
use crate::agent::inputs::vacancy::VacancyAlarm;
use crate::agent::logging::decisions::Logged;
use crate::agent::logging::event_text;
use crate::agent::operator::overrides::Overrides;
use crate::agent::{Action, Agent, AppConfig};
use crate::check::attempt::{Expiry, Outcome};
use crate::check::version::Reading;
use crate::check::{self, App, AppState, Findings, Strain, Trend, names};
use crate::delivery::{Delivery, EventKind, Record};
use crate::rng::Rng;
use crate::safety::copies::{CopyState, OwnCopy};
use crate::safety::ranking::Memory;
use crate::safety::ranking::standing::{OwnFacts, Situation, Standing};
use crate::safety::ranking::steadiness::LastFailure;
use crate::safety::ranking::tags::SelfReport;
use crate::safety::role::Role;
use crate::safety::{self};
use crate::time::Instant;
use core::net::IpAddr;

/// One app of this node's configuration, with everything that the agent remembers about it.
pub struct OwnApp {
    /// The app's checks and their results.
    pub app: App,
    /// Identifies the app in attempts. It is never reused, even after a reload.
    pub number: usize,
    pub policy: safety::AppPolicy,
    /// The addresses to publish for this app. If empty, those of the node are used.
    pub publish: Vec<IpAddr>,
    /// The previous state, to detect changes.
    announced: Announced,
    /// The ranking's memory of the app's other servers.
    pub memory: Memory,
    /// The state that decides whether this server announces the app as `up`.
    pub standing: Standing,
    /// Why the instance is out although its checks pass, or what is wrong with it although it stays in.
    standing_cause: Option<Box<str>>,
    /// The trend of the checks at the last review. `standing_cause` is worded again when it changes.
    trend: Trend,
    /// The value of [`OwnApp::state`] at the last review.
    reviewed_state: AppState,
    /// When `reviewed_state` last changed.
    state_since: Instant,
    /// The last desired set of a pass in which this node could act.
    pub last_desired: Option<safety::Addresses>,
    /// Since when this server is known to be unpublished.
    pub left_dns_at: Option<Instant>,
    pub logged: Logged,
    /// The result of testing the app's DNS names, as the log last reported it.
    logged_names: names::Verdict,
    pub observer: Observer,
    /// The number that orders this server among the backups. The lowest has gone longest without a failure.
    pub last_failure: LastFailure,
    /// The state of the copy rule, which compares this server's release and content with those of the others.
    pub copy: OwnCopy,
    /// What the operator should do about this server's copy. `None` unless the copy rule is in use.
    pub copy_advice: Option<&'static str>,
    pub logged_copy_alarm: bool,
    pub history: AppHistory,
    pub hand_over: OwnHandOver,
    /// Whether this server, as a read-only standby, has refused the test write.
    pub standby: OwnStandby,
    /// This server's role, if the app has a primary and read-only standbys.
    pub role: Role,
    /// The state of the data that this server copies from the primary while it is a standby.
    pub data_copy: OwnDataCopy,
    /// The alarm that no server is the primary.
    pub vacancy: VacancyAlarm,
}

impl OwnApp {
    pub fn new(number: usize, config: AppConfig, rng: &mut Rng, now: Instant) -> Self {
        let app = App::new(config.check, rng, now);
        let announced = Announced::of(&app);
        Self {
            standing: Standing::default(),
            standing_cause: None,
            trend: Trend::default(),
            reviewed_state: app.state(),
            state_since: now,
            last_desired: None,
            left_dns_at: None,
            copy_advice: None,
            app,
            number,
            policy: config.policy,
            publish: config.publish,
            announced,
            memory: Memory::default(),
            logged: Default::default(),
            logged_names: Default::default(),
            observer: Observer::default(),
            last_failure: LastFailure::default(),
            copy: OwnCopy::default(),
            logged_copy_alarm: false,
            history: AppHistory::default(),
            hand_over: OwnHandOver::default(),
            standby: OwnStandby::default(),
            role: Role::default(),
            data_copy: OwnDataCopy::default(),
            vacancy: VacancyAlarm::default(),
        }
    }

    pub fn name(&self) -> &str {
        &self.app.config().name
    }

    /// Applies the ranking to the latest findings. Returns whether the tags change.
    pub fn review(&mut self, now: Instant, situation: Situation) -> bool {
        let (state_before, report_before) = (self.state(), self.report());
        self.standing.situation = situation;
        self.standing.review(now, &mut self.app, self.copy.state.has_missed_release());

        // The text has the share of failures, which keeps changing. Keep the old text, so that the tag stays the same.
        let trend = self.app.findings().trend;
        let stays_kept = report_before.strain == Some(Strain::Kept) && self.strain() == Some(Strain::Kept);
        if !stays_kept || trend != self.trend || self.standing_cause.is_none() {
            self.standing_cause = self.standing_text(now).map(Into::into);
        }
        self.trend = trend;

        if self.reviewed_state != self.state() {
            self.reviewed_state = self.state();
            self.state_since = now;
        }
        self.state() != state_before || self.report() != report_before
    }

    /// The value of `a.APP`.
    pub fn state(&self) -> AppState {
        self.standing.state(self.facts())
    }

    /// Since when the app has had its current [`OwnApp::state`].
    pub fn since(&self) -> Instant {
        self.state_since
    }

    /// What this server announces about the app apart from its state, such as its strain.
    pub fn report(&self) -> SelfReport {
        self.standing.report(self.facts())
    }

    pub fn strain(&self) -> Option<Strain> {
        self.report().strain
    }

    pub fn strain_to_save(&self) -> Option<Strain> {
        self.standing.strain_to_save(self.facts())
    }

    pub fn copy_state(&self) -> CopyState {
        self.copy.shown(self.standing.despite_copy.is_in())
    }

    /// Whether the app would be up if no override and no old copy kept it out.
    pub fn can_serve(&self) -> bool {
        self.standing.can_serve(self.app.findings())
    }

    pub fn summary(&self, now: Instant) -> String {
        self.standing_text(now).unwrap_or_else(|| self.app.summary(now))
    }

    /// Explains why the app is out because of its copy, or stays in despite failures. Failing checks are the more
    /// urgent cause, so the copy is not mentioned while they say that the app is down.
    fn standing_text(&self, now: Instant) -> Option<String> {
        let facts = self.facts();
        if self.standing.is_out_for_copy(facts)
            && facts.checks.state != AppState::Down
            && facts.follows_checks
        {
            return Some(format!("its copy is behind; {}", self.copy_advice?));
        }
        if self.standing.despite_failures.is_in() { self.app.trouble_text(now) } else { None }
    }

    fn facts(&self) -> OwnFacts<'_> {
        OwnFacts::of(&self.app, self.copy.state.has_missed_release())
    }

    /// The addresses that any handler may have published. An app without handlers pretends that its decisions take effect.
    pub fn published(&self, delivery: &Delivery) -> Option<safety::Addresses> {
        let mut jobs = delivery.jobs_of(self.name()).peekable();
        if jobs.peek().is_none() {
            return self.last_desired.clone();
        }
        let sets = jobs.filter_map(|(_, job)| job.record().possibly_published());
        sets.reduce(|all, set| safety::addresses::union(&all, &set).into())
    }

    /// The record of the app's first shared job. Unlike other records, it is the same on all nodes.
    pub fn shared_record<'a>(&self, delivery: &'a Delivery) -> Option<&'a Record> {
        let mut jobs = delivery.jobs().filter(|(_, job)| job.app == self.app.config().name);
        jobs.find(|(config, _)| config.place.is_one()).map(|(_, job)| job.record())
    }

    /// Why the local instance is down, kept, untried or in maintenance. The text stays the same while that lasts.
    pub fn cause<'a>(&'a self, overrides: &'a Overrides) -> Option<&'a str> {
        let cause = match overrides.of_own(self.name()) {
            Some(entry) => &*entry.reason,
            None => self.standing_cause.as_deref().or(self.app.failure())?,
        };
        Some(cause).filter(|cause| !cause.is_empty())
    }

    /// The name for which the web server has no good certificate, with the cause.
    pub fn failing_name(&self) -> Option<&str> {
        if let names::Verdict::Failing(why) = &self.announced.names { Some(why) } else { None }
    }

    /// Whether the local instance has no check result yet.
    pub fn awaits_checks(&self) -> bool {
        self.app.has_instance() && self.state() == AppState::Unknown
    }
}

/// The parts of an app's state whose change requires a new pass.
#[derive(PartialEq, Eq)]
struct Announced {
    state: AppState,
    is_forced: bool,
    findings: Findings,
    is_untried: bool,
    answers_wrongly: bool,
    certificate: Option<Expiry>,
    version: Reading,
    names: names::Verdict,
}

impl Announced {
    pub fn of(app: &App) -> Self {
        Self {
            state: app.state(),
            is_forced: app.is_forced(),
            findings: app.findings(),
            is_untried: app.is_untried(),
            answers_wrongly: app.answers_wrongly(),
            certificate: app.certificate(),
            version: app.version(),
            names: app.names(),
        }
    }
}

impl Agent {
    pub fn app_configs(&self) -> Vec<AppConfig> {
        let config = |own: &OwnApp| AppConfig {
            check: own.app.config().clone(),
            policy: own.policy.clone(),
            publish: own.publish.clone(),
        };
        self.apps.iter().map(config).collect()
    }

    /// Forwards the checks' actions to the driver, and sets `dirty` if an app changed.
    pub(crate) fn drain_checks(&mut self) {
        for own in self.apps.iter_mut().chain(&mut self.removed_apps) {
            let app = own.number;
            while let Some(action) = own.app.poll_action() {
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
            let announced = Announced::of(&own.app);
            self.dirty |= announced != own.announced;
            own.announced = announced;
        }
        self.removed_apps.retain(|own| !own.app.is_idle());
    }

    /// Logs what the tests of the apps' DNS names have found, and raises the events.
    pub(crate) fn report_names(&mut self, now: Instant) {
        for index in 0..self.apps.len() {
            let own = &mut self.apps[index];
            let verdict = own.app.names();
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

    pub(crate) fn attempt_ended(&mut self, now: Instant, owner: Owner, outcome: Outcome) {
        match owner {
            Owner::Check { app, check } => {
                let mut apps = self.apps.iter_mut().chain(&mut self.removed_apps);
                if let Some(own) = apps.find(|own| own.number == app) {
                    let outcome = match outcome {
                        // The check could not be started. With `verify`, other nodes then probe the app in its place.
                        // Without it, none can.
                        Outcome::NoResources(why) if own.policy.verify.is_none() => Outcome::NotTried(why),
                        outcome => outcome,
                    };
                    own.app.handle_attempt(now, check, outcome);
                    self.drain_checks();
                    self.sample_failures(now);
                }
            }
            Owner::Probe(id) => self.dirty |= self.rules.probes.handle_result(now, id, &outcome),
        }
    }
}
