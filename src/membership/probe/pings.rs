//! Handles the pings, acks and nacks that arrive by UDP.
//!
//! A ping is answered with an *ack*. A *nack* comes from a member that we have asked to ping another one, and says that it
//! got no ack. Several parts of this node send pings, and all take their sequence numbers (`seq`) from one counter. So the
//! number shows to which part an ack or a nack belongs.

use core::net::SocketAddr;
use std::rc::Rc;

use crate::membership::Membership;
use crate::membership::link::ProbeReply;
use crate::membership::transmit::Outgoing;
use crate::membership::wire_addr::WireAddr;
use crate::time::Instant;
use crate::wire::{Ack, Ping, Source};

impl Membership {
    /// Answers a ping, even from an unknown node.
    pub(in crate::membership) fn handle_ping(&mut self, now: Instant, from: SocketAddr, ping: &Ping<'_>) {
        // A ping shows that the cluster knows this server by its name, and can reach it at its address.
        self.own_name.pinged(now, ping, &self.config.node);
        self.note_ping(from, ping);
        if ping.node.is_empty() || *ping.node == *self.config.node {
            let to = self.reply_address(from, &ping.source);
            let asker = self.pinger(to, ping.source.node);
            self.send(to, Outgoing::Ack { seq: ping.seq, asker });
            // If this node knows no other member, it fetches the sender's member list.
            self.sync_if_pinged_alone(now, from, ping);
        }
    }

    /// Matches an ack with its ping by sequence number alone, as memberlist does. Late acks are ignored.
    pub(in crate::membership) fn handle_ack(&mut self, now: Instant, ack: Ack<'_>) {
        self.prober.contact.handle_answer(now, self.config.timing.probe_interval);
        let seq = ack.seq;
        if let Some(probe) = self.prober.probe.take_if(|probe| probe.is_answered_by(seq)) {
            return self.probe_answered(now, probe, ack);
        }
        if self.operator_ping_answered(now, seq) {
            return;
        }
        // A *watch* pings a suspect every second for the deadtime rule.
        for watch in &mut self.watches {
            if watch.handle_ack(seq) {
                return;
            }
        }

        if let Some(at) = self.prober.relays.iter().position(|relay| relay.seq == seq) {
            // We have sent this ping for another member.
            self.relayed_ping_answered(at);
        } else if let Some(at) = self.enquiries.iter().position(|enquiry| enquiry.seq == seq) {
            // An *enquiry* is an extra ping that settles a doubt, such as whether a failed member is back.
            self.enquiry_answered(now, at);
        } else if let Some(missed) = self.prober.missed.take_if(|missed| missed.seq == seq) {
            // The last probe's direct ping was slow, but UDP is not blocked.
            self.note_reply(&missed.node, ProbeReply::Direct);
        }
    }

    /// Gives a nack to the probe, the watch or the operator's ping that it belongs to.
    pub(in crate::membership) fn handle_nack(&mut self, now: Instant, seq: u32) {
        self.prober.contact.handle_answer(now, self.config.timing.probe_interval);
        if let Some(probe) = &mut self.prober.probe
            && probe.handle_nack(seq, now + self.config.timing.probe_timeout)
        {
            return;
        }
        for watch in &mut self.watches {
            watch.handle_nack(now, seq);
        }
        self.operator_ping_nacked(seq);
    }

    /// Where the reply to a ping goes. The ping may state its sender's name and address in `source`. That address is
    /// used only if the member of that name really has it. Otherwise the reply goes to `from`, where the packet came
    /// from. So a sender cannot direct our replies at a third party.
    pub(super) fn reply_address(&self, from: SocketAddr, source: &Source<'_>) -> SocketAddr {
        if source.port != 0
            && let Some(named) = WireAddr::parse(source.addr, source.port)
            && let Some(member) = self.table.get(source.node)
            && member.addr == named.socket()
        {
            return member.addr;
        }
        from
    }

    /// The member that has sent a ping. It is found by the name `node`, or by `addr` if the ping does not name its
    /// sender.
    fn pinger(&self, addr: SocketAddr, node: &str) -> Option<Rc<str>> {
        if node.is_empty() {
            return self.name_at(addr);
        }
        self.table.get(node).map(|member| member.name.clone())
    }

    /// The name of the member at `addr`.
    pub(super) fn name_at(&self, addr: SocketAddr) -> Option<Rc<str>> {
        self.members().find(|member| member.addr == addr).map(|member| member.name.clone())
    }
}
