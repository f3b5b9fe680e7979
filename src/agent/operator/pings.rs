//! The commands `ping` and `join`. Only a few tasks run at once and clients take turns, so that pinging a large cluster
//! leaves streams for gossip.

use std::collections::VecDeque;
use std::rc::Rc;

use serde::Serialize;

use crate::agent::operator::Result;
use crate::agent::{Action, Agent, ClientId, Shutdown};
use crate::control::{self, Trying, error_line, reply_line, target_text};
use crate::limits::{TRYING_CLIENTS_MAX, TRYING_TIME_MAX};
use crate::membership::{Answer, Member, Pinged, State, Target, Tried, TryId};
use crate::text::printable;
use crate::time::Instant;

enum Task {
    Ping(Rc<str>),
    Join(Target),
}

/// One client's tasks.
struct ClientJob {
    client: ClientId,
    left: VecDeque<Task>,
    running: Vec<(TryId, Task)>,
    until: Instant,
}

impl ClientJob {
    fn joins(&self) -> bool {
        let mut tasks = self.left.iter().chain(self.running.iter().map(|(_, task)| task));
        tasks.any(|task| matches!(task, Task::Join(_)))
    }
}

/// The clients' jobs, in round-robin order.
#[derive(Default)]
pub struct OperatorPings {
    jobs: VecDeque<ClientJob>,
}

