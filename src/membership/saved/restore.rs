//! Fills the member table from the state file when the daemon starts.
//!
//! The file may be old. So a member that was running counts as alive, but is *unheard* until it answers or a peer reports
//! it alive. A *tombstone* remembers for a day that a member was removed from the table, so that stale gossip about it is
//! ignored. An *incarnation* is the counter that orders the messages about one member.

use core::time::Duration;

use super::{Forgotten, Saved, SavedMember, SavedState};
use crate::limits;
use crate::membership::inbound::Inbound;
use crate::membership::member::MemberSource;
use crate::membership::retention::{TOMBSTONE_TIME, Tombstone};
use crate::membership::wire_addr::WireAddr;
use crate::membership::{Absences, Event, Member, Membership, State};
use crate::time::{Date, Instant};
use crate::wire::{Alive, base64};

impl Membership {
    /// Restores the saved state; call it right after [`Membership::new`]. The members that were running are contacted.
    /// Entries that are invalid, or that the configuration now refuses, are skipped.
    pub fn restore(&mut self, now: Instant, date: Date, saved: Saved) {
        self.begin_input(now);
        if saved.incarnation > 0 && self.counters.check_incarnation(saved.incarnation) {
            // Peers may still have the saved incarnation, and accept our alive message only with a higher one.
            self.me_mut().incarnation = saved.incarnation.saturating_add(1);
            self.broadcast_own_alive();
        }
        // The peers could not reach the last process at this address, so this process doubts the address too.
        if saved.lost_address == Some(self.config.advertise) {
            self.inbound = Inbound::lost();
        }
        self.file = RestoredFile::new(now, date, saved.at);
        self.restore_tombstones(now, date, saved.forgotten);
        self.restore_members(now, date, saved.members);

        // Contact the members that were running, in random order, at the next timeout.
        self.rng.shuffle(&mut self.joins.restored);
        self.joins.rejoin_at = Some(now);
        self.joins.needs_review = true;
        self.finish_input(now);
    }

    fn restore_tombstones(&mut self, now: Instant, date: Date, forgotten: Vec<Forgotten>) {
        for Forgotten { name, addr, incarnation, until } in forgotten.into_iter().take(limits::TOMBSTONES_MAX)
        {
            // Cap the time, in case the clock was set back.
            let time_left = date.left(until).min(TOMBSTONE_TIME);
            if !time_left.is_zero() {
                self.retention.add_tombstone(now, Tombstone::new(&name, addr, incarnation, now + time_left));
            }
        }
    }

    /// Adds as many of the saved members as fit the table, and reports if some do not.
    fn restore_members(&mut self, now: Instant, date: Date, members: Vec<SavedMember>) {
        // This node takes one place in the table.
        let room = limits::MEMBERS_MAX - 1;
        if let Some(first_refused) = members.get(room) {
            let more = members.len() - limits::MEMBERS_MAX;
            self.refuse_member(&format!("{} (and {more} more of the state file)", first_refused.name));
        }
        for member in members.into_iter().take(room) {
            self.restore_member(now, date, &member);
        }
    }

    /// Adds one saved member. It is validated like an alive message from gossip, whose `meta` are the encoded tags.
    fn restore_member(&mut self, now: Instant, date: Date, saved: &SavedMember) {
        let Some(meta) = base64::decode(&saved.tags) else { return };
        let addr = WireAddr::new(saved.addr, saved.mapped);
        let alive = Alive {
            node: &saved.name,
            addr: addr.bytes(),
            port: addr.port,
            incarnation: saved.incarnation,
            meta: &meta,
            vsn: &saved.vsn,
        };
        let Some(mut member) = self.unheard_member(now, &alive) else { return };

        member.set_tags(now, &meta, &saved.long_tags.as_deref().and_then(base64::decode).unwrap_or_default());
        member.state = match saved.state {
            SavedState::Alive => State::Alive,
            SavedState::Failed => State::Dead,
            SavedState::Left => State::Left,
        };
        member.since = date.past(saved.since);
        member.absences = absences_of(saved, date);
        member.said_goodbye = saved.said_goodbye;
        member.source = source_of(saved);

        // An address that is in the setting `join` is contacted anyway.
        if member.state == State::Alive && !self.joins.has_target_at(member.addr) {
            self.joins.restored.push(member.addr);
        }
        self.table.insert(member, &mut self.rng);
    }

