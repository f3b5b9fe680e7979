//! Answers Serf's *queries*: questions that a Serf agent gossips to the cluster, and that each member answers directly
//! by UDP.
//!
//! picored acknowledges every query that asks for it. It answers only Serf's own queries, about the encryption keys
//! (`keys.rs`) and about two agents that have the same name.

use core::net::SocketAddr;

use crate::limits;
use crate::membership::transmit::Outgoing;
use crate::membership::wire_addr::WireAddr;
use crate::membership::{KeyChange, Member, Membership, Refusal, State};
use crate::wire::serf::query::{Query, QueryResponse, Record, Status};

/// Where an answer goes, and to which query.
#[derive(Clone, Copy, Debug)]
pub(super) struct Asker {
    to: SocketAddr,
    /// The query's Lamport time. Together with the id, it identifies the query.
    ltime: u64,
    id: u32,
}

impl Membership {
    /// Acknowledges a query if it asks for that, and answers it if it is one of Serf's own.
    pub(super) fn answer_query(&mut self, query: &Query<'_>) {
        let Some(to) = self.peer_addr(query.addr, query.port) else { return };
        let asker = Asker { to, ltime: query.ltime, id: query.id };
        if query.wants_ack() {
            // `true`: this is only an acknowledgement, so it has no payload.
            self.send_response(asker, true, &[]);
        }

        match query.name {
            "_serf_install-key" => self.handle_key_query(asker, query, KeyChange::Install),
            "_serf_use-key" => self.handle_key_query(asker, query, KeyChange::Use),
            "_serf_remove-key" => self.handle_key_query(asker, query, KeyChange::Remove),
            "_serf_list-keys" => self.list_keys(asker),
            "_serf_conflict" => self.answer_conflict(asker, query.payload),
            // `_serf_ping` and the application's queries get only the acknowledgement.
            _ => {}
        }
    }

    /// Parses an address, and returns it if it belongs to another member. Otherwise one packet could make all nodes
    /// send to any address.
    pub(super) fn peer_addr(&self, addr: &[u8], port: u16) -> Option<SocketAddr> {
        let to = WireAddr::parse(addr, port)?.socket();
        let is_members = self.table.members().iter().any(|m| m.addr == to && m.name != self.config.node);
        if is_members { Some(to) } else { None }
    }

    /// Tells a Serf agent which address has the disputed `name` in our member list. The agent goes by the majority of
    /// such answers. This node gives none if the name is its own.
    fn answer_conflict(&mut self, asker: Asker, name: &[u8]) {
        let Ok(name) = core::str::from_utf8(name) else { return };
        let Some(member) = self.table.get(name).filter(|member| member.name != self.config.node) else {
            return;
        };

        let status = match member.state {
            State::Alive | State::Suspect => Status::Alive,
            State::Left => Status::Left,
            State::Dead => Status::Failed,
        };
        let addr = member.wire_addr();
        let Member { name, meta, vsn, .. } = member;
        let record = Record { name, addr: addr.bytes(), port: addr.port, meta, status, vsn: *vsn };
        let response = record.conflict_response();
        self.respond(asker, &response);
    }

    /// Sends the answer to a query.
    pub(super) fn respond(&mut self, asker: Asker, payload: &[u8]) {
        self.send_response(asker, false, payload);
    }

    /// Sends an answer, or with `ack` an acknowledgement.
    fn send_response(&mut self, asker: Asker, ack: bool, payload: &[u8]) {
        let Asker { to, ltime, id } = asker;
        let mut out = Vec::new();
        QueryResponse { ltime, id, from: &self.config.node, ack, payload }.encode(&mut out);
        if self.counters.check(out.len() <= limits::QUERY_RESPONSE_MAX, Refusal::Answer) {
            self.send(to, Outgoing::User { payload: out.into() });
        }
    }
}
