//! One app of this node's configuration, with everything that the agent remembers about it, and the state that this server
//! announces for it. Most fields belong to one feature each, and are only kept here.

use core::net::IpAddr;
use core::ops::{Deref, DerefMut};

use super::AppConfig;
use super::hand_over::alarms::{OwnHandOver, OwnStandby};
use super::history::app_history::AppHistory;
use super::logging::decisions::Logged;
use super::logging::{Outbox, event_text};
use super::observer::Observer;
use super::overrides::Overrides;
use super::roles::own_copy::{OwnDataCopy, Service};
use super::roles::vacancy::VacancyAlarm;
use crate::check::attempt::Expiry;
use crate::check::version::Reading;
use crate::check::{App, AppState, Findings, Strain, Trend, names};
use crate::delivery::{Delivery, EventKind, Record};
use crate::rng::Rng;
use crate::safety;
use crate::safety::ranking::Memory;
use crate::safety::ranking::steadiness::LastFailure;
use crate::safety::ranking::tags::SelfReport;
use crate::safety::role::Role;
use crate::safety::standing::{OwnFacts, Situation, Standing};
use crate::safety::versions::{SiteVersion, VersionState};
use crate::time::Instant;

/// One app of the configuration. It also exists on a node that does not serve the app.
pub struct OwnApp {
    // The settings.
    /// Identifies the app in attempts. It is never reused, even after a reload.
    pub number: usize,
    /// The settings that decide which of the app's servers are published.
    pub policy: safety::AppPolicy,
    /// The addresses to publish for this app. If empty, those of the node are used.
    pub publish: Vec<IpAddr>,

    // How the app is on this server.
    /// The app's checks and their results.
    pub checks: App,
    /// The results of the checks as they were last seen, to detect changes.
    last_results: CheckResults,
    /// Decides whether this server announces the app as `up`. That can differ from the checks: an old copy is out
    /// although they pass, and in an overload a server stays in although some fail.
    pub standing: Standing,
    /// The announced state and its cause, as they were last derived from `standing`.
    last_review: LastReview,
    /// The number of this server's last failure. If `publish_max` keeps some servers in reserve as spares, the one with
    /// the lowest number has gone longest without a failure, and is preferred.
    pub last_failure: LastFailure,
    /// Which release and content of the site this server has, and whether that is an old copy.
    pub site_version: SiteVersion,
    /// What the operator should do about an old copy. `None` unless the servers' versions of the site are compared.
    pub version_advice: Option<&'static str>,

    // The app's other servers, and its addresses in DNS.
    /// What the rules that choose the published servers remember about the app's other servers.
    pub memory: Memory,
    /// What this node has found as an observer of other servers.
    pub observer: Observer,
    /// The last desired set of a pass in which this node could act.
    pub last_desired: Option<safety::Addresses>,
    /// Since when this server is known to be unpublished.
    pub left_dns_at: Option<Instant>,

    // The primary and its standbys.
    /// This server's role, if the app has a primary and read-only standbys.
    pub role: OwnRole,
    /// The state of the data that this server copies from the primary while it is a standby.
    pub data_copy: OwnDataCopy,
    /// Whether this server, as a read-only standby, has refused the test write.
    pub standby: OwnStandby,
    /// The alarm that no server is the primary.
    pub vacancy: VacancyAlarm,
    pub service: Service,

    // Reports.
    /// The result of the last test of the hand-over.
    pub hand_over: OwnHandOver,
    /// The part of the app's history of uptime that is still going on.
    pub history: AppHistory,
    /// The decisions that the log has last reported.
    pub logged: Logged,
    /// The result of testing the app's DNS names, as the log last reported it.
    logged_names: names::Verdict,
    /// Whether the log has reported an alarm about this server's version of the site.
    pub logged_version_alarm: bool,
}

/// What [`OwnApp::review`] has found last.
struct LastReview {
    /// The state that this server announces for the app.
    state: AppState,
    /// When `state` last changed.
    since: Instant,
    /// Why `state` differs from the checks: the instance is out although they pass, or stays in although some fail.
    cause: Option<Box<str>>,
    /// Whether the checks pass, fail or alternate right now. `cause` gets a new text when this changes.
    trend: Trend,
}

