//! Decides when the hand-over is tested, and when its marks are written. Child processes do both, with the code in
//! `tools/web/hand_over/`.
//!
//! This file takes the children's results, `marks.rs` decides the marks, and `schedule.rs` has the time of the next test.
//!
//! A test runs more often while a site *needs watching*: it has a fault, or its visitors are handed over right now. On a
//! read-only standby the test also tries a write. The web server's refusal is the *proof* that the standby needs before it
//! may be published.

pub mod alarms;
mod marks;
pub mod renewals;
mod schedule;
pub mod web_files;

use core::time::Duration;

use super::{HandOverJob, OwnApp};
use crate::control::children::proof::{ProofMessage, SiteProof};
use crate::safety::hand_over::Protection;
use crate::time::Instant;
use marks::MarksWriter;
use schedule::{PAUSE_MAX, TestSchedule};

/// The longest pause between tests while a standby has not refused a test write. It stays out of DNS until a test
/// passes, and `status` warns.
const PAUSE_WITHOUT_PROOF: Duration = Duration::from_secs(30);
/// A fault shortens the pause between tests, so that `status` soon shows a repair. But the pause may always be this
/// many times as long as the last test took, so that slow tests do not keep the server busy.
const PAUSE_TO_TEST_MIN: u32 = 20;

/// The state of the two children: the one that tests the hand-over, and the one that writes its marks.
pub struct HandOver {
    /// Set if install or deploy has prepared a site for the hand-over. It is assumed until the first test has ended.
    has_sites: bool,
    tests: TestSchedule,
    marks: MarksWriter,
}

impl HandOver {
    pub fn new(now: Instant) -> Self {
        Self { has_sites: true, tests: TestSchedule::new(now), marks: MarksWriter::default() }
    }

    /// Takes the output of a child, or `None` if it has failed, and plans the next test.
    pub fn handle_end(&mut self, now: Instant, job: HandOverJob, output: Option<&str>, apps: &mut [OwnApp]) {
        match job {
            HandOverJob::Mark => self.marks.handle_end(output.is_some()),
            HandOverJob::Prove => self.tests.handle_end(),
        }
        match (job, output) {
            (HandOverJob::Mark, Some(_)) => {}
            (HandOverJob::Prove, Some(output)) => self.handle_test(now, ProofMessage(output), apps),
            (_, None) => self.handle_failure(now, job, apps),
        }
    }

    /// Applies the result of a test to each app, and plans the next test.
    fn handle_test(&mut self, now: Instant, message: ProofMessage<'_>, apps: &mut [OwnApp]) {
        for own in apps.iter_mut() {
            self.apply_proof(now, own, message);
        }
        self.has_sites = message.has_sites();
        let lacks_proof = apps.iter().any(lacks_proof);
        if !self.has_sites && !lacks_proof {
            return; // There is nothing to test until a reload.
        }
        // The marks are written again after each test, even if they have not changed.
        self.marks.write_again();

        let needs_watching = self.marks.has_failed
            || lacks_proof
            || message.has_renewal_fault()
            || apps.iter().any(|own| own.hand_over.needs_watching());
        if needs_watching {
            self.tests.plan_early(now, self.pause_max(now, apps));
        } else {
            self.tests.plan_as_usual(now);
        }
    }

    /// Handles a child that has failed, and plans an early test. The marks are written again after each test, so that
    /// repeats both jobs, whichever has failed.
    fn handle_failure(&mut self, now: Instant, job: HandOverJob, apps: &mut [OwnApp]) {
        for own in apps.iter_mut() {
            own.hand_over.handle_failure(now);
            if job == HandOverJob::Prove {
                let has_refused = false; // A test that has not run gives no proof.
                own.standby.handle_test(now, has_refused);
            }
        }
        self.tests.plan_early(now, self.pause_max(now, apps));
    }

    /// The longest pause before the next test. It is short during a fault, because the fault may be fixed on another
    /// server, and nothing would tell this one. A fault does not count while one of the app's servers is down, because
    /// that may explain it.
    fn pause_max(&self, now: Instant, apps: &[OwnApp]) -> Duration {
        if apps.iter().any(lacks_proof) {
            PAUSE_WITHOUT_PROOF
        } else if apps.iter().any(|own| own.hand_over.has_fault() && !own.hand_over.has_down_server) {
            PAUSE_WITHOUT_PROOF.max(now.since(self.tests.last_start) * PAUSE_TO_TEST_MIN)
        } else {
            PAUSE_MAX
        }
    }

    /// Updates an app's hand-over and its standby's proof with the result of a test.
    fn apply_proof(&self, now: Instant, own: &mut OwnApp, message: ProofMessage<'_>) {
        let SiteProof { protection: found, has_ever_worked, refuses_writes: has_refused, .. } =
            message.site(own.name());
        // The protection says how well the hand-over works. Without its marks it is broken, even if the test has
        // passed.
        let protection = if found.works() && self.marks.has_failed { Protection::Broken } else { found };
        own.hand_over.handle_test(now, protection, has_ever_worked);

        // A test write that was not refused is ignored in two cases. The mark that makes the web server refuse may not
        // be written yet. Or a check has just failed: the web server may have stopped, and then takes no writes either
        // and has its own alarm.
        if has_refused || !(self.marks.is_test_waiting || own.findings().has_just_failed) {
            own.standby.handle_test(now, has_refused);
        }
        let saved = &mut own.role.saved;
        // One refusal gives the proof. It is taken away only when the tests have failed for long enough to be an alarm.
        saved.is_proven = has_refused || (saved.is_proven && !own.standby.has_lost_proof());
    }

    /// Makes a test due now.
    pub fn test_soon(&mut self, now: Instant) {
        self.tests.plan_at_once(now);
    }

    /// Makes a test due at `at`, unless one is due earlier.
    pub fn test_by(&mut self, at: Instant) {
        self.tests.plan_by(at);
    }

    /// Makes a test due after the shortest pause, unless one is due earlier.
    pub fn test_after_pause(&mut self, now: Instant) {
        self.tests.plan_after_shortest_pause(now);
    }

    /// Returns whether [`HandOverJob::Prove`] is to start.
    pub fn poll_test(&mut self, now: Instant) -> bool {
        self.tests.poll(now)
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        self.tests.deadline()
    }
}

/// Whether the app needs a test that shows that its web server refuses writes: the last one has failed, or this server
/// is a standby of the app and has no saved proof.
fn lacks_proof(own: &OwnApp) -> bool {
    // Only a primary has a `term`.
    own.standby.lacks_proof() || (own.has_role() && own.role.term.is_none() && !own.role.saved.is_proven)
}
