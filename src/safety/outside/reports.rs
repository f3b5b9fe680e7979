//! Adds up the observers' opinions of one app's servers. A server is removed if both its observers fail to reach it, and
//! one of them reaches another server. One answer outweighs any number of failures.
//!
//! If the app's `outside` setting is `"auto"`, a port that is closed on most servers counts as closed on purpose, for
//! example by a firewall that admits only a CDN. All servers then count as reachable.

use core::net::IpAddr;

use super::opinion::{ObserverReport, Opinion, id, subject};
use super::{OBSERVERS, Outside};
use crate::limits::OBSERVED_MAX;
use crate::membership::Member;
use crate::safety::ranking::Instance;
use crate::tags::Name;

/// The opinions of all running observers of one app, sorted by server.
#[derive(Default)]
pub struct Reports {
    all: Vec<ObserverReport>,
    /// The opinions were dropped, because the port is closed on most servers.
    is_closed_by_choice: bool,
}

/// What the reports about one server add up to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// An observer reaches the server, or the port is closed on purpose.
    Reachable,
    /// No observer reaches the server, but fewer than two have reported a failure.
    Undecided,
    /// The server's observers cannot reach it, but they reach no other server either.
    Warn,
    /// The server's observers cannot reach it, while at least one of them has reached another server.
    Remove,
}

impl Reports {
    /// Collects the opinions about the servers of `app` from the tags of the running `members`.
    pub fn read<'a>(app: &str, outside: Option<Outside>, members: impl Iterator<Item = &'a Member>) -> Self {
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

        let reports = Self { all: reports, is_closed_by_choice: false };
        if outside.is_some_and(|outside| outside.is_auto) && reports.are_most_closed(&servers) {
            return Self { all: Vec::new(), is_closed_by_choice: true };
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

    /// The verdict on `node`. One answer outweighs any number of failures.
    pub fn verdict(&self, node: &str) -> Verdict {
        let reports = self.about(node);
        let has = |opinion| reports.clone().any(|report| report.opinion == opinion);
        let failures = reports.clone().filter(|report| report.opinion.is_failure()).count();
        if has(Opinion::Answers) || self.is_closed_by_choice {
            Verdict::Reachable
        } else if has(Opinion::Removed) || (failures >= OBSERVERS && has(Opinion::FailsWhileOthersAnswer)) {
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
        self.about(node).find(|report| report.opinion != Opinion::Answers).map(|report| &*report.observer)
    }

    /// An address of the instance that one of its observers fails to reach, and none reaches.
    pub fn unreached_address(&self, instance: &Instance) -> Option<IpAddr> {
        instance.addrs.iter().copied().find(|addr| {
            let subject = subject(*addr);
            // Observers list a single address only if they do not reach it. So if it is listed by as many observers as
            // the server is, none of them reaches it.
            self.about(&subject).any(|report| report.opinion.is_failure())
                && self.about(&subject).count() >= self.about(&instance.node).count()
        })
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
