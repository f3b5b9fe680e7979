//! Schedules the probes that the safety rules need: of witnesses, and of other nodes' public endpoints. The agent lists the
//! endpoints with [`EndpointProbes::want`], and each is probed at once and then at its interval. The driver makes the
//! connections and reports their outcomes.
//!
//! - `wanted`: which endpoint to probe, and why.
//! - `entry`: one endpoint, with its results and the time of its next probe.
//! - `running`, `connections`: one probe from its start to its end, and the connections that it opens.
//! - `comparison`: whether a node that gives an unexpected answer still serves.

mod comparison;
mod connections;
mod entry;
mod running;
mod wanted;

use core::time::Duration;
use std::collections::VecDeque;
use std::rc::Rc;

use crate::check::attempt::{Outcome, Unexpected};
use crate::collections::long_buffer;
use crate::limits::VERIFY_TRIES_MAX;
use crate::time::Instant;
use connections::Connections;
use entry::ProbeEntry;
use running::Progress;

pub use connections::{ProbeId, ProbeStep};
pub use entry::LastProbe;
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

/// A waiting probe's place in the queue. Two places are compared field by field, in this order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct QueuePlace {
    due_at: Instant,
    /// A site whose last probe has timed out lets the others go first.
    has_timed_out: bool,
    /// The entry's index.
    index: usize,
}

/// Decides which of the due probes start. They start in the order in which they became due, within two limits: a few sites
/// on one port of a server at a time, and [`VERIFY_TRIES_MAX`] connections in all.
///
/// A *probe* tests whether a witness or another node's app answers. Each endpoint has an entry, and the entries for the
/// sites on one port of a server form a `group`.
impl EndpointProbes {
    /// Starts due probes in order, and stops at the first that does not fit.
    fn start_due(&mut self, now: Instant) {
        while let Some(next) = self.next_to_start()
            && next.due_at <= now
        {
            self.entries[next.index].start(now, &mut self.connections);
        }
    }

    /// The first probe in the queue, unless its connections do not fit.
    fn next_to_start(&self) -> Option<QueuePlace> {
        self.first_in_queue().filter(|first| self.has_room_for(first.index))
    }

    /// The earliest waiting probe whose port is not busy with other sites.
    fn first_in_queue(&self) -> Option<QueuePlace> {
        let running = self.entries.iter().filter(|entry| entry.is_running());
        let running_groups: Vec<usize> = running.map(|entry| entry.group).collect();

        let places = self.entries.iter().enumerate().filter_map(|(index, entry)| {
            let due_at = entry.due_at()?;
            let running_on_port = running_groups.iter().filter(|&&group| group == entry.group).count();
            if running_on_port >= SITES_AT_ONCE {
                return None;
            }
            Some(QueuePlace { due_at, has_timed_out: entry.has_timed_out, index })
        });
        places.min()
    }

    /// Whether the probe's connections, one for each of its addresses, fit the limit. If no other is open, they always
    /// do.
    fn has_room_for(&self, index: usize) -> bool {
        let needed = self.entries[index].wanted.targets.len();
        let open: usize = self.entries.iter().map(|entry| entry.open_connections().len()).sum();
        open == 0 || open + needed <= VERIFY_TRIES_MAX
    }
}

/// How many sites on one port are probed at once.
const SITES_AT_ONCE: usize = 4;

/// Groups the sites on one port of a server, so that a dead server with many sites does not take long to probe. The
/// sites of a group are probed a few at a time. If all of those time out, the others share that result. For example, 40
/// sites on a dead server's port 443 all fail after one timeout of 5 s, and not after ten timeouts in a row.
impl EndpointProbes {
    /// Puts the entries that probe the same node at the same addresses and ports, for the same purpose, into one group.
    /// A group is known by the index of its first entry.
    fn group_by_port(&mut self) {
        let mut first_of_each_group: Vec<usize> = Vec::new();
        for index in 0..self.entries.len() {
            let wanted = &self.entries[index].wanted;
            let first = first_of_each_group
                .iter()
                .copied()
                .find(|&first| self.entries[first].wanted.has_port_of(wanted));
            if first.is_none() {
                first_of_each_group.push(index);
            }

            let group = first.unwrap_or(index);
            self.entries[index].group = group;
            // To save memory, the entry shares equal lists of addresses with the first of its group. This is skipped if
            // it is the first.
            if let Ok([first, entry]) = self.entries.get_disjoint_mut([group, index]) {
                entry.wanted.share_lists(&first.wanted);
            }
        }
    }

    /// Call this when the probe at `index` has ended. If its whole port seems dead, the due probes of the other sites on
    /// that port fail too.
    fn share_timeout(&mut self, now: Instant, index: usize) {
        // Go on only if that probe has timed out.
        let ProbeEntry { has_timed_out: true, last: Some(LastProbe { began, .. }), group, .. } =
            self.entries[index]
        else {
            return;
        };
        if !self.is_port_dead(group, began) {
            return;
        }

        for entry in &mut self.entries {
            if entry.group == group && can_share_result(entry, began, now) {
                entry.abort(&mut self.connections);
                entry.set_result(LastProbe { began, ended: now, answered: false });
            }
        }
    }

    /// Whether several sites of the group have timed out since `since`, and none has answered.
    fn is_port_dead(&self, group: usize, since: Instant) -> bool {
        let mut sites = self.entries.iter().filter(|entry| entry.group == group);
        let timed_out = sites
            .clone()
            .filter(|site| site.has_timed_out && site.last.is_some_and(|last| last.ended >= since));

        timed_out.count() >= SITES_AT_ONCE && !sites.any(|site| site.answered_at >= Some(since))
    }
}

/// Whether `site` can take the result of another site's probe that began at `began`.
fn can_share_result(site: &ProbeEntry, began: Instant, now: Instant) -> bool {
    let is_due_or_running = site.due_at().is_none_or(|due_at| due_at <= now);
    let has_newer_result = site.last.is_some_and(|last| last.began >= began);
    // The probe began before the site had to be probed at all, or before the time from which a handler's run needs a
    // result.
    let needs_newer_result = site.wanted.since > began || site.needed_since > Some(began);

    is_due_or_running && !has_newer_result && !needs_newer_result
}

/// The questions that the safety rules ask about the probes' results. Nothing here changes a probe. An endpoint that is not
/// being probed has no result.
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
