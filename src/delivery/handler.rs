//! One configured handler. It has one run at a time, and hands the work to its jobs or its queue.
//!
//! A *queue* holds the events that an `event` or `serf` handler has yet to deliver. A *record* says what a job has
//! published or an `event` handler has sent, and a *replica* is this node's copy of it. Here, to *hand over* means that
//! this node's tag asks another node to become the runner. A run is *stuck* if it has survived KILL.

use core::time::Duration;
use std::rc::Rc;

use super::event::{EventQueue, OutageFindings};
use super::fence::Fence;
use super::inputs::config::{Config, Mode, Place};
use super::inputs::tag::Tag;
use super::inputs::world::World;
use super::job::Job;
use super::peers::fetch::SharedRecord;
use super::peers::peer_runs::PeerRuns;
use super::records::replica::Replica;
use super::runs::child::HandlerProcess;
use super::runs::context::{HandlerContext, Outbox, Pass};
use super::runs::output::{HandlerStatus, Phase, RunId};
use super::runs::pace::ProgramLoad;
use super::runs::retest::Retest;
use super::runs::run::Run;
use super::runs::run_state::RunState;
use super::runs::waiting::Waiting;
use super::saved::SavedHandler;
use super::serf::SerfQueue;
use super::serf::coalesce::Flushed;
use crate::check::attempt::Exit;
use crate::tags::{Name, Tags};
use crate::time::Instant;

/// When the safety rules have blocked this node for this long, its tags ask others to take over.
const HAND_OVER_AFTER: Duration = Duration::from_secs(5);
/// An alert that no other node can send waits this long for the safety rules. The self-check may fail until the operator
/// fixes something, and the operator needs the alert to know that.
const ALERT_DELAY_MAX: Duration = Duration::from_secs(60);

pub struct Handler {
    pub config: Config,
    pub work: ModeState,
    pub child: Option<Box<HandlerProcess>>,
    /// The state of the dry runs, if the handler has the setting `retest`.
    pub retest: Option<Box<Retest>>,
    peer_runs: PeerRuns,
    /// Set while the safety rules keep this node from running the handler.
    blocked: Option<Blocked>,
    /// The job that is asked first next time, so that none starves.
    next_job: usize,
    /// When the handler's last run started.
    pub last_start: Option<Instant>,
}

/// The part of a handler's state that depends on its mode.
pub enum ModeState {
    Jobs(Vec<Job>),
    Events(Box<EventQueue>),
    Serf(Box<SerfQueue>),
    Fence(Box<Fence>),
}

#[derive(Clone, Copy)]
struct Blocked {
    since: Instant,
    hand_over_at: Instant,
}

/// Whether picored is shutting down.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ShutdownState {
    Running,
    /// The node leaves the cluster, so other nodes take over its jobs.
    Leaving,
    /// The process ends, but the node is expected back.
    Stopping,
}

/// What every handler is told in one pass, about the other handlers and this node.
pub struct DeliveryContext<'a> {
    pub shutdown: ShutdownState,
    /// Handlers that a reload has removed or replaced, and whose runs have not ended.
    pub retired: &'a [Handler],
    /// A peer that has not been asked for its records yet.
    pub unasked_peer: Option<&'a Rc<str>>,
    /// The new events for `serf` handlers.
    pub member_events: &'a Flushed,
}

impl Handler {
    /// Creates a handler without jobs. [`Handler::reconfigure`] adds them.
    pub fn new(me: &Rc<str>, config: &Config, now: Instant) -> Self {
        let work = match config.mode {
            Mode::Sync | Mode::Picored1 => ModeState::Jobs(Vec::new()),
            Mode::Event => ModeState::Events(Box::new(EventQueue::new(me, config, now))),
            Mode::Serf => ModeState::Serf(Box::new(SerfQueue::new(config))),
            Mode::Fence => ModeState::Fence(Box::new(Fence::new(config, now))),
        };
        let blocked = Some(Blocked { since: now, hand_over_at: now });
        Self {
            config: config.clone(),
            work,
            child: None,
            retest: None,
            peer_runs: PeerRuns::default(),
            blocked,
            next_job: 0,
            last_start: None,
        }
    }

    /// Takes in what the other nodes' tags say about this `where: one` handler.
    pub fn read_tags(&mut self, pass: &mut Pass<'_>) {
        self.peer_runs.read_tags(pass, &self.config);
        match &mut self.work {
            ModeState::Jobs(jobs) => {
                jobs.iter_mut().for_each(|job| job.read_tags(pass, &self.config, &self.peer_runs))
            }
            ModeState::Events(queue) => queue.read_tags(pass),
            ModeState::Serf(_) | ModeState::Fence(_) => {}
        }
    }

