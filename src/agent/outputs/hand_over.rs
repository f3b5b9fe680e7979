//! Decides when the hand-over is tested, and when its marks are written. Child processes do both, with the code in
//! `tools/web/hand_over/`.
//!
//! The marks are written whenever they change, and again after each test. A test runs every ten minutes, and more often
//! while a site *needs watching*: it has a fault, or this server hands its visitors over right now. On a read-only standby
//! the test also tries a write. The web server's refusal is the *proof* that the standby needs before it may be published.

use core::time::Duration;

use crate::agent::OwnApp;
use crate::control::children::marks::SiteMarks;
use crate::control::children::proof::{ProofMessage, SiteProof};
use crate::delivery::AppDecision;
use crate::encoding::hash::Fnv;
use crate::encoding::names::names;
use crate::safety::hand_over::{LAST_VISITORS, Local, Mark, Protection, mark, refuses_writes, takers};
use crate::time::{Instant, earliest};

/// The first pause between two tests while a site needs watching. It doubles with each test.
const PAUSE_MIN: Duration = Duration::from_secs(15);
/// The longest pause between two tests, and the usual one while all is well.
const PAUSE_MAX: Duration = Duration::from_secs(600);
/// The longest pause while a standby has not refused a test write. It stays out of DNS until a test passes, and status
/// warns.
const PAUSE_WITHOUT_PROOF: Duration = Duration::from_secs(30);
/// A fault shortens the pause, so that status soon shows a repair, but not below this multiple of the test's duration.
const PAUSE_TO_TEST_MIN: u32 = 20;

names! {
    /// The job of a child process.
    pub enum HandOverJob {
        /// Tests the hand-over, and prints a [`ProofMessage`].
        Prove = "prove",
        /// Reads the [`SiteMarks`] of each app, and writes them as files.
        Mark = "mark",
    }
}

/// The schedule of the two children: the one that tests the hand-over, and the one that writes its marks.
pub struct HandOver {
    /// Set if install or deploy has prepared a site. Otherwise only a reload starts a test. It is assumed to be true until
    /// the first test has ended, which takes long with many sites.
    has_plan: bool,
    /// The time of the next test, if one is planned.
    test_at: Option<Instant>,
    test_began: Instant,
    /// The next pause, if the next test finds that a site needs watching.
    pause: Duration,
    running: Vec<HandOverJob>,
    /// The hash of the marks that a child was last given. It is reset to `None` so that they are written again.
    marks_hash: Option<u32>,
    /// Set once this daemon has started to write marks, which replace those of the previous daemon.
    has_written: bool,
    /// Set if the last attempt to write the marks has failed.
    are_marks_stale: bool,
    /// Set if this server has just become a read-only standby. A test starts once the marks that say so are written.
    tests_next_marks: bool,
}

impl HandOver {
    pub fn new(now: Instant) -> Self {
        Self {
            has_plan: true,
            test_at: Some(now),
            test_began: now,
            pause: PAUSE_MIN,
            running: Vec::new(),
            marks_hash: None,
            has_written: false,
            are_marks_stale: false,
            tests_next_marks: false,
        }
    }

    /// Makes a test due now, and resets the pause.
    pub fn test_soon(&mut self, now: Instant) {
        self.test_at = Some(now);
        self.pause = PAUSE_MIN;
    }

    /// Makes a test due after the shortest pause, unless one is due earlier.
    pub fn test_after_pause(&mut self, now: Instant) {
        self.test_at = earliest([self.test_at, Some(now + PAUSE_MIN)]);
    }

    /// Takes the output of a child, or `None` if it has failed, and plans the next test.
    ///
    /// The marks are written again after each test. So one more test repeats both jobs, whichever has failed.
    pub fn handle_end(&mut self, now: Instant, job: HandOverJob, output: Option<&str>, apps: &mut [OwnApp]) {
        self.running.retain(|running| *running != job);
        if job == HandOverJob::Mark {
            self.are_marks_stale = output.is_none();
        }

        match (job, output) {
            (HandOverJob::Mark, Some(_)) => return,
            (HandOverJob::Prove, Some(output)) => {
                let message = ProofMessage(output);
                for own in apps.iter_mut() {
                    self.apply_proof(now, own, message);
                }
                self.has_plan = message.has_sites();
                let lacks_proof = apps.iter().any(lacks_proof);
                if !self.has_plan && !lacks_proof {
                    return;
                }
                self.marks_hash = None;

                if !self.are_marks_stale
                    && !lacks_proof
                    && !message.has_renewal_fault()
                    && !apps.iter().any(|own| own.hand_over.needs_watching())
                {
                    self.test_at = earliest([self.test_at, Some(now + PAUSE_MAX)]);
                    self.pause = PAUSE_MIN;
                    return;
                }
            }
            (_, None) => {
                for own in apps.iter_mut() {
                    own.hand_over.handle_failure(now);
                    if job == HandOverJob::Prove {
                        own.standby.handle_test(now, false);
                    }
                }
            }
        }

        // Something needs watching, so the next test comes early.
        self.test_at = earliest([self.test_at, Some(now + self.pause.min(self.pause_max(now, apps)))]);
        self.pause = (self.pause * 2).min(PAUSE_MAX);
    }

