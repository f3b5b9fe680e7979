//! The read-only view of the agent that `status`, `members` and `why` are built from.

use core::fmt::Display;
use core::ops::Deref;

use super::mismatch::{Mismatch, mismatch};
use crate::agent::Agent;
use crate::delivery::inputs::server_status::Placement;
use crate::delivery::{AppDecision, HandlerStatus, Phase};
use crate::membership::{Member, PacketLoss};
use crate::safety::Reason;
use crate::safety::ranking::{Instance, Verdict};
use crate::tags::{Name, to_text};
use crate::time::Instant;

/// The agent at one moment. It dereferences to [`Agent`], so its methods read the agent's fields as `self.apps`.
pub struct View<'a> {
    agent: &'a Agent,
    pub now: Instant,
    /// The status of each handler's jobs.
    pub handlers: Vec<HandlerStatus<'a>>,
    /// Set if servers that seem to be missing are running, but with another gossip key, label or cluster name.
    pub mismatch: Option<Mismatch<'a>>,
}

impl Deref for View<'_> {
    type Target = Agent;

    fn deref(&self) -> &Agent {
        self.agent
    }
}

impl<'a> View<'a> {
    pub fn of(agent: &'a Agent, now: Instant) -> Self {
        let mismatch = mismatch(now, &agent.facts.membership, &agent.outbox.throttle);
        Self { agent, now, handlers: agent.facts.handlers(now), mismatch }
    }

    /// The text of a reason, which usually ends with advice. While there is a `mismatch`, the advice is left out. It
    /// might be to forget a missing server, and since that server is running, doing so would split the cluster.
    pub fn explain(&self, reason: &dyn Display) -> String {
        if self.mismatch.is_some() { format!("{reason:#}") } else { reason.to_string() }
    }

    /// Why this node makes no changes.
    pub fn waiting(&self) -> Option<String> {
        self.facts.rules.may_act.as_ref().err().map(|reason| self.explain(reason))
    }

    /// What the job is waiting for, if anything.
    pub fn waits_for(&self, job: &HandlerStatus<'_>) -> Option<String> {
        match job.phase {
            Phase::Stuck => Some("a run is stuck and cannot be killed".into()),
            _ => job.waiting.map(|waiting| self.explain(waiting)),
        }
    }

    /// The packet loss of a member: as measured for this node, and as announced for a running peer. Any other counts as
    /// low.
    pub fn packet_loss(&self, member: &Member) -> PacketLoss {
        if member.name == self.facts.identity.node {
            self.facts.membership.packet_loss().clone()
        } else if member.state.is_running() {
            PacketLoss::announced_by(member)
        } else {
            PacketLoss::Low
        }
    }

    /// Why `app` is down or in maintenance on `node`, if that is known. Other nodes announce it in a tag.
    pub fn cause(&self, node: &str, app: &str) -> Option<String> {
        match *node == *self.facts.identity.node {
            true => self.facts.decisions.iter().find(|it| *it.name == *app)?.cause.clone(),
            false => self.facts.membership.member(node)?.tags().get(Name::Why(app)).map(to_text),
        }
    }
}

/// Why a server that has returned is not published yet: it has only just come back, or it keeps failing and returning.
/// `None` if it is not held out.
pub fn hold(app: &AppDecision, instance: &Instance) -> Option<Reason> {
    let status = app.status(instance);
    if status.placement != Placement::Held {
        return None;
    }
    let node = instance.node.clone();
    Some(if status.verdict == Verdict::Flapping { Reason::Flaps { node } } else { Reason::JustBack { node } })
}
