//! Decides whether this server is the primary of an app. The server with the highest term is the primary, and it *resigns*
//! when it sees a higher one. Only a promotion begins a new term.
//!
//! The configuration *names* a primary in the first entry of `prefer`. A standby is *called* when a change of `prefer`
//! names it. For example, the operator puts fra1 first. fra1 is called, is promoted to a higher term, and par1 resigns.

use super::wait::StandbyWait;
use super::{DataCheck, FIRST_TERM, Role, RoleFacts, SavedRole, TERM_OF_NEW};
use crate::membership::Membership;
use crate::safety::ranking::backup::Copying;
use crate::safety::ranking::position::{self, Position, Stage};

impl Role {
    /// Applies the primary that the configuration names. Only a change of `prefer` asks for a promotion. An outdated file,
    /// or the file of a new server, does not.
    pub(super) fn follow_configuration(&mut self, &RoleFacts { me, named, .. }: &RoleFacts<'_>) {
        let saved = &mut self.saved;
        let has_changed = !saved.named.is_empty() && *saved.named != *named;

        if has_changed {
            saved.is_called = named == me && self.term.is_none();
            saved.successor = if self.term.is_some() && named != me { named.into() } else { "".into() };
            if self.term == Some(TERM_OF_NEW) {
                self.term = None;
            }
        }
        if *saved.named != *named {
            saved.named = named.into();
        }
        // A named server without any state begins as a provisional primary.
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

        let primary = facts.other_primary().map(|primary| Position::read(primary, facts.app));
        if primary.is_some_and(|primary| primary.term > self.saved.term) {
            self.saved.successor = "".into();
        }
        // If this server's file has named it all along, the call comes from the old primary's tag.
        self.saved.is_called |=
            facts.named == facts.me && primary.is_some_and(|primary| primary.successor == facts.me);
        // If picored makes the copies, the promotion waits until its child has made the last one.
        if self.saved.is_called && facts.copying != Copying::Made {
            self.promote(facts.membership, facts.app, facts.unix_secs);
        }
    }

    /// Makes this server the primary. The new term is at least the Unix time, because a former primary and its term may
    /// have been forgotten.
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
        // A server whose data is gone must not stand in for the new primary before it has a copy.
        if self.saved.data_check == DataCheck::Emptied {
            self.saved.copied_at = 0;
        }
        self.saved.serial = 0;
        self.saved.served.clear();
        self.saved.is_waiting = false;
        self.saved.data_check = DataCheck::Intact;
        self.wait = StandbyWait::default();
    }
}