    /// Merges a peer's record, if it is one of this handler's.
    pub fn handle_record(&mut self, now: Instant, shared: &SharedRecord, out: &mut Outbox) {
        let SharedRecord { handler, kind, app, record, said, words } = shared;
        if (handler, &**kind) != (&self.config.name, self.config.kind()) || !record.is_valid() {
            return;
        }
        let is_plausible = |replica: &Replica| replica.is_plausible(record.greatest_number());
        for job in self.work.jobs_mut().iter_mut().filter(|job| job.app == *app && is_plausible(&job.replica))
        {
            job.merge(now, &self.config, record, out);
            if let Some(said) = said {
                job.handle_said(said);
            }
        }
        if let ModeState::Events(queue) = &mut self.work
            && is_plausible(&queue.replica)
        {
            queue.merge(record, words);
        }
    }

    /// This handler's part of the answer to a peer's request for records.
    pub fn records(&self) -> Vec<SharedRecord> {
        if let ModeState::Events(queue) = &self.work {
            return vec![SharedRecord { words: queue.log.saved(), ..self.shared_record("", &queue.replica) }];
        }
        let jobs = self.work.jobs().iter();
        jobs.map(|job| SharedRecord {
            said: job.said().cloned(),
            ..self.shared_record(&job.app, &job.replica)
        })
        .collect()
    }

    /// The fields that the records of jobs and of `event` handlers have in common.
    fn shared_record(&self, app: &str, replica: &Replica) -> SharedRecord {
        SharedRecord {
            handler: self.config.name.clone(),
            kind: self.config.kind().into(),
            app: app.into(),
            record: replica.record.clone(),
            ..SharedRecord::default()
        }
    }

    /// Takes an outdated copy of this node's tags that a peer has. It may show a run that this node has forgotten.
    pub fn handle_own_tags(&mut self, now: Instant, unix_now: u64, meta: &[u8]) {
        for job in self.work.jobs_mut() {
            if let Some(tag) = tag_in(meta, &job.state.key) {
                job.replica.handle_tag(now, &job.replica.me.clone(), tag);
            }
        }
        if let ModeState::Events(queue) = &mut self.work
            && let Some(tag) = tag_in(meta, &queue.state.key)
        {
            queue.handle_own_tag(now, unix_now, &self.config, tag);
        }
    }

    /// Starts a run if one is ready. Only `event` handlers get `findings`.
    pub fn update(
        &mut self,
        pass: &mut Pass<'_>,
        delivery: &DeliveryContext<'_>,
        findings: Option<OutageFindings<'_>>,
    ) {
        let DeliveryContext { shutdown, retired, unasked_peer, member_events } = *delivery;
        let blocked = self.update_blocked(pass);

        // The handler that had this name before a reload may still be running.
        let replaced = retired.iter().find(|old| old.config.name == self.config.name);
        let child = self.child.as_deref().or(replaced.and_then(|old| old.child.as_deref()));
        let stuck = child.is_some_and(HandlerProcess::is_stuck);
        // A leaving node normally starts no runs. It still does if the others cannot take it out of DNS.
        let removes_itself = shutdown == ShutdownState::Leaving && self.has_dropped_site(pass.world);
        let ends = !self.starts_runs(shutdown) && !removes_itself;
        // A node that only stops will be back soon, so it stays the runner.
        let leaves = ends && shutdown == ShutdownState::Leaving;
        let mut other_runs = self.peer_runs.waits();
        for (state, _) in self.tags() {
            other_runs.push(state.orphan());
        }
        // An alert is a handler with `"quorum": "off"`, which runs on each side of a partition.
        let is_alert = self.config.place == Place::OnePerSide;
        let mut context = HandlerContext {
            config: &self.config,
            hands_over: blocked.is_some_and(|it| pass.has_reached(it.hand_over_at)) || stuck || leaves,
            run_is_stuck: stuck,
            busy: if ends { Some(Waiting::Shutdown) } else { child.map(|_| Waiting::OwnRun) },
            other_run: Waiting::longest(pass.now, &other_runs),
            unasked_peer: if self.config.place.is_one() { unasked_peer } else { None },
            alert_waited_too_long: is_alert
                && blocked.is_some_and(|it| pass.has_reached(it.since + ALERT_DELAY_MAX)),
        };
        let is_ending = shutdown != ShutdownState::Running;
        let started = match &mut self.work {
            ModeState::Jobs(jobs) => update_jobs(jobs, &mut self.next_job, pass, &mut context),
            ModeState::Events(queue) => queue.update(pass, &context, findings).map(|run| (&queue.state, run)),
            ModeState::Serf(queue) => {
                queue.update(pass, &context, member_events).map(|run| (&queue.state, run))
            }
            ModeState::Fence(fence) => fence.update(pass, &context, is_ending).map(|run| (&fence.state, run)),
        };
        let Some((state, run)) = started else { return };
        let app = state.app.clone();
        self.cancel_retest(pass.out);
        self.last_start = Some(pass.now);
        self.child = Some(Box::new(HandlerProcess::start(pass.now, pass.out, &self.config, app, run)));
    }

