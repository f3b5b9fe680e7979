//! The tags that explain to the operator why something is down or has failed, so that `status` and `why` can show the
//! cause on any node. They share the room that the other tags leave, and are cut to fit.

use super::TagSource;
use crate::agent::operator::overrides::Overrides;
use crate::agent::{Identity, OwnApp};
use crate::check::AppState;
use crate::tags::{Entry, Name, from_text};
use crate::time::Instant;

const LOST_ADDRESS: &str = "it has lost its address; correct that in its file, and install it";

impl TagSource<'_> {
    pub(super) fn causes(&self) -> Vec<Entry> {
        let Self { identity, apps, delivery, overrides, retired, is_leaving } = *self;
        let mut causes = Vec::new();
        let mut add = |name: Name<'_>, cause: &str| causes.push((name.to_string(), from_text(cause)));

        for own in apps.iter().filter(|own| own.checks.has_instance() && !is_leaving) {
            if let Some(cause) = identity.cause(own, overrides) {
                add(Name::Why(own.name()), cause);
            }
        }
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
        for (handler, words) in delivery.failed_retests() {
            add(Name::Retest(handler), words);
        }
        for own in apps.iter().filter(|own| own.data_copy.is_failing()) {
            add(Name::CopyFailure(own.name()), &own.data_copy.cause);
        }
        for (handler, fault) in delivery.failed_audits() {
            add(Name::DnsDiffers(handler), fault);
        }
        for (handler, records) in delivery.unmanaged_records() {
            add(Name::Unmanaged(handler), records);
        }
        for own in apps {
            if let Some(cause) = own.failing_name() {
                add(Name::FailingName(own.name()), cause);
            }
        }
        causes
    }
}

impl Identity {
    /// What `status` and `why` say about the local instance.
    pub fn summary(&self, now: Instant, own: &OwnApp) -> String {
        if self.has_lost_all(own) { LOST_ADDRESS.into() } else { own.summary(now) }
    }

    /// Why the local instance is not well, for the tag `w.APP`.
    pub fn cause<'a>(&self, own: &'a OwnApp, overrides: &'a Overrides) -> Option<&'a str> {
        if self.has_lost_all(own) && own.state() != AppState::Maint {
            return Some(LOST_ADDRESS);
        }
        own.cause(overrides)
    }
}
