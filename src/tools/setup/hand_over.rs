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
use crate::tools::web::{
    HandOverPlan, HandOverReport, OperatorAdvice, SharedSite, SiteResult, is_primary, is_read_only,
    test_sites,
};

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
    let mut sites = test_sites(&plan);
    let patience = DAEMON_TEST_TIME + 3 * began.elapsed();

    let had_worked = forget_sites_without_line(&plan, &sites);
    let is_used = sites.iter().any(|site| site.protection != Protection::Off);
    if must_reload || had_worked || is_used || ask_daemon(&sites).is_err() {
        daemon::ask::<IgnoredAny>(&Request::Reload);
        if !awaits_peer && let Err(apps) = daemon::retry(patience, || ask_daemon(&sites)) {
            note_disputes(&mut sites, &apps);
        }
    }
    HandOverReport { node, sites, advice }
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
        || is_read_only(plan, site)
        || is_primary(plan, site)
}

/// A file in `worked/` records that a site's hand-over has once worked, so that the loss of picored's line raises an alarm.
/// This deletes that file for each site that lacks the line, because the set-up tells the operator about those sites anyway.
/// Returns whether there was such a file.
fn forget_sites_without_line(plan: &HandOverPlan, sites: &[SiteResult]) -> bool {
    let folder = plan.marks.join("worked");
    // The daemon's user owns the marks, and must not lead root to another folder.
    if folder.is_symlink() {
        return false;
    }
    let mut had_worked = false;
    for site in sites.iter().filter(|site| site.protection == Protection::Off) {
        had_worked |= fs::remove_file(folder.join(&site.app)).is_ok();
    }
    had_worked
}

/// Succeeds if the daemon has found the same as our test. Otherwise the error has the daemon's apps.
fn ask_daemon(sites: &[SiteResult]) -> Result<(), Vec<App>> {
    let apps = daemon::status().map(|status| status.apps).unwrap_or_default();
    if sites.iter().all(|site| disputed_as(site, &apps).is_none()) { Ok(()) } else { Err(apps) }
}

/// What the daemon reports about the site, if that differs from our result.
fn disputed_as<'a>(site: &SiteResult, apps: &'a [App]) -> Option<&'a str> {
    match apps.iter().find(|app| app.name == site.app) {
        Some(app) if app.hand_over == site.protection => None,
        Some(app) if !app.hand_over.is_empty() => Some(&app.hand_over),
        _ => Some("nothing"),
    }
}

fn note_disputes(sites: &mut [SiteResult], apps: &[App]) {
    for site in sites.iter_mut().filter(|site| site.faults.is_empty()) {
        if let Some(found) = disputed_as(site, apps) {
            let app = &site.app;
            site.faults
                .push(format!("{app}: picored itself reports `{found}`; see `picored doctor` and its log"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tools::web::Proof;

    #[test]
    fn it_works_only_if_the_daemon_agrees() {
        let faults = |by_daemon: Protection| {
            let mut sites =
                [Proof { app: "web".into(), protection: Protection::On, ..Proof::default() }.into()];
            note_disputes(
                &mut sites,
                &[App { name: "web".into(), hand_over: by_daemon.into(), ..App::default() }],
            );
            sites[0].faults.join("\n")
        };
        assert_eq!(faults(Protection::On), "");
        assert!(faults(Protection::Broken).contains("reports `broken`"));
    }
}
