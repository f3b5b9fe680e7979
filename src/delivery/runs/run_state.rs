//! What all handler modes keep about their runs: the last run, failures, and what the next run is waiting for.
//!
//! Each job has one such state, and so has each handler of another mode. Its `availability` goes into this node's tag,
//! from which all nodes elect the runner. An *orphan* is a run that picored started before its restart. This process
//! cannot watch it, so it treats the orphan as running until its timeout must have passed.

use core::time::Duration;

use super::context::Pass;
use super::output::{HandlerStatus, LastRun, Phase, ReportKind};
use super::retry::RetryState;
use super::waiting::Waiting;
use crate::delivery::inputs::config::{Config, Place};
use crate::delivery::inputs::line::{self, LinePlace};
use crate::delivery::inputs::tag;
use crate::delivery::inputs::tag::{Availability, Tag};
use crate::delivery::inputs::world::World;
use crate::membership::{Member, State};
use crate::time::Instant;

/// The state of one job's runs, or of the runs of a handler without jobs.
#[derive(Default)]
pub struct RunState {
    /// What follows `h.` in the name of the tag: `HANDLER.APP` for a job, and otherwise `HANDLER`.
    pub key: Box<str>,
    /// The app that the log names: a job's own, or that of the current run.
    pub app: Option<Box<str>>,
    pub availability: Availability,
    /// This node's place in line. It is `None` among the first few, which keeps the jobs of a small cluster small.
    line: Option<Box<LinePlace>>,
    pub retry: RetryState,
    /// The current or last run on this node.
    pub last: Option<Box<LastRun>>,
    /// The last line of the last run that failed. It stays during the next attempt.
    pub last_failure: Box<str>,
    /// Why the next run does not start, if one is due.
    pub waiting: Option<Waiting>,
    /// Until when an orphan may still be running.
    pub orphan_until: Option<Instant>,
    /// When the last run or the orphan started, in seconds since 1970.
    started_unix: u32,
}

impl RunState {
    pub fn new(config: &Config, app: Option<&str>) -> Self {
        Self { key: tag::key(&config.name, app).into(), app: app.map(Into::into), ..Self::default() }
    }

    /// Sets the state that the tag shows. `running` says that a run is under way, and `wants_takeover` asks other nodes
    /// to take over. `last_run` is the run number in this node's tag.
    pub fn update_availability(
        &mut self,
        pass: &mut Pass<'_>,
        running: bool,
        wants_takeover: bool,
        last_run: u32,
    ) {
        if let Some(until) = &self.orphan_until
            && pass.has_reached(*until)
        {
            self.orphan_until = None;
        }
        self.availability = if running || self.orphan_until.is_some() {
            Availability::Running
        } else if wants_takeover || self.retry.gave_up {
            Availability::Unable
        } else if self.retry.paused_until.is_some_and(|until| !pass.has_reached(until)) {
            Availability::Paused
        } else {
            Availability::Idle
        };

        let ahead = line::ahead_of(pass.world.members, &self.key, pass.world.node, last_run);
        let mut place = self.line.take().map(|place| *place).unwrap_or_default();
        let step_in_at = place.update(pass.now, ahead, self.availability == Availability::Idle);
        pass.wake_at(step_in_at);
        if place != LinePlace::default() {
            self.line = Some(Box::new(place));
        }
        if self.places_behind() > 0 && self.availability != Availability::Running {
            self.availability = Availability::Unable;
        }
    }

    /// How many members must fail until this node is among the first few. It is 0 unless the node is in reserve.
    pub fn places_behind(&self) -> usize {
        self.line.as_ref().map_or(0, |place| place.behind)
    }

