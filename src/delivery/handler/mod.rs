//! One configured handler. It has one process at a time, and leaves the decisions to the state of its mode.
//!
//! A `sync` or `picored1` handler has a job for each app. An `event` or `serf` handler has a *queue* of the events that
//! it has yet to deliver. `update` starts a run, and `replication` exchanges what has been done with other nodes and
//! the state file. A run is *stuck* if it has survived KILL.

mod replication;
mod update;

use std::rc::Rc;

use super::event::EventQueue;
use super::fence::Fence;
use super::inputs::config::{Config, Mode};
use super::inputs::world::World;
use super::job::Job;
use super::peers::peer_runs::PeerRuns;
use super::records::replica::Replica;
use super::runs::child::HandlerProcess;
use super::runs::context::Outbox;
use super::runs::output::{HandlerStatus, Phase, RunId};
use super::runs::pace::ProgramLoad;
use super::runs::retest::Retest;
use super::serf::SerfQueue;
use super::serf::coalesce::Flushed;
use crate::check::attempt::Exit;
use crate::time::Instant;

/// One configured handler, with its process and the state of its mode.
pub struct Handler {
    pub config: Config,
    pub work: ModeState,
    /// The process of the run that is under way.
    pub child: Option<Box<HandlerProcess>>,
    /// The state of the dry runs, if the handler has the setting `retest`.
    pub retest: Option<Box<Retest>>,
    /// The runs of this handler that other nodes announce, and that this node has to wait for.
    peer_runs: PeerRuns,
    /// Set while the safety rules keep this node from running the handler.
    blocked: Option<Blocked>,
    /// The job that is asked first next time, so that none starves.
    next_job: usize,
    /// When the handler's last run started.
    pub last_start: Option<Instant>,
    /// How many other members were running then.
    peers_at_start: u32,
}

/// The part of a handler's state that depends on its mode.
pub enum ModeState {
    Jobs(Vec<Job>),
    Events(Box<EventQueue>),
    Serf(Box<SerfQueue>),
    Fence(Box<Fence>),
}

/// A time in which the safety rules keep this node from running the handler.
#[derive(Clone, Copy)]
struct Blocked {
    since: Instant,
    /// When this node's tags ask the others to take over.
    takeover_at: Instant,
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
        // Until the first pass has asked the safety rules, the handler counts as blocked.
        let blocked = Some(Blocked { since: now, takeover_at: now });
        Self {
            config: config.clone(),
            work,
            child: None,
            retest: None,
            peer_runs: PeerRuns::default(),
            blocked,
            next_job: 0,
            last_start: None,
            peers_at_start: 0,
        }
    }

    /// Takes the result of a child. Does nothing unless `id` is this handler's run or dry run.
    pub fn handle_exit(&mut self, now: Instant, id: RunId, exit: &Exit, output: &[u8], out: &mut Outbox) {
        if let Some(retest) = &mut self.retest {
            retest.handle_exit(now, &self.config, id, exit, output, out);
        }
        let Some(child) = self.child.take_if(|child| child.id == id) else { return };
        // `last` describes the run for `status`: its times, its exit and its output.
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

                // The next job would probably hang too, and all other nodes would have to wait for it.
                if child.has_timed_out() && self.config.mode == Mode::Sync && self.config.place.is_one() {
                    for job in jobs {
                        job.state.stand_back(now, &self.config, self.peers_at_start, out);
                    }
                }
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

    /// Applies a reloaded configuration with the same mode and `where`. Each app keeps its job. A handler that was
    /// disabled after a fatal exit code may try again.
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

    /// Whether the handler has work on this node even while it is in reserve: it is not shared, a process of it is
    /// running, or it has to fetch a peer's record or to send what only this node can.
    pub fn has_own_duties(&self) -> bool {
        let has_work = match &self.work {
            ModeState::Jobs(jobs) => {
                jobs.iter().any(|job| job.runs_here() || !job.replica.missing.is_empty())
            }
            ModeState::Events(queue) => queue.has_local_events() || !queue.replica.missing.is_empty(),
            ModeState::Serf(_) => false,
            ModeState::Fence(_) => true,
        };
        has_work || !self.config.place.is_one() || self.load().running > 0
    }

    /// Whether a run is under way that is not stuck.
    pub fn is_running(&self) -> bool {
        self.child.as_ref().is_some_and(|child| !child.is_stuck())
    }

    /// What this handler adds to the load of its program. `runs/pace.rs` uses that to limit how many runs start.
    pub fn load(&self) -> ProgramLoad {
        let jobs = self.work.jobs();
        ProgramLoad {
            running: usize::from(
                self.is_running() || self.retest.iter().any(|retest| retest.child.is_some()),
            ),
            jobs: jobs.len(),
            own_jobs: jobs.iter().filter(|job| job.runs_here()).count(),
        }
    }

    pub fn jobs(&self) -> impl Iterator<Item = (&Config, &Job)> {
        self.work.jobs().iter().map(|job| (&self.config, job))
    }

    /// The handler's lines in `picored status`: one for each job, or a single one in the other modes.
    pub fn status(&self, world: &World<'_>) -> Vec<HandlerStatus<'_>> {
        let mut list = match &self.work {
            ModeState::Jobs(jobs) => jobs.iter().map(|job| job.status(&self.config, world)).collect(),
            ModeState::Events(queue) => vec![queue.status(&self.config, world)],
            ModeState::Serf(queue) => vec![queue.status(&self.config, world)],
            ModeState::Fence(fence) => vec![fence.status(&self.config, world)],
        };
        // A job or queue does not know that its process is stuck.
        for status in list.iter_mut().filter(|status| status.phase == Phase::Running && !self.is_running()) {
            status.phase = Phase::Stuck;
        }
        // If nothing else is waited for, show the wait of a dry run that has asked to be repeated later.
        for status in &mut list {
            status.waiting = status.waiting.or_else(|| self.retest.as_ref()?.waiting());
        }
        list
    }
}

impl ModeState {
    pub fn jobs(&self) -> &[Job] {
        if let Self::Jobs(jobs) = self { jobs } else { &[] }
    }

    /// For each job, or for the event queue: the key of its tag (`HANDLER.APP` or `HANDLER`), and its *replica*, which
    /// is this node's record of the runs on all nodes.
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
