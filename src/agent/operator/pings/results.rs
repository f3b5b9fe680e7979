//! Sends the result of each ping or join to the operator, with advice if a ping has failed.

use serde::Serialize;

use super::Task;
use crate::agent::{Action, Agent, ClientId};
use crate::control::{self, target_text};
use crate::membership::{Answer, Pinged, Tried, TryId};

impl Agent {
    /// Sends the result of a ping or join to its client.
    pub(crate) fn handle_ping_result(&mut self, id: TryId, result: Tried) {
        // Take the task out of its command. It is not found if the command was cancelled, or if no operator has asked
        // for it.
        let running = self.operator.pings.commands.iter_mut().find_map(|command| {
            let at = command.running.iter().position(|(running, _)| *running == id)?;
            Some((command.client, command.running.swap_remove(at).1))
        });
        let Some((client, task)) = running else { return };
        match (task, result) {
            (Task::Join(target), Tried::Join { error }) => {
                let (joined, why) = (error.is_none(), error.map(String::from));
                self.reply_result(client, &control::Joined { target: target_text(&target), joined, why });
            }
            (_, Tried::Ping(pinged)) => self.reply_result(client, &self.pinged(&pinged)),
            // A ping never has the result of a join.
            (Task::Ping(_), Tried::Join { .. }) => {}
        }
    }

    /// Sends one result. The last one closes the connection and removes the command.
    pub(super) fn reply_result(&mut self, client: ClientId, what: &impl Serialize) {
        let pings = &mut self.operator.pings;
        let Some(index) = pings.index_of(client) else { return };
        let last = pings.commands[index].queued.is_empty() && pings.commands[index].running.is_empty();
        if last {
            pings.commands.remove(index);
        }
        let line = serde_json::to_string(what).unwrap_or_default();
        self.actions.push_back(Action::Reply { client, line, last });
    }

    /// Converts the result of a ping into its reply. A member is pinged in three ways: by UDP, indirectly through other
    /// members (the `relays`, of which `via` has reached it), and by TCP.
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
pub(super) fn not_tried(task: &Task) -> control::Pinged {
    let node = match task {
        Task::Ping(node) => node.to_string(),
        Task::Join(target) => target_text(target),
    };
    let problem = Some(format!("{node} is no longer a member"));
    control::Pinged { node, state: control::FORGOTTEN, problem, ..control::Pinged::default() }
}
