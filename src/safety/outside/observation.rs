//! What this node has seen of a server that it observes from outside, and the tag in which it tells the others. It
//! reports a server after three failed probes in a row, and takes that back once the server has answered for `hold_up`.
//!
//! The tag also remembers a removal until an observer gets an answer, so that it outlasts a restart of the app or of an
//! observer.

use core::fmt::Write as _;
use core::time::Duration;
use std::rc::Rc;

use super::opinion::{Opinion, id};
use super::{FAILURES, Outside};
use crate::limits::OBSERVED_MAX;
use crate::safety::verify::LastProbe;
use crate::time::Instant;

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
    pub(super) opinion: Option<Opinion>,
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

    /// Records an answer. A server that was reported must first answer for `hold_up`.
    fn count_answer(&mut self, probe: LastProbe, hold_up: Duration) {
        self.failures = 0;
        self.failing_since = None;

        let answers_since = *self.answers_since.get_or_insert(probe.began);
        if !self.is_reported() || probe.began.since(answers_since) >= hold_up {
            self.opinion = Some(Opinion::Answers);
        }
    }

    /// Reports the server once [`FAILURES`] probes in a row have failed. Until then it keeps its opinion.
    fn count_failure(&mut self, probe: LastProbe, other_answers: bool) {
        self.failures = self.failures.saturating_add(1);
        self.answers_since = None;
        self.failing_since.get_or_insert(probe.ended);

        if self.failures >= FAILURES {
            self.opinion = Some(if other_answers { Opinion::FailsWhileOthersAnswer } else { Opinion::Fails });
        } else if self.opinion.is_none() {
            self.opinion = Some(Opinion::FirstFailed);
        }
    }

    /// Records that this node has no route to the address, and so cannot confirm that the address works.
    pub fn handle_no_route(&mut self) {
        self.opinion = Some(Opinion::FirstFailed);
    }

    /// Whether this node reports the server as unreachable.
    pub fn is_reported(&self) -> bool {
        self.opinion.is_some_and(Opinion::is_failure)
    }

    /// The time between probes. It shrinks while the server does not answer, or has just begun to.
    pub fn interval(&self, outside: &Outside, hold_up: Duration) -> Duration {
        let short = outside.interval / FAILURES;
        match (self.answers_since, self.opinion) {
            (None, _) => short,
            (Some(_), Some(Opinion::Answers)) => outside.interval,
            (Some(_), _) => short.min(hold_up),
        }
    }
}

/// The value of the tag, such as `1a2b3c4d+,5e6f7a8b!`. `removed` lists the servers that the rule has removed. Single
/// `addresses` get the room that the servers leave, and only if they do not answer.
pub fn tag(servers: &[Observation], addresses: &[Observation], removed: &[Rc<str>]) -> String {
    let with = |opinion| addresses.iter().filter(move |address| address.opinion == Some(opinion));
    let mut tag = String::new();
    let observations = servers.iter().chain(with(Opinion::Fails)).chain(with(Opinion::FirstFailed));
    for Observation { node, opinion, .. } in observations.take(OBSERVED_MAX) {
        let stays_removed = *opinion != Some(Opinion::Answers) && removed.contains(node);
        let opinion = if stays_removed { Some(Opinion::Removed) } else { *opinion };
        let Some(opinion) = opinion else { continue };
        let comma = if tag.is_empty() { "" } else { "," };
        let _ = write!(tag, "{comma}{:08x}{opinion}", id(node));
    }
    tag
}

/// A value of the greatest length that [`tag`] returns.
pub fn longest_tag() -> String {
    ["00000000+"; OBSERVED_MAX].join(",")
}
