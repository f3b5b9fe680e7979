//! How a node learns what other nodes have sent through an `event` handler.
//!
//! The *log* has the last alert about each subject, with the number of the run that sent it. A `Record` lists each
//! node's last run, and `replica` has this node's version of that list. With `where: one`, a tag announces each run,
//! and the peers then fetch the list and the log. An *orphan* is a run that this node started before its restart.

use core::time::Duration;

use super::EventQueue;
use super::old_versions::keeps_a_log;
use crate::delivery::inputs::config::Config;
use crate::delivery::inputs::tag::{Availability, Tag};
use crate::delivery::records::alert_log::{AlertLog, SavedAlert, SentAlert};
use crate::delivery::records::record::Record;
use crate::delivery::runs::context::Pass;
use crate::time::Instant;

/// A run whose record was lost is looked for again after this long.
const FETCH_AGAIN_AFTER: Duration = Duration::from_secs(60);

impl EventQueue {
    /// Notes the runs that the peers' tags announce, so that their logs are fetched.
    pub fn read_tags(&mut self, pass: &mut Pass<'_>) {
        self.replica.missing.retain(|_, missing| !pass.has_reached(missing.lost_at + FETCH_AGAIN_AFTER));

        for member in pass.world.others() {
            let Some(tag) = Tag::of(member, &self.state.key) else { continue };
            self.note_run_number(tag.number);
            if member.state.is_running() && keeps_a_log(member) {
                self.replica.handle_tag(pass.now, &member.name, tag);
            }
        }
    }

    /// Takes an old tag of this node that a peer still has. It may be newer than the state file.
    pub fn handle_own_tag(&mut self, now: Instant, unix_now: u64, config: &Config, tag: Tag) {
        let last_own_run = self.replica.own_run().number;
        let was_running = tag.state == Availability::Running;

        if was_running && tag.number > last_own_run.max(self.highest_run_number) {
            self.state.adopt_orphan(now, unix_now, config, unix_now);
        }
        if !was_running && tag.number >= last_own_run {
            self.state.orphan_until = None;
        }
        self.note_run_number(tag.number);
    }

    /// Takes in a peer's log, and the list of the runs that it refers to.
    pub fn merge(&mut self, runs: &Record, alerts: &[SavedAlert]) {
        let me = self.replica.me.clone();
        let peer = AlertLog::restore(alerts, runs);
        let misnumbered =
            if self.has_lost_state(runs, &peer) { self.own_alerts_missing_from(&peer) } else { Vec::new() };

        self.log.merge(&me, &self.replica.record, peer, runs);
        self.replica.add_runs(runs);
        self.note_run_number(runs.greatest_number());

        if !misnumbered.is_empty() {
            self.log_again(misnumbered);
        }
    }

    /// Whether the peer knows of a run of this node that it has forgotten itself. This node has then lost its state file,
    /// or has started from an old one, and has used some run numbers twice.
    fn has_lost_state(&self, peer_runs: &Record, peer: &AlertLog) -> bool {
        let me = &self.replica.me;
        let known_to_peer = peer_runs.run_of(me);
        let known_here = self.replica.own_run();
        if known_to_peer.number > known_here.number {
            return true;
        }

        // The numbers may have caught up since. Runs are ordered by number and then by hash, so this finds the same
        // number with another hash.
        let has_reused_number = known_here.hash.is_some() && known_to_peer > known_here;
        has_reused_number || peer.iter().any(|alert| alert.sender == *me && self.log.has_forgotten(alert))
    }

    /// The alerts that this node has sent and `peer` lacks, except local ones. After a loss of state, their run
    /// numbers may have been used before, so they must be logged again as a new run.
    fn own_alerts_missing_from(&self, peer: &AlertLog) -> Vec<SentAlert> {
        let own =
            self.log.iter().filter(|alert| alert.sender == self.replica.me && !alert.event.kind.is_local());
        own.filter(|alert| peer.iter().all(|known| known != *alert)).cloned().collect()
    }

    fn note_run_number(&mut self, number: u32) {
        if self.replica.is_plausible(number) {
            self.highest_run_number = self.highest_run_number.max(number);
        }
    }
}
