//! Which server is the primary of an app with `publish_max` 1. The others are its standbys.

use std::rc::Rc;

use super::instance::Instance;
use super::{Memory, Ranking};
use crate::membership::{Member, Membership, State};
use crate::safety::{AppPolicy, Decision};
use crate::tags::Name;

/// A server takes a term when its file makes it the primary of read-only standbys, and keeps it until its successor
/// has one. The highest term wins, so a former primary that returns with its old file becomes a standby.
#[derive(Clone, Copy, Default)]
pub struct Term(pub Option<u64>);

impl Term {
    /// A new term begins with the date, because the former primary may have been forgotten.
    pub fn update(
        &mut self,
        me: &str,
        app: &str,
        policy: &AppPolicy,
        membership: &Membership,
        unix_secs: u64,
    ) {
        let Some(named) = policy.named_primary().filter(|_| policy.has_read_only_standby()) else {
            self.0 = None;
            return;
        };

        if named != me {
            let has_successor =
                membership.member(named).is_some_and(|member| member.tags().has(Name::Writer(app)));
            self.0 = self.0.filter(|_| !has_successor);
        } else if self.0.is_none() {
            let next = highest_term(membership, app).map_or(0, |(term, _)| term.saturating_add(1));
            self.0 = Some(next.max(unix_secs));
        }
    }
}

/// A failed member counts too, because only the operator promotes a standby.
fn highest_term<'a>(membership: &'a Membership, app: &str) -> Option<(u64, &'a str)> {
    let term =
        |member: &'a Member| Some((member.tags().get(Name::Writer(app))?.parse().ok()?, &*member.name));
    membership.members().filter_map(term).max()
}

impl Ranking<'_> {
    /// The primary, if the standbys are read-only.
    pub(super) fn only_writer(&self) -> Option<&str> {
        let named = self.policy.named_primary().filter(|_| self.policy.has_read_only_standby())?;
        Some(highest_term(self.membership, self.name).map_or(named, |(_, node)| node))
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
        if let Some(named) = self.only_writer().or(self.policy.named_primary()) {
            return Some(named.into());
        }

        let is_present =
            |node: &str| servers.iter().any(|server| *server.node == *node && server.member != State::Left);
        let earlier = memory.primary.clone().filter(|node| is_present(node) && !decision.is_backup(node));
        earlier.or_else(|| Some(self.shared_set?.first()?.node.clone()))
    }
}
