//! Tests this server's hand-over at the end of a set-up, and has the daemon test it too.
//!
//! The test in this file gives the operator a report, but the daemon acts only on the result of its own test. The
//! daemon's next test may be ten minutes away, so it is reloaded, which makes it test at once. If its result still
//! differs after a while, the site is *disputed*, and the report shows a fault for it.
//!
//! The *plan* is the file that describes the sites that can be handed over. A site's `protection` is the result of its
//! test, and is `Off` if the web server lacks picored's line.

use core::time::Duration;
use std::collections::BTreeSet;
use std::fs;
use std::time::Instant;

use serde::de::IgnoredAny;

use super::daemon;
use super::facts::CONFIG;
use crate::control::{App, Request};
use crate::encoding::json::objects;
use crate::safety::hand_over::Protection;
use crate::tools::web::{self, HandOverPlan, HandOverReport, OperatorAdvice, SharedSite};

/// How long a daemon that has just started may take to set its marks.
const SETTLE_TIME_MAX: Duration = Duration::from_secs(15);
/// How long the daemon's own test may take, in addition to three times as long as the test in this file has taken.
const DAEMON_TEST_TIME: Duration = Duration::from_secs(20);

objects! {
    /// What the caller of [`test`] knows.
    pub struct HandOverTest {
        /// This server's name.
        pub node: String,
        /// Advice for the operator, which is only passed on to the report.
        pub advice: OperatorAdvice,
        /// Whether to reload the daemon even if no site has picored's line, so that it tests the relay again.
        pub must_reload: bool,
        /// Whether another server has yet to be set up. The daemon's test is then not waited for.
        pub awaits_peer: bool,
    }
}

/// Tests the sites of the plan that is in effect. Without one, the report has no sites.
pub fn test(HandOverTest { node, advice, must_reload, awaits_peer }: HandOverTest) -> HandOverReport {
    // The daemon may not have followed a new configuration yet. If this fails, the test shows the effect.
    let _ = web::refresh_for_set_up();
    let Ok(Some(mut plan)) = HandOverPlan::read(CONFIG.as_ref()) else {
        return HandOverReport { node, sites: Vec::new(), advice };
    };
    wait_for_standby_marks(&plan);
    let skips_peer = skip_peers_that_are_down(&mut plan);

    let began = Instant::now();
    let mut report = HandOverReport::test(node, &plan, advice);
    let patience = DAEMON_TEST_TIME + 3 * began.elapsed();

    let had_worked = forget_sites_without_line(&plan, &report);
    let is_used = report.sites.iter().any(|site| site.protection != Protection::Off);
    // The reload is skipped only if nothing could change: no site has or has just lost picored's line, and the daemon
    // agrees with the report already.
    if must_reload || had_worked || is_used || ask_daemon(&report).is_err() {
        daemon::ask::<IgnoredAny>(&Request::Reload);
        let agrees = || if skips_peer { ask_daemon_if_it_works(&report) } else { ask_daemon(&report) };
        if !awaits_peer && let Err(apps) = daemon::retry(patience, agrees) {
            report.note_disputes(&apps);
        }
    }
    report
}

/// Tests the sites without involving the daemon, and returns whether one that has picored's line has a fault.
pub fn has_fault() -> bool {
    let Ok(Some(mut plan)) = HandOverPlan::read(CONFIG.as_ref()) else { return false };
    skip_peers_that_are_down(&mut plan);

    let report = HandOverReport::test(plan.node.clone(), &plan, OperatorAdvice::default());
    report.sites.iter().any(|site| matches!(site.protection, Protection::Broken | Protection::Partly))
}

/// Whether the daemon's last test has found a fault in a site that has picored's line.
pub fn daemon_has_found_fault() -> bool {
    let apps = daemon::status().map(|status| status.apps).unwrap_or_default();
    apps.iter().any(|app| matches!(app.hand_over.known(), Some(Protection::Broken | Protection::Partly)))
}

/// Leaves the servers of a pool that are down out of the test, unless a site would have no peer. Returns whether there were any.
fn skip_peers_that_are_down(plan: &mut HandOverPlan) -> bool {
    let down = daemon::down_in_pool();
    let mut left_out = BTreeSet::from_iter(down.iter().cloned());
    let mut in_use = BTreeSet::new();
    for site in &plan.sites {
        let peers = BTreeSet::from_iter(plan.peers_of(site).into_iter().map(|(_, peer)| peer.node.clone()));
        if peers.iter().all(|peer| down.contains(peer)) {
            left_out = &left_out - &peers;
        }
        in_use.extend(peers);
    }
    plan.left_out = &left_out & &in_use;
    !plan.left_out.is_empty()
}

/// Waits until [`has_role`] is true for all sites, or for [`SETTLE_TIME_MAX`].
fn wait_for_standby_marks(plan: &HandOverPlan) {
    let _ = daemon::retry(SETTLE_TIME_MAX, || {
        if plan.sites.iter().all(|site| has_role(plan, site)) { Ok(()) } else { Err(()) }
    });
}

/// Whether the test of this site can begin. `only_writer` is the primary that the configuration names, if the site has
/// read-only standbys. If that is another server, the daemon must first have set one of two marks: that this server is
/// read-only, or that it has become the primary.
fn has_role(plan: &HandOverPlan, site: &SharedSite) -> bool {
    plan.seems_to_take_writes(site) || plan.is_marked_read_only(site)
}

/// Deletes the file in `worked/` of each site that lacks picored's line, and returns whether there was any.
///
/// Such a file records that the site's hand-over has once worked, so that the daemon raises an alarm if the line
/// disappears. After a set-up that alarm is needless, because the report already tells the operator about those sites.
fn forget_sites_without_line(plan: &HandOverPlan, report: &HandOverReport) -> bool {
    let folder = plan.marks.join("worked");
    // The daemon's user owns the folder of the marks. It must not be able to make root delete files elsewhere through a
    // link.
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

/// Like [`ask_daemon`], for a test that has left peers out. The daemon tests those too, so for it a site may work only partly.
fn ask_daemon_if_it_works(report: &HandOverReport) -> Result<(), Vec<App>> {
    let apps = daemon::status().map(|status| status.apps).unwrap_or_default();
    let working =
        Vec::from_iter(apps.iter().filter(|app| app.hand_over.known().is_some_and(Protection::works)));

    let mut sites = report.sites.iter().filter(|site| site.protection.works());
    if sites.all(|site| working.iter().any(|app| app.name == site.app)) { Ok(()) } else { Err(apps) }
}
