//! Tests this server's hand-over at the end of a set-up, and has the daemon test it too.
//!
//! Our test gives the operator a report, but the daemon acts only on its own test. The next one may be ten minutes away, so
//! a reload makes it test at once. If its result still differs from ours after a while, the site is *disputed* and gets a
//! fault.
//!
//! The *plan* is the file that describes the sites that can be handed over. A site's `protection` is the result of its test,
//! and is `Off` if the web server lacks picored's line.

use core::time::Duration;
use std::fs;
use std::time::Instant;

use serde::de::IgnoredAny;

use super::daemon;
use super::facts::CONFIG;
use crate::control::{App, Request};
use crate::encoding::json::objects;
use crate::safety::hand_over::Protection;
use crate::tools::web::{HandOverPlan, HandOverReport, OperatorAdvice, SharedSite};

/// How long a daemon that has just started may take to set its marks.
const SETTLE_TIME_MAX: Duration = Duration::from_secs(15);
/// How long the daemon's own test may take. It also gets time in proportion to ours.
const DAEMON_TEST_TIME: Duration = Duration::from_secs(20);

objects! {
    /// What the caller of [`test`] knows.
    pub struct HandOverTest {
        pub node: String,
        pub advice: OperatorAdvice,
        /// Whether to reload the daemon even if no site has picored's line, so that it tests the relay again.
        pub must_reload: bool,
        /// Whether another server has yet to be set up. The daemon's test is then not waited for.
        pub awaits_peer: bool,
    }
}

/// Tests the sites of the plan that is in effect. Without one, the report has no sites.
pub fn test(HandOverTest { node, advice, must_reload, awaits_peer }: HandOverTest) -> HandOverReport {
    let Ok(Some(plan)) = HandOverPlan::read(CONFIG.as_ref()) else {
        return HandOverReport { node, sites: Vec::new(), advice };
    };
    wait_for_standby_marks(&plan);

    let began = Instant::now();
    let mut report = HandOverReport::test(node, &plan, advice);
    let patience = DAEMON_TEST_TIME + 3 * began.elapsed();

    let had_worked = forget_sites_without_line(&plan, &report);
    let is_used = report.sites.iter().any(|site| site.protection != Protection::Off);
    if must_reload || had_worked || is_used || ask_daemon(&report).is_err() {
        daemon::ask::<IgnoredAny>(&Request::Reload);
        if !awaits_peer && let Err(apps) = daemon::retry(patience, || ask_daemon(&report)) {
            report.note_disputes(&apps);
        }
    }
    report
}

fn wait_for_standby_marks(plan: &HandOverPlan) {
    let _ = daemon::retry(SETTLE_TIME_MAX, || {
        if plan.sites.iter().all(|site| has_role(plan, site)) { Ok(()) } else { Err(()) }
    });
}

/// Whether the test of this site can begin. If only another server may take its writes, the daemon must first have set the
/// mark that says whether this server is read-only or has become the primary.
fn has_role(plan: &HandOverPlan, site: &SharedSite) -> bool {
    site.only_writer.as_ref().is_none_or(|writer| *writer == plan.node)
        || plan.is_marked_read_only(site)
        || plan.is_marked_primary(site)
}

/// A file in `worked/` records that a site's hand-over has once worked, so that the loss of picored's line raises an alarm.
/// This deletes that file for each site that lacks the line, because the set-up tells the operator about those sites anyway.
/// Returns whether there was such a file.
fn forget_sites_without_line(plan: &HandOverPlan, report: &HandOverReport) -> bool {
    let folder = plan.marks.join("worked");
    // The daemon's user owns the marks, and must not lead root to another folder.
    if folder.is_symlink() {
        return false;
    }
    let mut had_worked = false;
    for site in report.sites.iter().filter(|site| site.protection == Protection::Off) {
        had_worked |= fs::remove_file(folder.join(&site.app)).is_ok();
    }
    had_worked
}

/// Succeeds if the daemon has found the same as our test. Otherwise the error has the daemon's apps.
fn ask_daemon(report: &HandOverReport) -> Result<(), Vec<App>> {
    let apps = daemon::status().map(|status| status.apps).unwrap_or_default();
    if report.agrees_with(&apps) { Ok(()) } else { Err(apps) }
}
