//! Decides in each pass whether this server is the primary or a read-only standby of an app, and its *stage*: what it may
//! do now in that role. Two servers must not both take writes, and older data must never replace newer data.
//!
//! - The server with the highest term is the primary, also called the *writer*. It *resigns* when it sees a higher term.
//! - The *named* primary is the first entry of `prefer`. A standby is *called* when a change of `prefer` names it.
//! - A *position* is what a server announces about its data: term, serial and stage. A primary is *behind* if a standby has
//!   a serial that the primary does not remember. That happens when the primary is restored from a snapshot.
//! - A member is *heard* if it has been alive since this process started, and its current tags have arrived.

mod wait;

use core::time::Duration;
use std::rc::Rc;

use serde::Serialize;

use super::ranking::backup::Copying;
use super::ranking::position::{self, Position, Stage};
use crate::encoding::json::objects;
use crate::encoding::names::names;
use crate::encoding::packed::packed;
use crate::membership::{Knowledge, Member, Membership, State};
use crate::tags::Name;
use crate::time::Instant;
use wait::{NameStatus, StandbyWait};

/// The provisional term of a server that has no state, but whose configuration names it as the primary. Any data in the
/// cluster has a higher term.
const TERM_OF_NEW: u64 = 1;
/// The term of a new primary once it knows that no other server has data. Later terms come from promotions, which number
/// them by the date.
const FIRST_TERM: u64 = 2;
/// How often a primary increments its serial, if picored does not make the copies.
const TICK: Duration = Duration::from_secs(300);
/// How long a promotion lasts unless it is renewed. After that, the primary takes writes again.
pub const PROMOTION_LEASE: Duration = Duration::from_secs(20);
/// How long a primary waits after a boot to learn whether its data is there. Then it goes on, because the inspection may be
/// broken.
const INSPECTION_MAX: Duration = Duration::from_secs(60);

names! {
    /// What a primary knows about its own data.
    #[derive(Default)]
    pub enum DataCheck {
        #[default]
        Intact = "intact",
        /// The machine has booted, perhaps without its volume.
        Pending = "pending",
        /// The data was created anew, and most of it is gone.
        Emptied = "emptied",
    }
}

objects! {
    /// The part of a [`Role`] that the state file keeps. [`Role::term`] is saved separately.
    #[derive(Clone, Debug, PartialEq, Serialize)]
    pub struct SavedRole {
        /// The primary that the configuration named last.
        pub named: Box<str>,
        /// The configuration has changed to name this server as the primary, and the promotion is still to come.
        pub is_called: bool,
        /// The server that this primary's configuration now names instead of it, or empty. Announcing it calls that server.
        pub successor: Box<str>,
        /// The term of the primary that this server's data is from, or 0.
        pub term: u64,
        /// How far the data goes within that term.
        pub serial: u64,
        /// The Unix time of the last copy, or 0. A standby notes when it began, and a primary when it gave one out.
        pub copied_at: u64,
        /// On the primary: the serial of the last copy that each standby has got.
        pub served: Vec<(Rc<str>, u64)>,
        /// The primary has yet to hear its standbys.
        pub is_waiting: bool,
        /// The standby has refused a test write.
        pub is_proven: bool,
        pub data_check: DataCheck,
    }
}

packed! {
    struct SavedRole {
        named, is_called, successor, term, serial, copied_at, served, is_waiting, is_proven, data_check,
    }
}

/// This server's role in one app: the primary, or a read-only standby.
#[derive(Default)]
pub struct Role {
    /// This server's term, while it considers itself the primary.
    pub term: Option<u64>,
    pub saved: SavedRole,
    pub stage: Stage,
    /// Counts the times that this primary has stopped its writes.
    pub freezes: u64,
    /// When the lease of this standby's promotion ends. See [`PROMOTION_LEASE`].
    pub promoting_until: Option<Instant>,
    wait: StandbyWait,
    /// When the primary next increments its serial. See [`TICK`].
    next_tick: Instant,
    /// Set once the primary has begun to wait for the inspection of its data.
    inspection_until: Option<Instant>,
}

/// The input of [`Role::update`], which each pass collects.
pub struct RoleFacts<'a> {
    pub now: Instant,
    pub unix_secs: u64,
    pub me: &'a str,
    pub app: &'a str,
    /// The primary that the configuration names, which is the first entry of `prefer`.
    pub named: &'a str,
    pub copying: Copying,
    pub membership: &'a Membership,
    pub may_act: bool,
    pub has_majority: bool,
    /// The last write of the state file has succeeded.
    pub can_save: bool,
    /// When the last successful run for the app began here.
    pub published_at: Option<Instant>,
}

