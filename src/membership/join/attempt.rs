//! One attempt to join a target.
//!
//! The attempt has the driver look the name up. It then runs a *push/pull*, an exchange of member lists over TCP, with each
//! of the addresses in turn. A parameter `index` is the target's position in the setting.

use core::net::{IpAddr, Ipv4Addr, SocketAddr};

use super::JoinError;
use super::target::{Join, JoinPhase, LeadsTo};
use crate::limits;
use crate::membership::sync::SyncCause;
use crate::membership::wire_addr::WireAddr;
use crate::membership::{Action, Config, Event, Membership, ResolveId, Target};
use crate::time::Instant;
use crate::wire::stream::{NodeState, PushPull, WireState};

impl Membership {
    /// Begins an attempt. An address is contacted directly, and a host name is looked up first.
    pub(super) fn start_attempt(&mut self, now: Instant, index: usize) {
        let targets = &mut self.joins.targets;
        targets[index].next_addr = 0;
        let Target::Name { host, .. } = &targets[index].target else {
            return self.join_next_address(now, index);
        };

        let lookups = targets.iter().filter(|join| matches!(join.phase, JoinPhase::Resolving(_))).count();
        if lookups >= limits::RESOLVES_MAX {
            return targets[index].postpone(now);
        }
        let id = self.streams.next_id();
        self.actions.push_back(Action::Resolve { id, host: host.clone() });
        targets[index].phase = JoinPhase::Resolving(id);
    }

    /// Takes the result of a lookup. If `addresses` is empty, `error` says why. If the name is this machine's own, the
    /// list also contains the marker [`super::THIS_MACHINE`].
    pub fn handle_resolved(&mut self, now: Instant, id: ResolveId, addresses: &[IpAddr], error: &str) {
        self.begin_input(now);
        match self.joins.targets.iter().position(|join| join.phase == JoinPhase::Resolving(id)) {
            Some(index) => {
                self.target_resolved(now, index, addresses, error);
                self.plan_attempts();
            }
            // No target waits for this lookup, so it may belong to a `picored join`.
            None => self.operator_join_resolved(now, id, addresses, error),
        }
        self.finish_input(now);
    }

    /// Stores the addresses that the lookup of a target has found, and contacts the first if they lead to other
    /// servers.
    fn target_resolved(&mut self, now: Instant, index: usize, addresses: &[IpAddr], error: &str) {
        let result = self.classify_lookup(&self.joins.targets[index].target, addresses, error);
        let join = &mut self.joins.targets[index];
        let Target::Name { host, port } = &join.target else { return };
        join.leads_to = match result {
            Ok(leads_to) => leads_to,
            Err(error) => {
                self.events.push_back(Event::NotResolved { host: host.clone(), error: error.into() });
                join.results.record_error(&join.addrs, None, JoinError::new(error));
                return join.back_off(now, &mut self.rng);
            }
        };
        if !addresses.is_empty() {
            join.addrs = other_addrs(addresses, *port, self.config.advertise);
            self.joins.index_addresses();
        }
        // The targets must be matched with the members again at the end of this input.
        self.joins.needs_review = true;
        let join = &mut self.joins.targets[index];
        match join.leads_to {
            LeadsTo::Others => self.join_next_address(now, index),
            LeadsTo::ThisNode => join.phase = JoinPhase::Idle,
            // The name has given only this node's address, but a later lookup may give others, as round-robin DNS does.
            LeadsTo::ThisNodeSoFar => join.back_off(now, &mut self.rng),
        }
    }

    /// Starts a push/pull with the next address at which no member is known to run, or ends the attempt.
    ///
    /// The attempt continues even after a success. Suppose that one name has the addresses of four nodes. If each
    /// stopped at its first success, they could form two pairs that never meet.
    fn join_next_address(&mut self, now: Instant, index: usize) {
        let join = &mut self.joins.targets[index];
        join.phase = JoinPhase::Idle;
        while let Some(&to) = join.addrs.get(join.next_addr) {
            join.next_addr += 1;
            let has_member = self.table.members().iter().any(|m| m.addr == to && m.is_known_to_run());
            if has_member || self.leaving.is_some() {
                continue;
            }

            if self.push_pull(now, to, SyncCause::Target(index)) {
                self.joins.targets[index].phase = JoinPhase::Exchanging;
            } else {
                self.joins.targets[index].postpone(now);
            }
            return;
        }
    }