    /// Whether this node is published for a site that others have dropped from their files, so they cannot remove it.
    fn has_dropped_site(&self, world: &World<'_>) -> bool {
        let ModeState::Jobs(jobs) = &self.work else { return false };
        jobs.iter().any(|job| {
            let instances = world.app(&job.app).map_or(&[][..], |app| &app.instances);
            instances.iter().any(|instance| instance.has_dropped())
                && job.record().addresses().iter().any(|address| *address.node == *world.node)
        })
    }

    fn update_blocked(&mut self, pass: &Pass<'_>) -> Option<Blocked> {
        if pass.world.allows(self.config.place).is_ok() {
            self.blocked = None;
        } else if self.blocked.is_none() {
            self.blocked = Some(Blocked { since: pass.now, hand_over_at: pass.now + HAND_OVER_AFTER });
        }
        self.blocked
    }

    /// Takes the result of a child. Does nothing unless `id` is this handler's run or dry run.
    pub fn handle_exit(&mut self, now: Instant, id: RunId, exit: &Exit, output: &[u8], out: &mut Outbox) {
        if let Some(retest) = &mut self.retest {
            retest.handle_exit(now, &self.config, id, exit, output, out);
        }
        let Some(child) = self.child.take_if(|child| child.id == id) else { return };
        let (result, last) = child.handle_exit(now, exit, output);
        let last = Box::new(last);
        match &mut self.work {
            ModeState::Jobs(jobs) => {
                // A reload may have removed the job.
                let Some(job) = jobs.iter_mut().find(|job| child.app.as_ref() == Some(&job.app)) else {
                    return;
                };
                job.state.last = Some(last);
                job.handle_exit(now, &self.config, result, out);
            }
            ModeState::Events(queue) => {
                queue.state.last = Some(last);
                queue.handle_exit(now, &self.config, result, out);
            }
            ModeState::Fence(fence) => {
                fence.state.last = Some(last);
                fence.handle_exit(now, &self.config, result, out);
            }
            ModeState::Serf(queue) => {
                queue.state.last = Some(last);
                queue.handle_exit(now, &self.config, result, out);
            }
        }
    }

    /// Ends a dry run at once, because a real run is starting. It is repeated later.
    pub fn cancel_retest(&mut self, out: &mut Outbox) {
        if let Some(retest) = &mut self.retest {
            retest.cancel(out);
        }
    }

    /// Applies a reloaded configuration of the same [`Config::kind`]. A handler that had given up may try again.
    pub fn reconfigure(&mut self, me: &Rc<str>, config: &Config, now: Instant) {
        match &mut self.work {
            ModeState::Jobs(jobs) => {
                let mut old = core::mem::replace(jobs, Vec::with_capacity(config.apps.len()));
                for app in &config.apps {
                    let kept = old.iter().position(|job| job.app == *app).map(|index| old.remove(index));
                    jobs.push(kept.unwrap_or_else(|| Job::new(me, config, app, now)));
                }
                jobs.iter_mut().for_each(|job| job.state.retry.resume());
            }
            ModeState::Events(queue) => queue.reconfigure(config),
            ModeState::Fence(fence) => fence.state.retry.resume(),
            ModeState::Serf(_) => {}
        }
        self.config = config.clone();
    }

    /// Whether the handler may still start runs. Like a Serf agent, a leaving node still reports its own leave to its
    /// `serf` handlers. A fence can always run, to let visitors in again.
    pub fn starts_runs(&self, shutdown: ShutdownState) -> bool {
        match shutdown {
            _ if self.config.mode == Mode::Fence => true,
            ShutdownState::Running => true,
            ShutdownState::Leaving => self.config.mode == Mode::Serf && !self.config.place.is_one(),
            ShutdownState::Stopping => false,
        }
    }

    /// Whether a run is under way that is not stuck.
    pub fn is_running(&self) -> bool {
        self.child.as_ref().is_some_and(|child| !child.is_stuck())
    }

