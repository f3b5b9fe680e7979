//! Whom to join: the configured targets, tried for ever (P 6), and those that a person names, tried once.

use core::net::{IpAddr, Ipv4Addr, SocketAddr};
use core::time::Duration;
use std::rc::Rc;

use super::member::{AddrBytes, Table};
use super::ping::{Tried, TryId};
use super::sync::Cause;
use super::{Action, Event, Membership, ResolveId, Target};
use crate::limits;
use crate::rng::Rng;
use crate::time::Instant;
use crate::wire::stream::{NodeState, PushPull, WireState};

/// Between two tries of one join target, at least and at most.
pub(super) const RETRY_MIN: Duration = Duration::from_secs(1);
const RETRY_MAX: Duration = Duration::from_secs(60);
const RETRY_JITTER_PERCENT: u32 = 20;

/// An entry of `join` that does not lead to this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JoinEntry<'a> {
    pub target: &'a Target,
    /// Who is there, if that is known.
    pub member: Option<&'a str>,
    /// Where it leads: the literal address, or what the last look-up gave; empty: none worked yet.
    pub addrs: &'a [SocketAddr],
    /// Why the last try did not work; see [`IS_THERE`].
    pub error: Option<&'a str>,
}

/// How the errors begin of one who is there, and cannot be joined: another key, label or cluster. To forget it would part
/// healthy servers.
pub const IS_THERE: &str = "it is reachable, but";

/// One entry of `join`: tried until it is reached, and again whenever nobody there is known to run.
pub(super) struct Join {
    target: Target,
    /// Where it is: the literal address, or what the last look-up gave, without our own.
    addrs: Vec<SocketAddr>,
    /// The place in `addrs` of the next one to talk to in this try.
    next_addr: usize,
    next_try: Option<Instant>,
    backoff: Duration,
    busy: Busy,
    reached: bool,
    /// Those of `addrs` that answered the last time.
    answered: Vec<SocketAddr>,
    /// Why the last try did not work, and at which address; `None`: of the look-up.
    error: Option<(Option<SocketAddr>, Box<str>)>,
    /// Who is there, as far as is known.
    member: Option<Rc<str>>,
    /// All that it leads to is this node.
    is_self: bool,
    /// Not its own name, though: it may stand for all servers and give one of them at a time.
    may_be_others: bool,
    /// A person said to forget the member there: it is not tried until one runs there again.
    rests: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Busy {
    No,
    Resolving(ResolveId),
    Talking,
}

impl Target {
    /// Whether two names that are not the same may stand for one server: in other letters (`FRA1`), or one with its domain
    /// and one without.
    pub fn are_alike(a: &str, b: &str) -> bool {
        let bare = |name: &str| name.strip_suffix('.').unwrap_or(name).to_ascii_lowercase();
        let (short, long) = if a.len() <= b.len() { (bare(a), bare(b)) } else { (bare(b), bare(a)) };
        let rest = long.strip_prefix(&*short);
        a != b && rest.is_some_and(|rest| rest.is_empty() || (rest.starts_with('.') && !short.contains('.')))
    }
}

impl Join {
    /// `own` is the address that others reach this node at.
    pub fn new(target: Target, own: SocketAddr, now: Instant) -> Self {
        let is_self = target == Target::Addr(own);
        let addrs = match &target {
            Target::Addr(addr) => vec![*addr],
            Target::Name { .. } => Vec::new(),
        };
        Self {
            target,
            addrs,
            next_addr: 0,
            next_try: Some(now),
            backoff: RETRY_MIN,
            busy: Busy::No,
            reached: false,
            answered: Vec::new(),
            error: None,
            member: None,
            is_self,
            may_be_others: false,
            rests: false,
        }
    }

    pub fn next_try(&self) -> Option<Instant> {
        let is_done = self.rests || (self.is_self && !self.may_be_others);
        self.next_try.filter(|_| self.busy == Busy::No && !is_done)
    }

