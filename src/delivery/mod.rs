//! Runs handlers: decides when, on which node and with what input, and keeps the record of what they published.
//!
//! It does not decide which addresses to publish; that comes from `safety` through [`World`]. Each pass calls
//! [`Delivery::read_tags`], computes the decisions, and calls [`Delivery::update`]. `README.md` explains the folders
//! and the rules. This file has the type and its simple inputs, and its other methods are in these files:
//!
//! | File | Job |
//! | --- | --- |
//! | `pass` | Starts the runs that are due. |
//! | `replication` | Exchanges with the other nodes what the handlers have published and sent. |
//! | `audits` | Asks the name servers whether they really answer with the published sets. |
//! | `handler_alarm` | Raises an alarm when a handler keeps failing. |
//! | `retests`, `test_run` | Periodic dry runs, and `picored test-handler`. |
//! | `reload`, `state_file`, `queries` | A new configuration, a restart, and the agent's questions. |
//!
//! `event` handlers are told of *outages*. An outage begins with an *alarm*, and ends with a *recovery*.

mod audits;
mod event;
pub mod fence;
mod handler;
mod handler_alarm;
pub mod inputs;
mod job;
mod pass;
mod peers;
mod queries;
pub(crate) mod records;
mod reload;
mod replication;
mod retests;
pub mod runs;
pub mod saved;
mod serf;
mod state_file;
pub mod test_run;
#[cfg(test)]
mod tests;

use core::net::SocketAddr;
use std::collections::VecDeque;
use std::rc::Rc;

use crate::check::attempt::Exit;
use crate::collections::queue;
use crate::membership::Member;
use crate::rng::Rng;
use crate::time::{Instant, earliest};
use event::Audiences;
pub use event::MAINT_ASSUMED;
use handler::{Handler, ModeState, ShutdownState};
pub use inputs::config::{Config, Mode, Place, Where};
pub use inputs::event_kind::{EventKind, MemberEvent, Role};
pub use inputs::occurrence::Occurrence;
pub use inputs::world::{AppDecision, Verified, World};
pub use job::{Job, audit};
use peers::fetch::Fetcher;
pub use records::record::{Change, Record};
use runs::context::Outbox;
pub use runs::output::{Action, Door, HandlerStatus, LastRun, Phase, Report, ReportKind, RunId, Signal};
use runs::pace::Pace;
pub use runs::retry::{RETRY_AFTER, retry_after};
pub use runs::run::Run;
pub use runs::waiting::{FirstRunWait, Waiting};
pub use saved::Saved;
use serf::coalesce::Coalescer;

/// All handlers of this node. After any `handle_*` call or command, the agent makes a pass.
pub struct Delivery {
    /// This node's name.
    me: Rc<str>,
    handlers: Vec<Handler>,
    /// Handlers that a reload removed or replaced, until their runs end.
    retired: Vec<Handler>,
    /// Asks the peers what their handlers have published and sent.
    fetcher: Fetcher,
    /// Collects member events if there are `serf` handlers.
    member_events: Option<Coalescer>,
    /// What is wrong now. Handlers with `group` and those without it have separate lists.
    outages: Audiences,
    /// Events that the agent has reported with [`Delivery::handle_news`]. They wait here for the next pass.
    news: Vec<Occurrence>,
    /// Whether a child is asking the name servers. One child does that for all jobs.
    is_auditing: bool,
    shutdown: ShutdownState,
    /// The actions for the agent, and the time of the next pass.
    out: Outbox,
}

impl Delivery {
    /// Creates the handlers. `seed` starts the random numbers, which are used for jitter and to choose peers.
    pub fn new(me: Rc<str>, configs: &[Config], seed: u64, now: Instant) -> Self {
        let rng = Rng::new(seed);
        let mut delivery = Self {
            me,
            handlers: Vec::new(),
            retired: Vec::new(),
            fetcher: Fetcher::default(),
            member_events: None,
            outages: Audiences::default(),
            news: Vec::new(),
            is_auditing: false,
            shutdown: ShutdownState::Running,
            out: Outbox { actions: VecDeque::new(), deadline: None, rng, next_id: 1, pace: Pace::default() },
        };
        delivery.reconfigure(configs, now);
        delivery
    }

    /// A handler's process has ended.
    pub fn handle_exit(&mut self, now: Instant, id: RunId, exit: Exit, output: &[u8]) {
        for handler in self.handlers.iter_mut().chain(&mut self.retired) {
            handler.handle_exit(now, id, &exit, output, &mut self.out);
        }
        self.retired.retain(|handler| handler.child.is_some());
    }

    /// This node has started a push/pull with `peer`, which is gossip's exchange of the whole member list, and it has
    /// succeeded. `fence` handlers wait for that before they refuse visitors. This has nothing to do with `picored
    /// sync`.
    pub fn handle_sync(&mut self, peer: SocketAddr) {
        for handler in &mut self.handlers {
            if let ModeState::Fence(fence) = &mut handler.work {
                fence.handle_sync(peer);
            }
        }
    }

    /// Takes the event that a node has joined, left or moved, or that an app has its first check result. The next pass
    /// gives it to the `event` handlers.
    pub fn handle_news(&mut self, event: Occurrence) {
        self.news.push(event);
    }

    /// Takes the state of something that only this node knows, such as its quorum. `why` is the cause of an alarm.
    pub fn handle_own_state(&mut self, kind: EventKind, app: Option<&str>, why: &str) {
        // An alarm's *key* identifies its cause, and an open alarm is sent again when the key changes. A node may set
        // aside lost writes more than once, and each time should be reported. So that alarm has its text as its key.
        let key = if kind == EventKind::WritesLost { why } else { "" };
        self.outages.set_own(kind, app, why, key);
    }

    /// Queues an event for `serf` handlers. `member` is `None` if it is no longer in the member list.
    pub fn handle_member(&mut self, now: Instant, event: MemberEvent, node: &str, member: Option<&Member>) {
        if let Some(members) = &mut self.member_events {
            members.push(now, event, node, member.map(serf::line));
        }
    }

    /// Takes the command `picored sync` for the handler `name`, or for all handlers.
    pub fn sync(&mut self, now: Instant, name: Option<&str>, force: bool) {
        let named =
            self.handlers.iter_mut().filter(|handler| name.is_none_or(|name| *handler.config.name == *name));
        named.flat_map(|handler| handler.work.jobs_mut()).for_each(|job| job.sync(now, force));
    }

    /// Starts no more runs, except that a `fence` handler still lets visitors in again.
    pub fn stop(&mut self) {
        self.shutdown = ShutdownState::Stopping;
    }

    /// Asks other nodes to take over all jobs.
    pub fn leave(&mut self) {
        self.shutdown = ShutdownState::Leaving;
    }

    pub fn poll_action(&mut self) -> Option<Action> {
        queue::pop(&mut self.out.actions)
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        earliest([self.out.deadline, self.member_events.as_ref().and_then(Coalescer::deadline)])
    }

    pub fn configs(&self) -> impl Iterator<Item = &Config> {
        self.handlers.iter().map(|handler| &handler.config)
    }

    /// The handlers that one node runs for the whole cluster.
    fn shared_handlers(&self) -> impl Iterator<Item = &Handler> {
        self.handlers.iter().filter(|handler| handler.config.place.is_one())
    }

    pub fn jobs(&self) -> impl Iterator<Item = (&Config, &Job)> {
        self.handlers.iter().flat_map(Handler::jobs)
    }

    pub fn jobs_of(&self, app: &str) -> impl Iterator<Item = (&Config, &Job)> {
        self.jobs().filter(move |(_, job)| *job.app == *app)
    }
}
