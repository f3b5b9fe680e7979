//! Which server is the primary of an app with `publish_max` 1. The others are its standbys.
//!
//! The setting `prefer` lists servers in the order in which they should be published. Its first entry is the *named*
//! primary. If the standbys are read-only, the primary is the member that announces the highest term.

use std::rc::Rc;

use super::instance::Instance;
use super::position::{highest_term, writer};
use super::{Memory, Ranking};
use crate::membership::{Knowledge, State};
use crate::safety::Decision;

impl Ranking<'_> {
    /// The primary, if the standbys are read-only. There is none if some member has data from a term, but no member
    /// announces that term or a higher one as its own.
    pub(super) fn only_writer(&self) -> Option<&str> {
        if !self.policy.has_read_only_standby() {
            return None;
        }
        let named = self.policy.named_primary()?;
        if let Some(writer) = writer(self.membership, self.name) {
            return Some(&writer.name);
        }

        // No member announces the highest term. The named primary is still assumed to be it in two cases: its tags have
        // arrived only in part, or there has never been a term.
        let is_unknown =
            self.membership.member(named).is_some_and(|member| member.knowledge() == Knowledge::Partial);
        if is_unknown || highest_term(self.membership, self.name) == 0 { Some(named) } else { None }
    }

    /// The app's primary. Without `prefer`, that is the published server. If it fails, it remains the primary although
    /// another server is published. That ends when it is up again and `publish_max` keeps it out of DNS.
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

        // The earlier primary remains, unless it has left or `publish_max` keeps it out. Then the server that the app's
        // first shared job has published (`shared_set`) becomes the primary.
        let is_present =
            |node: &str| servers.iter().any(|server| *server.node == *node && server.member != State::Left);
        let earlier = memory.primary.clone().filter(|node| is_present(node) && !decision.is_spare(node));
        earlier.or_else(|| Some(self.shared_set?.first()?.node.clone()))
    }
}
