//! Joining the configured targets and the members from the state file.
//!
//! An attempt looks up the target's name, then runs a push/pull with each of its addresses in turn. `target.rs` holds the
//! state of one target. `picored join` is in `operator.rs`.
//!
//! A *target* is an entry of the setting `join`: an address or a host name. All servers may have the same list, so a target
//! may turn out to be this node. A *push/pull* is an exchange of member lists over TCP.

use core::net::{IpAddr, SocketAddr};

use super::member::{Member, WireAddr};
use super::streams::SyncCause;
use super::target::{
    Join, JoinEntry, JoinError, JoinPhase, LeadsTo, RETRY_MIN, THIS_MACHINE, is_own_loopback, is_own_name,
    other_addrs,
};
use super::{Action, Changeable, Config, Event, Membership, ResolveId, Target};
use crate::limits;
use crate::time::Instant;
use crate::wire::stream::{NodeState, PushPull, WireState};

/// How many members from the state file are contacted at once. One reply lists all the others.
const REJOINS_AT_ONCE: usize = 2;

pub(super) struct Joins {
    pub targets: Vec<Join>,
    /// Addresses from the state file that have not been tried yet. Each is tried once.
    pub restored: Vec<SocketAddr>,
    /// When to contact the first addresses in `restored`. Like every join, this waits for the next timeout, by which time
    /// this node's tags take the restored members into account.
    pub rejoin_at: Option<Instant>,
    /// A member or a target changed during this input, so [`Membership::review_joins`] must run.
    pub needs_review: bool,
}

impl Joins {
    pub fn new(config: &Config, now: Instant) -> Self {
        let targets = config.join.iter().map(|target| Join::new(target.clone(), config.advertise, now));
        Self { targets: targets.collect(), restored: Vec::new(), rejoin_at: None, needs_review: true }
    }

    pub fn deadlines(&self) -> impl Iterator<Item = Instant> {
        self.targets.iter().filter_map(Join::next_try).chain(self.rejoin_at)
    }

    pub fn has_target_at(&self, addr: SocketAddr) -> bool {
        self.targets.iter().any(|join| join.addrs.contains(&addr))
    }

    /// Returns, for each target, a member at one of its addresses. Both lists may have 1,000 entries and this runs after
    /// every change, so it avoids comparing each pair.
    fn members_by_address<'m>(&self, members: &'m [Member]) -> Vec<Option<&'m Member>> {
        let targets = self.targets.iter().enumerate();
        let mut index: Vec<(SocketAddr, usize)> =
            targets.flat_map(|(i, join)| join.addrs.iter().map(move |addr| (*addr, i))).collect();
        index.sort_unstable();
        let mut found = vec![None; self.targets.len()];
        for member in members {
            let from = index.partition_point(|(addr, _)| *addr < member.addr);
            for &(_, i) in index[from..].iter().take_while(|(addr, _)| *addr == member.addr) {
                found[i] = prefer_running(found[i], Some(member));
            }
        }
        found
    }
}

impl Membership {
    pub(super) fn join_when_due(&mut self, now: Instant) {
        if self.leaving.is_some() {
            return;
        }
        if self.joins.rejoin_at.is_some() {
            self.joins.rejoin_at = None;
            for _ in 0..REJOINS_AT_ONCE {
                self.rejoin_next(now);
            }
        }
        let count = self.joins.targets.len();
        let mut open = self.joins.targets.iter().filter(|join| join.phase == JoinPhase::Exchanging).count();
        // Start at a random target, or all nodes would ask the same servers, and dead ones would hold up the rest.
        let first = if count > limits::JOINS_MAX { self.rng.below(count) } else { 0 };
        for i in (first..count).chain(0..first) {
            if self.joins.targets[i].next_try().is_none_or(|at| at > now) {
                continue;
            }
            if open < limits::JOINS_MAX {
                self.try_join(now, i);
            } else {
                self.joins.targets[i].phase = JoinPhase::Waiting { until: now + RETRY_MIN };
            }
            if self.joins.targets[i].phase == JoinPhase::Exchanging {
                open += 1;
            }
        }
    }

