//! Pings chosen suspects every second, directly and through relays, for the deadtime rule in `safety`. These pings affect
//! neither the suspicion nor the health score.
//!
//! A relay is another member that is asked to ping the suspect. If it gets no ack either, it reports that with a nack. The
//! deadtime rule takes a server out of DNS early if the pings stay unanswered and enough relays send nacks.

use core::time::Duration;
use std::rc::Rc;

use super::Membership;
use super::member::State;
use super::probe::sends_nacks;
use super::transmit::Outgoing;
use crate::time::Instant;

/// The time between two rounds of pings.
const ROUND: Duration = Duration::from_secs(1);
/// The time after which a ping counts as unanswered. It covers a round trip between continents.
const ACK_TIME: Duration = Duration::from_millis(300);
/// The fewest relays of one round. The rule needs recent nacks from a majority, so a large cluster uses half its members.
const RELAYS_MIN: usize = 24;

/// What the pings have shown about one suspect. It is dropped when the member denies the suspicion, or this process
/// stalls.
#[derive(Clone, Debug)]
pub struct Watch {
    pub node: Rc<str>,
    /// When the watch began.
    pub since: Instant,
    /// When the first of the unanswered pings was sent.
    pub silent_since: Instant,
    /// The member has answered, so the pings have stopped.
    pub answered: bool,
    relays: Vec<WatchRelay>,
    /// When the last round of pings was sent.
    last_round: Instant,
    /// When the round before the last was sent.
    previous_round: Instant,
    /// When the watch next needs attention. That is first when the last round's pings count as unanswered, and after
    /// that when the next round is due.
    deadline: Instant,
    /// The sequence number of all direct pings. They share one, so that a late ack counts too.
    seq: u32,
}

/// A member that was asked to ping the suspect. Each relay has its own sequence number, which shows who sent a nack.
#[derive(Clone, Debug)]
struct WatchRelay {
    node: Rc<str>,
    seq: u32,
    nacked_at: Option<Instant>,
}

impl Watch {
    /// When the last ping was sent that counts as unanswered. The silence is proven only up to then. A ping counts once
    /// [`ACK_TIME`] has passed, and until then the round before it does.
    pub fn silent_until(&self, now: Instant) -> Instant {
        if now >= self.last_round + ACK_TIME { self.last_round } else { self.previous_round }
    }

    /// The relays that have reported since `since` that they get no answer either.
    pub fn nacks_since(&self, since: Instant) -> impl Iterator<Item = &str> {
        self.relays.iter().filter(move |relay| relay.nacked_at >= Some(since)).map(|relay| &*relay.node)
    }

    /// Returns whether the ack belongs to this watch.
    pub(super) fn handle_ack(&mut self, seq: u32) -> bool {
        let is_ours = self.seq == seq || self.relays.iter().any(|relay| relay.seq == seq);
        self.answered |= is_ours;
        is_ours
    }

    pub(super) fn handle_nack(&mut self, now: Instant, seq: u32) {
        for relay in self.relays.iter_mut().filter(|relay| relay.seq == seq) {
            relay.nacked_at = Some(now);
        }
    }
}

impl Membership {
    /// Replaces the watched members, and sends the pings that are due. Call it again at [`Membership::next_watch_round`].
    pub fn watch(&mut self, now: Instant, nodes: &[Rc<str>]) {
        if nodes.is_empty() {
            return self.watches.clear();
        }
        self.begin_input(now);
        let mut before = core::mem::take(&mut self.watches);
        for node in nodes {
            let kept = before.iter().position(|watch| watch.node == *node).map(|at| before.swap_remove(at));
            let is_new = kept.is_none();
            let mut watch = kept.unwrap_or_else(|| self.new_watch(now, node));
            if !watch.answered && (is_new || watch.last_round + ROUND <= now) {
                watch.previous_round = watch.last_round;
                watch.last_round = now;
                self.ping_watched(&mut watch);
            }
            let sent = watch.last_round;
            watch.deadline = sent + if now < sent + ACK_TIME { ACK_TIME } else { ROUND };
            self.watches.push(watch);
        }
        self.finish_input(now);
    }

    pub fn next_watch_round(&self) -> Option<Instant> {
        self.watches.iter().filter(|watch| !watch.answered).map(|watch| watch.deadline).min()
    }

    pub fn watches(&self) -> impl Iterator<Item = &Watch> {
        self.watches.iter()
    }

    pub fn watch_of(&self, node: &str) -> Option<&Watch> {
        self.watches.iter().find(|watch| *watch.node == *node)
    }

    /// Ends the pings, because the member has shown some sign of life.
    pub(super) fn end_watch(&mut self, node: &str) {
        for watch in self.watches.iter_mut().filter(|watch| *watch.node == *node) {
            watch.answered = true;
        }
    }

    fn new_watch(&mut self, now: Instant, node: &Rc<str>) -> Watch {
        // If the member has become suspect at this very moment, a probe has just failed, so the member has been silent
        // for one probe interval. If the watch begins later, nothing is known about the time before it.
        let follows_probe = self.table.get(node).is_some_and(|member| member.since == now);
        let silent_since = if follows_probe { now - self.config.timing.probe_interval } else { now };
        Watch {
            node: node.clone(),
            since: now,
            silent_since,
            answered: false,
            relays: Vec::new(),
            last_round: silent_since,
            previous_round: silent_since,
            deadline: now,
            seq: self.prober.next_seq(),
        }
    }

    /// Sends one round of pings: one directly to the suspect, and a request to each of some random relays.
    fn ping_watched(&mut self, Watch { node, seq, relays, .. }: &mut Watch) {
        let Some(member) = self.table.get(node) else { return };
        let (addr, target, suspect) = (member.addr, member.wire_addr(), Some(member.incarnation));
        self.send(addr, Outgoing::Ping { node: node.clone(), seq: *seq, suspect });
        // Pick the relays among the members that can send nacks.
        let me = &self.config.node;
        let count = (self.members().len() / 2).max(RELAYS_MIN);
        let picked = self
            .table
            .pick(&mut self.rng, count, &|m| m.state == State::Alive && m.name != *me && sends_nacks(m));
        for (name, to) in picked.iter().map(|relay| (relay.name.clone(), relay.addr)).collect::<Vec<_>>() {
            // A relay keeps its sequence number over all rounds.
            let known = relays.iter().find(|relay| relay.node == name).map(|relay| relay.seq);
            let seq = known.unwrap_or_else(|| self.prober.next_seq());
            if known.is_none() {
                relays.push(WatchRelay { node: name, seq, nacked_at: None });
            }
            self.send(to, Outgoing::IndirectPing { node: node.clone(), target, seq, nack: true });
        }
    }
}
