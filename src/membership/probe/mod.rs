//! Failure detection, as the gossip protocol SWIM and its extension Lifeguard define it. This file starts the probes
//! and chooses their members.
//!
//! A *round* begins once in each probe interval, and *probes* one member: it pings the member, and suspects it if no answer
//! comes. The members take turns in a random order.
//!
//! - `steps`, `running`: the steps of one probe, and its state
//! - `pings`: answers the pings of others, and finds the ping to which an answer belongs
//! - `relay`: pings that one member sends for another
//! - `evidence`: what the probes show about this node itself
//! - `contact`: whether answers have arrived without a break

mod contact;
mod evidence;
mod pings;
mod relay;
mod running;
mod steps;

use core::time::Duration;

use super::awareness::Awareness;
use super::link::ProbeReply;
use super::{Membership, State};
use crate::rng::Rng;
use crate::time::Instant;
use contact::Contact;
pub use evidence::Evidence;
use relay::RelayedPing;
pub(super) use relay::{PickedRelay, sends_nacks};
use running::{Missed, RunningProbe};

/// The cluster size from which every second probe goes to this node's *successor*, the alive member that follows it in
/// the order of names.
const SUCCESSOR_FROM: usize = 48;
/// How early a round may start, as a divisor of the probe interval: 10 means a tenth of it.
pub(super) const EARLY: u32 = 10;

/// The state of the failure detector.
#[derive(Default)]
pub(super) struct Prober {
    /// This node's health score. The worse it is, the longer a probe waits for its answer.
    pub awareness: Awareness,
    contact: Contact,
    pub next_round: Instant,
    /// Rounds begun since the start.
    pub rounds: u64,
    /// The probe that is under way.
    pub probe: Option<RunningProbe>,
    /// The last probe, if its direct ping is still unanswered although the member was reached in another way.
    pub missed: Option<Missed>,
    /// The last probe did not follow the random order, so the next one must.
    probed_out_of_order: bool,
    /// The pings that this node has sent for other members.
    pub relays: Vec<RelayedPing>,
    /// The sequence number of the last ping of any kind.
    seq: u32,
}

impl Prober {
    pub fn new(now: Instant, interval: Duration, rng: &mut Rng) -> Self {
        // The source of an ack is not checked, so sequence numbers must be hard to guess.
        let seq = rng.next_u64() as u32;
        Self { next_round: now + rng.duration_below(interval), seq, ..Self::default() }
    }

    pub fn deadlines(&self) -> impl Iterator<Item = Instant> {
        let of_probe = self.probe.iter().flat_map(RunningProbe::deadlines);
        let of_relays = self.relays.iter().map(|relay| relay.deadline);
        of_relays.chain(of_probe).chain([self.next_round])
    }

    pub fn next_seq(&mut self) -> u32 {
        self.seq = self.seq.wrapping_add(1);
        self.seq
    }

    /// Drops the outstanding pings. This process was not running for a while, so a missing answer proves nothing.
    pub fn handle_pause(&mut self) {
        self.probe = None;
        self.relays.clear();
        // The pause also worsens this node's health score by one.
        self.awareness.apply(1);
    }
}

impl Membership {
    /// Whether this node's pings have been answered without a break for the last minute.
    pub fn has_steady_contact(&self, now: Instant) -> bool {
        self.prober.contact.is_steady(now, self.config.timing.probe_interval)
    }

    /// Advances the running probe, and starts the next round if it is due.
    pub(super) fn probe_when_due(&mut self, now: Instant) {
        self.advance_probe(now);
        if self.prober.next_round <= now {
            self.start_round(now);
        }
    }

    /// Starts the next round now if it is almost due. A packet has already woken the process, so this saves a
    /// wake-up. Rounds are therefore 0.9 to 1 interval apart, and the rounds of a cluster tend to align.
    pub(super) fn probe_early(&mut self, now: Instant) {
        let slack = self.config.timing.probe_interval / EARLY;
        let soon = self.prober.next_round <= now + slack;
        if soon && self.prober.probe.is_none() {
            self.start_round(now);
        }
    }

    fn start_round(&mut self, now: Instant) {
        self.prober.next_round = now + self.config.timing.probe_interval;
        self.prober.rounds += 1;

        // Other periodic work uses the same wake-up. It counts towards the end of an alarm about packet loss, tests
        // whether a failed member is back, and tests this node's own address if the peers could not reach it.
        self.count_calm_round();
        self.ping_failed_member(now);
        self.ping_lost_address(now);

        // The direct ack of the last probe has not come by now. Record that the member has answered only by a *detour*,
        // through another member or by TCP.
        if let Some(missed) = self.prober.missed.take() {
            self.note_reply(&missed.node, ProbeReply::Detour);
        }
        if self.prober.probe.is_none() {
            self.probe_next_member(now);
        }
    }

    /// Starts the probe of a preferred member if there is one, or else of the next in the random order.
    fn probe_next_member(&mut self, now: Instant) {
        let preferred = self.preferred_member();
        self.prober.probed_out_of_order = preferred.is_some();
        if let Some(index) = preferred {
            return self.start_probe(now, index);
        }

        let me = &self.config.node;
        let next = self.table.next_to_probe(&mut self.rng, |m| m.state.is_running() && m.name != *me);
        if let Some(index) = next.index {
            self.start_probe(now, index);
        }
        // Each time all members have had their probe, those that have been gone for long are removed from the table.
        if next.has_wrapped {
            self.forget_old(now);
        }
    }

    /// The index of a member to probe ahead of the random order. At most every second probe may do that.
    ///
    /// The first choice is a *challenged* member: another address claims its name, and it has missed a ping since. The
    /// second choice is this node's successor.
    fn preferred_member(&self) -> Option<usize> {
        if self.prober.probed_out_of_order {
            return None;
        }
        self.challenged().or_else(|| self.successor())
    }

    /// The index of this node's successor, or `None` in a small cluster.
    ///
    /// With the random order alone, one dead member in twenty is probed by no node for three rounds. If each node
    /// probes its successor in every second round, that takes at most two rounds, and no more packets are sent.
    fn successor(&self) -> Option<usize> {
        let members = self.table.members();
        if members.len() < SUCCESSOR_FROM {
            return None;
        }
        let own = members.partition_point(|member| member.name < self.config.node);
        (own + 1..members.len()).chain(0..own).find(|&at| members[at].state == State::Alive)
    }
}