    /// Builds a member from second-hand data, which is the state file or a peer's member list. Its source is set to a
    /// peer, which the caller may change. Returns `None` if it is invalid or already known.
    pub(in crate::membership) fn unheard_member(
        &mut self,
        now: Instant,
        alive: &Alive<'_>,
    ) -> Option<Member> {
        if alive.incarnation == 0 || self.table.get(alive.node).is_some() {
            return None;
        }
        let addr = self.check_alive(now, alive, None)?;

        let mut member = Member::new(alive.node, addr.socket(), now);
        member.mapped = addr.is_mapped();
        member.incarnation = alive.incarnation;
        member.meta_incarnation = alive.incarnation;
        member.heard = false;
        member.source = MemberSource::Peer;
        // `false`: there are no earlier tags from the same process.
        member.set_meta(now, alive.meta, false);
        member.vsn = alive.vsn.try_into().unwrap_or_default();
        Some(member)
    }

    /// Confirms that a member from the state file is running.
    pub(in crate::membership) fn note_heard(&mut self, node: &str) {
        let Some(member) = self.table.get_mut(node) else { return };
        if member.heard || !member.state.is_running() {
            return;
        }
        member.heard = true;
        member.source = MemberSource::Own;
        self.joins.needs_review = true;
        self.events.push_back(Event::Joined { node: node.into(), returned: false });
    }

    /// Whether `member` is known only from the state file, where it was running, and has since been declared failed.
    /// The file must also be recent enough that we may tell our peers about that member.
    pub(in crate::membership) fn is_recent_failure_from_file(&self, now: Instant, member: &Member) -> bool {
        member.source == MemberSource::File
            && member.state == State::Dead
            && self.file.is_some_and(|file| now < file.counts_until)
    }
}

fn absences_of(saved: &SavedMember, date: Date) -> Absences {
    let (paused, recovered, flaps) = saved.absences.unwrap_or_default();
    Absences {
        returned: saved.returned.map(|at| date.past(at)),
        paused: paused.map(|at| date.past(at)),
        recovered: recovered.map(|at| date.past(at)),
        flaps,
    }
}

/// Where this node's knowledge of a saved member comes from. `of_file` means an earlier state file, and `hearsay` that
/// this node has not seen the failure or departure itself.
fn source_of(saved: &SavedMember) -> MemberSource {
    if saved.of_file {
        return MemberSource::File;
    }
    if saved.hearsay {
        return MemberSource::Peer;
    }
    // A saved `alive` may be outdated, but a failure that we observed remains our own knowledge.
    if saved.state == SavedState::Alive { MemberSource::File } else { MemberSource::Own }
}

/// The age of the state file that this process started with.
#[derive(Clone, Copy, Debug)]
pub(in crate::membership) struct RestoredFile {
    /// The file's timestamp, [`Saved::at`].
    pub at: u64,
    /// Until when we may tell our peers about the file's members. That is a day after the file's timestamp. If the
    /// peers have removed such a member since the file was written, their tombstone for it lasts beyond this time. So
    /// our report cannot bring the member back.
    counts_until: Instant,
}

impl RestoredFile {
    /// Returns `None` if the timestamp is missing, in the future, or older than a tombstone lasts.
    fn new(now: Instant, date: Date, at: u64) -> Option<Self> {
        if at == 0 {
            return None;
        }
        let age = date.unix(now).checked_sub(Duration::from_secs(at))?;
        Some(Self { at, counts_until: now + TOMBSTONE_TIME.checked_sub(age)? })
    }
}
