//! One check as its app sees it: the schedule, the number by which the driver knows the check, and what its attempts have
//! shown about the web server.

use std::rc::Rc;

use super::attempt::{Expiry, HttpTarget, Outcome, Target, Unexpected};
use super::listener::Listener;
use super::schedule::{Schedule, Step};
use super::{Action, CheckConfig, LATE_REQUEST, redirect};

/// One of an app's checks.
pub(super) struct AppCheck {
    /// Identifies the check in an [`Action`] and in the report of its outcome.
    pub(super) number: usize,
    /// Times the check's runs, and keeps their results.
    pub(super) schedule: Schedule,
    /// Whether a socket listened at the check's address when the kernel was last asked.
    pub(super) listener: Listener,
    /// The expiry of the certificate that this check has seen last.
    pub(super) certificate: Option<Expiry>,
    /// The request that a redirect has led to. It replaces the configured one until it fails.
    pub(super) redirected: Option<Rc<HttpTarget>>,
}

impl AppCheck {
    pub(super) fn new(number: usize, schedule: Schedule) -> Self {
        Self { number, schedule, listener: Listener::default(), certificate: None, redirected: None }
    }

    /// Decides where the next runs send their request.
    ///
    /// If `example.com` has redirected to `www.example.com`, or the reverse, later runs ask that other name directly.
    /// They return to the configured name after a failure, or if the other name redirects back.
    pub(super) fn remember_redirect(&mut self, outcome: &Outcome) {
        if !outcome.passed() || outcome.unexpected() == Some(Unexpected::Status) {
            self.redirected = None;
        } else if outcome.remarks().was_redirected {
            self.redirected = match (&self.redirected, &self.schedule.config().target) {
                // The configured name has redirected to the other one.
                (None, Target::Http(request)) => Some(redirect::of_other_name(request).into()),
                // The other name has redirected back to the configured one.
                _ => None,
            };
        }
    }

    fn target(&self) -> Target {
        self.redirected.clone().map_or_else(|| self.schedule.config().target.clone(), Target::Http)
    }

    /// Turns a step of the schedule into an action for the driver.
    pub(super) fn action(&self, step: Step) -> Action {
        let CheckConfig { target, .. } = self.schedule.config();
        let check = self.number;
        match step {
            Step::Start => {
                Action::Start { check, target: self.target(), timeout: self.schedule.time_limit() }
            }
            Step::StartLate { timeout } => {
                Action::Start { check: check + LATE_REQUEST, target: self.target(), timeout }
            }
            // The child that makes an HTTPS request has nothing to clean up.
            Step::EndLate if target.is_child() => Action::Kill { check: check + LATE_REQUEST },
            Step::EndLate => Action::Abort { check: check + LATE_REQUEST },
            Step::Abort => Action::Abort { check },
            Step::Kill => Action::Kill { check },
        }
    }
}
