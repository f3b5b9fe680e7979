//! Tests the hand-over. A fault is only a note, because failover works without it. A standby that takes writes
//! is a failure.
//!
//! The *plan* is the file in which the set-up has listed the sites and the servers that can take their visitors. Without
//! one, no hand-over is set up here. A *proof* is the result of real requests to one site. Its `protection` says whether the
//! hand-over works, and `writes` what became of a test write.

use std::path::Path;

use super::report::{DoctorReport, Test};
use crate::config::Config;
use crate::safety::hand_over::Protection;
use crate::text::alike;
use crate::tools::web::{HandOverPlan, WebServers, Writes, proofs, survey_sites};

pub fn test(report: &mut DoctorReport, path: &Path, config: &Config) {
    report.begin(Test::HandOver, "");
    let plan = HandOverPlan::read(path).inspect_err(|why| report.note(why)).unwrap_or_default();
    unprepared_standbys(report, config, plan.as_ref());
    let Some(plan) = plan else { return };

    let (mut lacking, mut lacks_pools) = (Vec::new(), false);
    for (site, proof) in proofs(&plan) {
        report.begin(Test::HandOver, &site.app);

        match proof.protection {
            Protection::Off => {}
            Protection::Broken | Protection::Partly => {
                proof.faults.iter().for_each(|fault| report.note(fault))
            }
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
        lacks_pools |= proof.lacks_pools;
        if proof.lacks_line {
            lacking.push(proof.app);
        }
    }

    report.begin(Test::HandOver, "");
    if let Some(fault) = WebServers::find(plan.addr()).fault(&plan) {
        report.note(&fault);
    }
    if lacks_pools {
        report.note(
            "nginx makes a new connection for each request that it hands over; to keep them, add \
             `include /etc/picored-web/nginx-http.conf;` to its http block",
        );
    }

    let Some(survey) = survey_sites(config, &|_| None) else { return };
    survey.warnings.iter().chain(&survey.preparations).for_each(|line| report.note(line));
    if !lacking.is_empty() {
        for advice in &survey.lines {
            report.note(&format!(
                "off for {}; add picored's line, and reload the web server:",
                alike::few(&lacking)
            ));
            advice.lines().for_each(|line| report.note(line));
        }
    }
}

/// Fails each app for which this server should be a read-only standby, while the plan names no server as its only writer.
/// The web server's files then do nothing to refuse writes.
fn unprepared_standbys(report: &mut DoctorReport, config: &Config, plan: Option<&HandOverPlan>) {
    for app in
        config.agent.apps.iter().filter(|app| app.policy.has_read_only_standby() && app.check.is_served())
    {
        let mut sites = plan.iter().flat_map(|plan| &plan.sites);
        let is_prepared = sites.any(|site| *site.app == *app.check.name && site.only_writer.is_some());

        if !is_prepared && app.policy.named_primary() != Some(&config.agent.membership.node) {
            report.begin(Test::HandOver, &app.check.name);
            report.fail(
                "this standby may accept writes: /etc/picored-web does not know that it is one",
                STANDBY_ADVICE,
            );
        }
    }
}

const STANDBY_ADVICE: &str =
    "run `picored install` or scripts/deploy, and make the change to the web server that it prints";
