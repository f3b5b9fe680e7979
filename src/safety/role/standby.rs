//! Finds the *stage* of a standby, which says what it may do now. It is ready for visitors once it has data, and has
//! shown that it refuses writes.

use super::{FIRST_TERM, Role, RoleFacts};
use crate::safety::ranking::backup::Copying;
use crate::safety::ranking::position::{self, Position, Stage};

impl Role {
    /// Updates the state of a standby, and returns its stage.
    pub(super) fn update_standby(&mut self, facts: &RoleFacts<'_>) -> Stage {
        if facts.copying != Copying::Made {
            self.repeat_primary_position(facts);
            self.restart.handle_new_data();
        }

        // `is_proven` means that the standby has refused a test write.
        if self.promoting_until.is_some() {
            Stage::Promoting
        } else if self.lacks_data(facts) {
            Stage::NoData
        } else if !self.saved.is_proven {
            Stage::Unproven
        } else if facts.has_role_command && self.restart.update(facts.is_needed) {
            Stage::Restarting
        } else {
            Stage::Ready
        }
    }

    /// If picored does not make the copies, a standby takes the term and serial that the primary announces as its own,
    /// but never lower ones than it has. So it can later show that a primary was restored from an old snapshot.
    fn repeat_primary_position(&mut self, facts: &RoleFacts<'_>) {
        let Some(primary) = facts.other_primary() else { return };
        let Some(term) = position::term_of(primary, facts.app) else { return };
        let serial = Position::read(primary, facts.app).serial;

        // A lower term is the provisional one of a new primary, which does not count.
        if term >= FIRST_TERM && (term, serial) > (self.saved.term, self.saved.serial) {
            self.saved.term = term;
            self.saved.serial = serial;
        }
    }

    /// Whether this standby has no data that visitors may get.
    fn lacks_data(&self, facts: &RoleFacts<'_>) -> bool {
        // The configuration names this server as the primary, and no other server is the primary. But this server does
        // not know from which term its data is, so it must have lost its state file.
        let has_lost_state =
            self.saved.term == 0 && facts.named == facts.me && facts.other_primary().is_none();
        // picored makes the copies, and has not made one here yet.
        let awaits_first_copy = facts.copying == Copying::Made && self.saved.copied_at == 0;

        has_lost_state || awaits_first_copy
    }
}
