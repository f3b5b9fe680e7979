//! The line of JSON that a handler gets on its standard input, as picored.json(5) describes it.
//!
//! It repeats most of the `PICORED_*` variables, and adds the state of the cluster and of each of the app's servers.
//! Operators' scripts read it, so the structs below are a stable format.

use core::net::IpAddr;
use std::borrow::Cow;

use serde::Serialize;

use super::{RunInput, nodes};
use crate::limits::REASON_MAX;
use crate::membership::State;
use crate::safety::Reason;
use crate::safety::ranking::Instance;
use crate::text::shortened;

impl<'a> RunInput<'a> {
    /// The JSON, with a line break at its end.
    pub(super) fn stdin(&self) -> Vec<u8> {
        let (addrs4, addrs6) = self.publish.iter().map(|address| address.addr).partition(IpAddr::is_ipv4);
        let input = StdinJson {
            v: 1,
            mode: self.config.mode.as_str(),
            app: self.app(),
            event: self.about.as_ref().map(|about| about.kind.as_str()),
            reason: self.reason,
            generation: self.generation,
            attempt: self.attempt,
            dry_run: false,
            self_: SelfPart { node: self.world.node },
            cluster: self.cluster(),
            publish: PublishPart { nodes: nodes(self.publish), addrs4, addrs6 },
            previous: self.previous(),
            guard: Some(self.guard).filter(|guard| !guard.is_empty()),
            about: self.about.as_ref().map(|about| AboutPart {
                node: &about.node,
                state: about.server_state(),
                addrs: &about.addrs,
            }),
            members: self.instances().iter().map(|instance| self.member(instance)).collect(),
        };
        // Plain strings and numbers: nothing in it can fail to be written.
        let mut bytes = serde_json::to_vec(&input).unwrap_or_default();
        bytes.push(b'\n');
        bytes
    }

    /// What the job has published before this run, if that is known.
    fn previous(&self) -> Option<PreviousPart<'a>> {
        let (record, _) = self.change?;
        Some(PreviousPart { generation: record.generation, nodes: nodes(record.published.as_ref()?) })
    }

    fn cluster(&self) -> ClusterPart<'_> {
        ClusterPart {
            name: self.world.cluster,
            known: self.world.members.iter().filter(|member| member.state != State::Left).count(),
            alive: self.world.members.iter().filter(|member| member.state.is_running()).count(),
            quorum: !self.world.may_act.as_ref().is_err_and(Reason::is_no_quorum),
            witness: Some(self.world.witness).filter(|witness| !witness.is_empty()),
        }
    }

    /// One of the app's servers, for the list `members`.
    fn member<'b>(&'b self, instance: &'b Instance) -> MemberPart<'b> {
        let member = self.world.member(&instance.node);
        let age = member.map_or(0, |member| self.now.since(member.since).as_secs());
        let why = self.app.and_then(|app| app.why.iter().find(|(node, _)| *node == instance.node));
        MemberPart {
            node: &instance.node,
            state: instance.member.as_str(),
            app: instance.effective().as_str(),
            since: self.world.unix_now.saturating_sub(age),
            addrs: &instance.addrs,
            published: instance.addrs.iter().any(|&addr| self.publish.iter().any(|entry| entry.addr == addr)),
            // The explanation of the check result, or else the other node on which an operator has set a maintenance
            // for this server.
            why: match (why, &instance.withdrawn_by) {
                (Some((_, text)), _) => shortened(text, REASON_MAX),
                (None, Some(by)) => format!("maintenance, said on {by}").into(),
                (None, None) => "".into(),
            },
        }
    }
}

/// The JSON on stdin.
#[derive(Serialize)]
struct StdinJson<'a> {
    /// The version of this format.
    v: u8,
    mode: &'a str,
    app: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    event: Option<&'a str>,
    reason: &'a str,
    /// The run's number.
    generation: u32,
    attempt: u32,
    /// Always false here. A test run changes it afterwards.
    dry_run: bool,
    #[serde(rename = "self")]
    self_: SelfPart<'a>,
    cluster: ClusterPart<'a>,
    publish: PublishPart<'a>,
    previous: Option<PreviousPart<'a>>,
    guard: Option<&'a str>,
    /// The node that the event or the `picored1` call is about.
    #[serde(skip_serializing_if = "Option::is_none")]
    about: Option<AboutPart<'a>>,
    members: Vec<MemberPart<'a>>,
}

#[derive(Serialize)]
struct SelfPart<'a> {
    node: &'a str,
}

#[derive(Serialize)]
struct ClusterPart<'a> {
    name: &'a str,
    /// The number of members, without those that have left.
    known: usize,
    /// The number of members that are alive or suspect.
    alive: usize,
    quorum: bool,
    /// How many witnesses answer, such as `2/2`. It is null without witnesses.
    witness: Option<&'a str>,
}

/// The set to publish.
#[derive(Serialize)]
struct PublishPart<'a> {
    nodes: Vec<&'a str>,
    addrs4: Vec<IpAddr>,
    addrs6: Vec<IpAddr>,
}

/// The number and the set of the last successful run.
#[derive(Serialize)]
struct PreviousPart<'a> {
    generation: u32,
    nodes: Vec<&'a str>,
}

#[derive(Serialize)]
struct AboutPart<'a> {
    node: &'a str,
    state: &'a str,
    addrs: &'a [IpAddr],
}

/// One of the app's servers.
#[derive(Serialize)]
struct MemberPart<'a> {
    node: &'a str,
    /// The member's state in gossip, such as `alive`.
    state: &'a str,
    /// The app's state on the member, such as `up`.
    app: &'a str,
    /// Since when the member has had its `state`, in seconds since 1970.
    since: u64,
    addrs: &'a [IpAddr],
    /// Whether one of its addresses is in the set to publish.
    published: bool,
    why: Cow<'a, str>,
}
