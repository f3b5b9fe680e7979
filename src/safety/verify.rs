//! Schedules the probes that the safety rules need: of witnesses, and of other nodes' public endpoints. Each endpoint is
//! probed at once and then at its interval. Its *targets* are its addresses, such as one for IPv4 and one for IPv6.
//!
//! A probe connects to all targets of its endpoint together, and ends at the first right answer. If it gets only wrong
//! answers, it asks healthy servers one by one, and a `Comparison` decides whether the probed node serves.
//!
//! An HTTPS request needs a child process, so it is made only after a plain connection has succeeded. That connection
//! decides if the request cannot be started, or gets no answer from healthy servers either.
//!
//! The sites on one port of a server form a *group*, and are probed a few at a time. If all of those time out, the others
//! share that result. *Silent* here only means that a probe has waited in vain; it is not the deadtime rule's verdict.

use core::time::Duration;
use std::collections::VecDeque;
use std::rc::Rc;

use crate::check::attempt::{Outcome, Target};
use crate::collections::long_buffer;
use crate::limits::VERIFY_TRIES_MAX;
use crate::time::Instant;

/// The interval between probes of a failed node.
pub const VERIFY_EVERY: Duration = Duration::from_secs(30);
/// The interval between probes that replace checks: of a node that cannot start its checks, and in an overload.
pub const UNTRIED_EVERY: Duration = Duration::from_secs(10);
/// The most healthy servers that an answer is compared with.
pub const HEALTHY_PEERS_MAX: usize = 3;
/// The time limit for one connection.
pub const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// The delay before retrying a probe that could not be started.
pub const UNTRIED_RETRY: Duration = Duration::from_secs(2);

/// How many sites on one port are probed at once.
const SITES_AT_ONCE: usize = 4;
/// How long a failed probe must have waited to count as silent. A quicker failure delays no other site, so it is not
/// shared.
const SILENCE_MIN: Duration = Duration::from_secs(1);

/// Identifies one connection of a probe.
pub type ProbeId = u32;

/// Identifies an endpoint.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ProbeKey {
    /// An index into the configured witnesses.
    Witness(usize),
    /// An index into the witnesses, for the deadtime rule's probes while it watches the other node of a pair.
    PairWitness(usize),
    /// The public endpoint of an app on another node. Each purpose has its own probe and result.
    Node { app: Box<str>, node: Rc<str>, purpose: Purpose },
}

/// Why a node's app is probed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Purpose {
    /// The node has failed, is missing, or cannot start its checks.
    Failed,
    /// One of the deadtime rule's overlapping probes of a suspect. The number tells them apart.
    Suspect(u32),
    /// The node is suspected. The alarm about its failure says whether its site still serves.
    Alarm,
    /// The outside rule's regular probe.
    Observed,
    /// The observed node does not answer. This probe shows whether other servers do.
    OtherServers,
    /// One of this node's own addresses has left its interfaces.
    AbsentAddress,
    /// A failed node seems to have left one of its addresses.
    OldAddress,
}

impl ProbeKey {
    pub fn node(app: &str, node: &Rc<str>, purpose: Purpose) -> Self {
        Self::Node { app: app.into(), node: node.clone(), purpose }
    }
}

/// An endpoint to probe.
#[derive(Clone, Debug, PartialEq)]
pub struct WantedProbe {
    pub key: ProbeKey,
    /// When the need arose. A different value discards earlier results.
    pub since: Instant,
    /// One answering target is enough. Without targets the probe has no result.
    pub targets: Rc<[Target]>,
    /// The same endpoint on up to [`HEALTHY_PEERS_MAX`] healthy servers. A wrong answer is compared with theirs.
    pub healthy_peers: Rc<[Target]>,
    /// If set, `targets` and `healthy_peers` are bare ports, and all get this request. A copy in each would take 2 KB per
    /// site.
    pub request: Option<Rc<super::Verify>>,
    pub every: Duration,
}

impl WantedProbe {
    fn with_request(&self, target: &Target) -> Target {
        match (&self.request, target.addr()) {
            (Some(request), Some(addr)) => request.target(addr.ip()),
            _ => target.clone(),
        }
    }