    fn try_join(&mut self, now: Instant, i: usize) {
        let targets = &mut self.joins.targets;
        targets[i].next_addr = 0;
        let Target::Name { host, .. } = &targets[i].target else { return self.join_next_address(now, i) };
        let resolving = targets.iter().filter(|join| matches!(join.phase, JoinPhase::Resolving(_))).count();
        if resolving < limits::RESOLVES_MAX {
            let id = self.streams.next_id();
            self.actions.push_back(Action::Resolve { id, host: host.clone() });
            targets[i].phase = JoinPhase::Resolving(id);
        } else {
            targets[i].phase = JoinPhase::Waiting { until: now + RETRY_MIN };
        }
    }

    /// A lookup ended. If `addresses` is empty, `error` says why. See also [`THIS_MACHINE`].
    pub fn handle_resolved(&mut self, now: Instant, id: ResolveId, addresses: &[IpAddr], error: &str) {
        self.begin_input(now);
        match self.joins.targets.iter().position(|join| join.phase == JoinPhase::Resolving(id)) {
            Some(i) => self.target_resolved(now, i, addresses, error),
            None => self.operator_join_resolved(now, id, addresses, error),
        }
        self.finish_input(now);
    }

    fn target_resolved(&mut self, now: Instant, i: usize, addresses: &[IpAddr], error: &str) {
        let result = self.classify_lookup(&self.joins.targets[i].target, addresses, error);
        let join = &mut self.joins.targets[i];
        let Target::Name { host, port } = &join.target else { return };
        join.leads_to = match result {
            Ok(leads_to) => leads_to,
            Err(error) => {
                self.events.push_back(Event::NotResolved { host: host.clone(), error: error.into() });
                join.record_error(None, JoinError::new(error));
                return join.back_off(now, &mut self.rng);
            }
        };
        if !addresses.is_empty() {
            join.addrs = other_addrs(addresses, *port, self.config.advertise);
        }
        self.joins.needs_review = true;
        match join.leads_to {
            LeadsTo::Others => self.join_next_address(now, i),
            LeadsTo::ThisNode => join.phase = JoinPhase::Idle,
            LeadsTo::ThisNodeSoFar => join.back_off(now, &mut self.rng),
        }
    }

