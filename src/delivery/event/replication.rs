//! How a node learns what other nodes have sent, and what it keeps in case it has to take over as the runner.
//!
//! The *log* has the last alert about each subject, with the number of the run that sent it. The *record* lists each node's
//! last run, and `replica` holds this node's copy. With `where: one`, a tag announces each run, and the peers then fetch
//! the record and the log.
//!
//! Here, a *standby* is any node but the runner. It queues events too, in its *backlog*. An *orphan* is a run that this
//! node started before its restart. An *incarnation* is a counter in gossip that a node raises when its tags change.

use core::time::Duration;

use super::EventQueue;
use super::backlog::Due;
use super::outages::Outages;
use super::schedule::RECOVERY_WAIT_MAX;
use crate::delivery::inputs::config::Config;
use crate::delivery::inputs::occurrence::Occurrence;
use crate::delivery::inputs::tag::{Availability, Hash, Tag};
use crate::delivery::inputs::world::World;
use crate::delivery::records::alert_log::{AlertLog, SavedAlert, SentAlert};
use crate::delivery::records::record::{Record, RunEntry};
use crate::delivery::runs::context::{HandlerContext, Pass};
use crate::encoding::hash::Fnv;
use crate::membership::{Member, State};
use crate::tags::Name;
use crate::time::Instant;

/// How long a standby keeps the events of an outage after it is over, because the runner may have died unnoticed.
const STANDBY_KEEPS: Duration = Duration::from_secs(60);
/// A runner that has been idle for this long is not between two attempts, nor waiting for a record.
const RUNNER_IDLE_AFTER: Duration = Duration::from_secs(15);
/// A run whose record was lost is looked for again after this long.
const FETCH_AGAIN_AFTER: Duration = Duration::from_secs(60);

