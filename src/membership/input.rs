//! Takes the driver's reports of packets, send errors and timeouts, and passes each to the part that it concerns.
//!
//! Every input to [`Membership`], here or in another file, begins with `begin_input` and ends with `finish_input`. The
//! first notices that the process was paused, and the second computes the next deadline.

use core::net::SocketAddr;
use core::time::Duration;
use std::rc::Rc;

use super::{Member, Membership, Refusal, SendError};
use crate::limits;
use crate::time::Instant;
use crate::wire::{Message, packet};

/// How long a node waits for a peer's table after a long pause. The wait must end, because TCP may be blocked.
const TABLE_WAIT_MAX: Duration = Duration::from_secs(30);

impl Membership {
    /// Handles a UDP datagram, which is decrypted in place.
    pub fn handle_packet(&mut self, now: Instant, from: SocketAddr, packet: &mut [u8]) {
        self.begin_input(now);
        self.counters.packets_in += 1;
        self.counters.bytes_in += packet.len() as u64;
        if self.is_allowed(from.ip()) {
            let envelope = Rc::clone(&self.envelope);
            let mut scratch = core::mem::take(&mut self.scratch);
            let result = packet::open(&envelope, packet, &mut scratch, &mut |message| match message {
                Ok(message) => self.handle_message(now, from, message),
                Err(error) => self.counters.count_bad(error),
            });
            if let Err(error) = result {
                self.counters.count_bad(error);
            }
            self.scratch = scratch;
        } else {
            self.counters.not_allowed += 1;
        }
        // The process is awake anyway, so a probe that is almost due starts now.
        self.probe_early(now);
        self.finish_input(now);
    }

    /// Passes one message of a packet to the part that handles its type.
    fn handle_message(&mut self, now: Instant, from: SocketAddr, message: Message<'_>) {
        if !self.check_limits(&message) {
            return;
        }
        match message {
            Message::Ping(ping) => self.handle_ping(now, from, &ping),
            Message::IndirectPing(request) => self.handle_indirect_ping(now, from, &request),
            Message::Ack(ack) => self.handle_ack(now, ack),
            Message::Nack { seq } => self.handle_nack(now, seq),
            Message::Suspect(claim) => self.handle_suspect(now, &claim),
            Message::Dead(claim) => self.handle_dead(now, &claim),
            Message::Alive(alive) => {
                // A member that has stopped answering may deny that with an alive message (a refutation). If the message
                // comes from an unknown address, it is put aside until the member answers a ping.
                let is_deferred = self.defer_refutation(now, &alive, from);
                if !is_deferred {
                    self.handle_alive(now, &alive, None);
                }
            }
            // User messages belong to the program on top of the gossip protocol. That is Serf, or else a program that
            // we do not know, whose messages we only forward.
            Message::User(payload) if self.serf.active => self.handle_user(now, payload),
            Message::User(payload) => self.pass_on_foreign(now, payload),
        }
    }

    /// Checks the values that we repeat in our own messages, which must fit a datagram. Counts a refusal if one is too
    /// large. All other values are checked where the message is applied. Returns false if the message must be dropped.
    fn check_limits(&mut self, message: &Message<'_>) -> bool {
        match message {
            Message::Suspect(claim) | Message::Dead(claim) => {
                self.counters.check(claim.from.len() <= limits::NAME_MAX, Refusal::Name)
                    && self.counters.check_incarnation(claim.incarnation)
            }
            Message::IndirectPing(request) => {
                self.counters.check(request.node.len() <= limits::NAME_MAX, Refusal::Name)
            }
            _ => true,
        }
    }

    /// Records that a datagram could not be sent. That counts against this machine, not against the recipient.
    pub fn handle_send_error(&mut self, now: Instant, to: SocketAddr, error: SendError) {
        self.begin_input(now);
        self.counters.send_errors += 1;
        // `false`: the datagram was not sent.
        self.note_sent(to, false);
        if let Some(probe) = &mut self.prober.probe {
            probe.note_send_error(to);
        }
        // An enquiry is an extra ping that settles a doubt about a member. One that was not sent proves nothing.
        self.enquiries.retain(|enquiry| enquiry.addr != to);
        self.operator_ping_not_sent(to, error);
        self.finish_input(now);
    }

    /// Does everything that is due at `now`.
    pub fn handle_timeout(&mut self, now: Instant) {
        self.begin_input(now);
        // Failure detection: pings that we sent for others, our extra pings, the regular probe, and the suspects.
        self.expire_relays(now);
        self.expire_enquiries(now);
        self.probe_when_due(now);
        self.expire_suspicions(now);
        // Spreading news: gossip by UDP, the regular exchange of member lists by TCP, and tags that are too long for
        // gossip.
        if self.outbox.next_gossip.is_some_and(|at| at <= now) {
            self.outbox.next_gossip = None;
            self.gossip(now);
        }
        self.sync.outdated_until.take_if(|until| *until <= now);
        if self.sync.next_at <= now {
            self.periodic_push_pull(now);
        }
        self.request_long_tags(now);
        // Joins, TCP connections, the operator's commands, and leaving the cluster.
        self.join_when_due(now);
        self.expire_streams(now);
        self.expire_operator_pings(now);
        self.expire_operator_joins(now);
        self.leave_when_due(now);
        self.finish_input(now);
    }

    /// Runs before every input, and detects that the process was suspended or starved past its deadline. Suspects
    /// get the lost time back, and outstanding pings are dropped.
    pub(super) fn begin_input(&mut self, now: Instant) {
        let last_input = core::mem::replace(&mut self.last_input, now);
        let Some(deadline) = self.deadline.take() else { return };
        // Count a pause only once, even if several inputs follow it.
        let gap = now.since(deadline.max(last_input));
        if gap <= limits::LATE {
            return;
        }
        self.table.update_active(&mut |member| {
            if let Some(suspicion) = &mut member.suspicion {
                suspicion.postpone(gap);
            }
        });
        self.prober.handle_pause();
        self.enquiries.clear();
        // The *watches* are the deadtime rule's pings of suspects.
        self.watches.clear();

        if gap > super::SILENCE_LONG {
            self.sync.outdated_until = Some(now + TABLE_WAIT_MAX);
        }
    }

    /// Runs after every input. Does the work that the input has made necessary, and computes the next deadline.
    pub(super) fn finish_input(&mut self, now: Instant) {
        if self.joins.needs_review {
            self.joins.needs_review = false;
            self.review_joins(now);
        }
        self.report_operator_pings();
        self.table.review_active(now, self.config.timing.gossip_to_the_dead);
        // Schedule the next gossip, if there is any news.
        self.arm_gossip(now);
        self.deadline = self.earliest_deadline();
    }

    /// The earliest time at which any part has something to do.
    pub(super) fn earliest_deadline(&self) -> Option<Instant> {
        self.table
            .active()
            .filter_map(Member::deadline)
            .chain(self.prober.deadlines())
            .chain(self.enquiries.iter().map(|enquiry| enquiry.deadline))
            // A leaving node starts no joins, so an overdue attempt must not keep waking it.
            .chain(self.joins.deadlines().filter(|_| self.leaving.is_none()))
            .chain(self.streams.deadlines())
            .chain(self.operator.deadlines())
            .chain(self.outbox.next_gossip)
            .chain([self.sync.next_at])
            .chain(self.leaving.and_then(|leave| leave.next_at))
            .min()
    }
}