    /// Takes the result of the push/pull with the address `to`, and goes on to the next address.
    pub(in crate::membership) fn target_tried(
        &mut self,
        now: Instant,
        index: usize,
        to: SocketAddr,
        error: Option<JoinError>,
    ) {
        let join = &mut self.joins.targets[index];
        // True if both this exchange and the previous one with that address have succeeded.
        let is_repeat = join.results.record_exchange(&join.addrs, to, error.clone());
        if error.is_none() {
            // Tells the cluster that this node has joined, unless that was done before.
            self.announce_first_join();
        }
        self.join_next_address(now, index);
        if error.is_some() && self.joins.targets[index].phase == JoinPhase::Idle {
            self.joins.targets[index].back_off(now, &mut self.rng);
        }
        self.joins.needs_review = true;
        // A server behind a NAT advertises another address than the target's. So no member is ever found at the target,
        // and it is retried forever. Only the first of those successes is reported as a join, or they would flood the
        // log.
        self.events.push_back(Event::Synced {
            addr: to,
            join: !is_repeat,
            error: error.map(|error| error.text),
        });
    }
}

/// A marker in the result of a lookup: the name is this machine's, and so are the addresses before the marker.
pub const THIS_MACHINE: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);

/// The error for a name that resolves to this machine's loopback address, although it is not this machine's name.
const STALE_HOSTS_ENTRY: &str =
    "it resolves to this server, which has another name: correct it in /etc/hosts";

/// Decides from the result of a lookup whether a host name in the setting `join` means this node or other servers.
///
/// All servers may have the same list, so par1 finds `par1.example.com` in it. That entry must not count as a missing
/// server, even if it resolves to 127.0.1.1 or does not resolve at all.
impl Membership {
    /// Returns where `target` leads, or why that is unknown. If `addresses` is empty, `error` says why the lookup failed.
    pub(super) fn classify_lookup<'e>(
        &self,
        target: &Target,
        addresses: &[IpAddr],
        error: &'e str,
    ) -> Result<LeadsTo, &'e str> {
        let Target::Name { host, port } = target else { return Err(error) };
        let own_addr = self.config.advertise;
        let has_our_name = is_own_name(target, &self.config);
        // Similar names differ only in case or in the domain, like `par1` and `par1.example.com`.
        let has_similar_name = Target::are_alike(host, &self.config.node);

        // The lookup has failed.
        if addresses.is_empty() {
            // Many servers cannot resolve their own name. A name that is only similar to ours may be another server's
            // while DNS is down, so it counts as ours only if another name in `join` has resolved or matches a member.
            let other_names_work = self.joins.targets.iter().any(Join::is_known_name);
            let is_ours = has_our_name || (has_similar_name && other_names_work);
            return if is_ours { Ok(LeadsTo::ThisNode) } else { Err(error) };
        }
        if !other_addrs(addresses, *port, own_addr).is_empty() {
            return Ok(LeadsTo::Others);
        }
        if has_our_name || has_similar_name || addresses.contains(&THIS_MACHINE) {
            return Ok(LeadsTo::ThisNode);
        }

        // The name is not ours, but has resolved only to this node. A cloned server may still have the original's name
        // in /etc/hosts, with a loopback address. If the clone took that entry for itself before it knows any other
        // member, it would miss no server, and would publish only its own address. So that case is an error.
        let is_loopback = addresses.iter().all(|ip| is_own_loopback(SocketAddr::new(*ip, *port), own_addr));
        if is_loopback && !self.knows_somebody() {
            Err(STALE_HOSTS_ENTRY)
        } else {
            // It may be a round-robin name, so a later lookup may find other servers.
            Ok(LeadsTo::ThisNodeSoFar)
        }
    }
}

/// Whether `target` has this node's name and port.
pub(in crate::membership) fn is_own_name(target: &Target, config: &Config) -> bool {
    matches!(target, Target::Name { host, port }
        if *port == config.advertise.port() && host.eq_ignore_ascii_case(&config.node))
}

/// Whether `addr` is a loopback alias of `own`. Debian resolves a machine's own name to 127.0.1.1.
fn is_own_loopback(addr: SocketAddr, own: SocketAddr) -> bool {
    addr.ip().is_loopback() && addr.port() == own.port() && !own.ip().is_loopback()
}

