//! Which server is the primary of an app with `publish_max` 1. The others are its standbys.

use std::rc::Rc;

use super::instance::Instance;
use super::position::{highest_term, writer};
use super::{Memory, Ranking};
use crate::membership::{Knowledge, State};
use crate::safety::Decision;

impl Ranking<'_> {
    /// The primary, if the standbys are read-only. There is none while no member holds the highest term.
    pub(super) fn only_writer(&self) -> Option<&str> {
        if !self.policy.has_read_only_standby() {
            return None;
        }
        let named = self.policy.named_primary()?;
        if let Some(writer) = writer(self.membership, self.name) {
            return Some(&writer.name);
        }

        // No member announces the highest term. The configured primary is assumed if its tags have not all arrived, or if
        // there has never been a term.
        let is_unknown =
            self.membership.member(named).is_some_and(|member| member.knowledge() == Knowledge::Partial);
        if is_unknown || highest_term(self.membership, self.name) == 0 { Some(named) } else { None }
    }

    /// The app's primary. Without `prefer`, that is the published server. A failed primary remains the primary until it
    /// returns as a backup.
    pub(super) fn primary(
        &self,
        servers: &[Instance],
        decision: &Decision,
        memory: &Memory,
    ) -> Option<Rc<str>> {
        if !self.policy.has_primary() {
            return None;
        }
        if self.policy.has_read_only_standby() {
            return self.only_writer().map(Into::into);
        }
        if let Some(named) = self.policy.named_primary() {
            return Some(named.into());
        }

        // The earlier primary remains, unless it has left or `publish_max` keeps it out. Then the published server follows.
        let is_present =
            |node: &str| servers.iter().any(|server| *server.node == *node && server.member != State::Left);
        let earlier = memory.primary.clone().filter(|node| is_present(node) && !decision.is_backup(node));
        earlier.or_else(|| Some(self.shared_set?.first()?.node.clone()))
    }
}
