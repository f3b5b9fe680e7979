//! What this node has seen of a server that it observes from outside, and the tag in which it tells the others. It
//! reports a server after three failed probes in a row, and takes that back once the server has answered for `hold_up`.
//!
//! If a server or an address was removed from DNS as unreachable, the tag says so until an observer gets an answer from it. So the
//! removal outlasts a restart of the app or of an observer.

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
    /// The server's name. If a single address is observed, this is a name made from that address.
    pub node: Rc<str>,
    /// Set for an address to which a server has moved. The probe then requests the site, and the tag lists an answer too.
    pub is_proof: bool,
    /// When the observation began.
    pub since: Instant,
    /// When the first probe of the current run of failures ended.
    pub failing_since: Option<Instant>,
    /// The number of failed probes in a row.
    failures: u32,
    /// When the current run of answers began.
    answers_since: Option<Instant>,
    /// The last probe that `update` has seen.
    last: Option<LastProbe>,
    /// What this node tells the others about the server. It is `None` before the first result.
    pub(super) opinion: Option<Opinion>,
}

impl Observation {
    pub fn new(node: Rc<str>, now: Instant) -> Self {
        Self { node, since: now, ..Self::default() }
    }

    /// Counts the probe, unless it is the same as in the last call. A failure counts only if `is_healthy` says that
    /// this node has no fault of its own. `other_answers` is true if another server of the app answers this node.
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

    /// Records an answer. If this node has reported the server as unreachable, it takes that back only after the server
    /// has answered for `hold_up`.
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
            // The server has not answered yet, or its last probe has failed.
            (None, _) => short,
            (Some(_), Some(Opinion::Answers)) => outside.interval,
            // It answers again, but is still reported until `hold_up` has passed.
            (Some(_), _) => short.min(hold_up),
        }
    }
}

/// The value of the tag, such as `1a2b3c4d+,5e6f7a8b!`. Each entry is the hash of a name and a character for the
/// opinion.
///
/// `removed` lists the subjects that the outside rule has taken out of DNS. `addresses` are the observations of single
/// addresses of servers that have several. They are listed only if they do not answer, and only in the room that
/// `servers` leave. An address to which a server has moved is also listed if it answers.
///
/// With `lists_all_removed`, the tag also has the removed subjects that this node does not observe. A server of a pair so
/// reminds its only observer after a restart.
pub fn tag(
    servers: &[Observation],
    addresses: &[Observation],
    removed: &[Rc<str>],
    lists_all_removed: bool,
) -> String {
    let with = |opinion| addresses.iter().filter(move |address| address.opinion == opinion);
    let proofs = with(Some(Opinion::Answers)).filter(|address| address.is_proof);
    let unanswered = with(Some(Opinion::Fails)).chain(with(Some(Opinion::FirstFailed))).chain(with(None));

    let mut entries = Vec::new();
    for Observation { node, opinion, .. } in proofs.chain(servers).chain(unanswered) {
        let stays_removed = *opinion != Some(Opinion::Answers) && removed.contains(node);
        let opinion = if stays_removed { Some(Opinion::Removed) } else { *opinion };
        entries.extend(opinion.map(|opinion| (node, opinion)));
    }
    for subject in removed {
        if lists_all_removed && !servers.iter().chain(addresses).any(|observed| observed.node == *subject) {
            entries.push((subject, Opinion::Removed));
        }
    }

    let mut tag = String::new();
    for (subject, opinion) in entries.into_iter().take(OBSERVED_MAX) {
        let comma = if tag.is_empty() { "" } else { "," };
        let _ = write!(tag, "{comma}{:08x}{opinion}", id(subject));
    }
    tag
}

/// A value of the greatest length that [`tag`] returns.
pub fn longest_tag() -> String {
    ["00000000+"; OBSERVED_MAX].join(",")
}
