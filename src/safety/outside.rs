//! The outside rule: two observers probe each server's public endpoint. The server loses its addresses if both fail.
//!
//! An observer keeps one [`Observation`] for each of its servers. It announces its opinion of each as one character in the
//! tag `o.APP`. This file calls that a *mark*; it has nothing to do with the hand-over's marks. Every node reads these tags
//! as [`Reports`], so all reach the same verdict. A removal is remembered until an observer gets an answer, so it outlasts
//! a restart of the app or of an observer.
//!
//! One answering address counts for the whole server. If it has several, each is also observed by itself, under the name
//! [`subject`]. That only leads to a warning.
//!
//! With `"auto"`, a port that is closed on most servers counts as closed on purpose, for example by a firewall that admits
//! only a CDN.

use core::fmt::Write as _;
use core::net::IpAddr;
use core::time::Duration;
use std::rc::Rc;

use super::verify::LastProbe;
use crate::encoding::hash::Fnv;
use crate::encoding::names::names;
use crate::limits::OBSERVED_MAX;
use crate::membership::Member;
use crate::safety::ranking::Instance;
use crate::tags::Name;
use crate::time::Instant;

/// How many nodes observe each server.
const OBSERVERS: usize = 2;
/// The failed probes in a row after which an observer reports a server.
const FAILURES: u32 = 3;

/// An app's `outside` setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outside {
    pub interval: Duration,
    /// Whether the rule removes an unreachable server from DNS. It is false for `"warn"`.
    pub removes: bool,
    /// Set for `"auto"`: a probe only connects, and the reports count only while at least half of the servers are reached.
    pub is_auto: bool,
}

impl Outside {
    /// `"auto"`, which `init` writes.
    pub const AUTO: Self = Self { interval: Duration::from_secs(60), removes: true, is_auto: true };
    pub const WARN: Self = Self { removes: false, is_auto: false, ..Self::AUTO };

    pub fn every(interval: Duration) -> Self {
        Self { interval, removes: true, is_auto: false }
    }
}

names! {
    /// An observer's opinion of one server. In the tag it follows the hash of the server's name.
    enum Mark {
        Answers = "+",
        /// The server has not answered yet, but fewer than [`FAILURES`] probes were made.
        FirstFailed = "?",
        /// [`FAILURES`] probes in a row failed.
        Fails = "-",
        /// [`FAILURES`] probes in a row failed, while another server answers. That rules out a filter at the observer, and
        /// a wrong `verify`.
        FailsWhileOthersAnswer = "!",
        /// The rule has removed the server, and no observer has got an answer since.
        Removed = "x",
    }
}

/// What this node knows about one server that it observes.
#[derive(Default)]
pub struct Observation {
    pub node: Rc<str>,
    pub since: Instant,
    /// When the first of the current failures ended.
    pub failing_since: Option<Instant>,
    failures: u32,
    /// When a server that was reported began to answer again.
    answers_since: Option<Instant>,
    last: Option<LastProbe>,
    mark: Option<Mark>,
}

impl Observation {
    pub fn new(node: Rc<str>, now: Instant) -> Self {
        Self { node, since: now, ..Self::default() }
    }

    /// Counts the probe, unless it is the same as in the last call. A failure counts only if this node `is_healthy`.
    /// `other_answers` is true if another server answers.
    pub fn update(&mut self, probe: LastProbe, is_healthy: bool, other_answers: bool, hold_up: Duration) {
        if self.last == Some(probe) {
            return;
        }
        self.last = Some(probe);

        if probe.answered {
            self.count_answer(probe, hold_up);
        } else if is_healthy {
            self.count_failure(probe, other_answers);
        }
    }

    /// Marks the server as answering. A server that was reported must first answer for `hold_up`.
    fn count_answer(&mut self, probe: LastProbe, hold_up: Duration) {
        self.failures = 0;
        self.failing_since = None;

        let answers_since = *self.answers_since.get_or_insert(probe.began);
        if !self.is_reported() || probe.began.since(answers_since) >= hold_up {
            self.mark = Some(Mark::Answers);
        }
    }

    /// Reports the server once [`FAILURES`] probes in a row have failed. Until then it keeps its mark.
    fn count_failure(&mut self, probe: LastProbe, other_answers: bool) {
        self.failures = self.failures.saturating_add(1);
        self.answers_since = None;
        self.failing_since.get_or_insert(probe.ended);

        if self.failures >= FAILURES {
            self.mark = Some(if other_answers { Mark::FailsWhileOthersAnswer } else { Mark::Fails });
        } else if self.mark.is_none() {
            self.mark = Some(Mark::FirstFailed);
        }
    }

    /// Records that this node has no route to the address, and so cannot confirm that the address works.
    pub fn handle_no_route(&mut self) {
        self.mark = Some(Mark::FirstFailed);
    }

    /// Whether this node reports the server as unreachable.
    pub fn is_reported(&self) -> bool {
        self.mark.is_some_and(Mark::is_failure)
    }

