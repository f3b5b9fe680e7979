//! The DNS client, which looks a name up at its zone's own name servers.
//!
//! A *kind* is a record type, such as A or AAAA. A [`Managed`] is a name that a handler updates, together with that
//! handler's settings. One of them is `DNS_SERVER`, the name server to which the handler sends its updates.
//!
//! Three methods in `zones.rs` choose the servers to ask. `public_servers_of` gives those in the zone's NS records.
//! `servers_of` gives `DNS_SERVER` if it is set, and otherwise the public ones. `visitors_servers_of` gives the public
//! ones, and `DNS_SERVER` only if it finds none.

use core::net::SocketAddr;
use core::time::Duration;
use std::time::Instant;

use domain::base::Rtype;

use super::answer::{NameAnswer, NameServer};
use super::managed::{Kinds, Managed};
use super::message::Reply;
use super::resolvers;
use super::transport::Transport;
use crate::collections::sorted_map::SortedMap;

/// The timeout for each try at a zone's own server.
const TIMEOUT: Duration = Duration::from_secs(1);
/// How many CNAMEs are followed.
const ALIASES_MAX: usize = 4;

/// The DNS client. It remembers where the name servers are and which of them do not answer, but never a managed name's
/// records.
pub struct DnsClient {
    pub(super) transport: Transport,
    /// This machine's resolvers, which are asked where the name servers are.
    pub(super) resolvers: Vec<SocketAddr>,
    /// A cache of the replies about name servers. The key consists of the server that was asked, the name and the type.
    pub(super) replies: SortedMap<String, Reply>,
    /// A cache of the addresses that the C library has found. The key consists of the host name and the port.
    pub(super) resolved: SortedMap<String, Vec<SocketAddr>>,
    /// The time after which no further question is sent.
    deadline: Option<Instant>,
    /// The longest timeout for one try, so that one dead server does not use up all the time.
    pub(super) timeout_max: Duration,
}

/// Chooses the servers to ask about a name.
type FindServers = fn(&mut DnsClient, &Managed<'_>) -> Vec<NameServer>;

impl Default for DnsClient {
    fn default() -> Self {
        Self {
            transport: Transport::default(),
            resolvers: resolvers::all(),
            replies: SortedMap::default(),
            resolved: SortedMap::default(),
            deadline: None,
            timeout_max: Duration::MAX,
        }
    }
}

impl DnsClient {
    /// A client that sends no further question once `time` has passed. One try may take an eighth of that time.
    pub fn for_time(time: Duration) -> Self {
        Self { deadline: Some(Instant::now() + time), timeout_max: time / 8, ..Self::default() }
    }

    /// A client that sends no further question after `deadline`, with the usual timeout for each try.
    pub(super) fn until(deadline: Instant) -> Self {
        Self { deadline: Some(deadline), ..Self::default() }
    }

    /// Extends the deadline by `time`. The timeout for each try stays the same.
    pub fn with_more_time(self, time: Duration) -> Self {
        Self { deadline: self.deadline.map(|deadline| deadline + time), ..self }
    }

    pub fn has_time(&self) -> bool {
        self.deadline.is_none_or(|deadline| Instant::now() < deadline)
    }

    /// Looks up the name's addresses, and follows CNAMEs. Returns `None` if no server answers with authority.
    pub fn look_up(&mut self, name: &Managed<'_>) -> Option<NameAnswer> {
        self.look_up_at(name, Self::servers_of)
    }

    /// The target of the name's CNAME, as visitors see it.
    pub fn alias_of(&mut self, name: &Managed<'_>) -> Option<String> {
        let target = self.own_records(name, Self::visitors_servers_of)?.alias?;
        // `renamed` puts the target into lower case, and removes its final dot.
        Some(name.renamed(&target).name)
    }

    /// What the zone's public name servers have for this name, without following a CNAME. `None` unless each type has
    /// got an answer.
    pub fn public_records(&mut self, name: &str, kinds: Kinds) -> Option<NameAnswer> {
        let mut answer = NameAnswer { asked: self.public_servers_of(name), ..NameAnswer::default() };
        let is_whole = kinds.numbers().all(|kind| self.add_records(&mut answer, name, kind));
        is_whole.then_some(answer)
    }

    /// Like [`Self::look_up`], at the name servers that `servers` chooses.
    pub(super) fn look_up_at(&mut self, name: &Managed<'_>, servers: FindServers) -> Option<NameAnswer> {
        let mut answer = self.own_records(name, servers)?;
        let mut alias = None;
        for _ in 0..ALIASES_MAX {
            let Some(target) = answer.alias.as_ref().map(|target| name.renamed(target)) else { break };
            answer = self.own_records(&target, servers)?;
            alias = Some(target.name);
        }
        Some(NameAnswer { alias, is_proxied: answer.looks_proxied(name), ..answer })
    }

    /// Looks up the name's records, without following a CNAME.
    fn own_records(&mut self, name: &Managed<'_>, servers: FindServers) -> Option<NameAnswer> {
        let mut answer = NameAnswer { asked: servers(self, name), ..NameAnswer::default() };
        for kind in name.kinds().numbers() {
            let is_answered = self.add_records(&mut answer, &name.name, kind);
            answer.is_partial |= !is_answered;
        }

        if answer.answered.is_empty() { None } else { Some(answer) }
    }

    /// Asks for one type of record, and adds the replies to `answer`. Returns whether a server has answered with
    /// authority.
    fn add_records(&mut self, answer: &mut NameAnswer, name: &str, kind: Rtype) -> bool {
        let before = answer.answered.len();
        for (server, reply) in self.ask(&answer.asked, name, kind) {
            if reply.is_authoritative {
                answer.add(server, &reply.records);
                answer.answered.push(server);
            }
        }
        answer.answered.len() > before
    }

    /// Sends one question to the servers, unless the time is up. Returns each reply with its sender.
    pub(super) fn ask(
        &mut self,
        servers: &[NameServer],
        name: &str,
        kind: Rtype,
    ) -> Vec<(SocketAddr, Reply)> {
        if !self.has_time() {
            return Vec::new();
        }
        let addrs: Vec<_> = servers.iter().map(|server| server.addr).collect();
        self.transport.ask(&addrs, name, kind, TIMEOUT.min(self.timeout_max))
    }
}
