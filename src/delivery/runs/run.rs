//! Builds a run's arguments, environment and standard input, as picored.json(5) describes them.

use core::net::IpAddr;
use std::borrow::Cow;
use std::rc::Rc;

use serde::Serialize;

use crate::collections::sorted_set;
use crate::delivery::inputs::config::{Config, Mode};
use crate::delivery::inputs::env_file::{self, Variables};
use crate::delivery::inputs::occurrence::Occurrence;
use crate::delivery::inputs::world::{AppDecision, World};
use crate::delivery::records::record::{Change, Record};
use crate::limits::REASON_MAX;
use crate::membership::State;
use crate::safety::ranking::Instance;
use crate::safety::{Address, Reason};
use crate::text::shortened;
use crate::time::Instant;

/// The variable that gives a handler the path of `picored-dns`.
pub const DNS_PROGRAM_VARIABLE: &str = "PICORED_DNS_PROGRAM";
/// Another variable with the path of `picored-dns`, for a script that can do without the program. A script that names
/// [`DNS_PROGRAM_VARIABLE`] is refused if the program is missing.
pub const POST_PROGRAM_VARIABLE: &str = "PICORED_POST_PROGRAM";

/// What the driver starts. The driver adds PATH, LANG, HOME and the two variables above, starts it in its own session
/// and closes stdin after [`Run::stdin`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Run {
    /// The handler's name, for the log.
    pub handler: Box<str>,
    pub argv: Vec<Box<str>>,
    pub env: Vec<(Box<str>, Box<str>)>,
    pub stdin: Vec<u8>,
    pub user: Option<Box<str>>,
}

impl Run {
    /// Builds a run with the handler's `env` and `variables`. If both have a name, `variables` wins.
    pub fn new(config: &Config, variables: Variables, stdin: Vec<u8>) -> Self {
        let mut env = config.variables();
        env.retain(|(name, _)| !name.starts_with("PICORED_") && variables.iter().all(|(its, _)| its != name));
        env.extend(variables);
        Self { handler: config.name.clone(), argv: config.run.clone(), env, stdin, user: config.user.clone() }
    }

    pub fn set(&mut self, name: &str, value: Box<str>) {
        self.env.retain(|(known, _)| **known != *name);
        self.env.push((name.into(), value));
    }

    /// Takes the changes of `env_file` from `config`. `before` are the names that the file had when the run was built.
    pub fn update_secrets(&mut self, before: &[Rc<str>], config: &Config) {
        // Drop the variables of the old file, and those of `env` that the new file overrides.
        let secrets = env_file::set(&mut config.secrets.iter().map(|name| &**name));
        let overridden = config.own_env.iter().map(|(name, _)| &**name).filter(|name| secrets.contains(name));
        let outdated = env_file::set(&mut before.iter().map(|name| &**name).chain(overridden));
        self.env.retain(|(name, _)| !outdated.contains(&**name));
        // Add what is missing now. The run's other variables keep their values.
        let kept = env_file::set(&mut self.env.iter().map(|(name, _)| &**name));
        let mut new = config.variables();
        new.retain(|(name, _)| !kept.contains(&**name));
        self.env.extend(new);
    }
}

/// What a run is built from.
pub struct RunInput<'a> {
    pub config: &'a Config,
    pub now: Instant,
    pub world: &'a World<'a>,
    /// The app that the run is about. `None` for node events.
    pub app: Option<&'a AppDecision>,
    /// The value of `PICORED_REASON`, such as `change` or `retry`.
    pub reason: &'static str,
    /// The run's number. It rises with each run.
    pub generation: u32,
    pub attempt: u32,
    /// The set to publish, sorted by address.
    pub publish: &'a [Address],
    /// The value of `PICORED_GUARD`.
    pub guard: &'static str,
    /// The job's record and the change to make; `None` for events.
    pub change: Option<(&'a Record, &'a Change)>,
    /// The event, or the one address of a `picored1` call.
    pub about: Option<Occurrence>,
}

impl<'a> RunInput<'a> {
    /// A first attempt that publishes nothing.
    pub fn new(
        config: &'a Config,
        now: Instant,
        world: &'a World<'a>,
        app: Option<&'a AppDecision>,
        reason: &'static str,
    ) -> Self {
        Self {
            config,
            now,
            world,
            app,
            reason,
            generation: 0,
            attempt: 1,
            publish: &[],
            guard: "",
            change: None,
            about: None,
        }
    }

    /// Builds the run. Its size is bounded by the members, the addresses of an instance, and [`REASON_MAX`].
    pub fn run(&self) -> Run {
        let mut run = Run::new(self.config, self.variables(), self.stdin());
        // The original PicoRed calls its handlers with APP IP up|down.
        if let (Mode::Picored1, Some(about)) = (self.config.mode, &self.about) {
            run.argv.push(about.app.clone().unwrap_or_default());
            run.argv.push(join(about.addrs.iter().take(1)));
            run.argv.push(about.state.as_str().into());
        }
        run
    }

