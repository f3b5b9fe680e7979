//! Finds the members whose file lacks an app, as it does while a new file reaches the servers one at a time.

use std::rc::Rc;

use super::Inputs;
use crate::agent::OwnApp;
use crate::agent::outputs::fingerprint;
use crate::delivery::inputs::tag::jobs_of;
use crate::membership::{Knowledge, Member};
use crate::tags::Name;

impl Inputs<'_> {
    /// Finds a running member whose configuration lacks the app although it should have it. It should if one file is
    /// meant for all servers, or if the member writes the app's DNS names with another handler.
    pub(super) fn member_with_other_file(&self, own: &OwnApp) -> Option<Rc<str>> {
        let app = own.name();
        // Only an app with a shared job is affected.
        own.shared_record(self.delivery)?;

        for member in self.evidence.membership.members() {
            if !member.state.is_running() || member.name == self.identity.node || !lacks_app(member, app) {
                continue;
            }
            let mut jobs = self.delivery.jobs_of(app);
            if self.evidence.rules.config.has_nodes
                || jobs.any(|(config, _)| fingerprint::has_names_of(member, config))
            {
                return Some(member.name.clone());
            }
        }
        None
    }
}

/// Whether the member is a picored that has neither the app nor a handler for it. A member that has only the handler,
/// as with `"apps"` in `nodes`, knows the app and just does not serve it.
pub(super) fn lacks_app(member: &Member, app: &str) -> bool {
    !member.tags().has(Name::App(app))
        && member.tags().has(Name::Version)
        && member.knowledge() != Knowledge::Partial
        && jobs_of(member).all(|(_, other)| other != app)
}
