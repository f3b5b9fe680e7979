//! Tests delivery in virtual time. src/delivery/README.md describes its rules.

mod cluster;
mod ends;
mod events;
mod picored1;
mod records;
mod reload;
mod restart;
mod rules;
mod serf;
mod stories;
mod sync;

use core::net::IpAddr;
use core::time::Duration;

use super::inputs::tag::{self, Availability, Hash, Tag};
use super::peers::fetch::SharedRecord;
use super::records::record::RunEntry;
use super::*;
use crate::check::AppState;
use crate::membership::State as MemberState;
use crate::safety::ranking::Instance;
use crate::safety::{Address, Addresses, Decision, Reason};
use crate::tags::Meta;

fn secs(n: u64) -> Duration {
    Duration::from_secs(n)
}

fn ip(last: u8) -> IpAddr {
    IpAddr::from([192, 0, 2, last])
}

fn config(mode: Mode, place: Place) -> Config {
    Config {
        name: "dns".into(),
        run: ["/bin/dns".into()].into(),
        mode,
        apps: vec!["web".into()],
        place,
        events: vec![],
        member_events: vec![],
        timeout: secs(30),
        debounce: secs(3),
        remind: None,
        group: None,
        retest: None,
        after: Duration::ZERO,
        removal_debounce: secs(3),
        min_interval: secs(5),
        spacing: Duration::from_millis(100),
        parallel: 4,
        resync: secs(600),
        later_half_resync: secs(600),
        env: vec![("ZONE".into(), "example.com".into()), ("PICORED_SELF".into(), "x".into())],
        own_env: Vec::new(),
        secrets: Vec::new(),
        env_file: None,
        user: None,
    }
}

/// Metadata as Serf writes it, for fewer than 16 tags.
fn meta(tags: &[(String, String)]) -> Meta {
    let mut bytes = vec![0xff, 0x80 | u8::try_from(tags.len()).expect("few")];
    for text in tags.iter().flat_map(|(key, value)| [key, value]) {
        bytes.extend([0xda, 0, u8::try_from(text.len()).expect("short")]);
        bytes.extend(text.as_bytes());
    }
    bytes.into()
}

/// One node's delivery, its peers' tags and its desired set.
struct Scene {
    delivery: Delivery,
    now: Instant,
    members: Vec<Member>,
    goal: Option<Vec<u8>>,
    /// All apps have the same desired set.
    apps: Vec<Box<str>>,
    /// The safety rule that changed the desired set, if any.
    guard: Option<Reason>,
    may_act: Result<(), Reason>,
    /// The set that `withdraw_self` would publish.
    withdraw: Option<Vec<u8>>,
    /// A voter that was never seen alive.
    never_seen: Option<&'static str>,
    /// The nodes that have failed.
    failed: Vec<u8>,
    left: Vec<u8>,
    silent: Vec<u8>,
    held: Vec<u8>,
    /// The servers outside the goal are healthy, so no frequent resyncs follow their removal.
    has_spares: bool,
    verified: Vec<Verified>,
    actions: Vec<Action>,
}

const OWN: &str = "fra1";

fn member(name: &str) -> Member {
    let mut member = Member::new(name, "192.0.2.1:7946".parse().expect("an address"), Instant::ZERO);
    member.meta = meta(&[]);
    member
}

impl Scene {
    fn new(config: Config) -> Self {
        Self::seeded(config, 1)
    }

    fn seeded(config: Config, seed: u64) -> Self {
        Self {
            apps: config.apps.clone(),
            delivery: Delivery::new(OWN.into(), &[config], seed, Instant::ZERO),
            now: Instant::ZERO,
            members: vec![member(OWN)],
            goal: Some(vec![1, 2]),
            guard: None,
            may_act: Ok(()),
            withdraw: None,
            never_seen: None,
            failed: vec![],
            left: vec![],
            silent: vec![],
            held: vec![],
            has_spares: false,
            verified: vec![],
            actions: Vec::new(),
        }
    }