/// Another node is the runner, and its tag shows neither a run nor a failure.
#[derive(Clone, Copy)]
pub(super) struct IdleRunner {
    tag: Tag,
    since: Instant,
}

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

    /// Takes in a peer's log.
    ///
    /// If the peer knows a later run of this node than it does itself, this node has lost its state, or started from an old
    /// one. Its alerts that the peer lacks may have numbers that were used before, so they are logged again as a new run.
    /// If its numbers have caught up since, the loss shows in a different hash for its last run, or in a forgotten
    /// alert.
    pub fn merge(&mut self, runs: &Record, alerts: &[SavedAlert]) {
        let me = self.replica.me.clone();
        let peer = AlertLog::restore(alerts, runs);
        // This node's last run, as the peer knows it and as this node does.
        let (known, own) = (runs.run_of(&me), self.replica.own_run());
        // Entries are ordered by number and then by hash, so this also finds the same number with another hash.
        let has_reused_number = own.hash.is_some() && known > own;
        let has_gone_back = known.number > own.number
            || has_reused_number
            || peer.iter().any(|alert| alert.sender == me && self.log.has_forgotten(alert));

        // The alerts of this node that the peer lacks, and whose run numbers may have been used before.
        let mut misnumbered = Vec::new();
        if has_gone_back {
            let own = self.log.iter().filter(|alert| alert.sender == me && !alert.event.kind.is_local());
            misnumbered.extend(own.filter(|alert| peer.iter().all(|its| its != *alert)).cloned());
        }

        self.log.merge(&me, &self.replica.record, peer, runs);
        self.replica.add_runs(runs);
        self.note_run_number(runs.greatest_number());

        if !misnumbered.is_empty() {
            self.log_again(misnumbered);
        }
    }

    fn note_run_number(&mut self, number: u32) {
        if self.replica.is_plausible(number) {
            self.highest_run_number = self.highest_run_number.max(number);
        }
    }

    /// Drops the outages that are over, once the runner has had the time to report them.
    pub(super) fn stand_by(
        &mut self,
        pass: &mut Pass<'_>,
        handler: &HandlerContext<'_>,
        outages: &Outages,
        runner: Option<&str>,
    ) {
        let config = handler.config;
        for recovery in self.backlog.lost_recoveries(pass.world, outages) {
            self.enqueue(pass, config, recovery, Due::UnlessSent);
        }
        self.backlog.drop_runners_own();

        self.idle_runner = runner.and_then(|runner| self.watch_runner(pass, handler, runner));
        let Some(idle) = self.idle_runner else { return };

        if self.has_old_queue {
            self.has_old_queue = false;
            self.backlog.drop_ended(pass, Duration::ZERO);
        }
        if !self.backlog.is_empty() && pass.has_reached(idle.since + RUNNER_IDLE_AFTER) {
            let grouping = config.group.map_or(Duration::ZERO, |group| group + RECOVERY_WAIT_MAX);
            self.backlog.drop_ended(pass, STANDBY_KEEPS + config.min_interval + grouping);
        }
    }

    /// The runner's tag and since when it has been unchanged. `None` unless the runner is alive and idle.
    fn watch_runner(
        &self,
        pass: &Pass<'_>,
        handler: &HandlerContext<'_>,
        runner: &str,
    ) -> Option<IdleRunner> {
        let member = pass.world.member(runner)?;
        let tag = Tag::of(member, &self.state.key)?;

        let is_idle = tag.state == Availability::Idle && tag.hash != Hash::Unknown;
        if !is_idle || member.state != State::Alive || handler.other_run.is_some() {
            return None;
        }
        match self.idle_runner {
            Some(idle) if idle.tag == tag => Some(idle),
            _ => Some(IdleRunner { tag, since: pass.now }),
        }
    }

    /// Logs what nodes of versions 0.1 and 0.2 have sent. They keep no log, but their tag shows their last event.
    pub(super) fn read_old_versions(&mut self, world: &World<'_>) {
        for member in world.others().filter(|member| !keeps_a_log(member)) {
            if let Some(alert) = self.newly_sent_by(world, member) {
                self.replica.record.add_run(&member.name, alert.run);
                self.log.record_success(alert, &self.replica.record);
            }
        }
    }

    /// The queued event that the tag of `old_node` shows as delivered. The tag says nothing about earlier events,
    /// because those versions miss some.
    fn newly_sent_by(&self, world: &World<'_>, old_node: &Member) -> Option<SentAlert> {
        let tag = Tag::of(old_node, &self.state.key)?;
        let Hash::Of(hash) = tag.hash else { return None };
        let is_logged = self.replica.record.run_of(&old_node.name).hash == Some(hash);
        if is_logged || !self.replica.is_plausible(tag.number) {
            return None;
        }

        let mut candidates = self.backlog.events().filter(|event| !self.log.is_ahead_of(world, event));
        let event = candidates.find(|event| has_hash(event, &old_node.name, hash))?.clone();

        // During a run, the hash is still that of the one before.
        let number =
            if tag.state == Availability::Running { tag.number.saturating_sub(1) } else { tag.number };
        let run = RunEntry { number, hash: Some(hash) };
        Some(SentAlert { event, sender: old_node.name.clone(), run, needs_follow_up: false })
    }
}

fn keeps_a_log(member: &Member) -> bool {
    member.tags().has(Name::Version) && !member.tags().predate(3)
}

/// Whether `wanted` is the hash of `event`, allowing for a slightly different incarnation. Two nodes may see an app's
/// change one incarnation apart. For the runner's own app they may be two apart, because the start and the end of the
/// run each raise the incarnation.
fn has_hash(event: &Occurrence, runner: &str, wanted: u32) -> bool {
    let apart = if event.app.is_some() { 1 + i32::from(*event.node == *runner) } else { 0 };
    (-apart..=apart).any(|offset| event_hash(event, event.incarnation.wrapping_add_signed(offset)) == wanted)
}

/// The hash of an event in the tag. Nodes of versions 0.1 and 0.2 use it to find the delivered event in their queues.
pub(super) fn event_hash(event: &Occurrence, incarnation: u32) -> u32 {
    let mut hash = Fnv::start();
    hash.field(event.kind.as_str().as_bytes());
    hash.field(event.app.as_deref().unwrap_or_default().as_bytes());
    hash.field(event.node.as_bytes());
    hash.write(&incarnation.to_be_bytes()).hash()
}
