//! The commands `ping` and `join`. Each becomes a queue of *tasks*, one for each member or address.
//!
//! Only a few tasks run at once, so that pinging a large cluster leaves streams for gossip, and the clients are served in
//! rotation. A client first gets the number of its tasks, and then one line for each result (`results.rs`).

mod results;

use std::collections::VecDeque;
use std::rc::Rc;

use crate::agent::operator::Result;
use crate::agent::{Action, Agent, ClientId, Shutdown};
use crate::control::{Trying, error_line, reply_line};
use crate::limits::{TRYING_CLIENTS_MAX, TRYING_TIME_MAX};
use crate::membership::{State, Target, TryId};
use crate::text::printable;
use crate::time::Instant;

/// The ping of one member, or the join of one address or host name.
enum Task {
    Ping(Rc<str>),
    Join(Target),
}

/// One client's command.
struct Command {
    client: ClientId,
    queued: VecDeque<Task>,
    /// The tasks that have started, each with the ID under which the membership reports its result.
    running: Vec<(TryId, Task)>,
    times_out_at: Instant,
}

impl Command {
    /// Whether this is a `join` with unfinished tasks.
    fn joins(&self) -> bool {
        let mut tasks = self.queued.iter().chain(self.running.iter().map(|(_, task)| task));
        tasks.any(|task| matches!(task, Task::Join(_)))
    }
}

/// The commands that are under way. The first is served next.
#[derive(Default)]
pub struct OperatorPings {
    commands: VecDeque<Command>,
}

impl OperatorPings {
    pub fn deadline(&self) -> Option<Instant> {
        self.commands.iter().map(|command| command.times_out_at).min()
    }

    fn index_of(&self, client: ClientId) -> Option<usize> {
        self.commands.iter().position(|command| command.client == client)
    }

    /// The client of the first command that `matches`.
    fn client_with(&self, matches: &dyn Fn(&Command) -> bool) -> Option<ClientId> {
        self.commands.iter().find(|command| matches(command)).map(|command| command.client)
    }
}

impl Agent {
    /// Pings `node`, or all members that have not left.
    pub(crate) fn begin_pings(&mut self, now: Instant, client: ClientId, node: Option<&str>) -> Result<()> {
        let own = &self.identity.node;
        let tasks: VecDeque<Task> = match node {
            Some(node) if *node == **own => return Err(format!("{} is this node itself", printable(node))),
            Some(node) if self.membership.member(node).is_none() => return Err(self.no_such_member(node)),
            Some(node) => VecDeque::from([Task::Ping(node.into())]),
            None => {
                let asked = self
                    .membership
                    .members()
                    .filter(|member| member.name != *own && member.state != State::Left);
                asked.map(|member| Task::Ping(member.name.clone())).collect()
            }
        };
        self.queue_tasks(now, client, tasks)
    }

    /// Joins each of the `targets`. That is refused during a shutdown.
    pub(crate) fn begin_joins(&mut self, now: Instant, client: ClientId, targets: Vec<Target>) -> Result<()> {
        if !matches!(self.shutdown, Shutdown::NotRequested) {
            return Err(self.join_refusal());
        }
        self.queue_tasks(now, client, targets.into_iter().map(Task::Join).collect())
    }

    /// Queues a client's command, and sends the client the number of its tasks.
    fn queue_tasks(&mut self, now: Instant, client: ClientId, queued: VecDeque<Task>) -> Result<()> {
        let pings = &mut self.operator.pings;
        if pings.index_of(client).is_some() || pings.commands.len() >= TRYING_CLIENTS_MAX {
            return Err("too many `ping` or `join` commands are running; try again when they are done".into());
        }
        let head = reply_line(&Trying { count: queued.len() });
        self.actions.push_back(Action::Reply { client, line: head, last: queued.is_empty() });
        if !queued.is_empty() {
            let times_out_at = now + TRYING_TIME_MAX;
            pings.commands.push_back(Command { client, queued, running: Vec::new(), times_out_at });
        }
        Ok(())
    }

    /// Times out old commands and starts as many tasks as fit. Runs after every input.
    pub(crate) fn advance_pings(&mut self, now: Instant) {
        while let Some(client) = self.operator.pings.client_with(&|command| command.times_out_at <= now) {
            let left = self.cancel_pings(client);
            let secs = TRYING_TIME_MAX.as_secs();
            self.reply(client, error_line(&format!("timed out after {secs} s, with {left} not finished")));
        }

        while let Some(mut command) = self.take_startable_command() {
            let Some(task) = command.queued.pop_front() else { return };
            let id = match &task {
                Task::Ping(node) => self.membership.ping_member(now, node),
                Task::Join(target) => self.membership.join_once(now, target),
            };
            // The command goes to the end of the queue, so that the other clients are served first. A task that gets no
            // ID could not start, and has its result at once.
            let client = command.client;
            if let Some(id) = id {
                command.running.push((id, task));
                self.operator.pings.commands.push_back(command);
            } else {
                self.operator.pings.commands.push_back(command);
                self.reply_result(client, &results::not_tried(&task));
            }
            // The task may have finished at once.
            self.drain_membership(now);
        }
    }

    /// Takes the first command whose next task can start out of the queue.
    fn take_startable_command(&mut self) -> Option<Command> {
        let commands = &mut self.operator.pings.commands;
        // The membership limits how many pings and joins run at once.
        let index = commands.iter().position(|command| match command.queued.front() {
            Some(Task::Ping(_)) => self.membership.may_try(),
            Some(Task::Join(_)) => self.membership.may_join(),
            None => false,
        })?;
        commands.remove(index)
    }

    /// Cancels the client's command. Returns the number of unfinished tasks.
    pub(crate) fn cancel_pings(&mut self, client: ClientId) -> usize {
        let pings = &mut self.operator.pings;
        let Some(command) = pings.index_of(client).and_then(|index| pings.commands.remove(index)) else {
            return 0;
        };
        for (id, _) in &command.running {
            self.membership.cancel_try(*id);
        }
        command.running.len() + command.queued.len()
    }

    /// Cancels all running and queued joins when the shutdown begins.
    pub(crate) fn stop_joins(&mut self) {
        while let Some(client) = self.operator.pings.client_with(&Command::joins) {
            self.cancel_pings(client);
            self.reply(client, error_line(&self.join_refusal()));
        }
    }

    fn join_refusal(&self) -> String {
        format!("this node is {} and cannot join others", self.shutdown.phase())
    }
}
