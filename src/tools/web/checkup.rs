//! What `doctor` tests about the web server: the relay for certificates, and the hand-over.
//!
//! Most faults are only notes, because failover by DNS works without the relay and the hand-over. The exception is a
//! standby that may take writes. That is a failure, because the next copy from the primary would overwrite those
//! writes.
//!
//! The *plan* is the file in which the last set-up has listed this server's sites, and the other servers (*peers*) that
//! can take their visitors. A *survey* is a fresh look at the web server or at the certificates, and includes advice
//! for the operator. A *proof* is the result of testing one site's hand-over with real requests.

use std::path::Path;

use super::facts::learned::Renewal;
use super::facts::plan::{HandOverPlan, SharedSite};
use super::facts::survey::WebSurvey;
use super::hand_over::proof::Proof;
use super::hand_over::standby::Writes;
use super::renewals;
use super::servers::WebServers;
use crate::config::Config;
use crate::safety::hand_over::Protection;
use crate::text::alike;

/// The remedy for a standby that may take writes.
const STANDBY_ADVICE: &str =
    "run `picored install` or scripts/deploy, and make the change to the web server that it prints";
/// The note for an nginx without *pools*, the connections to the peers that it keeps open.
const POOLS_ADVICE: &str = "nginx makes a new connection for each request that it hands over; to keep them, add \
                            `include /etc/picored-web/nginx-http.conf;` to its http block";

/// Takes each result as soon as it is known, because a test may take seconds.
pub trait CheckupReport {
    /// The next results are about the relay on this server, or on all servers if the name is empty.
    fn begin_relay(&mut self, server: &str);
    /// The next results are about the hand-over of this app, or of all apps if the name is empty.
    fn begin_hand_over(&mut self, app: &str);
    /// Reports a test that has passed.
    fn ok(&mut self, text: &str);
    /// Reports a problem or some advice that does not make `doctor` fail.
    fn note(&mut self, text: &str);
    /// Reports a failure, with its remedy.
    fn fail(&mut self, text: &str, advice: &str);
}

/// The tests of this server's web server.
pub struct WebCheckup {
    /// The host names whose certificates this server renews.
    renewals: Vec<Renewal>,
}

impl WebCheckup {
    /// Finds the certificates that this server renews. Call it before giving up root, which some ACME clients' files need.
    pub fn prepare() -> Self {
        Self { renewals: renewals::find() }
    }

    /// Runs all tests. `config` was read from `path`.
    pub fn run(&self, report: &mut dyn CheckupReport, path: &Path, config: &Config) {
        self.test_relay(report, config);

        report.begin_hand_over("");
        // The plan lists the sites that the last set-up has prepared. Without one, no hand-over is set up here.
        let plan = HandOverPlan::read(path).inspect_err(|why| report.note(why)).unwrap_or_default();
        fail_unprepared_standbys(report, config, plan.as_ref());
        if let Some(plan) = plan {
            test_hand_over(report, config, &plan);
        }
    }

    /// Tests that the other servers pass a CA's challenge on to this one. It reports nothing if this server needs no
    /// relay.
    fn test_relay(&self, report: &mut dyn CheckupReport, config: &Config) {
        let Some(survey) = renewals::survey(config, &self.renewals).filter(|survey| survey.is_needed) else {
            return;
        };

        for fault in &survey.faults {
            report.begin_relay(&fault.server);
            report.note(&format!("certificates may fail to renew: {}", fault.text));
        }

        report.begin_relay("");
        if survey.faults.is_empty() {
            report.ok("every server passes the CA's request on to this one");
        }
        if survey.faults.iter().any(|fault| fault.lacks_include) {
            // Each `include` begins with a web server's name, and goes on with the line that it needs.
            for include in survey.includes {
                report.note(&format!("add this line and reload {include}"));
            }
            report.note(
                "if that server has the line, its relay is out of date: run `picored install` or scripts/deploy",
            );
        }
    }
}

/// Reports a failure for each app of which this server should be a read-only standby, if the plan does not know that
/// the app has such standbys. picored's files for the web server then have no rule that refuses writes.
fn fail_unprepared_standbys(report: &mut dyn CheckupReport, config: &Config, plan: Option<&HandOverPlan>) {
    for app in &config.agent.apps {
        let is_standby = app.policy.has_read_only_standby()
            && app.check.is_served()
            && app.policy.named_primary() != Some(&config.agent.membership.node);
        let mut sites = plan.iter().flat_map(|plan| &plan.sites);
        // `only_writer` is the site's primary. The plan has it only if the standbys are read-only.
        let is_prepared = sites.any(|site| *site.app == *app.check.name && site.only_writer.is_some());

        if is_standby && !is_prepared {
            report.begin_hand_over(&app.check.name);
            report.fail(
                "this standby may accept writes: /etc/picored-web does not know that it is one",
                STANDBY_ADVICE,
            );
        }
    }
}

/// Sends real requests to each site, and then says what the operator should change in the web server.
fn test_hand_over(report: &mut dyn CheckupReport, config: &Config, plan: &HandOverPlan) {
    let mut tester = plan.tester();
    let mut apps_without_line = Vec::new();
    let mut lacks_pools = false;
    for site in &plan.sites {
        let proof = tester.test(site);
        report_site(report, plan, site, &proof);
        lacks_pools |= proof.lacks_pools;
        if proof.lacks_line {
            apps_without_line.push(proof.app);
        }
    }

    report.begin_hand_over("");
    // Such a fault is a reason why the web server does not follow the marks now.
    if let Some(fault) = WebServers::find(plan.addr()).fault(plan) {
        report.note(&fault);
    }
    if lacks_pools {
        report.note(POOLS_ADVICE);
    }
    // The closure would ask the operator whether he wants the hand-over. `doctor` asks nothing.
    if let Some(survey) = WebSurvey::of(config, &|_| None) {
        report_advice(report, &survey, &apps_without_line);
    }
}

/// Reports whether one site's hand-over works and, on a standby, whether writes are refused.
fn report_site(report: &mut dyn CheckupReport, plan: &HandOverPlan, site: &SharedSite, proof: &Proof) {
    report.begin_hand_over(&site.app);
    match proof.protection {
        Protection::Off => {}
        Protection::Broken | Protection::Partly => proof.faults.iter().for_each(|fault| report.note(fault)),
        Protection::On => {
            let peers = Vec::from_iter(plan.peers_of(site).iter().map(|(_, peer)| &*peer.node));
            report.ok(&format!("a request was handed over to {}", peers.join(", ")));
        }
    }

    match &proof.writes {
        Some(Writes::Refused) => report.ok("this server is read-only, and has refused a test write"),
        Some(Writes::Unproven(why)) => {
            report.fail(&format!("this standby may accept writes: {why}"), STANDBY_ADVICE)
        }
        // `Taken` means that the configuration allows this standby to take writes.
        Some(Writes::Taken) | None => {}
    }
}

/// Prints the survey's warnings, and the changes that the web server still needs. If some apps lack picored's line, it
/// also says how to add that.
fn report_advice(report: &mut dyn CheckupReport, survey: &WebSurvey, apps_without_line: &[String]) {
    for line in survey.warnings.iter().chain(&survey.preparations) {
        report.note(line);
    }
    if apps_without_line.is_empty() {
        return;
    }

    let apps = alike::few(apps_without_line);
    for advice in &survey.lines {
        report.note(&format!("off for {apps}; add picored's line, and reload the web server:"));
        advice.lines().for_each(|line| report.note(line));
    }
}
