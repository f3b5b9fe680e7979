//! What the role rules know in one pass about the configuration and the other servers of an app.

use crate::membership::{Member, Membership};
use crate::safety::ranking::backup::Copying;
use crate::safety::ranking::position::{self, Position};
use crate::time::Instant;

/// The input of [`super::Role::update`], which each pass collects.
pub struct RoleFacts<'a> {
    pub now: Instant,
    pub unix_secs: u64,
    pub me: &'a str,
    pub app: &'a str,
    /// The primary that the configuration names, which is the first entry of `prefer`.
    pub named: &'a str,
    pub copying: Copying,
    pub membership: &'a Membership,
    pub may_act: bool,
    pub has_majority: bool,
    /// The last write of the state file has succeeded.
    pub can_save: bool,
    /// When the last successful run for the app began here.
    pub published_at: Option<Instant>,
}

impl<'a> RoleFacts<'a> {
    pub(super) fn others(&self) -> impl Iterator<Item = &'a Member> {
        self.membership.members().filter(|member| *member.name != *self.me)
    }

    /// Whether `other` has a higher term than `own_term`, or data from one. Between equal terms, the greater name wins.
    pub(super) fn is_outranked_by(&self, other: &Member, own_term: u64) -> bool {
        match position::term_of(other, self.app) {
            Some(term) => (term, &*other.name) > (own_term, self.me),
            None => Position::read(other, self.app).term > own_term,
        }
    }

    /// The primary, unless that is this server. This server's own tags may be one pass out of date.
    pub(super) fn other_primary(&self) -> Option<&'a Member> {
        position::writer(self.membership, self.app).filter(|writer| *writer.name != *self.me)
    }
}
