//! Finds the stage of a primary, which says whether it may take writes now. It may not while a standby has newer data,
//! or while a standby is being promoted. After a boot it first waits until a child process has inspected whether its
//! data is still there. It also waits until it has *heard* its standbys. A standby is heard once it has been seen alive
//! by this process, and its current tags have arrived.

use core::time::Duration;

use super::wait::{NameStatus, StandbyWait};
use super::{DataCheck, FIRST_TERM, Role, RoleFacts, TERM_OF_NEW};
use crate::membership::{Knowledge, Member, Membership, State};
use crate::safety::ranking::backup::Copying;
use crate::safety::ranking::position::{Position, Stage};
use crate::tags::Name;
use crate::time::Instant;

/// How long a primary waits after a boot to learn whether its data is there. Then it goes on, because the inspection may be
/// broken.
const INSPECTION_MAX: Duration = Duration::from_mins(1);

impl Role {
    /// Updates the state of a primary, and returns its stage.
    pub(super) fn update_primary(&mut self, facts: &RoleFacts<'_>) -> Stage {
        // These apply only to a standby: its proof that it refuses writes, and the request for its promotion.
        self.saved.is_proven = false;
        self.saved.is_called = false;
        // The data is inspected only if picored makes the copies.
        if facts.copying != Copying::Made {
            self.saved.data_check = DataCheck::Intact;
        }
        // A standby has data that this primary lacks.
        if facts.others().any(|other| self.is_behind(&other.name, Position::read(other, facts.app))) {
            return Stage::Behind;
        }
        if self.awaits_inspection(facts) {
            return Stage::Unheard;
        }
        if let Some(stage) = self.wait_for_standbys(facts) {
            return stage;
        }

        // The wait is over, and no server has newer data. So a new primary exchanges its provisional term for a real
        // one.
        if self.term == Some(TERM_OF_NEW) {
            self.term = Some(FIRST_TERM);
            self.saved.term = FIRST_TERM;
        }
        if facts.others().any(has_run_since_start) {
            self.raise_serial_by_time(facts);
        }

        let mut running = facts.others().filter(|other| has_run_since_start(other));
        let is_promotion_under_way =
            running.any(|other| Position::read(other, facts.app).stage == Stage::Promoting);
        if is_promotion_under_way { Stage::Frozen } else { Stage::Ready }
    }

    /// Whether the primary still waits for the inspection of its data. The first call starts the time limit.
    fn awaits_inspection(&mut self, facts: &RoleFacts<'_>) -> bool {
        if self.saved.data_check != DataCheck::Pending {
            return false;
        }
        let until = *self.inspection_until.get_or_insert(facts.now + INSPECTION_MAX);
        facts.now < until
    }

    /// Returns the stage of a primary that still waits to hear its standbys, or `None` once the wait is over.
    fn wait_for_standbys(&mut self, facts: &RoleFacts<'_>) -> Option<Stage> {
        if !self.saved.is_waiting {
            return None;
        }
        // This is a new primary that has met no other server. The first server of a new cluster is the one with the
        // live site, so it gets the stage `New`, in which it may publish itself.
        if self.term == Some(TERM_OF_NEW) && !facts.others().any(is_heard) {
            return Some(Stage::New);
        }

        // `is_joined`: every server that the configuration or the state file lists has been reached, or has failed.
        // While a standby is unheard, `wait` decides by DNS lookups when to go on without it.
        let has_heard_all = facts.membership.is_joined()
            && facts.others().all(|other| is_heard(other) || !may_have_data(other, facts.app));
        let stage = if has_heard_all { None } else { self.wait.update(facts) };
        if stage.is_none() {
            self.saved.is_waiting = false;
            self.wait = StandbyWait::NONE;
        }
        stage
    }

    /// Makes a primary wait for its standbys, and for an inspection of its data. Anything may have happened while the
    /// machine was off, and its disk may be an old snapshot.
    pub fn handle_boot(&mut self) {
        self.saved.is_waiting = self.term.is_some();
        if self.term.is_some() && self.saved.data_check == DataCheck::Intact {
            self.saved.data_check = DataCheck::Pending;
        }
    }

    /// Takes the result of the inspection of the primary's data.
    pub fn handle_inspection(&mut self, result: DataCheck) {
        if self.term.is_some() {
            self.saved.data_check = result;
        }
    }

    /// Whether this server needs a DNS lookup to learn which server the site's name points to.
    pub fn needs_look_up(&self) -> bool {
        matches!(self.stage, Stage::Unheard | Stage::Trial)
    }

    /// Takes the result of a DNS lookup of the site. `answer` lists the servers that the name points to, and is empty if
    /// the lookup does not show them.
    pub fn handle_look_up(&mut self, now: Instant, me: &str, answer: &[&str], membership: &Membership) {
        // The name is `Taken` if it points to a server that this one has not heard, and not to this one. That may be a
        // promoted standby.
        let is_missing = |name: &&str| !membership.member(name).is_some_and(is_heard);
        let result = if answer.is_empty() {
            NameStatus::Hidden
        } else if !answer.contains(&me) && answer.iter().any(is_missing) {
            NameStatus::Taken
        } else {
            NameStatus::Free
        };
        self.wait.handle_look_up(now, result);
    }
}

/// Whether `member` runs, and this process has seen that itself, and not just read it in the state file.
fn has_run_since_start(member: &Member) -> bool {
    member.state.is_running() && member.heard
}

/// Whether this process has seen `member` alive, and has its current tags.
fn is_heard(member: &Member) -> bool {
    member.heard && member.knowledge() == Knowledge::Current
}

/// Whether `member` may be a standby of `app`: it has not left, and it has the app or its tags are not fully known.
fn may_have_data(member: &Member, app: &str) -> bool {
    member.state != State::Left
        && (member.tags().has(Name::App(app)) || member.knowledge() != Knowledge::Current)
}