    /// Uses the allocation of `other` for each list that is equal in both. The sites on one port mostly have equal lists.
    fn share_lists(&mut self, other: &Self) {
        if self.targets == other.targets {
            self.targets = other.targets.clone();
        }
        if self.healthy_peers == other.healthy_peers {
            self.healthy_peers = other.healthy_peers.clone();
        }
    }

    /// Whether the results for this endpoint stay valid for `new`. The interval and the healthy servers may differ.
    fn is_same_probe(&self, new: &Self) -> bool {
        (&self.key, self.since, &self.request) == (&new.key, new.since, &new.request)
            && self.targets == new.targets
    }

    /// Whether both probe the same node at the same addresses and ports, for the same purpose.
    fn has_port_of(&self, other: &Self) -> bool {
        let (
            ProbeKey::Node { node, purpose, .. },
            ProbeKey::Node { node: its_node, purpose: its_purpose, .. },
        ) = (&self.key, &other.key)
        else {
            return false;
        };
        (purpose, node) == (its_purpose, its_node)
            && self.targets.iter().map(Target::addr).eq(other.targets.iter().map(Target::addr))
    }
}

/// An action for the driver.
#[derive(Clone, Debug, PartialEq)]
pub enum ProbeStep {
    Start { id: ProbeId, target: Target },
    Abort { id: ProbeId },
}

/// The result of a finished probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LastProbe {
    pub began: Instant,
    pub ended: Instant,
    pub answered: bool,
}

/// One endpoint, with its results so far and its next or running probe.
struct ProbeEntry {
    wanted: WantedProbe,
    last: Option<LastProbe>,
    /// When the last answered probe ended.
    answered_at: Option<Instant>,
    /// When the first answered probe began.
    first_answered: Option<Instant>,
    /// The start time of the latest probe, if none of its connections could be started.
    unsendable_at: Option<Instant>,
    /// A handler's run needs a fresh result, and waits for a probe that begins at or after this time.
    asked: Option<Instant>,
    /// The last probe waited in vain for any answer. It is false if the result was shared from another site.
    was_silent: bool,
    /// The last probe has found an open port, and got no reply to its HTTPS request.
    was_only_open: bool,
    /// The last probe got the same 5xx status as a healthy server gives.
    shared_error: bool,
    /// The last probe got a page without the expected text.
    lacked_text: bool,
    /// The index of the first entry that differs from this one only in the app.
    group: usize,
    phase: ProbePhase,
}

enum ProbePhase {
    Waiting {
        at: Instant,
    },
    Running {
        began: Instant,
        until: Instant,
        open: Vec<OpenConnection>,
        comparison: Comparison,
        /// The number of connections that could be started. Some addresses may always be unreachable from here, such as
        /// IPv6 ones. The probe has no result only if this is zero.
        made: usize,
        /// A run is waiting for this probe.
        is_awaited: bool,
    },
}

struct OpenConnection {
    id: ProbeId,
    kind: ConnectionKind,
}

enum ConnectionKind {
    /// The target is not HTTPS.
    Plain,
    /// A plain connection. If the port accepts it, this HTTPS request follows.
    BeforeHttps(Target),
    Https,
}

/// The steps for the driver.
#[derive(Default)]
struct Steps {
    queue: VecDeque<ProbeStep>,
    last_id: ProbeId,
}

impl Steps {
    fn connect(&mut self, target: &Target) -> OpenConnection {
        match target.addr() {
            Some(addr) if target.is_https() => {
                self.start(Target::Tcp(addr), ConnectionKind::BeforeHttps(target.clone()))
            }
            _ => self.start(target.clone(), ConnectionKind::Plain),
        }
    }

    fn start(&mut self, target: Target, kind: ConnectionKind) -> OpenConnection {
        self.last_id = self.last_id.wrapping_add(1);
        self.queue.push_back(ProbeStep::Start { id: self.last_id, target });
        OpenConnection { id: self.last_id, kind }
    }
}

