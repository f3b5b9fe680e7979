//! The commands `ping` and `join`. Each becomes a queue of *tasks*, one for each member or address.
//!
//! Only a few tasks run at once, so that pinging a large cluster leaves streams for gossip, and the clients are served in
//! rotation. A client first gets the number of its tasks, and then one line for each result.

use std::collections::VecDeque;
use std::rc::Rc;

use serde::Serialize;

use crate::agent::logging::Outbox;
use crate::agent::{Action, ClientId, CommandResult, Facts};
use crate::control::{self, Trying, error_line, reply_line, target_text};
use crate::limits::{TRYING_CLIENTS_MAX, TRYING_TIME_MAX};
use crate::membership::{Answer, Membership, Pinged, State, Target, Tried, TryId};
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

    /// Pings `node`, or all members that have not left.
    pub fn begin_pings(
        &mut self,
        now: Instant,
        client: ClientId,
        node: Option<&str>,
        facts: &Facts,
        outbox: &mut Outbox,
    ) -> CommandResult<()> {
        let own = &facts.identity.node;
        let tasks: VecDeque<Task> = match node {
            Some(node) if *node == **own => return Err(format!("{} is this node itself", printable(node))),
            Some(node) if facts.membership.member(node).is_none() => return Err(facts.no_such_member(node)),
            Some(node) => VecDeque::from([Task::Ping(node.into())]),
            None => {
                let asked = facts
                    .membership
                    .members()
                    .filter(|member| member.name != *own && member.state != State::Left);
                asked.map(|member| Task::Ping(member.name.clone())).collect()
            }
        };
        self.queue_tasks(now, client, tasks, outbox)
    }

    /// Joins each of the `targets`.
    pub fn begin_joins(
        &mut self,
        now: Instant,
        client: ClientId,
        targets: Vec<Target>,
        outbox: &mut Outbox,
    ) -> CommandResult<()> {
        self.queue_tasks(now, client, targets.into_iter().map(Task::Join).collect(), outbox)
    }

    /// Queues a client's command, and sends the client the number of its tasks.
    fn queue_tasks(
        &mut self,
        now: Instant,
        client: ClientId,
        queued: VecDeque<Task>,
        outbox: &mut Outbox,
    ) -> CommandResult<()> {
        if self.index_of(client).is_some() || self.commands.len() >= TRYING_CLIENTS_MAX {
            return Err("too many `ping` or `join` commands are running; try again when they are done".into());
        }
        let head = reply_line(&Trying { count: queued.len() });
        outbox.push(Action::Reply { client, line: head, last: queued.is_empty() });
        if !queued.is_empty() {
            let times_out_at = now + TRYING_TIME_MAX;
            self.commands.push_back(Command { client, queued, running: Vec::new(), times_out_at });
        }
        Ok(())
    }

    /// Ends the commands whose time is up.
    pub fn handle_timeout(&mut self, now: Instant, membership: &mut Membership, outbox: &mut Outbox) {
        while let Some(client) = self.client_with(&|command| command.times_out_at <= now) {
            let left = self.cancel(client, membership);
            let secs = TRYING_TIME_MAX.as_secs();
            outbox.reply(client, error_line(&format!("timed out after {secs} s, with {left} not finished")));
        }
    }

    /// Starts the next task if there is room for it, and returns whether it did.
    pub fn start_next(&mut self, now: Instant, membership: &mut Membership, outbox: &mut Outbox) -> bool {
        let Some(mut command) = self.take_startable_command(membership) else { return false };
        let Some(task) = command.queued.pop_front() else { return false };
        let id = match &task {
            Task::Ping(node) => membership.ping_member(now, node),
            Task::Join(target) => membership.join_once(now, target),
        };
        // The command goes to the end of the queue, so that the other clients are served first. A task that gets no
        // ID could not start, and has its result at once.
        let client = command.client;
        if let Some(id) = id {
            command.running.push((id, task));
            self.commands.push_back(command);
        } else {
            self.commands.push_back(command);
            self.reply_result(client, &not_tried(&task), outbox);
        }
        true
    }

    /// Takes the first command whose next task can start out of the queue.
    fn take_startable_command(&mut self, membership: &Membership) -> Option<Command> {
        let commands = &mut self.commands;
        // The membership limits how many pings and joins run at once.
        let index = commands.iter().position(|command| match command.queued.front() {
            Some(Task::Ping(_)) => membership.may_try(),
            Some(Task::Join(_)) => membership.may_join(),
            None => false,
        })?;
        commands.remove(index)
    }

    /// Cancels the client's command. Returns the number of unfinished tasks.
    pub fn cancel(&mut self, client: ClientId, membership: &mut Membership) -> usize {
        let Some(command) = self.index_of(client).and_then(|index| self.commands.remove(index)) else {
            return 0;
        };
        for (id, _) in &command.running {
            membership.cancel_try(*id);
        }
        command.running.len() + command.queued.len()
    }

    /// Cancels all running and queued joins when the shutdown begins.
    pub fn stop_joins(&mut self, refusal: &str, membership: &mut Membership, outbox: &mut Outbox) {
        while let Some(client) = self.client_with(&Command::joins) {
            self.cancel(client, membership);
            outbox.reply(client, error_line(refusal));
        }
    }
}

