//! How a node learns what other nodes have sent through an `event` handler.
//!
//! The *log* has the last alert about each subject, with the number of the run that sent it. A `Record` lists each
//! node's last run, and `replica` has this node's version of that list. With `where: one`, a tag announces each run,
//! and the peers then fetch the list and the log. An *orphan* is a run that this node started before its restart.

use core::time::Duration;

use super::EventQueue;
use crate::delivery::inputs::config::Config;
use crate::delivery::inputs::tag::{Availability, Tag};
use crate::delivery::records::alert_log::{AlertLog, SavedAlert, SentAlert};
use crate::delivery::records::record::Record;
use crate::delivery::runs::context::Pass;
use crate::time::Instant;

/// A run is *missing* if a tag announces it and this node's list lacks it. If no peer has supplied it by its `lost_at`,
/// the search stops, and begins again after this long.
const FETCH_AGAIN_AFTER: Duration = Duration::from_mins(1);

impl EventQueue {
    /// Notes the runs that the peers' tags announce, so that their logs are fetched.
    pub fn read_tags(&mut self, pass: &mut Pass<'_>) {
        // Forgetting a missing run makes the loop below find it anew, which restarts the search.
        self.replica.missing.retain(|_, missing| !pass.has_reached(missing.lost_at + FETCH_AGAIN_AFTER));

        for member in pass.world.others() {
            let Some(tag) = Tag::of(member, &self.state.key) else { continue };
            self.note_run_number(tag.number);
            if member.state.is_running() {
                self.replica.handle_tag(pass.now, &member.name, tag);
            }
        }
    }

    /// Takes a tag of this node's previous process, which a peer still has. It may be newer than the state file, and so
    /// show whether there is an orphan.
    pub fn handle_own_tag(&mut self, now: Instant, unix_now: u64, config: &Config, tag: Tag) {
        let last_own_run = self.replica.own_run().number;
        let was_running = tag.state == Availability::Running;

        // The tag shows a run that the state file does not know. Its start is unknown, so it is taken to have started
        // now.
        if was_running && tag.number > last_own_run.max(self.highest_run_number) {
            self.state.adopt_orphan(now, unix_now, config, unix_now);
        }
        // The tag shows that the last run has ended, so there is no orphan to wait for.
        if !was_running && tag.number >= last_own_run {
            self.state.orphan_until = None;
        }
        self.note_run_number(tag.number);
    }

    /// Takes in a peer's log, and the list of the runs that it refers to.
    pub fn merge(&mut self, runs: &Record, alerts: &[SavedAlert]) {
        let me = self.replica.me.clone();
        let peer = AlertLog::restore(alerts, runs);
        // After a loss of state, this node has sent alerts under run numbers that it had used before. The merge could
        // drop them as old, so they are set aside here, and are logged again under a new number below.
        let misnumbered =
            if self.has_lost_state(runs, &peer) { self.own_alerts_missing_from(&peer) } else { Vec::new() };

        self.log.merge(&me, &self.replica.record, peer, runs);
        self.replica.add_runs(runs);
        self.note_run_number(runs.greatest_number());

        if !misnumbered.is_empty() {
            self.log_again(misnumbered);
        }
    }

    /// Whether the peer knows of a run of this node that this node does not remember. This node has then lost its state
    /// file, or has started from an old one, and may have used some run numbers twice.
    fn has_lost_state(&self, peer_runs: &Record, peer: &AlertLog) -> bool {
        let me = &self.replica.me;
        let known_to_peer = peer_runs.run_of(me);
        let known_here = self.replica.own_run();
        if known_to_peer.number > known_here.number {
            return true;
        }

        // This node's new runs may have reached or passed the forgotten runs' numbers since. Two runs with one number then
        // have different hashes.
        let own_runs = self.log.iter().filter(|alert| alert.sender == *me).map(|alert| alert.run);
        let has_reused_number = own_runs.chain([known_here]).any(|run| run.conflicts_with(known_to_peer));
        has_reused_number || peer.iter().any(|alert| alert.sender == *me && self.log.has_forgotten(alert))
    }

    /// The alerts that this node has sent and `peer` lacks, except those about its own state, such as its quorum. After
    /// a loss of state, their run numbers may have been used before, so they must be logged again as a new run.
    fn own_alerts_missing_from(&self, peer: &AlertLog) -> Vec<SentAlert> {
        let own =
            self.log.iter().filter(|alert| alert.sender == self.replica.me && !alert.event.kind.is_local());
        own.filter(|alert| peer.iter().all(|known| known != *alert)).cloned().collect()
    }

    /// Raises `highest_run_number`, unless `number` is absurdly high.
    fn note_run_number(&mut self, number: u32) {
        if self.replica.is_plausible(number) {
            self.highest_run_number = self.highest_run_number.max(number);
        }
    }
}