/// Judges an answer that the check would reject.
///
/// The app's own server may forbid `/health` to remote clients, or only redirect. But the answer may also come from an
/// unrelated server that took over the address, which would then stay in DNS forever. The node counts as serving if a
/// healthy server answers the same way. For a 5xx status, none may answer otherwise: a server that counts as healthy
/// can be broken too, and visitors would go on getting the error.
#[derive(Default)]
struct Comparison {
    /// The probed node's unexpected answers.
    wrong: Vec<Outcome>,
    /// One of the probed node's addresses has given the expected answer.
    has_passed: bool,
    /// How many healthy servers have been asked, one at a time.
    asked: usize,
    /// A healthy server answered differently.
    differs: bool,
    /// A healthy server gave the same 5xx status.
    shares_error: bool,
    /// One of the probed node's answers was an [`Outcome::Mismatch`].
    lacks_text: bool,
}

impl Comparison {
    /// Returns true as soon as the probed node is known to serve. While `asked` is 0, the outcome is the probed node's own.
    /// Afterwards it is a healthy server's.
    fn handle(&mut self, outcome: &Outcome) -> bool {
        match (outcome, self.asked) {
            (Outcome::Fail(_) | Outcome::Closed(_) | Outcome::NotTried(_) | Outcome::NoResources(_), _) => {}
            (Outcome::Pass(_) | Outcome::PassWith(..), 0) => {
                self.has_passed = true;
                return true;
            }
            // Only the error's text is compared, because each server may have a certificate of its own.
            (Outcome::Mismatch(text, _), asked) => {
                self.lacks_text |= asked == 0;
                return self.handle(&Outcome::Wrong(text.clone()));
            }
            (Outcome::Wrong(_) | Outcome::ServerError(_) | Outcome::NoStatus(_), 0) => {
                self.wrong.push(outcome.clone())
            }
            (Outcome::ServerError(_), _) if self.wrong.contains(outcome) => self.shares_error = true,
            // A healthy server that fails under load does not show whether its own page has the text.
            (Outcome::ServerError(_), 1..) if self.lacks_text => {}
            _ if self.wrong.contains(outcome) => return true,
            _ => self.differs = true,
        }
        false
    }

    /// Like [`Comparison::handle`] for an HTTPS request. `outcome` is `None` if it timed out.
    fn handle_https(&mut self, outcome: Option<&Outcome>) -> bool {
        match outcome {
            // The request could not be started. The probed node's open port then counts as an answer.
            Some(outcome) if !outcome.was_tried() => self.asked == 0,
            // All such failures count as the same answer, because this node's clock, trust store or link may be the
            // cause. If only the healthy server fails in this way, that says nothing about the probed node.
            None | Some(Outcome::Fail(_) | Outcome::Closed(_)) => {
                if self.asked > 0 && !self.wrong.contains(&no_reply()) {
                    return false;
                }
                self.handle(&no_reply())
            }
            Some(answer) => self.handle(answer),
        }
    }

    /// The result after all healthy servers were asked. If none answered, anything but a 5xx status counts as serving.
    fn serves(&self) -> bool {
        !self.differs
            && self.wrong.iter().any(|it| self.shares_error || !matches!(it, Outcome::ServerError(_)))
    }
}

/// The outcome that a [`Comparison`] records for an HTTPS request that got no reply from an open port.
fn no_reply() -> Outcome {
    Outcome::Wrong("".into())
}

/// All probes. They use at most [`VERIFY_TRIES_MAX`] connections at once.
#[derive(Default)]
pub struct EndpointProbes {
    /// Sorted by key.
    entries: Vec<ProbeEntry>,
    steps: Steps,
}

