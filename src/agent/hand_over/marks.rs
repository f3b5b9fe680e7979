//! Decides the marks of all apps in each pass, and has a child write them when they have changed.
//!
//! The marks tell the web server whether to hand a site's visitors over, to which servers, and whether to refuse writes.
//! The rules are in `safety/hand_over/`. Some changes that are found here also make a test of the hand-over due.

use super::HandOver;
use crate::agent::OwnApp;
use crate::control::children::marks::SiteMarks;
use crate::delivery::AppDecision;
use crate::encoding::hash::Fnv;
use crate::safety::hand_over::{
    LAST_VISITORS, Local, Mark, mark, may_hand_over_early, refuses_writes, takers,
};
use crate::time::Instant;

/// The state of the child that writes the marks.
#[derive(Default)]
pub(super) struct MarksWriter {
    is_running: bool,
    /// The hash of the marks that the child was last given. With `None`, they are written even if they have not changed.
    hash: Option<u32>,
    /// Set once this process has started to write marks, which replace those of the previous process.
    has_started: bool,
    /// Set if the last attempt to write the marks has failed.
    pub has_failed: bool,
    /// Set if this server has just become a read-only standby. A test starts once the marks that say so are written.
    pub is_test_waiting: bool,
}

impl MarksWriter {
    /// Notes that the child has ended.
    pub fn handle_end(&mut self, has_succeeded: bool) {
        self.is_running = false;
        self.has_failed = !has_succeeded;
    }

    /// Makes the next pass write the marks even if they have not changed.
    pub fn write_again(&mut self) {
        self.hash = None;
    }
}

impl HandOver {
    /// Decides each app's marks. If they have changed and the child is not running, returns the input with which to
    /// start it.
    pub fn poll_marks(
        &mut self,
        now: Instant,
        me: &str,
        apps: &mut [OwnApp],
        decisions: &[AppDecision],
    ) -> Option<String> {
        let mut marks = String::new();
        for (own, app) in apps.iter_mut().zip(decisions) {
            self.add_marks_of(now, me, own, app, &mut marks);
        }
        if self.marks.is_running {
            return None;
        }

        let hash = Some(Fnv::start().write(marks.as_bytes()).hash());
        let has_changed = !marks.is_empty() && hash != self.marks.hash;
        if has_changed {
            self.marks.hash = hash;
            self.marks.has_started = true;
            self.marks.is_running = true;
            return Some(marks);
        }
        // The marks are written, so a test that has waited for them can start.
        if self.marks.is_test_waiting && !self.tests.is_running {
            self.marks.is_test_waiting = false;
            self.test_soon(now);
        }
        None
    }

    /// Appends one app's marks to `marks`, if this node serves the app. It also makes a test due if the app's situation
    /// calls for one.
    fn add_marks_of(
        &mut self,
        now: Instant,
        me: &str,
        own: &mut OwnApp,
        app: &AppDecision,
        marks: &mut String,
    ) {
        let Some(local) = app.instance(me) else { return };
        // Visitors keep coming for a while after the server has left DNS.
        if app.published.as_ref().is_some_and(|set| local.is_in(set)) {
            own.hand_over.visited_until = now + LAST_VISITORS;
        }
        let facts = Local { checks: own.findings(), has_visitors: now < own.hand_over.visited_until };
        // The mark `Out` makes the web server hand all visitors over.
        let mark = mark(local, facts, &app.instances, &own.policy, &app.overall);
        let was_out = core::mem::replace(&mut own.hand_over.is_out, mark == Mark::Out);
        // Looking out for a hang costs extra runs, so the checks do it only while that could change the mark.
        let works = own.hand_over.protection.works();
        own.checks
            .set_watched(works && may_hand_over_early(local, facts.checks, &app.instances, &own.policy));

        // Of an app with read-only standbys, every server but the primary is a standby.
        let is_standby = own.policy.has_read_only_standby() && !local.is_only_writer;
        self.marks.is_test_waiting |= own.standby.set_role(is_standby);
        // No site on this server is prepared for the hand-over, so there is nothing to write or test.
        if !self.has_sites {
            return;
        }

        // Test when the hand-over begins or ends. Whatever has happened to the app may have stopped the web server too,
        // or removed picored's line from a peer's web server.
        if own.hand_over.is_out != was_out {
            self.test_soon(now);
        }

        // A test may have failed only because a server was down. So repeat it as soon as all servers are up again.
        let has_down_server = app.instances.iter().any(|server| !server.is_up());
        if own.hand_over.has_down_server && !has_down_server && own.hand_over.has_fault() {
            self.test_soon(now);
        }
        own.hand_over.has_down_server = has_down_server;

        let takers = takers(local, &app.instances, &own.policy, &app.overall);
        // A failed test is no alarm while no server could take the visitors, or while this one is failing.
        if takers.is_empty() || own.findings().has_just_failed || local.fault.is_some() {
            // This restarts the time for which tests must fail before the alarm.
            own.hand_over.excuse();
        }

        // How many of the takers may get the visitors: `publish_max` if that is set, and otherwise all.
        let places = own.policy.publish_limit.as_ref().map_or(takers.len(), |limit| limit.publish_max);
        let site = SiteMarks {
            app: own.name(),
            mark,
            places,
            takers,
            is_read_only: refuses_writes(local, &own.policy),
            is_primary: app.confirmed_primary(me) == Some(me),
        };
        site.write(marks);
    }

    /// Whether this process has started to write marks.
    pub fn has_written(&self) -> bool {
        self.marks.has_started
    }
}
