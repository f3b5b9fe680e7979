//! Finds the stage of a standby. It is ready for visitors once it has data, and has shown that it refuses writes.

use super::{FIRST_TERM, Role, RoleFacts};
use crate::safety::ranking::backup::Copying;
use crate::safety::ranking::position::{self, Position, Stage};

impl Role {
    /// Updates the state of a standby, and returns its stage.
    pub(super) fn update_standby(&mut self, facts: &RoleFacts<'_>) -> Stage {
        if facts.copying != Copying::Made {
            self.repeat_primary_position(facts);
        }

        if self.promoting_until.is_some() {
            Stage::Promoting
        } else if self.lacks_data(facts) {
            Stage::NoData
        } else if self.saved.is_proven {
            Stage::Ready
        } else {
            Stage::Unproven
        }
    }

    /// If picored does not make the copies, a standby repeats the primary's term and serial. They never go down.
    fn repeat_primary_position(&mut self, facts: &RoleFacts<'_>) {
        let Some(primary) = facts.other_primary() else { return };
        let Some(term) = position::term_of(primary, facts.app) else { return };
        let serial = Position::read(primary, facts.app).serial;

        if term >= FIRST_TERM && (term, serial) > (self.saved.term, self.saved.serial) {
            self.saved.term = term;
            self.saved.serial = serial;
        }
    }

    fn lacks_data(&self, facts: &RoleFacts<'_>) -> bool {
        // The configuration names this server as the primary, but it has no term to show for its data, and no other server
        // is the primary.
        let has_lost_state =
            self.saved.term == 0 && facts.named == facts.me && facts.other_primary().is_none();
        let awaits_first_copy = facts.copying == Copying::Made && self.saved.copied_at == 0;

        has_lost_state || awaits_first_copy
    }
}
