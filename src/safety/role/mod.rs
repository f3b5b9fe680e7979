//! Decides in each pass whether this server is the primary or a read-only standby of an app, and its *stage*: what it may
//! do now in that role. Two servers must not both take writes, and older data must never replace newer data.
//!
//! The terms decide which of the two roles this server has, and the serials whether a primary has lost data. `wait` lets a
//! primary go on if it cannot reach a standby after a boot.
//! `restart` says when a standby restarts its application. `facts` is the input, and `saved` is what the state file keeps.

mod facts;
mod restart;
mod saved;
mod wait;

use core::time::Duration;
use std::rc::Rc;

use super::ranking::position::{self, Position, Stage};
use super::ranking::publish_limit::Copying;
use crate::membership::{Knowledge, Member, Membership, State};
use crate::tags::Name;
use crate::time::Instant;
use restart::Restart;
use wait::{NameStatus, StandbyWait};

pub use facts::RoleFacts;
pub use restart::COMMAND_TIME_MAX;
pub use saved::{DataCheck, SavedRole};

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

/// How long a primary waits after a boot to learn whether its data is there. Then it goes on, because the inspection may be
/// broken.
const INSPECTION_MAX: Duration = Duration::from_mins(1);

/// Finds the stage of a primary, which says whether it may take writes now. It may not while a standby has newer data,
/// or while a standby is being promoted. After a boot it first waits until a child process has inspected whether its
/// data is still there. It also waits until it has *heard* its standbys. A standby is heard once it has been seen alive
/// by this process, and its current tags have arrived.
impl Role {
    /// Updates the state of a primary, and returns its stage.
    fn update_primary(&mut self, facts: &RoleFacts<'_>) -> Stage {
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

/// Finds the stage of a standby, which says what it may do now. It is ready for visitors once it has data, and has shown
/// that it refuses writes.
impl Role {
    /// Updates the state of a standby, and returns its stage.
    fn update_standby(&mut self, facts: &RoleFacts<'_>) -> Stage {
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

/// Decides whether this server is the primary of an app. The server with the highest term is the primary, and it *resigns*
/// when it sees a higher one. Only a promotion begins a new term.
///
/// The configuration *names* a primary in the first entry of the setting `prefer`, which lists the servers in the order
/// in which they should be published. A standby is *called* when a change of `prefer` names it. For example, the
/// operator puts fra1 first. fra1 is called, is promoted to a higher term, and par1 resigns.
impl Role {
    /// Applies the primary that the configuration names. Only a change of `prefer` asks for a promotion. A file that
    /// has always named this server does not, because it may be outdated or belong to a new server.
    fn follow_configuration(&mut self, &RoleFacts { me, named, .. }: &RoleFacts<'_>) {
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
    fn follow_terms(&mut self, facts: &RoleFacts<'_>) {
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

/// How often a primary increments its serial, if picored does not make the copies.
const TICK: Duration = Duration::from_mins(5);

/// Numbers the copies that a primary gives to its standbys, so that it notices when it has gone back in time. A primary is
/// *behind* if a standby announces a serial that the primary does not remember. For example, it gives out serial 40, and is
/// then restored from a snapshot that knows only 30.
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
    fn raise_serial_by_time(&mut self, facts: &RoleFacts<'_>) {
        if facts.copying != Copying::Made && facts.can_save && self.next_tick <= facts.now {
            self.saved.serial = self.last_serial() + 1;
            self.next_tick = facts.now + TICK;
        }
    }

    /// Whether the standby has data that this primary has lost, or has never given it.
    fn is_behind(&self, standby: &str, position: Position<'_>) -> bool {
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