impl EndpointProbes {
    /// Replaces the list of endpoints. Unchanged ones keep their results. Of two with one key, the first counts.
    pub fn want(&mut self, now: Instant, wanted: Vec<WantedProbe>) {
        let entries = if wanted.len() > VERIFY_TRIES_MAX { long_buffer() } else { Vec::new() };
        let mut before = VecDeque::from(core::mem::replace(&mut self.entries, entries));
        for mut new in wanted {
            // A stable sort would take a second buffer.
            let Err(place) = self.entries.binary_search_by(|it| it.wanted.key.cmp(&new.key)) else {
                continue;
            };
            // A name in `join` may stand for a whole cluster.
            if new.targets.len() > VERIFY_TRIES_MAX {
                new.targets = new.targets[..VERIFY_TRIES_MAX].to_vec().into();
            }
            let position = before.iter().position(|entry| entry.wanted.is_same_probe(&new));
            let entry = match position.and_then(|at| before.remove(at)) {
                Some(entry) => entry.renewed(new),
                None => ProbeEntry::new(now, new),
            };
            self.entries.insert(place, entry);
        }

        self.group_by_port();
        for gone in before {
            self.steps.queue.extend(gone.phase.aborts());
        }
        self.start_due(now);
    }

    /// Puts the entries that differ only in the app into one group, and lets them share their lists of targets.
    fn group_by_port(&mut self) {
        let mut groups: Vec<usize> = Vec::new();
        for index in 0..self.entries.len() {
            let wanted = &self.entries[index].wanted;
            let first = groups.iter().copied().find(|&first| self.entries[first].wanted.has_port_of(wanted));
            if first.is_none() {
                groups.push(index);
            }

            let group = first.unwrap_or(index);
            self.entries[index].group = group;
            if let Ok([first, entry]) = self.entries.get_disjoint_mut([group, index]) {
                entry.wanted.share_lists(&first.wanted);
            }
        }
    }

    /// Ensures that each failed node of `app` gets a probe that begins at or after `since`. Repeating the call changes
    /// nothing. A probe that another run waits for is never aborted, so every request completes.
    pub fn refresh(&mut self, now: Instant, app: &str, since: Instant) {
        for entry in &mut self.entries {
            if matches!(&entry.wanted.key, ProbeKey::Node { app: of, purpose: Purpose::Failed, .. } if **of == *app)
            {
                self.steps.queue.extend(entry.ask(now, since));
            }
        }
        self.start_due(now);
    }

    /// Whether a failed node sends from a new address, and its app does not answer at the old one.
    pub fn has_moved(&self, app: &str, node: &Rc<str>) -> bool {
        self.last(&ProbeKey::node(app, node, Purpose::OldAddress)).is_some_and(|last| !last.answered)
    }

    /// Takes a connection's outcome. Returns true if its probe ended.
    pub fn handle_result(&mut self, now: Instant, id: ProbeId, outcome: &Outcome) -> bool {
        let place = |(index, entry): (usize, &ProbeEntry)| {
            Some((index, entry.phase.open().iter().position(|it| it.id == id)?))
        };
        let Some((index, at)) = self.entries.iter().enumerate().find_map(place) else { return false };
        let Some(entry) = self.entries.get_mut(index) else { return false };
        let ProbePhase::Running { until, open, made, comparison, .. } = &mut entry.phase else {
            return false;
        };
        let serves = match open.remove(at).kind {
            ConnectionKind::BeforeHttps(target) if outcome.passed() => {
                open.push(self.steps.start(target, ConnectionKind::Https));
                *until = now + PROBE_TIMEOUT;
                return false;
            }
            ConnectionKind::Https => comparison.handle_https(Some(outcome)),
            ConnectionKind::Plain | ConnectionKind::BeforeHttps(_) => {
                if comparison.asked == 0 && !outcome.was_tried() {
                    *made = made.saturating_sub(1);
                }
                comparison.handle(outcome)
            }
        };
        let is_over = if serves {
            self.steps.queue.extend(entry.end(now, true));
            self.share_answer(index);
            true
        } else {
            open.is_empty() && self.advance(now, index)
        };
        self.start_due(now);
        is_over
    }

    /// Copies the answer of a suspect to its [`Purpose::Failed`] entry if that has an older result. The safety rules read
    /// that entry.
    fn share_answer(&mut self, index: usize) {
        let ProbeEntry { wanted, last: Some(answer), .. } = &self.entries[index] else { return };
        let ProbeKey::Node { app, node, purpose: Purpose::Alarm | Purpose::Suspect(_) } = &wanted.key else {
            return;
        };
        let (key, answer) = (ProbeKey::node(app, node, Purpose::Failed), *answer);
        let Some(entry) = self.entries.iter_mut().find(|entry| entry.wanted.key == key) else { return };
        if let Some(last) = entry.last.as_mut().filter(|last| last.began < answer.began) {
            *last = answer;
        }
    }

