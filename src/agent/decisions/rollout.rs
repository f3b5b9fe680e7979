//! Finds the members whose configuration file lacks an app. That happens while a new file is installed on one server
//! after the other.

use std::rc::Rc;

use super::Inputs;
use crate::agent::OwnApp;
use crate::agent::outputs::fingerprint;
use crate::delivery::inputs::tag::jobs_of;
use crate::membership::{Knowledge, Member};
use crate::tags::Name;

impl Inputs<'_> {
    /// Finds a running member whose configuration lacks the app although it should have it. There are two signs that it
    /// should. One is the setting `nodes`, which means that all servers are to have the same file. The other is that
    /// the member writes the app's DNS names with a handler of another name.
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
    // Only picored announces a version. If a member's tags are known only in part, a missing tag proves nothing.
    !member.tags().has(Name::App(app))
        && member.tags().has(Name::Version)
        && member.knowledge() != Knowledge::Partial
        && jobs_of(member).all(|(_, other)| other != app)
}