    fn try_again(&mut self, now: Instant, rng: &mut Rng) {
        self.next_try = Some(now + rng.jitter(self.backoff, RETRY_JITTER_PERCENT));
        self.backoff = (self.backoff * 2).min(RETRY_MAX);
    }

    pub fn was_reached(&self) -> bool {
        self.reached || self.is_self || self.rests
    }

    /// Where it leads, and to whom. `None`: to this node, to one that a person said to forget, or, behind a NAT, to a
    /// member that advertises another address.
    pub fn entry(&self) -> Option<JoinEntry<'_>> {
        let is_unknown = self.reached && self.member.is_none();
        let entry = JoinEntry {
            target: &self.target,
            member: self.member.as_deref(),
            addrs: &self.addrs,
            error: self.error.as_ref().map(|(_, error)| &**error),
        };
        (!self.is_self && !self.rests && !is_unknown).then_some(entry)
    }

    /// Of several addresses, one that answers says more than others that do not.
    fn failed(&mut self, at: Option<SocketAddr>, error: &str) {
        let says_more = |(known, text): &(Option<SocketAddr>, Box<str>)| {
            text.starts_with(IS_THERE) && *known != at && known.is_some_and(|known| self.is_at(known))
        };
        if error.starts_with(IS_THERE) || !self.error.as_ref().is_some_and(says_more) {
            self.error = Some((at, error.into()));
        }
    }

    /// Where nobody answers, the member that has this host name is who is looked for: it may be reached at another address, by
    /// IPv4 only, or no nameserver answers. It would have a second vote, which nobody ever gives. With it, whether it runs.
    fn namesake<'t>(&self, table: &'t Table, own: &str) -> Option<(bool, &'t Rc<str>)> {
        let Target::Name { host, port } = &self.target else { return None };
        let short = host.split('.').next().unwrap_or_default();
        let known = [&**host, short].into_iter().find_map(|name| table.get(name));
        let known = known.filter(|m| self.error.is_some() && m.addr.port() == *port && *m.name != *own);
        known.map(|member| (member.state.is_running() && member.heard, &member.name))
    }

    pub fn is_of(&self, target: &Target) -> bool {
        self.target == *target
    }

    pub fn is_at(&self, addr: SocketAddr) -> bool {
        self.addrs.contains(&addr)
    }

    /// The member at `addr` is forgotten. A target that leads elsewhere, too, is still tried.
    pub fn forget(&mut self, addr: SocketAddr) {
        self.rests |= !self.addrs.is_empty() && self.addrs.iter().all(|known| *known == addr);
    }
}

/// A target that a person wants joined: each of its addresses is tried once.
pub(super) struct Once {
    id: TryId,
    target: Target,
    addrs: Vec<SocketAddr>,
    /// The place in `addrs` of the next one to talk to.
    next_addr: usize,
    resolving: Option<ResolveId>,
    pub deadline: Instant,
    reached: bool,
    /// Why the last address could not be joined.
    error: Option<Box<str>>,
    /// Nobody waits for it any more; it is kept while a look-up runs, so that these stay few.
    cancelled: bool,
}

impl Membership {
    // Joining.

    /// Tries the join targets whose time has come.
    pub(super) fn join_when_due(&mut self, now: Instant) {
        if self.leaving.is_some() {
            return;
        }
        for i in 0..self.joins.len() {
            if self.joins[i].next_try().is_some_and(|at| at <= now) {
                self.try_join(now, i);
            }
        }
    }

    fn try_join(&mut self, now: Instant, i: usize) {
        if let Target::Name { host, .. } = &self.joins[i].target {
            let resolving = self.joins.iter().filter(|j| matches!(j.busy, Busy::Resolving(_))).count();
            if resolving < limits::RESOLVES_MAX {
                let id = self.streams.next_id();
                self.actions.push_back(Action::Resolve { id, host: host.clone() });
                self.joins[i].busy = Busy::Resolving(id);
            } else {
                self.joins[i].next_try = Some(now + RETRY_MIN);
            }
        } else {
            self.talk(now, i);
        }
    }