    /// Decides from the result of a lookup whether a host name means this node or other servers.
    fn classify_lookup<'e>(
        &self,
        target: &Target,
        addresses: &[IpAddr],
        error: &'e str,
    ) -> Result<LeadsTo, &'e str> {
        let Target::Name { host, port } = target else { return Err(error) };
        let own = self.config.advertise;
        let is_own = is_own_name(target, &self.config);
        let is_alike = Target::are_alike(host, &self.config.node);
        if addresses.is_empty() {
            // Many servers cannot resolve their own name. A name that is only similar to ours may be another server's
            // while DNS is down, so it counts as ours only if other names work.
            let is_ours = is_own || (is_alike && self.joins.targets.iter().any(Join::is_known_name));
            return if is_ours { Ok(LeadsTo::ThisNode) } else { Err(error) };
        }
        if !other_addrs(addresses, *port, own).is_empty() {
            return Ok(LeadsTo::Others);
        }
        if is_own || is_alike || addresses.contains(&THIS_MACHINE) {
            return Ok(LeadsTo::ThisNode);
        }
        // A cloned server may still have the original's name in /etc/hosts. If it believed that while it is alone, it
        // would take itself for the whole cluster and publish only its own address.
        let is_loopback = addresses.iter().all(|ip| is_own_loopback(SocketAddr::new(*ip, *port), own));
        if is_loopback && !self.knows_somebody() {
            Err(STALE_HOSTS_ENTRY)
        } else {
            Ok(LeadsTo::ThisNodeSoFar)
        }
    }

    /// Starts a push/pull with the next address at which no member is known to run, or goes idle. The attempt continues
    /// after a success, because four nodes behind one name could otherwise form two pairs.
    fn join_next_address(&mut self, now: Instant, i: usize) {
        let join = &mut self.joins.targets[i];
        join.phase = JoinPhase::Idle;
        while let Some(&to) = join.addrs.get(join.next_addr) {
            join.next_addr += 1;
            let is_there = |m: &Member| m.addr == to && m.is_known_to_run();
            if self.leaving.is_none() && !self.table.members().iter().any(is_there) {
                self.joins.targets[i].phase = match self.push_pull(now, to, SyncCause::Target(i)) {
                    true => JoinPhase::Exchanging,
                    false => JoinPhase::Waiting { until: now + RETRY_MIN },
                };
                return;
            }
        }
    }

    /// A push/pull with target `i` ended.
    pub(super) fn target_tried(&mut self, now: Instant, i: usize, to: SocketAddr, error: Option<JoinError>) {
        let is_repeat = self.joins.targets[i].record_exchange(to, error.clone());
        if error.is_none() {
            self.announce_first_join();
        }
        self.join_next_address(now, i);
        if error.is_some() && self.joins.targets[i].phase == JoinPhase::Idle {
            self.joins.targets[i].back_off(now, &mut self.rng);
        }
        self.joins.needs_review = true;
        // A target behind a NAT is retried forever. Reporting each success as a join would flood the event log.
        self.events.push_back(Event::Synced { addr: to, join: !is_repeat, error: error.map(|it| it.text) });
    }

    /// Matches targets with members, and retries the targets at which no member is known to run. That includes a server
    /// that answers but advertises another address; it costs one push/pull a minute.
    pub(super) fn review_joins(&mut self, now: Instant) {
        let by_address = self.joins.members_by_address(self.table.members());
        let knows_somebody = self.knows_somebody();
        for (join, by_address) in self.joins.targets.iter_mut().zip(by_address) {
            if knows_somebody && join.leads_to == LeadsTo::ThisNodeSoFar {
                join.leads_to = LeadsTo::ThisNode;
            }
            let member = prefer_running(by_address, join.member_by_name(&self.table, &self.config.node));
            join.review(now, member, &self.config.node, &mut self.rng);
        }
    }

    /// Detects that we connected to ourselves: the reply lists only this node. The address must match as well as the
    /// name, because a clone of this machine has the same name until an operator changes it.
    pub(super) fn note_own_address(&mut self, cause: SyncCause, peer: SocketAddr, table: &PushPull<'_>) {
        if let (SyncCause::Target(i), [node]) = (cause, &table.nodes[..])
            && self.is_this_node(node)
        {
            self.joins.targets[i].remove_own_address(peer);
        }
    }

    /// Whether `node` is this one: it has our name and our address.
    fn is_this_node(&self, node: &NodeState<'_>) -> bool {
        *node.name == *self.config.node
            && WireAddr::parse(node.addr, node.port) == Some(self.me().wire_addr())
    }

    /// Returns why a completed push/pull does not count as a join.
    ///
    /// If we refused all of the peer's members, this node would otherwise take itself for the whole cluster and
    /// publish only itself. If the peer's name belongs to another member, as on servers that kept their image's
    /// host name, the peer stays unknown here and its address would be removed.
    pub(super) fn join_error(
        &self,
        cause: SyncCause,
        peer: SocketAddr,
        table: &PushPull<'_>,
    ) -> Option<&str> {
        if !matches!(cause, SyncCause::Operator(_) | SyncCause::Target(_)) {
            return None;
        }
        let is_there = |node: &NodeState<'_>| {
            let addr = WireAddr::parse(node.addr, node.port).map(WireAddr::socket);
            node.state == WireState::Alive && addr == Some(peer)
        };
        let is_taken = |name| self.table.get(name).is_some_and(|m| m.addr != peer && m.state.is_running());
        if let Some(node) = table.nodes.iter().find(|node| is_there(node) && is_taken(node.name)) {
            return Some(if *node.name == *self.config.node { SAME_NAME } else { NAME_TAKEN });
        }
        // If the reply lists only our name, we have reached this node or a namesake. Only an operator's join reports that
        // here.
        let mut others = table.nodes.iter().filter(|node| *node.name != *self.config.node).peekable();
        if others.peek().is_none() {
            let SyncCause::Operator(_) = cause else { return None };
            let is_self = table.nodes.iter().all(|node| self.is_this_node(node));
            return Some(if is_self { IS_SELF } else { SAME_NAME });
        }
        if others.all(|node| self.table.get(node.name).is_none()) { Some(REFUSED) } else { None }
    }

    /// Starts a push/pull with the next member from the state file that has not been heard yet.
    pub(super) fn rejoin_next(&mut self, now: Instant) {
        if self.leaving.is_some() {
            return;
        }
        while let Some(to) = self.joins.restored.pop() {
            if self.table.members().iter().any(|member| member.addr == to && is_unheard(member)) {
                self.push_pull(now, to, SyncCause::Restored);
                return;
            }
        }
    }

    /// Returns the entries of `join` that stand for other servers. It omits those that an operator forgot, and
    /// those that answered but advertise another address, because their member is already in the table.
    pub fn join_entries(&self) -> impl Iterator<Item = JoinEntry<'_>> {
        self.joins.targets.iter().filter_map(Join::entry)
    }

    /// Whether every join target was reached at least once, and every running member from the state file was heard
    /// or has failed.
    pub fn is_joined(&self) -> bool {
        !self.joins.targets.iter().any(Join::is_missing) && !self.table.members().iter().any(is_unheard)
    }

    /// Applies new settings. Existing join targets keep their state, and new ones are tried at once.
    pub fn reconfigure(&mut self, now: Instant, changes: Changeable) {
        self.begin_input(now);
        let Changeable { join, members, allow, forget_after } = changes;
        self.set_joins(now, &join);
        (self.config.join, self.config.members) = (join, members);
        (self.config.allow, self.config.forget_after) = (allow, forget_after);
        self.joins.needs_review = true;
        self.finish_input(now);
    }

    fn set_joins(&mut self, now: Instant, targets: &[Target]) {
        let mut before: Vec<Option<Join>> =
            core::mem::take(&mut self.joins.targets).into_iter().map(Some).collect();
        // Running push/pulls refer to their target by its old index.
        let mut places = vec![None; before.len()];
        for target in targets {
            let known =
                before.iter().position(|join| join.as_ref().is_some_and(|join| join.target == *target));
            if let Some(at) = known {
                places[at] = Some(self.joins.targets.len());
            }
            let known = known.and_then(|at| before[at].take());
            let new = || Join::new(target.clone(), self.config.advertise, now);
            self.joins.targets.push(known.unwrap_or_else(new));
        }
        self.streams.move_joins(|at| places.get(at).copied().flatten());
    }
}

/// Whether the member was running according to the state file, and has not been heard since.
fn is_unheard(member: &Member) -> bool {
    !member.heard && member.state.is_running()
}

/// Returns the first member that is known to run, or else the first one.
fn prefer_running<'m>(a: Option<&'m Member>, b: Option<&'m Member>) -> Option<&'m Member> {
    a.into_iter().chain(b).find(|member| member.is_known_to_run()).or(a).or(b)
}

pub(super) const IS_SELF: &str = "that is this node itself";
const SAME_NAME: &str = "the node there has this node's name: rename one of them (\"node\")";
const NAME_TAKEN: &str = "the node there has the name of another member: rename one of them (\"node\")";
const REFUSED: &str = "it is reachable, but its members were refused: their \"cluster\" differs, they are not in \"allow\", \
     or the member list is full (the log says which)";

const STALE_HOSTS_ENTRY: &str =
    "it resolves to this server, which has another name: correct it in /etc/hosts";
