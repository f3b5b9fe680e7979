//! The questions that the safety rules ask about the probes' results. Nothing here changes a probe. An endpoint that is not
//! being probed has no result.
//!
//! A *probe* tests whether a witness, or an app at another node's public address, answers.

use std::rc::Rc;

use super::EndpointProbes;
use super::entry::{LastProbe, ProbeEntry};
use super::wanted::{ProbeKey, Purpose};
use crate::check::attempt::Unexpected;
use crate::time::Instant;

impl EndpointProbes {
    /// Returns the last result. If that was a failure, and this machine could not even start the next probe, there is
    /// none. An outdated failure must not justify a removal.
    pub fn last(&self, key: &ProbeKey) -> Option<LastProbe> {
        self.entry(key).and_then(|entry| entry.last)
    }

    /// Whether the last probe found an open port, but got no reply to its HTTPS request.
    pub fn was_only_open(&self, key: &ProbeKey) -> bool {
        self.entry(key).is_some_and(|entry| entry.was_only_open)
    }

    /// Whether the last probe got the same 5xx status as a healthy server gives.
    pub fn shared_error(&self, key: &ProbeKey) -> bool {
        self.entry(key).is_some_and(|entry| entry.shared_error)
    }

    /// How the last probe's answer differed from the expected one.
    pub fn unexpected(&self, key: &ProbeKey) -> Option<Unexpected> {
        self.entry(key)?.unexpected
    }

    /// When the last answered probe ended.
    pub fn answered_at(&self, key: &ProbeKey) -> Option<Instant> {
        self.entry(key).and_then(|entry| entry.answered_at)
    }

    /// Returns the start time of the latest probe, if none of its connections could be started.
    pub fn unsendable_at(&self, key: &ProbeKey) -> Option<Instant> {
        self.entry(key).and_then(|entry| entry.unsendable_at)
    }

    /// Whether the endpoint is being probed.
    pub fn is_wanted(&self, key: &ProbeKey) -> bool {
        self.entry(key).is_some()
    }

    /// Whether a failed node sends from a new address, and its app does not answer at the old one.
    pub fn has_moved(&self, app: &str, node: &Rc<str>) -> bool {
        self.last(&ProbeKey::node(app, node, Purpose::OldAddress)).is_some_and(|last| !last.answered)
    }

    /// How many witnesses answered since `since`.
    pub fn witnesses_since(&self, since: Instant) -> usize {
        self.witnesses().filter(|entry| entry.answered_at >= Some(since)).count()
    }

    /// Counts the witnesses that have no result yet, or whose last probe could not be started.
    pub fn witnesses_untried(&self) -> usize {
        self.witnesses().filter(|entry| entry.unsendable_at.is_some() || entry.last.is_none()).count()
    }

    /// In a cluster of two, the witnesses are probed separately while the other server is suspected. Returns the time
    /// by which `needed` of them had answered, or `None` if fewer have. Each counts from the start of its first
    /// answered probe.
    pub fn pair_witnessed_at(&self, needed: usize) -> Option<Instant> {
        let witnesses =
            self.entries.iter().filter(|entry| matches!(entry.wanted.key, ProbeKey::PairWitness(_)));
        let times = witnesses.filter_map(|entry| entry.first_answered);
        // The earliest time by which `needed` witnesses had answered.
        times.clone().filter(|at| times.clone().filter(|other| other <= at).count() >= needed).min()
    }

    fn witnesses(&self) -> impl Iterator<Item = &ProbeEntry> {
        self.entries.iter().filter(|entry| matches!(entry.wanted.key, ProbeKey::Witness(_)))
    }

    fn entry(&self, key: &ProbeKey) -> Option<&ProbeEntry> {
        self.entries.get(self.search(key).ok()?)
    }
}