    /// Another node with these tags. Without a tag `v` it is never asked for records.
    fn other(mut self, name: &str, tags: &[(&str, &str)]) -> Self {
        self.members.push(member(name));
        self.tag(name, tags);
        self
    }

    fn tag(&mut self, name: &str, tags: &[(&str, &str)]) {
        let tags: Vec<(String, String)> = tags.iter().map(|(k, v)| (k.to_string(), v.to_string())).collect();
        self.member(name).meta = meta(&tags);
    }

    /// The peer `name` has published `goal` in run `number`. Its tag says so, and its record arrives.
    fn peer_publishes(&mut self, name: &str, number: u32, goal: &[u8]) {
        let (handler, job) = self.delivery.jobs_of("web").next().expect("a job");
        let (handler, kind, mut record) = (handler.name.clone(), handler.kind().into(), job.record().clone());
        let set: Addresses =
            goal.iter().map(|&n| Address { addr: ip(n), node: format!("n{n}").into() }).collect();
        record.add_run(&name.into(), RunEntry { number: number - 1, hash: Some(0) });
        let change = record.change_to(&set);
        record.begin(&name.into(), &change);
        record.succeed(name, &change, set);

        self.tag(name, &[(&format!("h.{handler}.web"), &format!("i:{number}:{}", goal_hash(goal)))]);
        let shared = SharedRecord { handler, kind, app: "web".into(), record, said: None, words: Vec::new() };
        self.delivery.handle_records(self.now, name, Some(&serde_json::to_vec(&[shared]).expect("JSON")));
        self.look();
    }

    fn member(&mut self, name: &str) -> &mut Member {
        self.members.iter_mut().find(|m| &*m.name == name).expect("a member")
    }

    fn look(&mut self) {
        let node = &*self.delivery.me.clone();
        let state = |n: u8| match self.goal.iter().flatten().any(|&g| g == n) || self.failed.contains(&n) {
            _ if self.silent.contains(&n) => AppState::Unknown,
            true => AppState::Up,
            false if self.has_spares => AppState::Up,
            false => AppState::Down,
        };
        let instance = |n: u8| {
            let mut member = Member::new(&format!("n{n}"), (ip(n), 7946).into(), Instant::ZERO);
            if self.failed.contains(&n) {
                member.state = MemberState::Dead;
            } else if self.left.contains(&n) {
                member.state = MemberState::Left;
            }
            Instance::plain(&member, state(n), vec![ip(n)])
        };
        let address = |&n: &u8| Address { addr: ip(n), node: format!("n{n}").into() };
        let set = |set: &Option<Vec<u8>>| Some(set.as_ref()?.iter().map(address).collect());
        let held: Vec<_> = self.held.iter().map(|n| (address(n), Reason::Settling)).collect();
        let (publish, withdraw) = (set(&self.goal), set(&self.withdraw));
        let app = |name: &str| AppDecision {
            published: None,
            name: name.into(),
            instances: [1, 2, 3].map(instance).into(),
            overall: Decision {
                desired: publish.clone(),
                guard: self.guard.clone(),
                withdrawal: withdraw.clone(),
                held: held.clone(),
                ..Decision::default()
            },
            why: Some(("n3".into(), "http 502, 3/3 failed".into())),
            verified: self.verified.clone(),
            ..AppDecision::default()
        };
        let mut members: Vec<&Member> = self.members.iter().collect();
        members.sort_by_key(|member| &member.name);
        let apps: Vec<AppDecision> = self.apps.iter().map(|name| app(name)).collect();
        let world = World {
            node,
            cluster: "tny",
            unix_now: 1_000_000,
            members: &members,
            apps: &apps,
            may_act: self.may_act.clone(),
            acts_since: None,
            repairs_from: None,
            minority_repairs: false,
            is_half: false,
            is_later_half: false,
            peers_withdraw: false,
            is_past_settle: true,
            never_seen: self.never_seen,
            witness: "",
        };
        self.delivery.read_tags(self.now, &world);
        self.delivery.update(self.now, &world);
        while let Some(action) = self.delivery.poll_action() {
            self.actions.push(action);
        }
        assert!(self.delivery.next_deadline().is_none_or(|at| at > self.now), "it would spin");
    }

