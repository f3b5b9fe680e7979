//! Decides in each pass whether this server is the primary or a read-only standby of an app, and its *stage*: what it may
//! do now in that role. Two servers must not both take writes, and older data must never replace newer data.
//!
//! The file `terms` decides which of the two roles this server has. Then `primary` or `standby` finds the stage.
//! `serials` shows whether a primary has lost data, and `wait` lets it go on if it cannot reach a standby after a boot.
//! `restart` says when a standby restarts its application. `facts` is the input, and `saved` is what the state file keeps.

mod facts;
mod primary;
mod restart;
mod saved;
mod serials;
mod standby;
mod terms;
mod wait;

use core::time::Duration;

use super::ranking::position::{Position, Stage};
use crate::time::Instant;
pub use facts::RoleFacts;
pub use restart::COMMAND_TIME_MAX;
use restart::Restart;
pub use saved::{DataCheck, SavedRole};
use wait::StandbyWait;

/// The provisional term of a server that has no saved role, but whose configuration names it as the primary. Any data
/// in the cluster has a higher term.
const TERM_OF_NEW: u64 = 1;
/// The term of a new primary once it knows that no other server has data. Later terms come from promotions, which number
/// them by the date.
const FIRST_TERM: u64 = 2;
/// How long a standby announces that it is being promoted, unless the promotion renews this *lease*. The primary
/// refuses writes meanwhile. If the promotion breaks off, the lease ends, and the primary takes writes again.
pub const PROMOTION_LEASE: Duration = Duration::from_secs(20);

/// This server's role in one app: the primary, or a read-only standby.
pub struct Role {
    /// This server's term, while it considers itself the primary.
    pub term: Option<u64>,
    /// The rest of what the state file keeps, such as which data this server has.
    pub saved: SavedRole,
    /// What this server may do now, as of the last update.
    pub stage: Stage,
    /// Counts the times that this primary has stopped its writes. A promotion compares it to make sure that the freeze
    /// was not interrupted.
    pub freezes: u64,
    /// When the lease of this standby's promotion ends. See [`PROMOTION_LEASE`].
    pub promoting_until: Option<Instant>,
    pub restart: Restart,
    /// The primary's wait, after a boot, for standbys that it cannot reach.
    wait: StandbyWait,
    /// When the primary next increments its serial. It does so by time if picored does not make the copies.
    next_tick: Instant,
    /// After a boot, a child process inspects whether the primary's data is still there. This is when the primary stops
    /// waiting for the result.
    inspection_until: Option<Instant>,
}

impl Default for Role {
    fn default() -> Self {
        Self::NONE
    }
}

impl Role {
    /// A server that has had no role.
    pub const NONE: Self = Self {
        term: None,
        saved: SavedRole::NONE,
        stage: Stage::Ready,
        freezes: 0,
        promoting_until: None,
        restart: Restart::NONE,
        wait: StandbyWait::NONE,
        next_tick: Instant::ZERO,
        inspection_until: None,
    };

    pub fn restore(term: Option<u64>, saved: Option<SavedRole>) -> Self {
        Self { term, saved: saved.unwrap_or_default(), ..Self::default() }
    }

    /// Applies the configuration and the other servers' terms, and sets `stage`.
    pub fn update(&mut self, facts: &RoleFacts<'_>) {
        if self.promoting_until.is_some_and(|until| until <= facts.now) {
            self.promoting_until = None;
        }
        self.follow_configuration(facts);
        self.follow_terms(facts);

        let stage = if self.term.is_some() { self.update_primary(facts) } else { self.update_standby(facts) };
        if stage == Stage::Frozen && self.stage != Stage::Frozen {
            self.freezes += 1;
        }
        self.stage = stage;
    }

    /// What this server announces about its data and its stage.
    pub fn position(&self) -> Position<'_> {
        let SavedRole { term, serial, copied_at, ref successor, .. } = self.saved;
        // Only a standby announces when it has made its last copy.
        let copied_at = if self.term.is_some() { 0 } else { copied_at };
        Position { term, serial, copied_at, stage: self.stage, successor }
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        self.promoting_until
    }
}