    /// On many servers the own name leads nowhere: then it is this node's. One that leads to others, too, is theirs as well.
    fn is_own_name(&self, target: &Target) -> bool {
        let own_port = self.config.advertise.port();
        matches!(target, Target::Name { host, port } if *port == own_port && host.eq_ignore_ascii_case(&self.config.node))
    }

    /// A look-up ended; no addresses: it failed, for `error`. [`THIS_MACHINE`] among them: the name is this machine's.
    pub fn handle_resolved(&mut self, now: Instant, id: ResolveId, addresses: &[IpAddr], error: &str) {
        self.begin_input(now);
        if let Some(i) = self.joins.iter().position(|join| join.busy == Busy::Resolving(id)) {
            self.resolved(now, i, addresses, error);
        } else if let Some(at) = self.joins_once.iter().position(|once| once.resolving == Some(id)) {
            self.once_resolved(now, at, addresses, error);
        }
        self.finish_input(now);
    }

    fn resolved(&mut self, now: Instant, i: usize, addresses: &[IpAddr], error: &str) {
        // Its own name with the domain, or without: known nowhere, though names are looked up here, or are those of members.
        let is_known = |join: &Join| {
            matches!(join.target, Target::Name { .. }) && !(join.addrs.is_empty() && join.member.is_none())
        };
        let is_own = self.is_own_name(&self.joins[i].target);
        let are_others_known = self.joins.iter().any(is_known);
        let knows_somebody = self.knows_somebody();
        let join = &mut self.joins[i];
        let Target::Name { host, port } = &join.target else { return };
        join.busy = Busy::No;
        let is_alike = Target::are_alike(host, &self.config.node);
        if addresses.is_empty() && (is_own || (is_alike && are_others_known)) {
            join.is_self = true;
            self.changed = true;
            return;
        }
        let (port, own) = (*port, self.config.advertise);
        let is_ours = is_own || is_alike || addresses.contains(&THIS_MACHINE);
        // A server that is a copy of another one may still have that one's name in its /etc/hosts. It would take itself for
        // the only server, and publish itself alone. Beside others it is one that was renamed, or they know that one.
        let is_copied = !(is_ours || knows_somebody)
            && addresses.iter().all(|ip| leads_here(SocketAddr::new(*ip, port), own));
        if addresses.is_empty() || is_copied {
            let error = if addresses.is_empty() { error } else { COPIED };
            self.events.push_back(Event::NotResolved { host: host.clone(), error: error.into() });
            join.failed(None, error);
            join.try_again(now, &mut self.rng);
            return;
        }
        join.addrs = others(addresses, port, own);
        join.is_self = join.addrs.is_empty();
        join.may_be_others = join.is_self && !is_ours;
        self.changed = true;
        if join.may_be_others {
            return join.try_again(now, &mut self.rng);
        }
        self.talk(now, i);
    }

    /// Begins a try: each of the target's addresses in turn.
    fn talk(&mut self, now: Instant, i: usize) {
        self.joins[i].next_addr = 0;
        if !self.talk_to_next(now, i) {
            self.joins[i].next_try = None;
        }
    }

    /// Talks to the next address of this try at which nobody is known to run; false if there is none. One that
    /// answers is not enough: of four nodes behind one name, two and two could be content with each other.
    fn talk_to_next(&mut self, now: Instant, i: usize) -> bool {
        while let Some(&to) = self.joins[i].addrs.get(self.joins[i].next_addr) {
            self.joins[i].next_addr += 1;
            if self.leaving.is_some() || self.table.running_at(to).is_some() {
                continue;
            }
            if self.push_pull(now, to, Cause::Target(i)) {
                self.joins[i].busy = Busy::Talking;
            } else {
                self.joins[i].next_try = Some(now + RETRY_MIN);
            }
            return true;
        }
        false
    }