impl Role {
    pub fn restore(term: Option<u64>, saved: Option<SavedRole>) -> Self {
        // Version 0.8 has saved only the term.
        let saved = saved.unwrap_or(SavedRole { term: term.unwrap_or(0), ..SavedRole::default() });
        Self { term, saved, ..Self::default() }
    }

    /// Makes a primary wait for its standbys, and for an inspection of its data. Anything may have happened while the
    /// machine was off, and its disk may be an old snapshot.
    pub fn handle_boot(&mut self) {
        self.saved.is_waiting = self.term.is_some();
        if self.term.is_some() && self.saved.data_check == DataCheck::Intact {
            self.saved.data_check = DataCheck::Pending;
        }
    }

    pub fn handle_inspection(&mut self, result: DataCheck) {
        if self.term.is_some() {
            self.saved.data_check = result;
        }
    }

    /// Takes the result of a DNS lookup of the site. `answer` lists the servers that the name points to, and is empty if
    /// the lookup does not show them.
    pub fn handle_look_up(&mut self, now: Instant, me: &str, answer: &[&str], membership: &Membership) {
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

    /// Applies the configuration and the other servers' terms, and sets `stage`.
    pub fn update(&mut self, facts: &RoleFacts<'_>) {
        if self.promoting_until.is_some_and(|until| until <= facts.now) {
            self.promoting_until = None;
        }
        self.follow_file(facts);
        self.follow_terms(facts);

        let stage = if self.term.is_some() { self.lead(facts) } else { self.stand_by(facts) };
        if stage == Stage::Frozen && self.stage != Stage::Frozen {
            self.freezes += 1;
        }
        self.stage = stage;
    }

    /// Applies the primary that the configuration names. Only a change of `prefer` asks for a promotion. An outdated file,
    /// or the file of a new server, does not.
    fn follow_file(&mut self, &RoleFacts { me, named, .. }: &RoleFacts<'_>) {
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

        let writer = facts.writer().map(|writer| Position::read(writer, facts.app));
        if writer.is_some_and(|writer| writer.term > self.saved.term) {
            self.saved.successor = "".into();
        }
        // If this server's file has named it all along, the call comes from the old primary's tag.
        self.saved.is_called |=
            facts.named == facts.me && writer.is_some_and(|writer| writer.successor == facts.me);
        // If picored makes the copies, the promotion waits until its child has made the last one.
        if self.saved.is_called && facts.copying != Copying::Made {
            self.promote(facts.membership, facts.app, facts.unix_secs);
        }
    }

    /// Updates the state of a primary, and returns its stage.
    fn lead(&mut self, facts: &RoleFacts<'_>) -> Stage {
        self.saved.is_proven = false;
        self.saved.is_called = false;
        if facts.copying != Copying::Made {
            self.saved.data_check = DataCheck::Intact;
        }
        if facts.others().any(|other| self.is_behind(&other.name, Position::read(other, facts.app))) {
            return Stage::Behind;
        }
        if self.awaits_inspection(facts) {
            return Stage::Unheard;
        }
        if let Some(stage) = self.wait_for_standbys(facts) {
            return stage;
        }

        if self.term == Some(TERM_OF_NEW) {
            self.term = Some(FIRST_TERM);
            self.saved.term = FIRST_TERM;
        }
        // If the operator copies the data, no copy raises the serial. The primary then counts it up by time, and the
        // standbys repeat it, so that a restored primary is still found to be behind.
        let mut running = facts.others().filter(|other| other.state.is_running() && other.heard).peekable();
        let is_read_by_standbys = running.peek().is_some() && facts.copying != Copying::Made;
        if is_read_by_standbys && facts.can_save && self.next_tick <= facts.now {
            self.saved.serial = self.last_serial() + 1;
            self.next_tick = facts.now + TICK;
        }

        let is_promoting = |other: &Member| Position::read(other, facts.app).stage == Stage::Promoting;
        if running.any(is_promoting) { Stage::Frozen } else { Stage::Ready }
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
        // The first server of a new cluster has the live site.
        if self.term == Some(TERM_OF_NEW) && !facts.others().any(is_heard) {
            return Some(Stage::New);
        }

        let has_heard_all = facts.membership.is_joined()
            && facts.others().all(|other| is_heard(other) || !may_have_data(other, facts.app));
        let stage = if has_heard_all { None } else { self.wait.update(facts) };
        if stage.is_none() {
            self.saved.is_waiting = false;
            self.wait = StandbyWait::default();
        }
        stage
    }

    /// Updates the state of a standby, and returns its stage.
    fn stand_by(&mut self, facts: &RoleFacts<'_>) -> Stage {
        let saved = &mut self.saved;
        let writer = facts.writer();

        // If picored does not make the copies, a standby repeats the primary's term and serial.
        if facts.copying != Copying::Made
            && let Some(writer) = writer
            && let Some(term) = position::term_of(writer, facts.app).filter(|term| *term >= FIRST_TERM)
        {
            (saved.term, saved.serial) =
                (saved.term, saved.serial).max((term, Position::read(writer, facts.app).serial));
        }

        // This server is named, but has no term to show for its data, and no other server is the primary.
        let has_lost_state = saved.term == 0 && facts.named == facts.me && writer.is_none();
        if self.promoting_until.is_some() {
            Stage::Promoting
        } else if has_lost_state || (facts.copying == Copying::Made && saved.copied_at == 0) {
            Stage::NoData
        } else if saved.is_proven {
            Stage::Ready
        } else {
            Stage::Unproven
        }
    }

    /// Whether the standby has data that this primary has lost, or has never given it.
    fn is_behind(&self, standby: &str, position: Position<'_>) -> bool {
        if self.saved.data_check == DataCheck::Emptied
            && position.term >= FIRST_TERM
            && !position.stage.lacks_data()
        {
            return true;
        }
        let served = self.saved.served.iter().find(|(node, _)| **node == *standby);
        // A power cut may lose the last increment of the serial, so the standby may be ahead by one.
        let known = served.map_or(0, |(_, serial)| *serial).max(self.saved.serial + 1);
        self.term == Some(position.term) && position.serial > known
    }

    fn last_serial(&self) -> u64 {
        self.saved.served.iter().map(|(_, serial)| *serial).fold(self.saved.serial, u64::max)
    }

    /// Numbers a copy for a standby. Returns `None` unless this server is the primary, and has all of that standby's data.
    pub fn export(&mut self, standby: &Rc<str>, position: Position<'_>, unix_secs: u64) -> Option<u64> {
        let is_primary =
            matches!(self.stage, Stage::Ready | Stage::Frozen) && self.term >= Some(position.term);
        if !is_primary || self.is_behind(standby, position) {
            return None;
        }

        // `is_behind` lets a standby be ahead by one, so only a step of two shows a copy that the primary has forgotten.
        let serial = self.last_serial() + 2;
        self.saved.served.retain(|(node, _)| node != standby);
        self.saved.served.push((standby.clone(), serial));
        self.saved.copied_at = unix_secs;
        Some(serial)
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

    pub fn position(&self) -> Position<'_> {
        let SavedRole { term, serial, copied_at, ref successor, .. } = self.saved;
        let copied_at = if self.term.is_some() { 0 } else { copied_at };
        Position { term, serial, copied_at, stage: self.stage, successor }
    }

    /// Whether this server needs a DNS lookup to learn which server the site's name points to.
    pub fn needs_look_up(&self) -> bool {
        matches!(self.stage, Stage::Unheard | Stage::Trial)
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        self.promoting_until
    }
}

impl<'a> RoleFacts<'a> {
    fn others(&self) -> impl Iterator<Item = &'a Member> {
        self.membership.members().filter(|member| *member.name != *self.me)
    }

    /// Whether `other` has a higher term than `own_term`, or data from one. Between equal terms, the greater name wins.
    fn is_outranked_by(&self, other: &Member, own_term: u64) -> bool {
        match position::term_of(other, self.app) {
            Some(term) => (term, &*other.name) > (own_term, self.me),
            None => Position::read(other, self.app).term > own_term,
        }
    }

    /// The primary, unless that is this server. This server's own tags may be one pass out of date.
    fn writer(&self) -> Option<&'a Member> {
        position::writer(self.membership, self.app).filter(|writer| *writer.name != *self.me)
    }
}

fn is_heard(member: &Member) -> bool {
    member.heard && member.knowledge() == Knowledge::Current
}

fn may_have_data(member: &Member, app: &str) -> bool {
    member.state != State::Left
        && (member.tags().has(Name::App(app)) || member.knowledge() != Knowledge::Current)
}