    /// Advances by `time`, waking only at deadlines.
    fn run_for(&mut self, time: Duration) {
        let end = self.now + time;
        self.look();
        while let Some(at) = self.delivery.next_deadline().filter(|&at| at <= end) {
            self.now = at;
            self.look();
        }
        self.now = end;
    }

    /// The runs started since the last call.
    fn runs(&mut self) -> Vec<(RunId, Run)> {
        core::mem::take(&mut self.actions)
            .into_iter()
            .filter_map(|action| match action {
                Action::Run { id, run } => Some((id, *run)),
                _ => None,
            })
            .collect()
    }

    fn only_run(&mut self) -> (RunId, Run) {
        let runs = self.runs();
        assert_eq!(runs.len(), 1, "{runs:?}");
        runs.into_iter().next().expect("one")
    }

    fn end(&mut self, id: RunId, code: i32) {
        self.delivery.handle_exit(self.now, id, Exit::Code(code), b"");
        self.look();
    }

    fn published(&self) -> Option<Addresses> {
        self.delivery.jobs_of("web").next()?.1.record().published.clone()
    }

    /// The peer that was asked for its records since the last call.
    fn asked_peer(&mut self) -> Option<Rc<str>> {
        match self.actions.extract_if(.., |action| matches!(action, Action::FetchRecords { .. })).last() {
            Some(Action::FetchRecords { node }) => Some(node),
            _ => None,
        }
    }

    fn tag_shown(&self) -> String {
        self.delivery.tags().first().expect("a tag").1.clone()
    }

    /// What `status` shows of the first handler.
    fn status<T>(&self, look: impl FnOnce(&HandlerStatus<'_>) -> T) -> T {
        let mut members: Vec<&Member> = self.members.iter().collect();
        members.sort_by_key(|member| &member.name);
        let world = World {
            node: OWN,
            cluster: "tny",
            unix_now: 1_000_000,
            members: &members,
            apps: &[],
            may_act: self.may_act.clone(),
            acts_since: None,
            repairs_from: None,
            minority_repairs: false,
            is_half: false,
            is_later_half: false,
            peers_withdraw: false,
            is_past_settle: true,
            never_seen: None,
            witness: "",
        };
        look(self.delivery.status(&world).first().expect("a handler"))
    }

    fn settled(mut self) -> Self {
        self.run_for(secs(4));
        let (id, _) = self.only_run();
        self.end(id, 0);
        self.run_for(secs(60));
        assert_eq!(self.runs(), []);
        self
    }
}

fn env<'a>(run: &'a Run, name: &str) -> &'a str {
    let found: Vec<&str> = run.env.iter().filter(|(n, _)| &**n == name).map(|(_, v)| &**v).collect();
    assert!(found.len() <= 1, "{name} twice");
    found.first().copied().unwrap_or("(none)")
}

/// The metadata of a current version with these handlers.
fn meta_of(delivery: &Delivery) -> Meta {
    meta(&[delivery.tags(), vec![("v".into(), "0.10.0".into())]].concat())
}

fn goal_hash(goal: &[u8]) -> String {
    format!("{:08x}", tag::set_hash(goal.iter().map(|&n| ip(n))))
}

fn sync_one() -> Config {
    config(Mode::Sync, Place::One)
}

/// Renames the handler so that `first` (`OWN` or `par1`) is the initial runner.
fn with_runner(first: &str, mut config: Config) -> Config {
    let able = Tag { state: Availability::Idle, number: 0, hash: Hash::Nothing };
    let both = [(OWN, able), ("par1", able)];
    let is_first = |name: &String| tag::runner(name, both.into_iter()) == Some(first);
    config.name = (0..).map(|n| format!("dns{n}")).find(is_first).expect("one of many").into();
    config
}

fn job_key(config: &Config) -> String {
    format!("h.{}.web", config.name)
}

impl Delivery {
    fn saved(&self) -> Saved {
        serde_json::from_str(&serde_json::to_string(self).unwrap()).unwrap()
    }
}
