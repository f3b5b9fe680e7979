//! Numbers the copies that a primary gives to its standbys, so that it notices when it has gone back in time. A primary is
//! *behind* if a standby announces a serial that the primary does not remember. For example, it gives out serial 40, and is
//! then restored from a snapshot that knows only 30.

use core::time::Duration;
use std::rc::Rc;

use super::{DataCheck, FIRST_TERM, Role, RoleFacts};
use crate::safety::ranking::backup::Copying;
use crate::safety::ranking::position::{Position, Stage};

/// How often a primary increments its serial, if picored does not make the copies.
const TICK: Duration = Duration::from_mins(5);

impl Role {
    /// Returns the serial for a new copy that `standby` is about to take. `position` says which data that standby has
    /// now. Returns `None` if this server is not the working primary, or if the standby has newer data than it.
    pub fn export(&mut self, standby: &Rc<str>, position: Position<'_>, unix_secs: u64) -> Option<u64> {
        let is_primary =
            matches!(self.stage, Stage::Ready | Stage::Frozen) && self.term >= Some(position.term);
        if !is_primary || self.is_behind(standby, position) {
            return None;
        }

        // The serial rises by two. `is_behind` tolerates a standby that is ahead by one, so with a step of one, a
        // primary that has forgotten its last copy would go unnoticed.
        let serial = self.last_serial() + 2;
        self.saved.served.retain(|(node, _)| node != standby);
        self.saved.served.push((standby.clone(), serial));
        self.saved.copied_at = unix_secs;
        Some(serial)
    }

    /// Increments the serial every [`TICK`], if the operator copies the data and picored does not. No copy raises the
    /// serial then. The standbys announce the last serial that they have seen, so a primary that is restored from a
    /// snapshot is still found to be behind. The serial rises only while the state file can be written.
    pub(super) fn raise_serial_by_time(&mut self, facts: &RoleFacts<'_>) {
        if facts.copying != Copying::Made && facts.can_save && self.next_tick <= facts.now {
            self.saved.serial = self.last_serial() + 1;
            self.next_tick = facts.now + TICK;
        }
    }

    /// Whether the standby has data that this primary has lost, or has never given it.
    pub(super) fn is_behind(&self, standby: &str, position: Position<'_>) -> bool {
        // If the primary's data was found to be mostly gone (`Emptied`), any standby with real data is ahead of it.
        let standby_has_data = position.term >= FIRST_TERM && !position.stage.lacks_data();
        if self.saved.data_check == DataCheck::Emptied && standby_has_data {
            return true;
        }

        // `served` has the serial of the last copy that each standby has got.
        let served = self.saved.served.iter().find(|(node, _)| **node == *standby);
        // A power cut may lose the last increment before it reaches the primary's disk, so the standby may be ahead by
        // one.
        let known = served.map_or(0, |(_, serial)| *serial).max(self.saved.serial + 1);
        self.term == Some(position.term) && position.serial > known
    }

    /// The highest serial that this primary has used, for a copy or by time.
    fn last_serial(&self) -> u64 {
        self.saved.served.iter().map(|(_, serial)| *serial).fold(self.saved.serial, u64::max)
    }
}