/// Removes this node's addresses from the result of a lookup. One name may stand for all servers.
pub(in crate::membership) fn other_addrs(
    addresses: &[IpAddr],
    port: u16,
    own: SocketAddr,
) -> Vec<SocketAddr> {
    // The addresses before the marker are this machine's. With another port, they may still lead to another node.
    let candidates = match addresses.iter().position(|ip| *ip == THIS_MACHINE) {
        Some(marker) if port == own.port() => &addresses[marker..],
        _ => addresses,
    };
    candidates
        .iter()
        .filter(|ip| **ip != THIS_MACHINE)
        .map(|ip| SocketAddr::new(ip.to_canonical(), port))
        .filter(|addr| *addr != own && !is_own_loopback(*addr, own))
        .take(limits::MEMBERS_MAX)
        .collect()
}

// The reasons why an answer does not count as a join, as the operator sees them.
pub(in crate::membership) const IS_SELF: &str = "that is this node itself";
const SAME_NAME: &str = "the node there has this node's name: rename one of them (\"node\")";
const NAME_TAKEN: &str = "the node there has the name of another member: rename one of them (\"node\")";
const REFUSED: &str = "it is reachable, but its members were refused: their \"cluster\" differs, they are not in \"allow\", \
     or the member list is full (the log says which)";

/// Judges the member list with which a peer has answered an attempt to join it.
///
/// An answer alone does not mean that this node has joined a cluster. It may have connected to itself, or to a server
/// that has the same name as another, or it may have refused all of the peer's members.
impl Membership {
    /// Removes the address `peer` from its entry of the setting `join` if we have connected to ourselves. The sign of
    /// that is a reply that lists only this node. The address must match as well as the name, because a clone of this
    /// machine has the same name until an operator changes it.
    pub(in crate::membership) fn note_own_address(
        &mut self,
        cause: SyncCause,
        peer: SocketAddr,
        table: &PushPull<'_>,
    ) {
        if let (SyncCause::Target(index), [node]) = (cause, &table.nodes[..])
            && self.is_this_node(node)
        {
            self.joins.targets[index].remove_own_address(peer);
            self.joins.index_addresses();
        }
    }

    /// Returns why a completed exchange does not count as a join. Call it after the table was merged.
    pub(in crate::membership) fn join_error(
        &self,
        cause: SyncCause,
        peer: SocketAddr,
        table: &PushPull<'_>,
    ) -> Option<&str> {
        // Only `picored join` (`Operator`) and the entries of the setting `join` (`Target`) are judged.
        let is_for_operator = match cause {
            SyncCause::Operator(_) => true,
            SyncCause::Target(_) => false,
            SyncCause::Member | SyncCause::FollowUp | SyncCause::Restored => return None,
        };

        // The peer has the name of a running member, as happens when servers keep the host name of their disk image.
        // The peer then cannot enter our member list, and its address would be removed from DNS.
        if let Some(node) = table.nodes.iter().find(|node| self.is_peer_with_taken_name(node, peer)) {
            return Some(if *node.name == *self.config.node { SAME_NAME } else { NAME_TAKEN });
        }

        // If the reply lists only our name, we have reached this node or another of the same name.
        let mut others = table.nodes.iter().filter(|node| *node.name != *self.config.node).peekable();
        if others.peek().is_none() {
            // The setting `join` may well list this node itself, so that is no error there.
            if !is_for_operator {
                return None;
            }
            let is_self = table.nodes.iter().all(|node| self.is_this_node(node));
            return Some(if is_self { IS_SELF } else { SAME_NAME });
        }

        // None of the peer's members has entered our member list. If that counted as a join, this node would take
        // itself for the whole cluster, and publish only itself.
        let has_refused_all = others.all(|node| self.table.get(node.name).is_none());
        if has_refused_all { Some(REFUSED) } else { None }
    }

    /// Whether `node` is the peer's entry for itself, and a running member at another address has its name.
    fn is_peer_with_taken_name(&self, node: &NodeState<'_>, peer: SocketAddr) -> bool {
        let addr = WireAddr::parse(node.addr, node.port).map(WireAddr::socket);
        let is_peer = node.state == WireState::Alive && addr == Some(peer);
        is_peer && self.table.get(node.name).is_some_and(|m| m.addr != peer && m.state.is_running())
    }

    /// Whether `node` is this one: it has our name and our address.
    fn is_this_node(&self, node: &NodeState<'_>) -> bool {
        *node.name == *self.config.node
            && WireAddr::parse(node.addr, node.port) == Some(self.me().wire_addr())
    }
}
