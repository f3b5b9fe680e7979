//! Decides when the hand-over is tested, and when its marks are written. Children in `tools/web/hand_over/` do both.

use core::time::Duration;

use crate::agent::OwnApp;
use crate::control::children::marks::SiteMarks;
pub use crate::control::children::marks::{PRIMARY, READ_ONLY};
use crate::control::children::proof::{ProofMessage, SiteProof};
use crate::delivery::AppDecision;
use crate::encoding::hash::Fnv;
use crate::encoding::names::names;
use crate::safety::hand_over::{LAST_VISITORS, Local, Mark, Protection, mark, refuses_writes, takers};
use crate::time::{Instant, earliest};

/// While a site needs watching, the pause begins with the first and doubles up to the second.
const PAUSE_MIN: Duration = Duration::from_secs(15);
const PAUSE_MAX: Duration = Duration::from_secs(600);
/// A standby stays out of DNS until its next test passes, and status warns until then.
const PAUSE_WITHOUT_PROOF: Duration = Duration::from_secs(30);
/// For the sake of status, the pause is never less than this many times as long as the test.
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

pub struct HandOver {
    /// deploy has prepared a site. Otherwise only a reload starts a test. It is assumed until the first test has ended,
    /// which takes long with many sites.
    has_plan: bool,
    test_at: Option<Instant>,
    test_began: Instant,
    pause: Duration,
    running: Vec<HandOverJob>,
    /// The hash of the last marks.
    written: Option<u32>,
    /// This process has replaced those of the last one.
    has_written: bool,
    /// They could not be written.
    are_marks_stale: bool,
    /// This server has become a read-only standby, which can be tested once the marks say so.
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
            written: None,
            has_written: false,
            are_marks_stale: false,
            tests_next_marks: false,
        }
    }

    pub fn test_soon(&mut self, now: Instant) {
        self.test_at = Some(now);
        self.pause = PAUSE_MIN;
    }

    pub fn test_after_pause(&mut self, now: Instant) {
        self.test_at = earliest([self.test_at, Some(now + PAUSE_MIN)]);
    }

    /// `output` is `None` if the child has failed. The next test is followed by new marks, so it repeats both.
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
                    self.read_result(now, own, message);
                }
                self.has_plan = message.has_sites();
                let lacks_proof = apps.iter().any(lacks_proof);
                if !self.has_plan && !lacks_proof {
                    return;
                }
                self.written = None;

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
        self.test_at = earliest([self.test_at, Some(now + self.pause.min(self.pause_max(now, apps)))]);
        self.pause = (self.pause * 2).min(PAUSE_MAX);
    }

    /// A fault may be mended on another server, and nothing tells this one.
    fn pause_max(&self, now: Instant, apps: &[OwnApp]) -> Duration {
        if apps.iter().any(lacks_proof) {
            PAUSE_WITHOUT_PROOF
        } else if apps.iter().any(|own| own.hand_over.has_fault() && !own.hand_over.has_down_server) {
            PAUSE_WITHOUT_PROOF.max(now.since(self.test_began) * PAUSE_TO_TEST_MIN)
        } else {
            PAUSE_MAX
        }
    }

    fn read_result(&self, now: Instant, own: &mut OwnApp, message: ProofMessage<'_>) {
        let SiteProof { protection: found, has_ever_worked, refuses_writes: has_refused, .. } =
            message.site(own.name());
        let protection = if found.works() && self.are_marks_stale { Protection::Broken } else { found };
        own.hand_over.handle_test(now, protection, has_ever_worked);

        // A web server that is stopped takes no write either, and has an alarm of its own.
        if has_refused || !(self.tests_next_marks || own.app.has_just_failed()) {
            own.standby.handle_test(now, has_refused);
        }
        let saved = &mut own.role.saved;
        saved.is_proven = has_refused || (saved.is_proven && !own.standby.has_lost_proof());
    }

    /// Returns the input for [`HandOverJob::Mark`], if that is to start.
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

            let has_down_server = app.instances.iter().any(|server| !server.is_up());
            if own.hand_over.has_down_server && !has_down_server && own.hand_over.has_fault() {
                self.test_soon(now);
            }
            own.hand_over.has_down_server = has_down_server;

            let takers = takers(local, &app.instances, &own.policy, &app.overall);
            if takers.is_empty() || own.app.has_just_failed() || local.fault.is_some() {
                own.hand_over.excuse();
            }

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
        if marks.is_empty() || hash == self.written {
            if self.tests_next_marks && self.running.is_empty() {
                self.tests_next_marks = false;
                self.test_soon(now);
            }
            return None;
        }
        self.written = hash;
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
        self.test_at.filter(|_| !self.running.contains(&HandOverJob::Prove))
    }
}

fn lacks_proof(own: &OwnApp) -> bool {
    own.standby.lacks_proof() || (own.has_role() && own.role.term.is_none() && !own.role.saved.is_proven)
}