    /// Ends the due probes of the other sites on a port, once several were silent together and none has answered.
    fn share_silence(&mut self, now: Instant, index: usize) {
        let ProbeEntry { was_silent: true, last: Some(LastProbe { began, .. }), group, .. } =
            self.entries[index]
        else {
            return;
        };
        let mut sites = self.entries.iter().filter(|entry| entry.group == group);
        let is_silent =
            |entry: &&ProbeEntry| entry.was_silent && entry.last.is_some_and(|last| last.ended >= began);
        if sites.clone().filter(is_silent).count() < SITES_AT_ONCE
            || sites.any(|it| it.answered_at >= Some(began))
        {
            return;
        }
        for entry in self.entries.iter_mut().filter(|it| it.group == group && it.wanted.since <= began) {
            let is_due = !matches!(entry.phase, ProbePhase::Waiting { at } if at > now);
            // The result is shared only with a site that has no newer one, and for which no run needs a newer one.
            if is_due && entry.last.is_none_or(|last| last.began < began) && entry.asked <= Some(began) {
                self.steps.queue.extend(entry.phase.aborts());
                entry.set_result(LastProbe { began, ended: now, answered: false });
            }
        }
    }

    /// Times out connections and starts due probes. Returns true if a probe ended.
    pub fn handle_timeout(&mut self, now: Instant) -> bool {
        let mut ended = false;
        for index in 0..self.entries.len() {
            if matches!(self.entries[index].phase, ProbePhase::Running { until, .. } if until <= now) {
                ended |= self.advance(now, index);
            }
        }
        self.start_due(now);
        ended
    }

    /// Continues a probe whose connections have ended or timed out. Asks the next healthy server, or ends the probe and
    /// returns true.
    fn advance(&mut self, now: Instant, index: usize) -> bool {
        let Some(entry) = self.entries.get_mut(index) else { return false };
        let ProbePhase::Running { until, open, comparison, .. } = &mut entry.phase else { return false };
        let is_known_to_serve =
            open.iter().any(|it| matches!(it.kind, ConnectionKind::Https)) && comparison.handle_https(None);
        let needs_comparison = !is_known_to_serve && !comparison.wrong.is_empty();
        let next = if needs_comparison { entry.wanted.healthy_peers.get(comparison.asked) } else { None };
        let Some(peer) = next else {
            let serves = is_known_to_serve || comparison.serves();
            self.steps.queue.extend(entry.end(now, serves));
            self.share_silence(now, index);
            return true;
        };
        comparison.asked += 1;
        *until = now + PROBE_TIMEOUT;
        self.steps.queue.extend(open.drain(..).map(|it| ProbeStep::Abort { id: it.id }));
        open.push(self.steps.connect(&entry.wanted.with_request(peer)));
        false
    }

    pub fn poll_step(&mut self) -> Option<ProbeStep> {
        self.steps.queue.pop_front()
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        let ends = |entry: &ProbeEntry| match entry.phase {
            ProbePhase::Running { until, .. } => Some(until),
            ProbePhase::Waiting { .. } => None,
        };
        // A probe that has no room needs no deadline, because it starts when another one ends.
        let next = self.next_waiting().filter(|(_, index)| self.has_room(*index)).map(|(at, _)| at);
        self.entries.iter().filter_map(ends).chain(next).min()
    }

    /// Returns the last result. A failure is discarded if the probe could not be repeated.
    pub fn last(&self, key: &ProbeKey) -> Option<LastProbe> {
        self.entry(key).and_then(|entry| entry.last)
    }

    pub fn was_only_open(&self, key: &ProbeKey) -> bool {
        self.entry(key).is_some_and(|entry| entry.was_only_open)
    }