    /// An exchange with the join target `i`, at `peer`, is over. False: it only went as well as before. One that advertises
    /// another address is tried for ever, and in time nobody would find anything else among the events.
    pub(super) fn target_tried(
        &mut self,
        now: Instant,
        i: usize,
        peer: SocketAddr,
        error: Option<&str>,
    ) -> bool {
        let (entry, failed) = (&mut self.joins[i], error.is_some());
        entry.busy = Busy::No;
        let was_well = entry.answered.contains(&peer);
        entry.answered.retain(|addr| *addr != peer && entry.addrs.contains(addr));
        if let Some(error) = error {
            entry.failed(Some(peer), error);
        } else {
            entry.error = None;
            entry.answered.push(peer);
            entry.reached = true;
            entry.next_try = None;
            self.announce_first_join();
        }
        if !self.talk_to_next(now, i) && failed {
            self.joins[i].try_again(now, &mut self.rng);
        }
        self.changed = true;
        failed || !was_well
    }

    /// After a change: targets where nobody is known to run (any more) are tried again. That includes those that
    /// answered but advertise another address, behind a NAT, say: an exchange a minute is what they cost.
    pub(super) fn review_joins(&mut self, now: Instant) {
        // Once through the members, whatever stands in `join`: among 1,000 that all do, this is done at each change.
        let places = self.joins.iter().enumerate();
        let mut places: Vec<(SocketAddr, usize)> =
            places.flat_map(|(i, join)| join.addrs.iter().map(move |addr| (*addr, i))).collect();
        places.sort_unstable();
        // Who is there: the first that runs, else the first of all.
        let mut there: Vec<Option<(bool, &Rc<str>)>> = vec![None; self.joins.len()];
        for member in self.table.members() {
            let from = places.partition_point(|(addr, _)| *addr < member.addr);
            let runs = member.state.is_running() && member.heard;
            for (_, i) in places[from..].iter().take_while(|(addr, _)| *addr == member.addr) {
                if there[*i].is_none_or(|(other_runs, _)| runs && !other_runs) {
                    there[*i] = Some((runs, &member.name));
                }
            }
        }
        let knows_somebody = self.knows_somebody();
        for (join, there) in self.joins.iter_mut().zip(there) {
            join.may_be_others &= !knows_somebody;
            let namesake = join.namesake(&self.table, &self.config.node);
            // The one that runs, if one does.
            let there = there
                .into_iter()
                .chain(namesake)
                .reduce(|one, other| if other.0 && !one.0 { other } else { one });
            if let Some((_, name)) = there.filter(|(_, name)| **name != self.config.node) {
                join.member = Some(name.clone());
            }
            let is_done = join.is_self && !join.may_be_others;
            if is_done || there.is_some_and(|(runs, _)| runs) {
                (join.reached, join.rests) = (true, false);
                join.next_try = None;
                join.backoff = RETRY_MIN;
            } else if join.next_try.is_none() && join.busy == Busy::No {
                join.try_again(now, &mut self.rng);
            }
        }
    }

    /// A table with nobody but this node in it is our own: `peer` is ourselves under another address. One with our
    /// name at an address that is not ours is that of a copy of this machine, which may yet be given its own name.
    pub(super) fn note_own_address(&mut self, cause: Cause, peer: SocketAddr, table: &PushPull<'_>) {
        let (Cause::Target(i), [node]) = (cause, &table.nodes[..]) else { return };
        if self.is_oneself(node) {
            let join = &mut self.joins[i];
            join.addrs.retain(|addr| *addr != peer);
            join.next_addr = join.next_addr.saturating_sub(1);
            join.is_self = join.addrs.is_empty();
        }
    }

    /// Whether `node` is this one: it has our name and our address.
    fn is_oneself(&self, node: &NodeState<'_>) -> bool {
        let me = self.me();
        let same_address = node.port == me.addr.port() && *node.addr == *me.addr_bytes().as_slice();
        *node.name == *me.name && same_address
    }