impl OwnApp {
    /// `rng` spreads the times of the first checks.
    pub fn new(number: usize, config: AppConfig, rng: &mut Rng, now: Instant) -> Self {
        let checks = App::new(config.check, rng, now);
        let mut standing = Standing::default();
        standing.handle_checks(now, &checks);
        Self {
            number,
            policy: config.policy,
            publish: config.publish,
            last_results: CheckResults::of(&checks),
            last_review: LastReview {
                state: standing.local.state(),
                since: now,
                cause: None,
                trend: Trend::default(),
            },
            checks,
            standing,
            last_desired: None,
            left_dns_at: None,
            version_advice: None,
            memory: Memory::default(),
            logged: Default::default(),
            logged_names: Default::default(),
            observer: Observer::default(),
            last_failure: LastFailure::default(),
            site_version: SiteVersion::default(),
            logged_version_alarm: false,
            history: AppHistory::default(),
            hand_over: OwnHandOver::default(),
            standby: OwnStandby::default(),
            role: OwnRole::default(),
            data_copy: OwnDataCopy::default(),
            vacancy: VacancyAlarm::default(),
            service: Service::default(),
        }
    }

    pub fn name(&self) -> &str {
        &self.checks.config().name
    }

    /// The addresses that any handler may have published, or `None` if they are unknown. For an app without handlers,
    /// the last desired set counts as published.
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
        let mut jobs = delivery.jobs().filter(|(_, job)| job.app == self.checks.config().name);
        jobs.find(|(config, _)| config.place.is_one()).map(|(_, job)| job.record())
    }

    /// Whether the checks' results have changed since the last call.
    pub fn poll_check_change(&mut self) -> bool {
        let results = CheckResults::of(&self.checks);
        let has_changed = results != self.last_results;
        self.last_results = results;
        has_changed
    }

    /// Logs a change in whether the web server has a good certificate for each of the app's DNS names, and tells the
    /// event handlers.
    pub fn report_names(&mut self, now: Instant, delivery: &mut Delivery, outbox: &mut Outbox) {
        let verdict = self.checks.names();
        let (kind, text) = match &verdict {
            _ if verdict == self.logged_names => return,
            names::Verdict::Unknown => return,
            names::Verdict::Fine => (EventKind::NameRecovered, "no domain fails any more"),
            names::Verdict::Failing(why) => (EventKind::NameFailing, &**why),
        };
        let before = core::mem::replace(&mut self.logged_names, verdict.clone());

        delivery.handle_own_state(kind, Some(self.name()), text);
        // A first result that is fine ends no alarm, and is not logged.
        if kind.is_alarm() || before != names::Verdict::Unknown {
            outbox.emit(event_text::of_own_app(now, kind, self.name(), text));
        }
    }

    /// The name for which the web server has no good certificate, with the cause.
    pub fn failing_name(&self) -> Option<&str> {
        if let names::Verdict::Failing(why) = &self.last_results.names { Some(why) } else { None }
    }
}

/// The results of an app's checks whose change requires a new pass.
#[derive(PartialEq, Eq)]
struct CheckResults {
    findings: Findings,
    /// Set if the checks cannot even be started.
    is_untried: bool,
    certificate: Option<Expiry>,
    /// What the setting `version` has read, which identifies the content of the site.
    version: Reading,
    /// Whether the web server has a good certificate for each of the app's DNS names.
    names: names::Verdict,
}

impl CheckResults {
    fn of(app: &App) -> Self {
        Self {
            findings: app.findings(),
            is_untried: app.has_untried_check(),
            certificate: app.certificate(),
            version: app.version(),
            names: app.names(),
        }
    }
}

impl OwnApp {
    /// Brings the standing up to date with the checks and with the `situation` of the whole site.
    /// Returns whether the tags change.
    pub fn review(&mut self, now: Instant, situation: Situation) -> bool {
        let (state_before, report_before) = (self.state(), self.report());
        self.standing.situation = situation;
        self.standing.review(now, &self.checks, self.site_version.state.has_missed_release());
        self.checks.set_hurried(now, self.standing.hurries());

        // Update the text of the cause. The text of a kept app has its share of failures, which keeps changing. So the
        // old text stays while the app remains kept and its checks have the same trend. Otherwise the tag would change
        // all the time.
        let trend = self.findings().trend; // Whether the checks pass, fail or alternate right now.
        let stays_kept = report_before.strain == Some(Strain::Kept) && self.strain() == Some(Strain::Kept);
        if !stays_kept || trend != self.last_review.trend || self.last_review.cause.is_none() {
            self.last_review.cause = self.standing_text(now).map(Into::into);
        }
        self.last_review.trend = trend;

        if self.last_review.state != self.state() {
            self.last_review.state = self.state();
            self.last_review.since = now;
        }
        self.state() != state_before || self.report() != report_before
    }

