//! The input of the role rules, which decide whether this server is the primary or a read-only standby of an app. It
//! has what one pass knows about the configuration and the other servers.

use crate::membership::{Member, Membership};
use crate::safety::ranking::position::{self, Position};
use crate::safety::ranking::publish_limit::Copying;
use crate::time::Instant;

/// The input of [`super::Role::update`], which each pass collects.
pub struct RoleFacts<'a> {
    pub now: Instant,
    /// The present date, in Unix time.
    pub unix_secs: u64,
    /// This node's name.
    pub me: &'a str,
    pub app: &'a str,
    /// The primary that the configuration names, which is the first entry of the setting `prefer`.
    pub named: &'a str,
    /// Whether picored or the operator copies the data to the standbys.
    pub copying: Copying,
    pub has_role_command: bool,
    /// At the last pass, the primary was in trouble or this server was chosen for DNS. So it may get visitors now.
    pub is_needed: bool,
    pub membership: &'a Membership,
    /// The safety rules for the whole node, such as the quorum, let it change DNS.
    pub may_act: bool,
    /// More than half of the voters are alive.
    pub has_majority: bool,
    /// The last write of the state file has succeeded.
    pub can_save: bool,
    /// When this node began its last successful run of a handler for the app.
    pub published_at: Option<Instant>,
}

impl<'a> RoleFacts<'a> {
    pub(super) fn others(&self) -> impl Iterator<Item = &'a Member> {
        self.membership.members().filter(|member| *member.name != *self.me)
    }

    /// Whether `other` shows that this server, whose term is `own_term`, is no longer the primary.
    pub(super) fn is_outranked_by(&self, other: &Member, own_term: u64) -> bool {
        match position::term_of(other, self.app) {
            // `other` takes itself for the primary too. The higher term wins, and with equal terms the name that sorts
            // last.
            Some(term) => (term, &*other.name) > (own_term, self.me),
            // `other` is a standby. It may have data from a later primary.
            None => Position::read(other, self.app).term > own_term,
        }
    }

    /// The member that announces the highest term, unless that is this server. This server's own tags may be one pass
    /// out of date, and may still show a term that it has given up.
    pub(super) fn other_primary(&self) -> Option<&'a Member> {
        position::writer(self.membership, self.app).filter(|writer| *writer.name != *self.me)
    }
}
