//! After a restart, contacts the members that were running according to the state file.
//!
//! Such a member is *unheard* until it answers or a peer reports it alive. This node exchanges member lists with two of
//! them at a time, and tries each address once.

use crate::membership::sync::SyncCause;
use crate::membership::{Member, Membership};
use crate::time::Instant;

/// How many members from the state file are contacted at once. One reply lists all the others.
const REJOINS_AT_ONCE: usize = 2;

impl Membership {
    /// Contacts the first members. It does so once after the state file was restored, and nothing on later calls.
    pub(super) fn start_rejoining(&mut self, now: Instant) {
        if self.joins.rejoin_at.is_some() {
            self.joins.rejoin_at = None;
            for _ in 0..REJOINS_AT_ONCE {
                self.rejoin_next(now);
            }
        }
    }

    /// Contacts the next member that is still unheard.
    pub(in crate::membership) fn rejoin_next(&mut self, now: Instant) {
        if self.leaving.is_some() {
            return;
        }
        // `restored` has the addresses from the state file that have not been tried yet.
        while let Some(to) = self.joins.restored.pop() {
            if self.table.members().iter().any(|member| member.addr == to && is_unheard(member)) {
                self.push_pull(now, to, SyncCause::Restored);
                return;
            }
        }
    }
}

/// Whether the member was running according to the state file, and has not been heard since.
pub(super) fn is_unheard(member: &Member) -> bool {
    !member.heard && member.state.is_running()
}