    /// The time between probes. It shrinks while the server does not answer, or has just begun to.
    pub fn interval(&self, outside: &Outside, hold_up: Duration) -> Duration {
        let short = outside.interval / FAILURES;
        match (self.answers_since, self.mark) {
            (None, _) => short,
            (Some(_), Some(Mark::Answers)) => outside.interval,
            (Some(_), _) => short.min(hold_up),
        }
    }
}

impl Mark {
    fn is_failure(self) -> bool {
        matches!(self, Self::Fails | Self::FailsWhileOthersAnswer)
    }
}

/// The value of the tag, such as `1a2b3c4d+,5e6f7a8b!`. `removed` lists the servers that the rule has removed. Single
/// `addresses` get the room that the servers leave, and only if they do not answer.
pub fn tag(servers: &[Observation], addresses: &[Observation], removed: &[Rc<str>]) -> String {
    let with = |mark| addresses.iter().filter(move |it| it.mark == Some(mark));
    let mut tag = String::new();
    let observations = servers.iter().chain(with(Mark::Fails)).chain(with(Mark::FirstFailed));
    for Observation { node, mark, .. } in observations.take(OBSERVED_MAX) {
        let stays_removed = *mark != Some(Mark::Answers) && removed.contains(node);
        let mark = if stays_removed { Some(Mark::Removed) } else { *mark };
        let Some(mark) = mark else { continue };
        let comma = if tag.is_empty() { "" } else { "," };
        let _ = write!(tag, "{comma}{:08x}{mark}", id(node));
    }
    tag
}

/// Whether an observer's `tag` says that `node` answers.
pub fn has_answered(tag: &str, node: &str) -> bool {
    let mut reports = tag.split(',').filter_map(|entry| ObserverReport::parse("", entry));
    reports.any(|report| report.id == id(node) && report.mark == Mark::Answers)
}

/// The name under which a single address is observed. Older versions take it for a server that they do not know.
pub fn subject(addr: IpAddr) -> Rc<str> {
    format!("@{addr}").into()
}

/// A value of the greatest length that [`tag`] returns.
pub fn longest_tag() -> String {
    ["00000000+"; OBSERVED_MAX].join(",")
}

/// The hash that stands for a server's name in the tag. It gives the tag a known size.
fn id(node: &str) -> u32 {
    Fnv::start().write(node.as_bytes()).hash()
}

/// The instances that `me` observes. A server's observers are the next two in the order of names, wrapping around.
/// `observers` is sorted.
pub fn assigned<'a>(me: &str, observers: &[&str], instances: &'a [Instance]) -> Vec<&'a Instance> {
    let up = instances.iter().filter(|instance| instance.is_up());
    up.filter(|instance| observes(me, observers, &instance.node)).take(OBSERVED_MAX).collect()
}

/// Whether `me` is one of the [`OBSERVERS`] names that follow `server` in the sorted `observers`.
fn observes(me: &str, observers: &[&str], server: &str) -> bool {
    let (before, after) = observers.split_at(observers.partition_point(|&name| name <= server));
    let following = after.iter().chain(before).filter(|&&name| name != server);
    following.take(OBSERVERS).any(|&name| name == me)
}

/// One mark from an observer's tag.
struct ObserverReport<'a> {
    id: u32,
    mark: Mark,
    observer: &'a str,
}

/// The marks of all running observers of one app, sorted by server.
pub struct Reports<'a> {
    all: Vec<ObserverReport<'a>>,
    /// The marks were dropped, because the port is closed on most servers.
    is_closed_by_choice: bool,
}

/// What the reports about one server add up to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Reachable,
    Undecided,
    /// The server's observers cannot reach it, but they reach no other server either.
    Warn,
    /// The server's observers cannot reach it, while at least one of them has reached another server.
    Remove,
}

impl<'a> Reports<'a> {
    pub fn read(app: &str, outside: Option<Outside>, members: impl Iterator<Item = &'a Member>) -> Self {
        let mut reports = Vec::new();
        let mut servers = Vec::new();
        for member in members.filter(|member| member.state.is_running() && member.heard) {
            let entries =
                member.tags().get(Name::Observer(app)).unwrap_or_default().split(',').take(OBSERVED_MAX);
            reports.extend(entries.filter_map(|entry| ObserverReport::parse(&member.name, entry)));
            servers.push(&*member.name);
        }
        reports.sort_by_key(|report| report.id);
        reports.dedup_by_key(|report| (report.id, report.observer));

        let reports = Self { all: reports, is_closed_by_choice: false };
        if outside.is_some_and(|outside| outside.is_auto) && reports.are_most_closed(&servers) {
            return Self { all: Vec::new(), is_closed_by_choice: true };
        }
        reports
    }

