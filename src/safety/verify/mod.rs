//! Schedules the probes that the safety rules need: of witnesses, and of other nodes' public endpoints. The agent lists the
//! endpoints with [`EndpointProbes::want`], and each is probed at once and then at its interval. The driver makes the
//! connections and reports their outcomes.
//!
//! - `wanted`: which endpoint to probe, and why.
//! - `entry`: one endpoint, with its results and the time of its next probe.
//! - `queue`: which of the due probes may start.
//! - `running`, `connections`: one probe from its start to its end, and the connections that it opens.
//! - `comparison`: whether a node that gives an unexpected answer still serves.
//! - `ports`: how the sites on one port of a server share a timeout.
//! - `results`: what the safety rules can ask about the probes.

mod comparison;
mod connections;
mod entry;
mod ports;
mod queue;
mod results;
mod running;
mod wanted;

use core::time::Duration;
use std::collections::VecDeque;

use crate::check::attempt::Outcome;
use crate::collections::long_buffer;
use crate::limits::VERIFY_TRIES_MAX;
use crate::time::Instant;
use connections::Connections;
pub use connections::{ProbeId, ProbeStep};
pub use entry::LastProbe;
use entry::ProbeEntry;
use running::Progress;
pub use wanted::{ProbeKey, Purpose, WantedProbe};

/// The interval between probes of a failed node.
pub const VERIFY_EVERY: Duration = Duration::from_secs(30);
/// The shorter interval for probes that stand in for a node's own checks. It applies to a node that cannot start its
/// checks, and to a failed node while the site is overloaded.
pub const UNTRIED_EVERY: Duration = Duration::from_secs(10);
/// The maximum number of healthy servers with which an unexpected answer is compared.
pub const HEALTHY_PEERS_MAX: usize = 3;
/// The time limit for one connection.
pub const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// The delay before retrying a probe that could not be started.
pub const UNTRIED_RETRY: Duration = Duration::from_secs(2);

/// All probes. They use at most [`VERIFY_TRIES_MAX`] connections at once.
#[derive(Default)]
pub struct EndpointProbes {
    /// Sorted by key.
    entries: Vec<ProbeEntry>,
    connections: Connections,
}

impl EndpointProbes {
    /// Replaces the list of endpoints. Unchanged ones keep their results. Of two with one key, the first counts.
    pub fn want(&mut self, now: Instant, wanted: Vec<WantedProbe>) {
        // A long list gets a `long_buffer`, whose memory goes back to the system when it is dropped.
        let entries = if wanted.len() > VERIFY_TRIES_MAX { long_buffer() } else { Vec::new() };
        let mut old_entries = VecDeque::from(core::mem::replace(&mut self.entries, entries));
        for mut new in wanted {
            // Each entry is inserted at its place, because a stable sort would take a second buffer.
            let Err(place) = self.search(&new.key) else { continue };
            // Limit the addresses of one endpoint. A missing server may be known only by a host name in the setting
            // `join`, and that name may resolve to all servers of a cluster.
            if new.targets.len() > VERIFY_TRIES_MAX {
                new.targets = new.targets[..VERIFY_TRIES_MAX].to_vec().into();
            }
            let position = old_entries.iter().position(|entry| entry.wanted.is_same_probe(&new));
            let entry = match position.and_then(|at| old_entries.remove(at)) {
                Some(entry) => entry.renewed(new),
                None => ProbeEntry::new(now, new),
            };
            self.entries.insert(place, entry);
        }

        self.group_by_port();
        for mut unwanted in old_entries {
            unwanted.abort(&mut self.connections);
        }
        self.start_due(now);
    }

    /// Ensures that each failed node of `app` gets a probe that begins at or after `since`, because a handler's run needs a
    /// fresh result. Repeating the call changes nothing.
    pub fn refresh(&mut self, now: Instant, app: &str, since: Instant) {
        for entry in &mut self.entries {
            if entry.wanted.key.is_failed_node_of(app) {
                entry.request_fresh_result(now, since, &mut self.connections);
            }
        }
        self.start_due(now);
    }

    /// Whether the connection belongs to a probe whose previous result was an answer.
    pub fn has_answered_before(&self, id: ProbeId) -> bool {
        let entry = self.entries.iter().find(|entry| entry.has_connection(id));
        entry.and_then(|entry| entry.last).is_some_and(|last| last.answered)
    }

    /// Takes a connection's outcome. Returns true if its probe ended.
    pub fn handle_result(&mut self, now: Instant, id: ProbeId, outcome: &Outcome) -> bool {
        let Some(index) = self.entries.iter().position(|entry| entry.has_connection(id)) else {
            return false;
        };
        let Some(probe) = self.entries[index].running_mut() else { return false };

        let has_ended = match probe.handle_outcome(now, id, outcome, &mut self.connections) {
            // The port is open, and the probe goes on with its HTTPS request.
            Progress::HttpsRequested => return false,
            // The probe's other connections may still bring an answer.
            Progress::OthersOpen => false,
            Progress::AllEnded => self.compare_or_end(now, index),
            Progress::Serves => {
                // `true`: the endpoint has answered.
                self.entries[index].end(now, true, &mut self.connections);
                self.share_answer_of_suspect(index);
                true
            }
        };
        self.start_due(now);
        has_ended
    }

    /// Times out connections and starts due probes. Returns true if a probe ended.
    pub fn handle_timeout(&mut self, now: Instant) -> bool {
        let mut ended = false;
        for index in 0..self.entries.len() {
            if self.entries[index].timeout_at().is_some_and(|at| at <= now) {
                ended |= self.compare_or_end(now, index);
            }
        }
        self.start_due(now);
        ended
    }

    pub fn poll_step(&mut self) -> Option<ProbeStep> {
        self.connections.poll_step()
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        // A probe that has no room needs no deadline, because it starts when another one ends.
        let next_start = self.next_to_start().map(|next| next.due_at);
        self.entries.iter().filter_map(ProbeEntry::timeout_at).chain(next_start).min()
    }

    /// Continues a probe whose connections have ended or timed out. Asks the next healthy server for comparison, or
    /// ends the probe and returns true. A timeout may then count for the other sites on the same port too.
    fn compare_or_end(&mut self, now: Instant, index: usize) -> bool {
        let has_ended = self.entries[index].compare_or_end(now, &mut self.connections);
        if has_ended {
            self.share_timeout(now, index);
        }
        has_ended
    }

    /// Passes on the answer that the entry at `index` has just got, if that entry probes a suspect.
    ///
    /// The same app on the same node may have a second entry, with [`Purpose::Failed`], which decides whether a failed
    /// node stays in DNS. If that entry's result is older, this answer replaces it.
    fn share_answer_of_suspect(&mut self, index: usize) {
        let ProbeEntry { wanted, last: Some(answer), .. } = &self.entries[index] else { return };
        let ProbeKey::Node { app, node, purpose: Purpose::Alarm | Purpose::Suspect(_) } = &wanted.key else {
            return;
        };
        let answer = *answer;

        if let Ok(failed) = self.search(&ProbeKey::node(app, node, Purpose::Failed))
            && let Some(last) = &mut self.entries[failed].last
            && last.began < answer.began
        {
            *last = answer;
        }
    }

    /// The index of the entry with this key, or else the place where it belongs.
    fn search(&self, key: &ProbeKey) -> Result<usize, usize> {
        self.entries.binary_search_by(|entry| entry.wanted.key.cmp(key))
    }
}