    /// The longest pause that is allowed now. It is short during a fault, because that may be fixed on another server, and
    /// nothing would tell this one.
    fn pause_max(&self, now: Instant, apps: &[OwnApp]) -> Duration {
        if apps.iter().any(lacks_proof) {
            PAUSE_WITHOUT_PROOF
        } else if apps.iter().any(|own| own.hand_over.has_fault() && !own.hand_over.has_down_server) {
            PAUSE_WITHOUT_PROOF.max(now.since(self.test_began) * PAUSE_TO_TEST_MIN)
        } else {
            PAUSE_MAX
        }
    }

    /// Updates an app's hand-over and its standby's proof with the result of a test.
    fn apply_proof(&self, now: Instant, own: &mut OwnApp, message: ProofMessage<'_>) {
        let SiteProof { protection: found, has_ever_worked, refuses_writes: has_refused, .. } =
            message.site(own.name());
        let protection = if found.works() && self.are_marks_stale { Protection::Broken } else { found };
        own.hand_over.handle_test(now, protection, has_ever_worked);

        // A missing refusal does not count before the read-only mark is written, or just after a failed check: a stopped
        // web server takes no write either, and has an alarm of its own.
        if has_refused || !(self.tests_next_marks || own.app.has_just_failed()) {
            own.standby.handle_test(now, has_refused);
        }
        let saved = &mut own.role.saved;
        // One refusal gives the proof. It is taken away only when the tests have failed for long enough to be an alarm.
        saved.is_proven = has_refused || (saved.is_proven && !own.standby.has_lost_proof());
    }

    /// Decides each app's marks. Returns the input for [`HandOverJob::Mark`] if they have changed, and that child is not
    /// running.
    pub fn poll_marks(
        &mut self,
        now: Instant,
        me: &str,
        apps: &mut [OwnApp],
        decisions: &[AppDecision],
    ) -> Option<String> {
        let mut marks = String::new();

        for (own, app) in apps.iter_mut().zip(decisions) {
            let Some(local) = app.instance(me) else { continue };
            if app.published.as_ref().is_some_and(|set| local.is_in(set)) {
                own.hand_over.visited_until = now + LAST_VISITORS;
            }
            let facts = Local { checks: own.app.findings(), has_visitors: now < own.hand_over.visited_until };
            let mark = mark(local, facts, &app.instances, &own.policy, &app.overall);
            let was_out = core::mem::replace(&mut own.hand_over.is_out, mark == Mark::Out);
            self.tests_next_marks |=
                own.standby.set_role(own.policy.has_read_only_standby() && !local.is_only_writer);
            if !self.has_plan {
                continue;
            }
            // The web server may have stopped too, or a peer may have lost its line.
            if own.hand_over.is_out != was_out {
                self.test_soon(now);
            }

            // Once all servers are up again, a faulty hand-over may work, so it is tested at once.
            let has_down_server = app.instances.iter().any(|server| !server.is_up());
            if own.hand_over.has_down_server && !has_down_server && own.hand_over.has_fault() {
                self.test_soon(now);
            }
            own.hand_over.has_down_server = has_down_server;

            let takers = takers(local, &app.instances, &own.policy, &app.overall);
            // A failed test is no alarm while no server could take the visitors, or while this one is failing.
            if takers.is_empty() || own.app.has_just_failed() || local.fault.is_some() {
                own.hand_over.excuse();
            }

            // How many of the takers may get the visitors: `publish_max` if that is set, and otherwise all.
            let places = own.policy.backup.as_ref().map_or(takers.len(), |backup| backup.publish_max);
            let site = SiteMarks {
                app: own.name(),
                mark,
                places,
                takers,
                is_read_only: refuses_writes(local, &own.policy),
                is_primary: app.confirmed_primary(me) == Some(me),
            };
            site.write(&mut marks);
        }

        let hash = Some(Fnv::start().write(marks.as_bytes()).hash());
        if self.running.contains(&HandOverJob::Mark) {
            return None;
        }
        if marks.is_empty() || hash == self.marks_hash {
            if self.tests_next_marks && self.running.is_empty() {
                self.tests_next_marks = false;
                self.test_soon(now);
            }
            return None;
        }
        self.marks_hash = hash;
        self.has_written = true;
        self.running.push(HandOverJob::Mark);
        Some(marks)
    }

    pub fn has_written(&self) -> bool {
        self.has_written
    }

    /// Returns whether [`HandOverJob::Prove`] is to start.
    pub fn poll_test(&mut self, now: Instant) -> bool {
        let is_due = self.next_deadline().is_some_and(|at| at <= now);
        if is_due {
            self.test_at = None;
            self.test_began = now;
            self.running.push(HandOverJob::Prove);
        }
        is_due
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        if self.running.contains(&HandOverJob::Prove) { None } else { self.test_at }
    }
}

/// Whether the app needs a test that shows that its web server refuses writes: the last one has failed, or this server
/// is a standby of the app and has no saved proof.
fn lacks_proof(own: &OwnApp) -> bool {
    own.standby.lacks_proof() || (own.has_role() && own.role.term.is_none() && !own.role.saved.is_proven)
}