    pub fn shared_error(&self, key: &ProbeKey) -> bool {
        self.entry(key).is_some_and(|entry| entry.shared_error)
    }

    pub fn lacked_text(&self, key: &ProbeKey) -> bool {
        self.entry(key).is_some_and(|entry| entry.lacked_text)
    }

    /// When the last answered probe ended.
    pub fn answered_at(&self, key: &ProbeKey) -> Option<Instant> {
        self.entry(key).and_then(|entry| entry.answered_at)
    }

    /// When the probe began that brought the answering [`ProbeKey::PairWitness`] endpoints to `needed`.
    pub fn pair_witnessed_at(&self, needed: usize) -> Option<Instant> {
        let witnesses =
            self.entries.iter().filter(|entry| matches!(entry.wanted.key, ProbeKey::PairWitness(_)));
        let times = witnesses.filter_map(|entry| entry.first_answered);
        // The earliest time by which `needed` witnesses had answered.
        times.clone().filter(|at| times.clone().filter(|other| other <= at).count() >= needed).min()
    }

    /// Returns the start time of the latest probe, if none of its connections could be started.
    pub fn unsendable_at(&self, key: &ProbeKey) -> Option<Instant> {
        self.entry(key).and_then(|entry| entry.unsendable_at)
    }

    pub fn is_wanted(&self, key: &ProbeKey) -> bool {
        self.entry(key).is_some()
    }

    /// How many witnesses answered since `since`.
    pub fn witnesses_since(&self, since: Instant) -> usize {
        self.witnesses().filter(|entry| entry.answered_at >= Some(since)).count()
    }

    /// Counts the witnesses that have no current result.
    pub fn witnesses_untried(&self) -> usize {
        self.witnesses().filter(|entry| entry.unsendable_at.is_some() || entry.last.is_none()).count()
    }

    fn witnesses(&self) -> impl Iterator<Item = &ProbeEntry> {
        self.entries.iter().filter(|entry| matches!(entry.wanted.key, ProbeKey::Witness(_)))
    }

    fn entry(&self, key: &ProbeKey) -> Option<&ProbeEntry> {
        let at = self.entries.binary_search_by(|entry| entry.wanted.key.cmp(key)).ok()?;
        self.entries.get(at)
    }

    /// Returns the due time and index of the earliest waiting probe whose port has room. Silent sites let others go first.
    fn next_waiting(&self) -> Option<(Instant, usize)> {
        let running = self.entries.iter().filter(|entry| matches!(entry.phase, ProbePhase::Running { .. }));
        let running: Vec<usize> = running.map(|entry| entry.group).collect();
        let is_free = |group| running.iter().filter(|&&its| its == group).count() < SITES_AT_ONCE;
        let rank = |(index, entry): (usize, &ProbeEntry)| match entry.phase {
            ProbePhase::Waiting { at } if is_free(entry.group) => Some((at, entry.was_silent, index)),
            _ => None,
        };
        self.entries.iter().enumerate().filter_map(rank).min().map(|(at, _, index)| (at, index))
    }

    /// Whether the probe's connections fit. A single probe always fits.
    fn has_room(&self, index: usize) -> bool {
        let count = self.entries.get(index).map_or(0, |entry| entry.wanted.targets.len());
        let running: usize = self.entries.iter().map(|entry| entry.phase.open().len()).sum();
        running == 0 || running + count <= VERIFY_TRIES_MAX
    }

    /// Starts due probes in order, and stops at the first that does not fit.
    fn start_due(&mut self, now: Instant) {
        while let Some((_, index)) =
            self.next_waiting().filter(|(at, index)| *at <= now && self.has_room(*index))
        {
            let Some(entry) = self.entries.get_mut(index) else { return };
            let targets = entry.wanted.targets.iter().map(|target| entry.wanted.with_request(target));
            let open = targets.map(|target| self.steps.connect(&target)).collect();
            let made = entry.wanted.targets.len();
            let is_awaited = entry.asked.is_some();
            let (until, comparison) = (now + PROBE_TIMEOUT, Comparison::default());
            entry.phase = ProbePhase::Running { began: now, until, open, comparison, made, is_awaited };
        }
    }
}

