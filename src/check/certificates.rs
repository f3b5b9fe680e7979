//! What an app knows about its web server's certificates. The checks see the expiry of the certificates that they get. The
//! site's other names are tested one at a time, after a pass of the check that requests the site (`names.rs`).

use super::attempt::{Expiry, Remarks};
use super::{Action, App, NAME_TEST, names};
use crate::time::Instant;

impl App {
    /// The most urgent expiry among the certificates that the checks have seen.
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
    /// passed.
    pub(super) fn test_names(&mut self, now: Instant, index: usize, remarks: Remarks) {
        let Some((_, configured)) = self.config.site_check().filter(|(site_check, _)| *site_check == index)
        else {
            return;
        };
        let request = self.checks[index].redirected.as_deref().unwrap_or(configured);

        if let Some(target) = self.names.handle_pass(now, request, remarks) {
            self.actions.push_back(Action::Start { check: NAME_TEST, target, timeout: names::TIMEOUT });
        } else if self.names.is_stuck(now) {
            self.actions.push_back(Action::Kill { check: NAME_TEST });
        }
    }
}
