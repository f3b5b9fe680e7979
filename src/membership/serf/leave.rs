//! Leaves the cluster gracefully, so that the other members do not take this node for failed.
//!
//! The node first gossips Serf's *leave intent*, which announces that it goes on purpose. It then gossips memberlist's dead
//! message about itself, and answers pings for one more second. A node without running peers skips the waiting.

use core::time::Duration;

use crate::membership::intent::Intent;
use crate::membership::{Event, Membership, State};
use crate::time::Instant;
use crate::wire::serf::SerfMessage;

/// The minimum time between the leave intent and the dead message. memberlist handles the newest of its received
/// messages first. Without this lead, a peer could therefore handle the dead message before the intent.
const INTENT_LEAD: Duration = Duration::from_millis(300);
/// The time limit for gossiping the intent, and again for the dead message (Serf: `BroadcastTimeout`).
const STEP_MAX: Duration = Duration::from_secs(5);
/// How long pings are still answered after the dead message (Serf: `LeavePropagateDelay`).
const LINGER: Duration = Duration::from_secs(1);
/// How often a step of leaving checks whether its message has been sent.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How many members also get the leave intent by TCP, which is reliable.
const LEAVE_STREAMS: usize = 3;

/// How far leaving has come.
#[derive(Clone, Copy)]
pub(in crate::membership) struct Leave {
    step: LeaveStep,
    /// When the gossip of the latest message, the intent or the dead message, began.
    since: Instant,
    /// When to check the step. `None` once the last one is complete.
    pub next_at: Option<Instant>,
}

#[derive(Clone, Copy)]
enum LeaveStep {
    /// Serf's leave intent is being gossiped.
    Intent,
    /// memberlist's dead message is being gossiped.
    Dead,
    /// Both are sent, but pings are still answered.
    Linger,
}

impl Leave {
    fn begin(now: Instant, step: LeaveStep) -> Self {
        Self { step, since: now, next_at: Some(now + POLL_INTERVAL) }
    }
}

impl Membership {
    /// Starts to leave the cluster. Ends with [`Event::LeaveDone`].
    pub fn leave(&mut self, now: Instant) {
        self.begin_input(now);
        if self.leaving.is_none() {
            if self.serf.active && self.has_running_peers() {
                self.announce_leave(now);
            } else {
                self.announce_dead(now);
            }
        }
        self.finish_input(now);
    }

    /// The first step: gossips the leave intent, and also sends it to a few members by TCP.
    fn announce_leave(&mut self, now: Instant) {
        self.leaving = Some(Leave::begin(now, LeaveStep::Intent));
        let me = self.config.node.clone();
        // Serf orders intents by a counter, the Lamport time. Take its next value, and advance the clock past it.
        let ltime = self.serf.clock;
        self.serf.witness(ltime);
        self.me_mut().set_intent(Intent { ltime, is_leave: true });
        let payload = self.serf.broadcast(&me, &SerfMessage::Leave { ltime, node: &me, prune: false });

        let picked =
            self.table.pick(&mut self.rng, LEAVE_STREAMS, &|m| m.state == State::Alive && m.name != me);
        let addrs: Vec<_> = picked.iter().map(|m| m.addr).collect();
        for to in addrs {
            self.send_user(now, to, &payload);
        }
    }

    /// The second step: gossips the dead message about this node.
    fn announce_dead(&mut self, now: Instant) {
        self.leaving = Some(Leave::begin(now, LeaveStep::Dead));
        self.declare_dead(now, &self.config.node.clone());
    }

    /// Moves on to the next step of leaving if the current one is complete.
    pub(in crate::membership) fn leave_when_due(&mut self, now: Instant) {
        let Some(mut leave) = self.leaving else { return };
        if leave.next_at.is_none_or(|at| now < at) {
            return;
        }

        let has_peers = self.has_running_peers();
        let may_wait = has_peers && now.since(leave.since) < STEP_MAX;
        let me = &self.config.node;
        match leave.step {
            // The message is still in the gossip queue.
            LeaveStep::Intent if may_wait && self.serf.broadcasts.has(me) => {
                leave.next_at = Some(now + POLL_INTERVAL)
            }
            LeaveStep::Dead if may_wait && self.outbox.broadcasts.has(me) => {
                leave.next_at = Some(now + POLL_INTERVAL)
            }

            // The intent has been sent, but the dead message must not follow too soon.
            LeaveStep::Intent if has_peers && now.since(leave.since) < INTENT_LEAD => {
                leave.next_at = Some(leave.since + INTENT_LEAD);
            }
            // The step is complete.
            LeaveStep::Intent => return self.announce_dead(now),
            LeaveStep::Dead => {
                leave.step = LeaveStep::Linger;
                leave.next_at = Some(if has_peers { now + LINGER } else { now });
            }
            LeaveStep::Linger => {
                self.events.push_back(Event::LeaveDone);
                leave.next_at = None;
            }
        }
        self.leaving = Some(leave);
    }
}
