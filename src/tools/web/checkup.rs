//! What `doctor` tests about the web server: the relay for certificates, and the hand-over.
//!
//! Most faults are only notes, because failover by DNS works without either. The exception is a standby that may take
//! writes. That is a failure, because the next copy from the primary would overwrite them.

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

const STANDBY_ADVICE: &str =
    "run `picored install` or scripts/deploy, and make the change to the web server that it prints";
const POOLS_ADVICE: &str = "nginx makes a new connection for each request that it hands over; to keep them, add \
                            `include /etc/picored-web/nginx-http.conf;` to its http block";

/// Takes each result as soon as it is known, because a test may take seconds.
pub trait CheckupReport {
    /// The next results are about the relay on this server, or on all servers if the name is empty.
    fn begin_relay(&mut self, server: &str);
    /// The next results are about the hand-over of this app, or of all apps if the name is empty.
    fn begin_hand_over(&mut self, app: &str);
    fn ok(&mut self, text: &str);
    fn note(&mut self, text: &str);
    fn fail(&mut self, text: &str, advice: &str);
}

/// The tests of this server's web server.
pub struct WebCheckup {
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
            for include in survey.includes {
                report.note(&format!("add this line and reload {include}"));
            }
            report.note(
                "if that server has the line, its relay is out of date: run `picored install` or scripts/deploy",
            );
        }
    }
}

/// Fails each app for which this server should be a read-only standby, while the plan names no server as its only writer.
/// The web server's files then do nothing to refuse writes.
fn fail_unprepared_standbys(report: &mut dyn CheckupReport, config: &Config, plan: Option<&HandOverPlan>) {
    for app in &config.agent.apps {
        let is_standby = app.policy.has_read_only_standby()
            && app.check.is_served()
            && app.policy.named_primary() != Some(&config.agent.membership.node);
        let mut sites = plan.iter().flat_map(|plan| &plan.sites);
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
    if let Some(fault) = WebServers::find(plan.addr()).fault(plan) {
        report.note(&fault);
    }
    if lacks_pools {
        report.note(POOLS_ADVICE);
    }
    if let Some(survey) = WebSurvey::of(config, &|_| None) {
        report_advice(report, &survey, &apps_without_line);
    }
}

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
        Some(Writes::Taken) | None => {}
    }
}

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
