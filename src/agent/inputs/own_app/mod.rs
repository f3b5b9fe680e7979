//! One app of this node's configuration, with everything that the agent remembers about it.
//!
//! Most fields belong to one rule or report each, and are only kept here. `state.rs` derives the state that this server
//! announces for the app, and `checks.rs` connects the app's checks to the driver.

mod checks;
mod role;
mod state;

use core::net::IpAddr;

use crate::agent::AppConfig;
use crate::agent::history::app_history::AppHistory;
use crate::agent::inputs::observations::Observer;
use crate::agent::inputs::own_copy::{OwnDataCopy, Service};
use crate::agent::inputs::own_hand_over::{OwnHandOver, OwnStandby};
use crate::agent::inputs::vacancy::VacancyAlarm;
use crate::agent::logging::decisions::Logged;
use crate::check::attempt::Expiry;
use crate::check::version::Reading;
use crate::check::{App, AppState, Findings, Trend, names};
use crate::delivery::{Delivery, Record};
use crate::rng::Rng;
use crate::safety;
use crate::safety::copies::OwnCopy;
use crate::safety::ranking::Memory;
use crate::safety::ranking::steadiness::LastFailure;
use crate::safety::standing::Standing;
use crate::time::Instant;
use role::OwnRole;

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
    /// The number of this server's last failure. If `publish_max` keeps some servers in reserve as *backups*, the one
    /// with the lowest number has gone longest without a failure, and is preferred.
    pub last_failure: LastFailure,
    /// Which release and content of the site this server has, and whether that is an old copy.
    pub site_version: OwnCopy,
    /// What the operator should do about an old copy. `None` unless the servers' versions of the site are compared.
    pub copy_advice: Option<&'static str>,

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
    pub logged_copy_alarm: bool,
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
            copy_advice: None,
            memory: Memory::default(),
            logged: Default::default(),
            logged_names: Default::default(),
            observer: Observer::default(),
            last_failure: LastFailure::default(),
            site_version: OwnCopy::default(),
            logged_copy_alarm: false,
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
