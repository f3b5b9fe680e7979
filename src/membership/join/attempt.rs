//! One attempt to join a *target*, which is an address or a host name from the setting `join`.
//!
//! The attempt has the driver look the name up. It then runs a *push/pull*, an exchange of member lists over TCP, with each
//! of the addresses in turn. A parameter `index` is the target's position in the setting.

use core::net::{IpAddr, SocketAddr};

use super::target::{JoinPhase, LeadsTo};
use super::{JoinError, other_addrs};
use crate::limits;
use crate::membership::sync::SyncCause;
use crate::membership::{Action, Event, Membership, ResolveId, Target};
use crate::time::Instant;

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