    // A person's joins.

    /// Tries `target` once, each of its addresses, and says what came of it with [`Event::Tried`]. It is not
    /// remembered. `None`: [`Membership::may_join`] says no.
    pub fn join_once(&mut self, now: Instant, target: &Target) -> Option<TryId> {
        if !self.may_join() {
            return None;
        }
        self.begin_input(now);
        let id = self.next_try_id();
        let mut once = Once {
            id,
            target: target.clone(),
            addrs: Vec::new(),
            next_addr: 0,
            resolving: None,
            deadline: now + limits::JOIN_TIME_MAX,
            reached: false,
            error: None,
            cancelled: false,
        };
        match target {
            Target::Addr(addr) => {
                once.addrs = Vec::from_iter((*addr != self.config.advertise).then_some(*addr))
            }
            Target::Name { .. } if self.is_own_name(target) => {}
            Target::Name { host, .. } => {
                let lookup = self.streams.next_id();
                self.actions.push_back(Action::Resolve { id: lookup, host: host.clone() });
                once.resolving = Some(lookup);
            }
        }
        self.joins_once.push(once);
        self.talk_once(now, self.joins_once.len() - 1);
        self.finish_input(now);
        Some(id)
    }

    /// Whether [`Membership::join_once`] would begin one more: not while this node leaves. Joins hold their places for
    /// long, where nobody answers, so one is left to pings.
    pub fn may_join(&self) -> bool {
        self.leaving.is_none() && self.may_try() && self.joins_once.len() < limits::TRIES_MAX - 1
    }

    fn once_resolved(&mut self, now: Instant, at: usize, addresses: &[IpAddr], error: &str) {
        let once = &mut self.joins_once[at];
        once.resolving = None;
        if let Target::Name { port, .. } = once.target {
            once.addrs = others(addresses, port, self.config.advertise);
        }
        if addresses.is_empty() {
            once.error = Some(error.into());
        }
        self.talk_once(now, at);
    }

    /// Goes on with the next address; after the last one, it is over.
    fn talk_once(&mut self, now: Instant, at: usize) {
        let once = &mut self.joins_once[at];
        let (id, next) = (once.id, once.addrs.get(once.next_addr).copied());
        if once.resolving.is_some() {
            return;
        }
        if self.leaving.is_some() && next.is_some() {
            once.error.get_or_insert(LEAVES.into());
            return self.end_once(at);
        }
        match next.filter(|_| !once.cancelled) {
            None => self.end_once(at),
            Some(to) => {
                once.next_addr += 1;
                if !self.push_pull(now, to, Cause::Person(id)) {
                    self.person_tried(now, id, Some("no connection is free here; try again".into()));
                }
            }
        }
    }

    /// An exchange that a person wanted is over.
    pub(super) fn person_tried(&mut self, now: Instant, id: TryId, error: Option<Box<str>>) {
        if error.is_none() {
            self.announce_first_join();
            self.changed = true;
        }
        let Some(at) = self.joins_once.iter().position(|once| once.id == id) else { return };
        let once = &mut self.joins_once[at];
        once.reached |= error.is_none();
        once.error = error;
        self.talk_once(now, at);
    }

    fn end_once(&mut self, at: usize) {
        let Once { id, reached, error, cancelled, .. } = self.joins_once.swap_remove(at);
        if cancelled {
            return;
        }
        let error = match reached {
            true => None,
            false if error.is_none() => Some(IS_SELF.into()),
            false => error,
        };
        self.events.push_back(Event::Tried { id, result: Tried::Join { error } });
    }

    /// Joins of a person whose time is over.
    pub(super) fn expire_joins_once(&mut self, now: Instant) {
        while let Some(at) = self.joins_once.iter().position(|once| once.deadline <= now) {
            self.abandon_streams(None, self.joins_once[at].id);
            self.joins_once[at].error.get_or_insert("no answer in time".into());
            self.end_once(at);
        }
    }