impl OperatorPings {
    /// Sends the result of a ping or join to its client.
    pub fn handle_result(&mut self, id: TryId, result: Tried, facts: &Facts, outbox: &mut Outbox) {
        // Take the task out of its command. It is not found if the command was cancelled, or if no operator has asked
        // for it.
        let running = self.commands.iter_mut().find_map(|command| {
            let at = command.running.iter().position(|(running, _)| *running == id)?;
            Some((command.client, command.running.swap_remove(at).1))
        });
        let Some((client, task)) = running else { return };
        match (task, result) {
            (Task::Join(target), Tried::Join { error }) => {
                let (joined, why) = (error.is_none(), error.map(String::from));
                self.reply_result(
                    client,
                    &control::Joined { target: target_text(&target), joined, why },
                    outbox,
                );
            }
            (_, Tried::Ping(pinged)) => self.reply_result(client, &ping_reply(facts, &pinged), outbox),
            // A ping never has the result of a join.
            (Task::Ping(_), Tried::Join { .. }) => {}
        }
    }

    /// Sends one result. The last one closes the connection and removes the command.
    fn reply_result(&mut self, client: ClientId, what: &impl Serialize, outbox: &mut Outbox) {
        let Some(index) = self.index_of(client) else { return };
        let last = self.commands[index].queued.is_empty() && self.commands[index].running.is_empty();
        if last {
            self.commands.remove(index);
        }
        let line = serde_json::to_string(what).unwrap_or_default();
        outbox.push(Action::Reply { client, line, last });
    }
}

/// Converts the result of a ping into its reply. A member is pinged in three ways: by UDP, indirectly through other
/// members (the `relays`, of which `via` has reached it), and by TCP.
fn ping_reply(facts: &Facts, pinged: &Pinged) -> control::Pinged {
    let took = |answer: &Answer| answer.as_ref().ok().map(|time| time.as_micros() as f64 / 1_000.0);
    let why = |answer: &Answer| answer.as_ref().err().map(ToString::to_string);
    let member = facts.membership.member(&pinged.node);
    let is_lossy = member.is_some_and(|member| member.state.is_running() && member.link.is_lossy());
    let state = member.map_or(control::FORGOTTEN, |member| member.state.into());
    control::Pinged {
        node: pinged.node.to_string(),
        address: pinged.addr.to_string(),
        state,
        udp_ms: took(&pinged.udp),
        udp_why: why(&pinged.udp),
        indirect_ms: took(&pinged.indirect),
        indirect_why: why(&pinged.indirect),
        relays: pinged.relays.iter().map(|relay| relay.to_string()).collect(),
        via: pinged.via.as_deref().map(str::to_owned),
        tcp_ms: took(&pinged.tcp),
        tcp_why: why(&pinged.tcp),
        problem: problem(pinged, facts.identity.advertise.port(), is_lossy),
    }
}

/// Explains a failed ping and suggests a fix. `own` is this node's gossip port, which the peer must reach too.
/// `is_lossy` is set if the link to the member is known to lose packets.
fn problem(pinged: &Pinged, own: u16, is_lossy: bool) -> Option<String> {
    let node = &pinged.node;
    let port = match pinged.addr.port() {
        port if port == own => format!("port {port}"),
        port => format!("port {port} there and {own} here"),
    };
    // The results of the direct ping by UDP, and of that by TCP.
    Some(match (&pinged.udp, &pinged.tcp) {
        (Ok(_), Ok(_)) => return None,
        _ if is_lossy => format!("the link to {node} has packet loss: try again, and test it with `mtr`"),
        (Err(why), Ok(_)) => format!(
            "UDP to or from {node} is blocked ({why}): open UDP {port} in all firewalls between the two \
             servers, in both directions"
        ),
        (Ok(_), Err(why)) => format!(
            "TCP to {node} does not work ({why}): open TCP {port} in all firewalls between the two \
             servers, in both directions; nodes need it to join and to exchange member lists"
        ),
        (Err(_), Err(why)) => match &pinged.via {
            Some(via) => format!(
                "{via} reaches {node}, but this node does not ({why}): check the route and the firewalls \
                 between the two, UDP and TCP {port}, in both directions"
            ),
            None => format!(
                "{node} does not answer at all ({why}): check that the server is up, that picored runs \
                 there, and that UDP and TCP are open in both directions on {port}"
            ),
        },
    })
}

/// The result for a member that was forgotten before it could be pinged.
fn not_tried(task: &Task) -> control::Pinged {
    let node = match task {
        Task::Ping(node) => node.to_string(),
        Task::Join(target) => target_text(target),
    };
    let problem = Some(format!("{node} is no longer a member"));
    control::Pinged { node, state: control::FORGOTTEN, problem, ..control::Pinged::default() }
}