    /// The state that this server announces in the tag `a.APP`.
    pub fn state(&self) -> AppState {
        self.standing.state(self.facts())
    }

    /// What the checks have found, as the standing has judged it.
    pub fn findings(&self) -> Findings {
        self.standing.local.findings()
    }

    /// Whether the operator has forced the app up or down.
    pub fn is_forced(&self) -> bool {
        self.standing.local.is_forced()
    }

    /// Overrides the state, optionally until a deadline. `None` ends the override.
    pub fn force(&mut self, now: Instant, to: Option<AppState>, until: Option<Instant>) {
        self.checks.set_in_maintenance(to == Some(AppState::Maint));
        self.standing.force(now, &self.checks, to, until);
    }

    /// Since when the app has had its current [`OwnApp::state`].
    pub fn since(&self) -> Instant {
        self.last_review.since
    }

    /// Whether the local instance has no check result yet.
    pub fn awaits_checks(&self) -> bool {
        self.checks.has_instance() && self.state() == AppState::Unknown
    }

    /// What this server announces about the app apart from its state, such as its strain.
    pub fn report(&self) -> SelfReport {
        self.standing.report(self.facts())
    }

    /// The strain that this server announces for the app, if any.
    pub fn strain(&self) -> Option<Strain> {
        self.report().strain
    }

    /// The strain for the state file, with which the next process goes on.
    pub fn strain_to_save(&self) -> Option<Strain> {
        self.standing.strain_to_save(self.facts())
    }

    /// How this server's version of the site compares with the others'.
    pub fn version_state(&self) -> VersionState {
        // The argument says whether the server stays in despite an old copy, because the site needs it.
        self.site_version.shown(self.standing.despite_copy.is_in())
    }

    /// Whether the app would be up if no override and no old copy kept it out.
    pub fn can_serve(&self) -> bool {
        self.standing.can_serve(self.findings())
    }

    /// The current explanation of the app's state, for `status` and `why`.
    pub fn summary(&self, now: Instant) -> String {
        self.standing_text(now).unwrap_or_else(|| self.standing.local.summary(now, &self.checks))
    }

    /// Why the local instance is not well. The text stays the same while that lasts.
    pub fn cause<'a>(&'a self, overrides: &'a Overrides) -> Option<&'a str> {
        // An operator's reason for an override comes first, then the standing's, and then the output of a failed check.
        let cause = match overrides.of_own(self.name()) {
            Some(entry) => &*entry.reason,
            None => self.last_review.cause.as_deref().or(self.standing.local.failure())?,
        };
        Some(cause).filter(|cause| !cause.is_empty())
    }

    /// Explains why the app is out as an old copy, or stays in despite failures. Failing checks are the more
    /// urgent cause, so the old copy is not mentioned while they say that the app is down.
    fn standing_text(&self, now: Instant) -> Option<String> {
        let facts = self.facts();
        // `follows_checks` is false if an operator has set the app's state.
        if self.standing.is_out_for_copy(facts)
            && facts.checks.state != AppState::Down
            && facts.follows_checks
        {
            return Some(format!("its copy is behind; {}", self.version_advice?));
        }
        if self.standing.despite_failures.is_in() { self.checks.trouble_text(now) } else { None }
    }

    /// The input of the standing.
    fn facts(&self) -> OwnFacts<'_> {
        self.standing.facts(&self.checks, self.site_version.state.has_missed_release())
    }
}

/// A [`Role`] that is allocated when it is first changed. Until then it reads as [`Role::NONE`].
#[derive(Default)]
pub struct OwnRole(Option<Box<Role>>);

impl OwnRole {
    /// Forgets the role, and frees its memory.
    pub fn clear(&mut self) {
        self.0 = None;
    }
}

impl Deref for OwnRole {
    type Target = Role;

    fn deref(&self) -> &Role {
        self.0.as_deref().unwrap_or(const { &Role::NONE })
    }
}

impl DerefMut for OwnRole {
    fn deref_mut(&mut self) -> &mut Role {
        self.0.get_or_insert_default()
    }
}
