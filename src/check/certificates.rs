//! What an app knows about its web server's certificates.
//!
//! Each HTTPS check sees the expiry of the certificate that it gets. A site may have further DNS names with other
//! certificates. These names are tested one at a time (`names.rs`), each time after the *site's check* has passed. That
//! is the check which requests one of the site's names.

use super::attempt::{Expiry, Remarks};
use super::{Action, App, NAME_TEST, names};
use crate::time::Instant;

impl App {
    /// The most urgent expiry among the certificates that the checks have seen. Those whose renewal is overdue
    /// (`is_near`) come first, and then the earliest.
    pub fn certificate(&self) -> Option<Expiry> {
        self.checks
            .iter()
            .filter_map(|check| check.certificate)
            .min_by_key(|expiry| (!expiry.is_near, expiry.at))
    }

    /// Whether the web server has a certificate for each of the site's names.
    pub fn names(&self) -> names::Verdict {
        self.names.verdict()
    }

    /// Starts the certificate test of one of the site's names if one is due. Call this after the check at `index` has
    /// passed. It does nothing unless that is the site's check.
    pub(super) fn test_names(&mut self, now: Instant, index: usize, remarks: Remarks) {
        let Some((_, configured)) = self.config.site_check().filter(|(site_check, _)| *site_check == index)
        else {
            return;
        };
        // If the check has been redirected to or from `www.`, it sends that request in place of the configured one.
        let request = self.checks[index].redirected.as_deref().unwrap_or(configured);

        // The driver runs the test like a check, under the reserved number `NAME_TEST`. An overdue test is killed.
        if let Some(target) = self.names.handle_pass(now, request, remarks) {
            self.actions.push_back(Action::Start { check: NAME_TEST, target, timeout: names::TIMEOUT });
        } else if self.names.is_stuck(now) {
            self.actions.push_back(Action::Kill { check: NAME_TEST });
        }
    }
}
