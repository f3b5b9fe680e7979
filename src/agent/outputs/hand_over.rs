//! Decides when the hand-over is tested, and when its marks are written. Children in `tools/hand_over/` do both.

use core::time::Duration;

use crate::agent::OwnApp;
use crate::delivery::AppDecision;
use crate::encoding::hash::Fnv;
use crate::encoding::names::names;
use crate::safety::hand_over::{Protection, is_out, takes_over};
use crate::text::printable;
use crate::time::{Instant, earliest};

/// While a site [`needs_watching`], the pause begins with the first and doubles up to the second.
const PAUSE_MIN: Duration = Duration::from_secs(15);
const PAUSE_MAX: Duration = Duration::from_secs(600);

names! {
    /// Both have one line for each app, with tabs between its fields.
    pub enum HandOverJob {
        /// Prints the app and its [`Protection`].
        Prove = "prove",
        /// Reads the app, `in` or `out`, and the servers that may get its visitors.
        Mark = "mark",
    }
}

pub struct HandOver {
    /// deploy has prepared a site. Otherwise only a reload starts a test. It is assumed until the first test has ended,
    /// which takes long with many sites.
    has_plan: bool,
    test_at: Option<Instant>,
    pause: Duration,
    running: Vec<HandOverJob>,
    /// The hash of the last marks.
    written: Option<u32>,
}

impl HandOver {
    pub fn new(now: Instant) -> Self {
        Self { has_plan: true, test_at: Some(now), pause: PAUSE_MIN, running: Vec::new(), written: None }
    }

    pub fn test_soon(&mut self, now: Instant) {
        self.test_at = Some(now);
        self.pause = PAUSE_MIN;
    }

    /// `output` is `None` if the child has failed. The next test is followed by new marks, so it repeats both.
    pub fn handle_end(&mut self, now: Instant, job: HandOverJob, output: Option<&str>, apps: &mut [OwnApp]) {
        self.running.retain(|running| *running != job);

        let pause = match (job, output) {
            (HandOverJob::Mark, Some(_)) => return,
            (HandOverJob::Prove, Some(output)) => {
                for own in apps.iter_mut() {
                    let word =
                        output.lines().find_map(|line| line.strip_prefix(own.name())?.strip_prefix('\t'));
                    own.protection = word.and_then(Protection::parse).unwrap_or_default();
                }
                self.has_plan = !output.is_empty();
                if !self.has_plan {
                    return;
                }
                self.written = None;

                if apps.iter().any(needs_watching) { self.pause } else { PAUSE_MAX }
            }
            (_, None) => {
                for own in apps.iter_mut().filter(|own| own.protection.works()) {
                    own.protection = Protection::Broken;
                }
                self.pause
            }
        };
        self.test_at = earliest([self.test_at, Some(now + pause)]);
        self.pause = (self.pause * 2).min(PAUSE_MAX);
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
            // The web server may have stopped too, or a peer may have lost its line.
            if own.is_marked != is_out(local) && self.has_plan {
                self.test_soon(now);
            }
            own.is_marked = is_out(local);
            if !self.has_plan {
                continue;
            }

            marks.extend([own.name(), if own.is_marked { "\tout" } else { "\tin" }]);
            for other in app.instances.iter().filter(|other| takes_over(other, local)) {
                marks.extend(["\t", &printable(&other.node)]);
            }
            marks.push('\n');
        }

        let hash = Some(Fnv::start().write(marks.as_bytes()).hash());
        if marks.is_empty() || hash == self.written || self.running.contains(&HandOverJob::Mark) {
            return None;
        }
        self.written = hash;
        self.running.push(HandOverJob::Mark);
        Some(marks)
    }

    /// Returns whether [`HandOverJob::Prove`] is to start.
    pub fn poll_test(&mut self, now: Instant) -> bool {
        let is_due = self.next_deadline().is_some_and(|at| at <= now);
        if is_due {
            self.test_at = None;
            self.running.push(HandOverJob::Prove);
        }
        is_due
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        self.test_at.filter(|_| !self.running.contains(&HandOverJob::Prove))
    }
}

fn needs_watching(own: &OwnApp) -> bool {
    match own.protection {
        Protection::Off => false,
        Protection::Broken | Protection::Partly => true,
        Protection::On => own.is_marked,
    }
}
