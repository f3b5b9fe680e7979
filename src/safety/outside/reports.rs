//! Adds up the observers' opinions of one app's servers. A server is removed if both its observers fail to reach it, and
//! one of them reaches another server. In a pair, the one observer is enough while it is reached itself. A single address is
//! removed if no observer reaches it, while another one of its family is reached. One answer outweighs any number of failures.
//!
//! If the app's `outside` setting is `"auto"`, a port that is closed on most servers counts as closed on purpose, for
//! example by a firewall that admits only a CDN. All servers then count as reachable.

use core::net::IpAddr;

use super::OBSERVERS;
use super::opinion::{ObserverReport, Opinion, id, subject};
use crate::limits::OBSERVED_MAX;
use crate::membership::Member;
use crate::safety::AppPolicy;
use crate::safety::ranking::Instance;
use crate::tags::Name;
use crate::view;

/// The opinions of all running observers of one app, sorted by server.
#[derive(Default)]
pub struct Reports {
    all: Vec<ObserverReport>,
    /// The opinions were dropped, because the port is closed on most servers.
    is_closed_by_choice: bool,
    /// Only two servers run, and the app has no primary. A wrong move of a primary would stop the writes.
    is_one_observer_enough: bool,
}

/// What the reports about one server add up to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// An observer reaches the server, or the port is closed on purpose.
    Reachable,
    /// No observer reaches the server, but too few have reported a failure.
    Undecided,
    /// The server's observers cannot reach it, but they reach no other server either.
    Warn,
    /// The server's observers cannot reach it, while another server is reached.
    Remove,
}

