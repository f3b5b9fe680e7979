//! Which server is the primary of an app with `publish_max` 1. The others are its standbys.

use std::rc::Rc;

use super::instance::Instance;
use super::position::{highest_term, writer};
use super::{Memory, Ranking};
use crate::membership::{Knowledge, State};
use crate::safety::Decision;

impl Ranking<'_> {
    /// The primary, if the standbys are read-only. There is none while its term is lost.
    pub(super) fn only_writer(&self) -> Option<&str> {
        let named = self.policy.named_primary().filter(|_| self.policy.has_read_only_standby())?;
        if let Some(writer) = writer(self.membership, self.name) {
            return Some(&writer.name);
        }

        let is_unknown =
            self.membership.member(named).is_some_and(|member| member.knowledge() == Knowledge::Partial);
        (is_unknown || highest_term(self.membership, self.name) == 0).then_some(named)
    }

    /// Without `prefer` it is the published server. One that has failed keeps the title until it returns as a backup.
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

        let is_present =
            |node: &str| servers.iter().any(|server| *server.node == *node && server.member != State::Left);
        let earlier = memory.primary.clone().filter(|node| is_present(node) && !decision.is_backup(node));
        earlier.or_else(|| Some(self.shared_set?.first()?.node.clone()))
    }
}
