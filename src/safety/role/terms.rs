//! Decides whether this server is the primary of an app. The server with the highest term is the primary, and it *resigns*
//! when it sees a higher one. Only a promotion begins a new term.
//!
//! The configuration *names* a primary in the first entry of the setting `prefer`, which lists the servers in the order
//! in which they should be published. A standby is *called* when a change of `prefer` names it. For example, the
//! operator puts fra1 first. fra1 is called, is promoted to a higher term, and par1 resigns.

use super::wait::StandbyWait;
use super::{DataCheck, FIRST_TERM, Role, RoleFacts, SavedRole, TERM_OF_NEW};
use crate::membership::Membership;
use crate::safety::ranking::backup::Copying;
use crate::safety::ranking::position::{self, Position, Stage};

impl Role {
    /// Applies the primary that the configuration names. Only a change of `prefer` asks for a promotion. A file that
    /// has always named this server does not, because it may be outdated or belong to a new server.
    pub(super) fn follow_configuration(&mut self, &RoleFacts { me, named, .. }: &RoleFacts<'_>) {
        let saved = &mut self.saved;
        // `saved.named` is the primary that the configuration named before. It is empty at the very first start.
        let has_changed = !saved.named.is_empty() && *saved.named != *named;

        if has_changed {
            // A standby that is now named is called. A primary that is no longer named announces its successor in a
            // tag.
            saved.is_called = named == me && self.term.is_none();
            saved.successor = if self.term.is_some() && named != me { named.into() } else { "".into() };
            // A provisional primary simply gives up its term.
            if self.term == Some(TERM_OF_NEW) {
                self.term = None;
            }
        }
        if *saved.named != *named {
            saved.named = named.into();
        }
        // A named server that has neither a term nor data begins as a *provisional* primary. Its term loses against any
        // other, and it waits to hear from the other servers.
        if named == me && self.term.is_none() && saved.term == 0 {
            self.term = Some(TERM_OF_NEW);
            saved.is_waiting = true;
        }
    }

    /// Resigns if another server has a higher term. On a standby, carries out a requested promotion that needs no last
    /// copy.
    pub(super) fn follow_terms(&mut self, facts: &RoleFacts<'_>) {
        if let Some(own_term) = self.term
            && facts.others().any(|other| facts.is_outranked_by(other, own_term))
        {
            self.resign(facts.unix_secs);
            self.saved.successor = "".into();
        }
        if self.term.is_some() {
            return;
        }

        // The rest applies only to a standby. A former primary stops announcing a successor once a later primary
        // exists.
        let primary = facts.other_primary().map(|primary| Position::read(primary, facts.app));
        if primary.is_some_and(|primary| primary.term > self.saved.term) {
            self.saved.successor = "".into();
        }
        // If this server's own file has named it from the start, it sees no change of `prefer`. It is then called when
        // the primary announces it as its successor.
        self.saved.is_called |=
            facts.named == facts.me && primary.is_some_and(|primary| primary.successor == facts.me);
        // If there is a last copy to make or a command to run, a child does that, and then promotes this server.
        if self.saved.is_called && facts.copying != Copying::Made && !facts.has_role_command {
            self.promote(facts.membership, facts.app, facts.unix_secs);
        }
    }

    /// Makes this server the primary. The new term is higher than all known ones, and at least the Unix time. So it
    /// also exceeds the term of a former primary that is no longer in the member list.
    pub fn promote(&mut self, membership: &Membership, app: &str, unix_secs: u64) {
        let term = position::highest_term(membership, app).saturating_add(1).max(unix_secs);
        let saved =
            SavedRole { named: self.saved.named.clone(), term, copied_at: unix_secs, ..SavedRole::default() };
        *self = Self { term: Some(term), saved, freezes: self.freezes, ..Self::default() };
    }

    /// Makes this server a standby. If it was a working primary, its data counts as a copy from `unix_secs`.
    pub fn resign(&mut self, unix_secs: u64) {
        let former_term = self.term.take();
        if former_term >= Some(FIRST_TERM) && matches!(self.stage, Stage::Ready | Stage::Frozen) {
            self.saved.copied_at = unix_secs;
        }
        // A server whose data is gone must get no visitors before it has made a copy from the new primary. 0 means "no
        // copy yet".
        if self.saved.data_check == DataCheck::Emptied {
            self.saved.copied_at = 0;
        }
        self.saved.serial = 0;
        self.saved.served.clear();
        self.saved.is_waiting = false;
        self.saved.data_check = DataCheck::Intact;
        self.wait = StandbyWait::NONE;
    }
}