    /// True if it was one.
    pub(super) fn cancel_join_once(&mut self, id: TryId) -> bool {
        let Some(at) = self.joins_once.iter().position(|once| once.id == id) else { return false };
        self.abandon_streams(None, id);
        self.joins_once[at].cancelled = true;
        if self.joins_once[at].resolving.is_none() {
            self.end_once(at);
        }
        true
    }

    /// Why an exchange joined nobody, though it worked.
    ///
    /// A target of `join` whose members are all refused is not reached: a node with another "cluster" would take itself for
    /// the only one, and publish itself alone. Nor is one whose name another member has already, as on servers that all kept
    /// the host name of their image: nobody here would know of it, and its address would be taken out.
    pub(super) fn joined_nobody(
        &self,
        cause: Cause,
        peer: SocketAddr,
        table: &PushPull<'_>,
    ) -> Option<&'static str> {
        if !matches!(cause, Cause::Person(_) | Cause::Target(_)) {
            return None;
        }
        let is_there = |node: &NodeState<'_>| {
            let addr = AddrBytes::parse(node.addr).map(|addr| SocketAddr::new(addr.ip(), node.port));
            node.state == WireState::Alive && addr == Some(peer)
        };
        let is_taken = |name| self.table.get(name).is_some_and(|m| m.addr != peer && m.state.is_running());
        if let Some(node) = table.nodes.iter().find(|node| is_there(node) && is_taken(node.name)) {
            return Some(if *node.name == *self.config.node { SAME_NAME } else { NAME_TAKEN });
        }
        let mut others = table.nodes.iter().filter(|node| *node.name != *self.config.node).peekable();
        if others.peek().is_none() {
            let Cause::Person(_) = cause else { return None };
            return Some(match table.nodes.iter().all(|node| self.is_oneself(node)) {
                true => IS_SELF,
                false => SAME_NAME,
            });
        }
        others.all(|node| self.table.get(node.name).is_none()).then_some(REFUSED)
    }
}

#[cfg(test)]
impl Once {
    pub fn id(&self) -> TryId {
        self.id
    }
}

/// Why a join of oneself is none.
const IS_SELF: &str = "that is this node itself";
/// Why a lone node is not joined.
const SAME_NAME: &str = "the node there has this node's name: rename one of them (\"node\")";
const NAME_TAKEN: &str = "the node there has the name of another member: rename one of them (\"node\")";
const REFUSED: &str = "it is reachable, but its members were refused: their \"cluster\" differs, they are not in \"allow\", \
     or the member list is full (the log says which)";
/// Why the rest of a join is not tried.
const LEAVES: &str = "this node is leaving and cannot join others";

const COPIED: &str = "it resolves to this server, which has another name: correct it in /etc/hosts";

/// Not an address to reach anybody at. A look-up of the machine's own name gives it, behind those that are the machine's.
pub const THIS_MACHINE: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);

/// A loopback address that stands for the one that others reach this node at.
fn leads_here(addr: SocketAddr, own: SocketAddr) -> bool {
    addr.ip().is_loopback() && addr.port() == own.port() && !own.ip().is_loopback()
}

/// What a look-up gave, without our own address: one name may stand for all nodes, this one among them. Debian gives a
/// machine's own name 127.0.1.1.
fn others(addresses: &[IpAddr], port: u16, own: SocketAddr) -> Vec<SocketAddr> {
    let ours = addresses.iter().position(|ip| *ip == THIS_MACHINE).filter(|_| port == own.port());
    let all = addresses.iter().skip(ours.unwrap_or(0)).filter(|ip| **ip != THIS_MACHINE);
    let all = all.map(|ip| SocketAddr::new(ip.to_canonical(), port));
    all.filter(|addr| *addr != own && !leads_here(*addr, own)).take(limits::MEMBERS_MAX).collect()
}