    fn variables(&self) -> Variables {
        let mut env = Variables::new();
        let mut put = |name: &str, value: Box<str>| env.push((name.into(), value));
        let addrs = || self.publish.iter().map(|entry| entry.addr);
        let instances = self.instances();
        let known = sorted_set(instances.iter().flat_map(|i| i.addrs.iter().copied()).collect());
        put("PICORED_MODE", self.config.mode.as_str().into());
        put("PICORED_EVENT", self.about.as_ref().map_or("sync", |about| about.kind.as_str()).into());
        put("PICORED_APP", self.app().unwrap_or_default().into());
        put("PICORED_UP_ADDRS", join(addrs()));
        put("PICORED_UP_ADDRS4", join(addrs().filter(IpAddr::is_ipv4)));
        put("PICORED_UP_ADDRS6", join(addrs().filter(IpAddr::is_ipv6)));
        put("PICORED_UP_NODES", join(nodes(self.publish)));
        put("PICORED_ALL_ADDRS", join(known));
        put("PICORED_ALL_NODES", join(instances.iter().map(|i| &i.node)));
        put("PICORED_REASON", self.reason.into());
        put("PICORED_GUARD", self.guard.into());
        put("PICORED_GENERATION", self.generation.to_string().into());
        put("PICORED_ATTEMPT", self.attempt.to_string().into());
        put("PICORED_SELF", self.world.node.into());
        put("PICORED_CLUSTER", self.world.cluster.into());
        put("PICORED_DRY_RUN", "0".into());
        if let Some(about) = &self.about {
            let first = |v4: bool| join(about.addrs.iter().filter(|addr| addr.is_ipv4() == v4).take(1));
            put("PICORED_NODE", (*about.node).into());
            put("PICORED_ADDR", first(true));
            put("PICORED_ADDR6", first(false));
            put("PICORED_STATE", about.server_state().into());
        }
        if let Some((_, change)) = self.change {
            put("PICORED_ADD", join(change.add.iter().map(|address| address.addr)));
            put("PICORED_REMOVE", join(change.remove.iter().map(|address| address.addr)));
        }
        env
    }

    fn stdin(&self) -> Vec<u8> {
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
            known: self.world.members.iter().filter(|m| m.state != State::Left).count(),
            alive: self.world.members.iter().filter(|m| m.state.is_running()).count(),
            quorum: !self.world.may_act.as_ref().is_err_and(Reason::is_no_quorum),
            witness: Some(self.world.witness).filter(|witness| !witness.is_empty()),
        }
    }

    fn member<'b>(&'b self, instance: &'b Instance) -> MemberPart<'b> {
        let member = self.world.member(&instance.node);
        let age = member.map_or(0, |m| self.now.since(m.since).as_secs());
        let why = self.app.and_then(|s| s.why.iter().find(|(node, _)| *node == instance.node));
        MemberPart {
            node: &instance.node,
            state: instance.member.as_str(),
            app: instance.effective().as_str(),
            since: self.world.unix_now.saturating_sub(age),
            addrs: &instance.addrs,
            published: instance.addrs.iter().any(|&addr| self.publish.iter().any(|e| e.addr == addr)),
            why: match (why, &instance.withdrawn_by) {
                (Some((_, text)), _) => shortened(text, REASON_MAX),
                (None, Some(by)) => format!("maintenance, said on {by}").into(),
                (None, None) => "".into(),
            },
        }
    }

    fn app(&self) -> Option<&str> {
        self.app.map(|app| &*app.name).or_else(|| self.about.as_ref()?.app.as_deref())
    }

    fn instances(&self) -> &[Instance] {
        self.app.map_or(&[], |app| &app.instances)
    }
}

/// The nodes of a set, sorted; fallback addresses have none.
pub fn nodes(set: &[Address]) -> Vec<&str> {
    sorted_set(set.iter().map(|entry| &*entry.node).filter(|node| !node.is_empty()).collect())
}

pub fn join(items: impl IntoIterator<Item = impl core::fmt::Display>) -> Box<str> {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(" ").into()
}

/// The JSON on stdin.
#[derive(Serialize)]
struct StdinJson<'a> {
    v: u8,
    mode: &'a str,
    app: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    event: Option<&'a str>,
    reason: &'a str,
    generation: u32,
    attempt: u32,
    dry_run: bool,
    #[serde(rename = "self")]
    self_: SelfPart<'a>,
    cluster: ClusterPart<'a>,
    publish: PublishPart<'a>,
    previous: Option<PreviousPart<'a>>,
    guard: Option<&'a str>,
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
    alive: usize,
    quorum: bool,
    /// How many witnesses answer, such as `2/2`. It is null without witnesses.
    witness: Option<&'a str>,
}

#[derive(Serialize)]
struct PublishPart<'a> {
    nodes: Vec<&'a str>,
    addrs4: Vec<IpAddr>,
    addrs6: Vec<IpAddr>,
}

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

#[derive(Serialize)]
struct MemberPart<'a> {
    node: &'a str,
    state: &'a str,
    app: &'a str,
    since: u64,
    addrs: &'a [IpAddr],
    published: bool,
    why: Cow<'a, str>,
}