    /// Elects the runner from the running members' tags and from `own`, which is this node's tag.
    pub fn runner<'a>(&self, config: &Config, world: &World<'a>, own: Tag) -> Option<&'a str> {
        self.runner_without(config, world, own, &|_| false)
    }

    /// Elects the runner as if the members for which `is_out` is true had failed.
    pub fn runner_without<'a>(
        &self,
        config: &Config,
        world: &World<'a>,
        own: Tag,
        is_out: &dyn Fn(&Member) -> bool,
    ) -> Option<&'a str> {
        let running = world.others().filter(|member| member.state.is_running() && !is_out(member));
        let tags = running.filter_map(|member| Some((&*member.name, Tag::of(member, &self.key)?)));
        tag::runner(&config.name, tags.chain([(world.node, own)]))
    }

    /// Whether this node would run the handler about another node, if all suspects failed.
    pub fn would_run(&self, config: &Config, world: &World<'_>, own: Tag) -> bool {
        let runner = self.runner_without(config, world, own, &|member| member.state == State::Suspect);
        config.place == Place::All || (config.place.is_one() && runner == Some(world.node))
    }

    /// Why this node leaves a run to `runner`: it is pausing after its own failures, or it just is not the runner.
    pub fn left_to(&self, now: Instant, runner: Option<&str>) -> Waiting {
        if self.retry.is_paused(now) { Waiting::Paused } else { Waiting::Runner(runner.map(Into::into)) }
    }

    /// The wait for an *orphan*: a run that the previous process started, and that may still be going on.
    pub fn orphan(&self) -> Option<Waiting> {
        self.orphan_until.map(|until| Waiting::Orphan { until })
    }

    /// The wait before a failed or postponed run is repeated.
    pub fn backoff(&self) -> Option<Waiting> {
        let until = self.retry.retry_at?;
        Some(match self.last.as_deref() {
            // A retry without a counted failure means that the run itself has asked for the wait.
            Some(last) if self.retry.failures == 0 => {
                Waiting::Postponed { until, why: last.last_line().into() }
            }
            _ => Waiting::Backoff { until },
        })
    }

    /// The wait of the setting `min_interval`, counted from the end of the last run.
    pub fn min_interval(&self, config: &Config) -> Option<Waiting> {
        Some(Waiting::MinInterval { until: self.last.as_ref()?.ended? + config.min_interval })
    }

    /// Notes what the next run is waiting for, and logs an unexpected wait once.
    pub fn wait(&mut self, pass: &mut Pass<'_>, config: &Config, waiting: Option<Waiting>) {
        if let Some(new) = &waiting
            && new.is_logged()
            && self.waiting != waiting
        {
            pass.out.report(config, self.app.as_deref(), ReportKind::Waits(new.clone()));
        }
        pass.wake_at(waiting.as_ref().and_then(Waiting::until));
        self.waiting = waiting;
    }

    /// Notes that a run starts. The caller reports that.
    pub fn start(&mut self, pass: &Pass<'_>) {
        let run = LastRun { started: pass.now, ended: None, exit: None, ok: false, output: "".into() };
        self.last = Some(Box::new(run));
        self.waiting = None;
        self.started_unix = pass.world.unix_now as u32;
    }

    /// For the state file: when the run that the tag announces started, in seconds since 1970.
    pub fn running_since(&self) -> Option<u64> {
        if self.availability == Availability::Running { Some(self.started_unix.into()) } else { None }
    }

    /// Notes that the previous process started a run at `started_unix`. Its child may have outlived it.
    pub fn adopt_orphan(&mut self, now: Instant, unix_now: u64, config: &Config, started_unix: u64) {
        let age = Duration::from_secs(unix_now.saturating_sub(started_unix));
        self.orphan_until = Some(now + config.patience().saturating_sub(age));
        self.availability = Availability::Running;
        self.started_unix = started_unix as u32;
    }

    /// The line in `picored status`, with the fields that all modes share. `own` is this node's tag.
    pub fn status<'a>(&'a self, config: &'a Config, world: &World<'_>, own: Tag) -> HandlerStatus<'a> {
        let is_running = self.last.as_ref().is_some_and(|last| last.ended.is_none());
        let runner = if config.place.is_one() { self.runner(config, world, own) } else { None };
        let phase = self.waiting.as_ref().map_or(Phase::Idle, Phase::of);
        HandlerStatus {
            config,
            app: None,
            runner: runner.map(Into::into),
            phase: if is_running { Phase::Running } else { phase },
            waiting: self.waiting.as_ref(),
            last: self.last.as_deref(),
            said: None,
            failures_in_a_row: self.retry.failures,
            config_mismatch_since: None,
            gave_up: self.retry.gave_up,
            is_failing: self.retry.is_failing(),
            door: None,
        }
    }
}