impl ProbeEntry {
    fn new(now: Instant, wanted: WantedProbe) -> Self {
        Self {
            wanted,
            last: None,
            answered_at: None,
            first_answered: None,
            unsendable_at: None,
            asked: None,
            was_silent: false,
            was_only_open: false,
            shared_error: false,
            lacked_text: false,
            group: 0,
            phase: ProbePhase::Waiting { at: now },
        }
    }

    /// Ends the running probe and schedules the next. Returns the steps that abort its open connections.
    fn end(&mut self, now: Instant, answered: bool) -> Vec<ProbeStep> {
        let phase = core::mem::replace(&mut self.phase, ProbePhase::Waiting { at: now });
        let ProbePhase::Running { began, made, ref comparison, .. } = phase else { return Vec::new() };
        if made == 0 {
            self.unsendable_at = Some(began);
            // An old answer stays valid. An old failure must not justify a removal.
            self.last = self.last.filter(|last| last.answered);
            // An observer may lack a route for good, and nothing waits for its result.
            let pause = match self.wanted.key {
                ProbeKey::Node { purpose: Purpose::Observed | Purpose::OtherServers, .. } => {
                    self.wanted.every
                }
                _ => UNTRIED_RETRY,
            };
            self.phase = ProbePhase::Waiting { at: now + pause };
            return phase.aborts();
        }
        self.set_result(LastProbe { began, ended: now, answered });
        let has_no_reply = comparison.wrong.iter().all(|outcome| *outcome == no_reply());
        self.was_only_open = has_no_reply && !comparison.wrong.is_empty() && !comparison.has_passed;
        self.shared_error = comparison.shares_error;
        self.lacked_text = comparison.lacks_text && !comparison.has_passed;
        self.was_silent = !answered && has_no_reply && now.since(began) >= SILENCE_MIN;
        phase.aborts()
    }

    fn set_result(&mut self, result: LastProbe) {
        let LastProbe { began, ended: now, answered } = result;
        self.was_silent = false;
        self.unsendable_at = None;
        self.asked = self.asked.filter(|&asked| asked > began);
        let next = self.asked.unwrap_or((began + self.wanted.every).max(now));
        self.phase = ProbePhase::Waiting { at: next };
        self.last = Some(result);
        if answered {
            self.answered_at = Some(now);
            self.first_answered.get_or_insert(began);
        }
    }

    /// Takes a new interval and new healthy servers. A shorter interval counts from the last probe.
    fn renewed(mut self, wanted: WantedProbe) -> Self {
        if let (ProbePhase::Waiting { at }, Some(last)) = (&mut self.phase, self.last)
            && wanted.every < self.wanted.every
        {
            *at = (*at).min(last.began + wanted.every);
        }
        // The old allocations stay if they can, so that the new ones leave no holes.
        if self.wanted != wanted {
            self.wanted = wanted;
        }
        self
    }

    /// Schedules a probe unless one began at or after `since`.
    fn ask(&mut self, now: Instant, since: Instant) -> Vec<ProbeStep> {
        match &mut self.phase {
            ProbePhase::Running { began, is_awaited, .. } if *began >= since => *is_awaited = true,
            // Let it finish first, because another run is waiting for it.
            ProbePhase::Running { is_awaited: true, .. } => self.asked = self.asked.max(Some(since)),
            ProbePhase::Running { .. } => {
                self.asked = Some(since);
                return core::mem::replace(&mut self.phase, ProbePhase::Waiting { at: now }).aborts();
            }
            ProbePhase::Waiting { at } if self.last.is_none_or(|last| last.began < since) => {
                *at = (*at).min(now);
                self.asked = self.asked.max(Some(since));
            }
            ProbePhase::Waiting { .. } => {}
        }
        Vec::new()
    }
}

impl ProbePhase {
    fn open(&self) -> &[OpenConnection] {
        if let Self::Running { open, .. } = self { open } else { &[] }
    }

    fn aborts(&self) -> Vec<ProbeStep> {
        self.open().iter().map(|it| ProbeStep::Abort { id: it.id }).collect()
    }
}