impl OperatorPings {
    pub fn deadline(&self) -> Option<Instant> {
        self.jobs.iter().map(|job| job.until).min()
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
                let asked = |member: &&Member| member.name != *own && member.state != State::Left;
                self.membership.members().filter(asked).map(|m| Task::Ping(m.name.clone())).collect()
            }
        };
        self.queue_tasks(now, client, tasks)
    }

    pub(crate) fn begin_joins(&mut self, now: Instant, client: ClientId, targets: Vec<Target>) -> Result<()> {
        if !matches!(self.shutdown, Shutdown::NotRequested) {
            return Err(self.join_refusal());
        }
        self.queue_tasks(now, client, targets.into_iter().map(Task::Join).collect())
    }

    fn join_refusal(&self) -> String {
        format!("this node is {} and cannot join others", self.shutdown.phase())
    }

    /// Cancels all running and queued joins when the shutdown begins.
    pub(crate) fn stop_joins(&mut self) {
        while let Some(&ClientJob { client, .. }) = self.operator.pings.jobs.iter().find(|job| job.joins()) {
            self.cancel_pings(client);
            self.reply(client, error_line(&self.join_refusal()));
        }
    }

    fn queue_tasks(&mut self, now: Instant, client: ClientId, left: VecDeque<Task>) -> Result<()> {
        let same = self.operator.pings.jobs.iter().any(|job| job.client == client);
        if same || self.operator.pings.jobs.len() >= TRYING_CLIENTS_MAX {
            return Err("too many `ping` or `join` commands are running; try again when they are done".into());
        }
        let head = reply_line(&Trying { count: left.len() });
        self.actions.push_back(Action::Reply { client, line: head, last: left.is_empty() });
        if !left.is_empty() {
            let until = now + TRYING_TIME_MAX;
            self.operator.pings.jobs.push_back(ClientJob { client, left, running: Vec::new(), until });
        }
        Ok(())
    }

    /// Times out old jobs and starts as many tasks as fit. Runs after every input.
    pub(crate) fn advance_pings(&mut self, now: Instant) {
        while let Some(&ClientJob { client, .. }) =
            self.operator.pings.jobs.iter().find(|job| job.until <= now)
        {
            let left = self.cancel_pings(client);
            let secs = TRYING_TIME_MAX.as_secs();
            self.reply(client, error_line(&format!("timed out after {secs} s, with {left} not finished")));
        }
        while let Some(at) = self.next_job()
            && let Some(mut job) = self.operator.pings.jobs.remove(at)
        {
            let Some(task) = job.left.pop_front() else { return };
            let id = match &task {
                Task::Ping(node) => self.membership.ping_member(now, node),
                Task::Join(target) => self.membership.join_once(now, target),
            };
            let client = job.client;
            let failure = id.is_none().then(|| not_tried(&task));
            if let Some(id) = id {
                job.running.push((id, task));
            }
            self.operator.pings.jobs.push_back(job);
            if let Some(failure) = failure {
                self.reply_result(client, &failure);
            }
            // The task may have finished at once.
            self.drain_membership(now);
        }
    }

    /// Returns the index of the first job whose next task can start.
    fn next_job(&self) -> Option<usize> {
        let (ping, join) = (self.membership.may_try(), self.membership.may_join());
        self.operator.pings.jobs.iter().position(|job| match job.left.front() {
            Some(Task::Ping(_)) => ping,
            Some(Task::Join(_)) => join,
            None => false,
        })
    }

    /// Cancels the client's job. Returns the number of unfinished tasks.
    pub(crate) fn cancel_pings(&mut self, client: ClientId) -> usize {
        let Some(at) = self.operator.pings.jobs.iter().position(|job| job.client == client) else { return 0 };
        let Some(job) = self.operator.pings.jobs.remove(at) else { return 0 };
        for (id, _) in &job.running {
            self.membership.cancel_try(*id);
        }
        job.running.len() + job.left.len()
    }

    /// Sends the result of a ping or join to its client.
    pub(crate) fn handle_ping_result(&mut self, id: TryId, result: Tried) {
        let running = self.operator.pings.jobs.iter_mut().find_map(|job| {
            let at = job.running.iter().position(|(running, _)| *running == id)?;
            Some((job.client, job.running.swap_remove(at).1))
        });
        let Some((client, task)) = running else { return };
        match (task, result) {
            (Task::Join(target), Tried::Join { error }) => {
                let (joined, why) = (error.is_none(), error.map(String::from));
                self.reply_result(client, &control::Joined { target: target_text(&target), joined, why });
            }
            (_, Tried::Ping(pinged)) => self.reply_result(client, &self.pinged(&pinged)),
            (Task::Ping(_), Tried::Join { .. }) => {}
        }
    }

    /// Sends one result. The last one closes the connection and removes the job.
    fn reply_result(&mut self, client: ClientId, what: &impl Serialize) {
        let Some(at) = self.operator.pings.jobs.iter().position(|job| job.client == client) else { return };
        let last =
            self.operator.pings.jobs.get(at).is_some_and(|job| job.left.is_empty() && job.running.is_empty());
        if last {
            self.operator.pings.jobs.remove(at);
        }
        let line = serde_json::to_string(what).unwrap_or_default();
        self.actions.push_back(Action::Reply { client, line, last });
    }

    fn pinged(&self, pinged: &Pinged) -> control::Pinged {
        let took = |answer: &Answer| answer.as_ref().ok().map(|time| time.as_micros() as f64 / 1_000.0);
        let why = |answer: &Answer| answer.as_ref().err().map(ToString::to_string);
        let member = self.membership.member(&pinged.node);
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
            problem: problem(pinged, self.identity.advertise.port(), is_lossy),
        }
    }
}

/// Explains a failed ping and suggests a fix. `own` is this node's gossip port, which the peer must reach too.
fn problem(pinged: &Pinged, own: u16, is_lossy: bool) -> Option<String> {
    let node = &pinged.node;
    let port = match pinged.addr.port() {
        port if port == own => format!("port {port}"),
        port => format!("port {port} there and {own} here"),
    };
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

/// The result for a member that was forgotten before its turn.
fn not_tried(task: &Task) -> control::Pinged {
    let node = match task {
        Task::Ping(node) => node.to_string(),
        Task::Join(target) => target_text(target),
    };
    let problem = Some(format!("{node} is no longer a member"));
    control::Pinged { node, state: control::FORGOTTEN, problem, ..control::Pinged::default() }
}