impl Reports {
    /// Collects the opinions about the servers of `app` from the tags of the running `members`.
    pub fn read<'a>(app: &str, policy: &AppPolicy, members: impl Iterator<Item = &'a Member>) -> Self {
        let mut reports = Vec::new();
        let mut servers = Vec::new();
        // A member that is not `heard` runs only according to the state file, so its tags may be old.
        for member in members.filter(|member| member.state.is_running() && member.heard) {
            let entries =
                member.tags().get(Name::Observer(app)).unwrap_or_default().split(',').take(OBSERVED_MAX);
            reports.extend(entries.filter_map(|entry| ObserverReport::parse(&member.name, entry)));
            servers.push(&*member.name);
        }
        reports.sort_by_key(|report| report.id);
        reports.dedup_by(|a, b| a.id == b.id && a.observer == b.observer);
        reports.shrink_to_fit();

        let is_one_observer_enough = servers.len() == 2 && !policy.has_primary();
        let reports = Self { all: reports, is_closed_by_choice: false, is_one_observer_enough };
        if policy.outside.is_some_and(|outside| outside.is_auto) && reports.are_most_closed(&servers) {
            return Self { is_closed_by_choice: true, ..Self::default() };
        }
        reports
    }

    /// Whether more servers are *closed* than reached. A server is closed if it has observers, and none of them reaches
    /// it.
    ///
    /// At least one closed server must not have been removed yet. Suppose that one server was removed as unreachable,
    /// and the others are later down for a while, so that nobody observes them. The removed one must not make the port
    /// count as closed on purpose, because that would bring it back.
    fn are_most_closed(&self, servers: &[&str]) -> bool {
        let mut reached = 0;
        let mut closed = 0;
        let mut has_newly_closed = false;

        for server in servers {
            if self.has(server, Opinion::Answers) {
                reached += 1;
            } else if self.about(server).next().is_some() {
                closed += 1;
                has_newly_closed |= !self.has(server, Opinion::Removed);
            }
        }
        closed > reached && has_newly_closed
    }

    pub fn is_closed_by_choice(&self) -> bool {
        self.is_closed_by_choice
    }

    pub fn is_one_observer_enough(&self) -> bool {
        self.is_one_observer_enough
    }

    /// The verdict on `node`. One answer outweighs any number of failures.
    pub fn verdict(&self, node: &str) -> Verdict {
        let reports = self.about(node);
        let has = |opinion| reports.clone().any(|report| report.opinion == opinion);
        let failures = reports.clone().filter(|report| report.opinion.is_failure()).count();
        let is_confirmed = if self.is_one_observer_enough {
            reports
                .clone()
                .any(|report| report.opinion.is_failure() && self.has(&report.observer, Opinion::Answers))
        } else {
            failures >= OBSERVERS && has(Opinion::FailsWhileOthersAnswer)
        };

        if has(Opinion::Answers) || self.is_closed_by_choice {
            Verdict::Reachable
        } else if has(Opinion::Removed) || is_confirmed {
            Verdict::Remove
        } else if failures >= OBSERVERS {
            Verdict::Warn
        } else {
            Verdict::Undecided
        }
    }

    /// Like [`Reports::verdict`], but one observer's failure is enough for a warning. This is for a pair, which has no
    /// second observer, and for the only published server, without which the whole site is unreachable.
    pub fn verdict_of_one_observer(&self, node: &str) -> Verdict {
        let mut reports = self.about(node).peekable();
        let all_fail = reports.peek().is_some() && reports.all(|report| report.opinion.is_failure());
        match self.verdict(node) {
            Verdict::Undecided if all_fail => Verdict::Warn,
            verdict => verdict,
        }
    }

    /// The name of the first observer that does not reach the server.
    pub fn complaint(&self, node: &str) -> Option<&str> {
        let mut complaints = self.about(node).filter(|report| report.opinion != Opinion::Answers);
        complaints.find(|report| *report.observer != *node).map(|report| &*report.observer)
    }

    /// An address of the instance that one of its observers fails to reach, and none reaches.
    pub fn unreached_address(&self, instance: &Instance) -> Option<IpAddr> {
        instance.addrs.iter().copied().find(|&addr| self.fails_at(&instance.node, addr))
    }

    /// The addresses that are broken although their servers answer at another one. An address in `before` stays broken
    /// until an observer reaches it.
    pub fn broken_addresses<'a>(
        &self,
        app: &str,
        members: impl Iterator<Item = &'a Member>,
        before: &[IpAddr],
    ) -> Vec<IpAddr> {
        let has_complaint = self.all.iter().any(|report| report.opinion != Opinion::Answers);
        if self.is_closed_by_choice || (!has_complaint && before.is_empty()) {
            return Vec::new();
        }

        let (mut reached, mut unreached) = (Vec::new(), Vec::new());
        for member in members {
            let addrs = view::app_addresses(member, app);
            for &addr in &addrs {
                if self.reaches(&member.name, addr) {
                    reached.push(addr);
                } else if addrs.len() > 1 {
                    unreached.push((&*member.name, addr));
                }
            }
        }

        let mut broken = Vec::new();
        for (node, addr) in unreached {
            let has_replacement = reached.iter().any(|other| other.is_ipv4() == addr.is_ipv4());
            let breaks = has_replacement && self.has(node, Opinion::Answers) && self.fails_at(node, addr);
            if breaks || before.contains(&addr) || self.has(&subject(addr), Opinion::Removed) {
                broken.push(addr);
            }
        }
        broken
    }

    /// Whether an observer reaches `node` at this address. An observer lists a single address only if it does not.
    fn reaches(&self, node: &str, addr: IpAddr) -> bool {
        let subject = subject(addr);
        let complaints = self.about(&subject).filter(|report| report.opinion != Opinion::Answers);
        let mut answers = self.about(node).filter(|report| report.opinion == Opinion::Answers);
        answers.any(|answer| complaints.clone().all(|complaint| complaint.observer != answer.observer))
    }

    /// Whether an observer reports this address of `node`, and none reaches it.
    fn fails_at(&self, node: &str, addr: IpAddr) -> bool {
        let is_reported =
            |report: &ObserverReport| report.opinion.is_failure() || report.opinion == Opinion::Removed;
        self.about(&subject(addr)).any(is_reported) && !self.reaches(node, addr)
    }

    /// Whether any observer has this opinion of `node`.
    fn has(&self, node: &str, opinion: Opinion) -> bool {
        self.about(node).any(|report| report.opinion == opinion)
    }

    /// All opinions about `node`. The tags name a server by the hash `id`.
    fn about(&self, node: &str) -> impl Iterator<Item = &ObserverReport> + Clone + use<'_> {
        let id = id(node);
        let first = self.all.partition_point(|report| report.id < id);
        self.all[first..].iter().take_while(move |report| report.id == id)
    }
}