    /// Whether more servers are closed than reached. At least one of the closed servers must not be removed yet. Otherwise
    /// earlier removals could decide this alone, while the other servers are down for a while.
    fn are_most_closed(&self, servers: &[&str]) -> bool {
        let mut reached = 0;
        let mut closed = 0;
        let mut has_newly_closed = false;

        for server in servers {
            if self.has(server, Mark::Answers) {
                reached += 1;
            } else if self.about(server).next().is_some() {
                closed += 1;
                has_newly_closed |= !self.has(server, Mark::Removed);
            }
        }
        closed > reached && has_newly_closed
    }

    pub fn is_closed_by_choice(&self) -> bool {
        self.is_closed_by_choice
    }

    /// The verdict on `node`. One answer outweighs any number of failures.
    pub fn verdict(&self, node: &str) -> Verdict {
        let has = |mark| self.has(node, mark);
        let failures = self.about(node).filter(|report| report.mark.is_failure()).count();
        if has(Mark::Answers) || self.is_closed_by_choice {
            Verdict::Reachable
        } else if has(Mark::Removed) || (failures >= OBSERVERS && has(Mark::FailsWhileOthersAnswer)) {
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
        let all_fail = reports.peek().is_some() && reports.all(|report| report.mark.is_failure());
        match self.verdict(node) {
            Verdict::Undecided if all_fail => Verdict::Warn,
            verdict => verdict,
        }
    }

    /// The first observer that does not reach the server.
    pub fn complaint(&self, node: &str) -> Option<&'a str> {
        self.about(node).find(|report| report.mark != Mark::Answers).map(|report| report.observer)
    }

    /// An address of the instance that one of its observers fails to reach, and none reaches.
    pub fn unreached_address(&self, instance: &Instance) -> Option<IpAddr> {
        instance.addrs.iter().copied().find(|addr| {
            let subject = subject(*addr);
            // An address that answers gets no mark. So none reaches it if it has as many marks as the server has.
            self.about(&subject).any(|report| report.mark.is_failure())
                && self.about(&subject).count() >= self.about(&instance.node).count()
        })
    }

    fn has(&self, node: &str, mark: Mark) -> bool {
        self.about(node).any(|report| report.mark == mark)
    }

    fn about(&self, node: &str) -> impl Iterator<Item = &ObserverReport<'a>> {
        let id = id(node);
        let first = self.all.partition_point(|report| report.id < id);
        self.all.iter().skip(first).take_while(move |report| report.id == id)
    }
}

impl<'a> ObserverReport<'a> {
    /// Returns `None` for an entry that this version does not know.
    fn parse(observer: &'a str, entry: &str) -> Option<Self> {
        let (id, mark) = entry.split_at_checked(8)?;
        Some(Self { id: u32::from_str_radix(id, 16).ok()?, mark: Mark::parse(mark)?, observer })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::serf;

    const HOLD_UP: Duration = Duration::from_secs(30);

    /// The marks after probes that are 20 s apart. `a` answers, `f` fails, and `u` fails while this node is unhealthy.
    fn marks(probes: &str, other_answers: bool) -> String {
        let mut observation = Observation::new("par1".into(), Instant::ZERO);
        let mark = |(nth, result): (u32, char)| {
            let at = Instant::ZERO + Duration::from_secs(20) * nth;
            let probe = LastProbe { began: at, ended: at, answered: result == 'a' };
            (0..2).for_each(|_| observation.update(probe, result != 'u', other_answers, HOLD_UP));
            observation.mark.map_or(" ", Mark::as_str)
        };
        (0..).zip(probes.chars()).map(mark).collect()
    }

    #[test]
    fn three_failures_in_a_row_are_reported_until_the_server_has_answered_for_hold_up() {
        assert_eq!(marks("affaffafff", true), "+++++++++!");
        assert_eq!(marks("fff", false), "??-");
        assert_eq!(marks("fa", true), "?+");
        assert_eq!(marks("fffaafaaa", true), "??!!!!!!+");
        assert_eq!(marks("uuuafuuuf", true), "   ++++++");
    }

    #[test]
    fn the_tags_of_two_observers_give_the_verdict() {
        let observer = |name: &str, marks: &str| {
            let value: Vec<String> = marks.chars().map(|mark| format!("{:08x}{mark}", id("par1"))).collect();
            let mut member = Member::new(name, ([192, 0, 2, 1], 7946).into(), Instant::ZERO);
            member.meta = serf::encode_tags([("o.web", &*value.join(","))].into_iter()).into();
            member
        };
        for (first, second, verdict) in [
            ("!", "-", Verdict::Remove),
            ("x", "", Verdict::Remove),
            ("-", "-", Verdict::Warn),
            ("!", "+", Verdict::Reachable),
            ("x", "+", Verdict::Reachable),
            ("!", "?", Verdict::Undecided),
            ("!!", "", Verdict::Undecided),
            ("-", "é", Verdict::Undecided),
        ] {
            let members = [observer("fra1", first), observer("nyc1", second)];
            let reports = Reports::read("web", None, members.iter());
            assert_eq!(reports.verdict("par1"), verdict, "{first} {second}");
            assert_eq!(reports.verdict("fra1"), Verdict::Undecided);
        }
    }
}