    pub fn load(&self) -> ProgramLoad {
        let jobs = self.work.jobs();
        ProgramLoad {
            running: usize::from(self.is_running() || self.retest.iter().any(|it| it.child.is_some())),
            jobs: jobs.len(),
            own_jobs: jobs.iter().filter(|job| job.runs_here()).count(),
        }
    }

    pub fn jobs(&self) -> impl Iterator<Item = (&Config, &Job)> {
        self.work.jobs().iter().map(|job| (&self.config, job))
    }

    pub fn tags(&self) -> Vec<(&RunState, Tag)> {
        match &self.work {
            ModeState::Jobs(jobs) => jobs.iter().map(|job| (&job.state, job.tag())).collect(),
            ModeState::Events(queue) => vec![(&queue.state, queue.tag())],
            ModeState::Serf(queue) => vec![(&queue.state, queue.tag())],
            ModeState::Fence(_) => Vec::new(),
        }
    }

    pub fn status(&self, world: &World<'_>) -> Vec<HandlerStatus<'_>> {
        let mut list = match &self.work {
            ModeState::Jobs(jobs) => jobs.iter().map(|job| job.status(&self.config, world)).collect(),
            ModeState::Events(queue) => vec![queue.status(&self.config, world)],
            ModeState::Serf(queue) => vec![queue.status(&self.config, world)],
            ModeState::Fence(fence) => vec![fence.status(&self.config, world)],
        };
        for status in list.iter_mut().filter(|status| status.phase == Phase::Running && !self.is_running()) {
            status.phase = Phase::Stuck;
        }
        for status in &mut list {
            status.waiting = status.waiting.or_else(|| self.retest.as_ref()?.waiting());
        }
        list
    }

    pub fn saved(&self) -> SavedHandler {
        let last_retest = || self.retest.as_ref().map(|it| it.last.clone()).unwrap_or_default();
        SavedHandler {
            name: self.config.name.clone(),
            kind: self.config.kind().into(),
            jobs: self.work.jobs().iter().map(Job::saved).collect(),
            retest: self.config.retest.map(|_| last_retest()),
            queue: if let ModeState::Events(queue) = &self.work { Some(queue.saved()) } else { None },
        }
    }

    pub fn restore(&mut self, now: Instant, unix_now: u64, saved: SavedHandler) {
        if let Some(last) = saved.retest {
            self.retest.get_or_insert_default().last = last;
        }
        for saved in saved.jobs.into_iter().filter(|saved| saved.record.is_valid()) {
            if let Some(job) = self.work.jobs_mut().iter_mut().find(|job| job.app == saved.app) {
                job.restore(now, unix_now, &self.config, saved);
            }
        }
        if let (ModeState::Events(queue), Some(saved)) = (&mut self.work, saved.queue) {
            queue.restore(now, unix_now, &self.config, saved);
        }
    }
}

impl ModeState {
    pub fn jobs(&self) -> &[Job] {
        if let Self::Jobs(jobs) = self { jobs } else { &[] }
    }

    /// The tag's key and the replica of each record.
    pub fn replicas(&mut self) -> Vec<(&str, &mut Replica)> {
        match self {
            Self::Jobs(jobs) => jobs.iter_mut().map(|job| (&*job.state.key, &mut job.replica)).collect(),
            Self::Events(queue) => vec![(&queue.state.key, &mut queue.replica)],
            Self::Serf(_) | Self::Fence(_) => Vec::new(),
        }
    }

    pub fn jobs_mut(&mut self) -> &mut [Job] {
        if let Self::Jobs(jobs) = self { jobs } else { &mut [] }
    }
}

/// The handler's tag with this key, from a member's encoded tags.
fn tag_in(meta: &[u8], key: &str) -> Option<Tag> {
    Tags::of(meta).get(Name::Handler(key)).and_then(Tag::parse)
}

/// Updates every job, beginning with `next`. Returns the state and the run of the first one that is ready.
fn update_jobs<'a>(
    jobs: &'a mut [Job],
    next: &mut usize,
    pass: &mut Pass<'_>,
    context: &mut HandlerContext<'_>,
) -> Option<(&'a RunState, Run)> {
    let mut started = None;
    let count = jobs.len();
    for index in (*next..*next + count).map(|index| index % count) {
        if let Some(run) = jobs[index].update(pass, context) {
            started = Some((index, run));
            *next = index + 1;
            context.busy = Some(Waiting::OwnRun);
        }
    }
    started.map(|(index, run)| (&jobs[index].state, run))
}
