//! What a job tells others about itself: `picored status`, `picored why`, the alerts and the agent.
//!
//! Nothing here changes the job. Its *record* has the published set, and `Said` is the last line that a run has printed.

use super::Job;
use crate::delivery::inputs::config::{Config, Mode};
use crate::delivery::inputs::line;
use crate::delivery::inputs::tag::{Availability, Tag};
use crate::delivery::inputs::world::World;
use crate::delivery::records::record::Said;
use crate::delivery::runs::output::HandlerStatus;
use crate::delivery::runs::retry::FAILURES_MAX;
use crate::delivery::runs::waiting::Waiting;
use crate::safety::Reason;
use crate::safety::ranking::ROLLOUT_TIME;
use crate::time::Instant;

impl Job {
    /// The job's line in `picored status`.
    pub(in crate::delivery) fn status<'a>(
        &'a self,
        config: &'a Config,
        world: &World<'_>,
    ) -> HandlerStatus<'a> {
        HandlerStatus {
            app: Some(&self.app),
            config_mismatch_since: self.mismatch.reported_since(),
            said: self.said(),
            ..self.state.status(config, world, self.tag())
        }
    }

    /// When the last run here began, if it has succeeded.
    pub fn last_success(&self) -> Option<Instant> {
        self.state.last.as_ref().filter(|run| run.ok).map(|run| run.started)
    }

    /// What the last run has printed, on whichever node. `None` if the line is older than the last successful run.
    pub fn said(&self) -> Option<&Said> {
        self.said.as_ref().filter(|said| said.number >= self.record().generation)
    }

    /// What the last run has printed, on whichever node, if that run has failed.
    pub(in crate::delivery) fn failure(&self) -> Option<&Said> {
        self.said().filter(|said| !said.ok)
    }

    /// Whether the last run has failed, and a takeover by another node is unlikely to help. That is assumed if no node
    /// is available to run the job, or if at least two have become unavailable.
    pub(in crate::delivery) fn is_stuck(&self, config: &Config, world: &World<'_>) -> bool {
        if self.failure().is_none() {
            return false;
        }
        let peers = world.others().filter(|member| member.state.is_running() && config.place.is_one());
        let key = &self.state.key;
        let tags = peers.filter_map(|member| Some((&*member.name, Tag::of(member, key)?)));
        let tags = tags.chain([(world.node, self.tag())]);
        // The tag of a node in reserve says nothing about the handler.
        let is_offered = |(node, tag)| !line::is_in_reserve(world.members, key, node, tag);
        let tags = tags.filter(|entry| is_offered(*entry)).map(|(_, tag)| tag);
        let (available, unavailable): (Vec<Tag>, Vec<Tag>) =
            tags.partition(|tag| matches!(tag.state, Availability::Idle | Availability::Running));
        available.is_empty() || unavailable.len() >= 2
    }

    /// Whether the alarm `handler-failing` applies. Either a fatal exit code has disabled the handler here, or it has
    /// failed here once more after this node had let the others go first.
    pub(in crate::delivery) fn keeps_failing(&self) -> bool {
        let retry = &self.state.retry;
        retry.gave_up || (retry.failures > FAILURES_MAX && retry.is_failing())
    }

    /// Whether the job's work is done, here or on another node. A site without anything to publish has no work.
    pub(in crate::delivery) fn is_done(&self) -> bool {
        // `NothingToKeep` means that too few servers are up and no earlier addresses are known, so there is nothing to
        // publish.
        let is_idle = match &self.state.waiting {
            Some(Waiting::Undecided(Some(Reason::NothingToKeep { .. }))) => self.state.retry.failures == 0,
            waiting => waiting.is_none(),
        };
        self.current.is_none() && is_idle && !self.state.retry.gave_up
    }

    /// Whether the job was configured recently, and its published set is still unknown.
    pub(in crate::delivery) fn is_new(&self, now: Instant) -> bool {
        self.record().published.is_none() && now < self.created + ROLLOUT_TIME
    }

    /// Whether the set was published with other settings, for example under another DNS name.
    pub fn has_new_settings(&self, config: &Config) -> bool {
        config.mode == Mode::Sync
            && self.record().published.is_some()
            && self.settings_hash != config.settings_hash()
    }
}
