//! The tags that explain to the operator why something is down or has failed, so that `status` and `why` can show the
//! cause on any node. This file collects them in full length. `encoding.rs` later cuts them to the room that the other
//! tags leave.

use super::TagSource;
use crate::agent::overrides::Overrides;
use crate::agent::{Identity, OwnApp};
use crate::check::AppState;
use crate::tags::{Entry, Name, from_text};
use crate::time::Instant;

/// The cause for an app that has lost all its addresses on this server.
const LOST_ADDRESS: &str = "it has lost its address; correct that in its file, and install it";

impl TagSource<'_> {
    /// Collects the causes, each as a tag's name and its text.
    pub(super) fn causes(&self) -> Vec<Entry> {
        let Self { identity, apps, delivery, overrides, retired, is_leaving } = *self;
        let mut causes = Vec::new();
        let mut add = |name: Name<'_>, cause: &str| causes.push((name.to_string(), from_text(cause)));

        // Why each local app is not well.
        for own in apps.iter().filter(|own| own.checks.has_instance() && !is_leaving) {
            if let Some(cause) = identity.cause(own, overrides) {
                add(Name::Why(own.name()), cause);
            }
        }
        // Why this node has put other nodes into maintenance.
        for entry in overrides.list() {
            if let Some(node) = &entry.node
                && !entry.reason.is_empty()
            {
                add(Name::MaintWhy(node), &entry.reason);
            }
        }
        for node in retired {
            add(Name::MaintWhy(node), "retired; run scripts/deploy");
        }
        // Why a handler's periodic dry run fails.
        for (handler, words) in delivery.failed_retests() {
            add(Name::Retest(handler), words);
        }
        // Why this standby fails to copy the primary's data.
        for own in apps.iter().filter(|own| own.data_copy.is_failing()) {
            add(Name::CopyFailure(own.name()), &own.data_copy.cause);
        }
        // How the name servers' answers differ from what a handler has published.
        for (handler, fault) in delivery.failed_audits() {
            add(Name::DnsDiffers(handler), fault);
        }
        // The DNS records under a handler's names that it does not manage.
        for (handler, records) in delivery.unmanaged_records() {
            add(Name::Unmanaged(handler), records);
        }
        // The DNS name of an app for which the web server has no good certificate.
        for own in apps {
            if let Some(cause) = own.failing_name() {
                add(Name::FailingName(own.name()), cause);
            }
        }
        causes
    }
}

impl Identity {
    /// What `status` and `why` on this node say about the local instance, whether it is well or not. The text may
    /// change at any time.
    pub fn summary(&self, now: Instant, own: &OwnApp) -> String {
        if self.has_lost_all(own) { LOST_ADDRESS.into() } else { own.summary(now) }
    }

    /// Why the local instance is not well, for the tag `w.APP`. Unlike the summary, the text stays the same while the
    /// fault lasts.
    pub fn cause<'a>(&self, own: &'a OwnApp, overrides: &'a Overrides) -> Option<&'a str> {
        if self.has_lost_all(own) && own.state() != AppState::Maint {
            return Some(LOST_ADDRESS);
        }
        own.cause(overrides)
    }
}
