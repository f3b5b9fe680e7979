//! `picored test-handler`: builds the run that a handler would get now, marked as a test.
//!
//! The handler starts no other run during a test, but the result changes no job or queue.
//!
//! The same kind of run serves as the periodic dry run of the setting `retest`, and as the dry run of `doctor`. The latter
//! may have no daemon to ask, so a cluster is made up for it.

use serde_json::Value;

use super::event::{self, OutageFindings, Publication};
use super::handler::{Handler, ShutdownState};
use super::inputs::config::{Config, Mode, Place};
use super::inputs::event_kind::{EventKind, MemberEvent};
use super::inputs::occurrence::{Occurrence, Outage};
use super::inputs::world::{AppDecision, World};
use super::records::record::Record;
use super::runs::child::HandlerProcess;
use super::runs::context::Pass;
use super::runs::output::RunId;
use super::runs::pace::Purpose;
use super::runs::retry::RunResult;
use super::runs::run::{Run, RunInput, nodes};
use super::serf::coalesce::{MemberBatch, MemberLine};
use super::{Delivery, fence, serf};
use crate::check::attempt::Exit;
use crate::encoding::json;
use crate::membership::Member;
use crate::safety::ranking::Instance;
use crate::safety::{Address, Decision};
use crate::tags::{self, Name};
use crate::time::Instant;
use crate::view;

/// The value of `PICORED_EVENT` without `--event`.
const TEST: &str = "test";
const TEST_WHY: &str = "this is a test";

/// The arguments of `test-handler`.
#[derive(Clone, Copy, Debug)]
pub struct TestRequest<'a> {
    pub handler: &'a str,
    pub event: Option<EventKind>,
    /// The app to test. The default is the handler's first one.
    pub app: Option<&'a str>,
    /// The member that the event is about. The default is this node.
    pub node: Option<&'a str>,
    /// `--send`: the run is real, and delivers a test message.
    pub sends: bool,
}

/// The result of `test-handler`.
pub struct TestEnd {
    pub started: Instant,
    pub ok: bool,
    pub output: String,
    /// What would follow a real run that ended like this.
    pub consequence: &'static str,
}

impl Delivery {
    /// Starts a run from [`Delivery::test_run`], unless its handler is running.
    pub fn start_test(&mut self, now: Instant, run: Run) -> Option<RunId> {
        let handler = self.handlers.iter_mut().find(|handler| handler.config.name == run.handler)?;
        if handler.child.is_some() || self.retired.iter().any(|old| old.config.name == run.handler) {
            return None;
        }
        handler.cancel_retest(&mut self.out);

        let child = HandlerProcess::start(now, &mut self.out, &handler.config, None, run);
        let id = child.id;
        handler.child = Some(Box::new(child));
        Some(id)
    }

    /// Starts the dry runs of `retest` that are due. They wait for a handler that is idle, and for addresses to publish.
    pub(super) fn start_retests(&mut self, now: Instant, world: &World<'_>) {
        let changes = world.others().filter_map(|member| member.tags().get(Name::Changed)?.parse().ok());
        let last_change = changes.max().unwrap_or(0);

        for index in 0..self.handlers.len() {
            let handler = &mut self.handlers[index];
            if self.shutdown != ShutdownState::Running {
                handler.cancel_retest(&mut self.out);
                continue;
            }
            let Handler { retest, config, child, .. } = handler;
            if config.retest.is_none() {
                if let Some(mut retest) = retest.take() {
                    retest.cancel(&mut self.out);
                }
                continue;
            }
            let due = retest.get_or_insert_default().poll(
                &mut Pass { now, world, out: &mut self.out },
                config,
                last_change,
            );
            // `due` is the position of the app to test. A dry run that cannot start now stays due.
            let Some(app) = due else { continue };
            if child.is_some() || !world.is_past_settle {
                continue;
            }
            let config = &self.handlers[index].config;
            let app = config.apps.get(app).map(|app| &**app);
            let desired = app.and_then(|app| world.app(app)?.decision_for(&config.name).desired.as_ref());
            let test = TestRequest { handler: &config.name, event: None, app, node: None, sends: false };
            if desired.is_none_or(|set| set.is_empty()) && config.mode.publishes() {
                continue;
            }
            if let Err(until) = self.out.pace.admit(now, config, Purpose::Retest) {
                Pass { now, world, out: &mut self.out }.wake_at(until);
            } else if let Ok(mut run) = self.test_run(now, world, test)
                && let Handler { retest: Some(retest), config, .. } = &mut self.handlers[index]
            {
                run.set("PICORED_PURPOSE", Purpose::Retest.as_str().into());
                run.set("PICORED_SHARE", self.out.pace.share(config));
                retest.start(&mut Pass { now, world, out: &mut self.out }, config, run);
            }
        }
    }

    /// Replaces [`Delivery::handle_exit`] for a test.
    pub fn end_test(&mut self, id: RunId, exit: &Exit, output: &[u8]) -> Option<TestEnd> {
        let mut handlers = self.handlers.iter_mut().chain(&mut self.retired);
        let (child, config) =
            handlers.find_map(|it| Some((it.child.take_if(|child| child.id == id)?, &it.config)))?;
        let (ok, consequence) = consequence(config.mode, config.place, exit, child.has_timed_out());
        self.retired.retain(|handler| handler.child.is_some());
        Some(TestEnd { started: child.started, ok, output: child.masked(output), consequence })
    }

    /// Builds the run for a test, without starting it. The error is a message for the operator.
    pub fn test_run(&self, now: Instant, world: &World<'_>, test: TestRequest<'_>) -> Result<Run, String> {
        let Some(config) = self.configs().find(|config| *config.name == *test.handler) else {
            return Err(unknown("handler", test.handler, self.configs().map(|config| &*config.name)));
        };
        if test.event.is_some() && config.mode == Mode::Sync {
            return Err(format!("{} handles addresses, not events; leave out --event", config.name));
        }
        if test.event.is_some() && config.mode == Mode::Fence {
            return Err(format!("{} is a fence, and gets no events; leave out --event", config.name));
        }
        if test.sends && (config.mode != Mode::Event || test.event.is_some()) {
            let why = "--send is only for a handler in mode \"event\", and without --event: any other run \
                would change something or raise a false alarm";
            return Err(why.into());
        }
        let node = test.node.unwrap_or(world.node);
        let mut run = if config.mode == Mode::Serf {
            serf_run(config, world, world.member(node), test.event)
        } else if config.mode == Mode::Fence {
            app_of(config, test.app)?;
            fence::FenceCall::TEST.run(config, now, world)
        } else {
            let app = app_of(config, test.app)?.and_then(|name| world.app(name));
            let about = occurrence(test.event.unwrap_or(EventKind::AppUp), app, node, world.member(node));
            let outage = Outage { why: TEST_WHY.into(), since: world.unix_now, ..Outage::default() };
            let about = Occurrence { outage: if about.is_alarm() { Some(outage) } else { None }, ..about };
            let mut run = self.app_run(now, world, config, app, about.clone());
            if config.mode == Mode::Event {
                let publication = Publication { world, jobs: &Vec::from_iter(self.jobs()) };
                let findings = OutageFindings { outages: &self.outages.main, events: &[], publication };
                run.env.extend(event::test_variables(config, findings, about));
            }
            run
        };
        mark(&mut run, world.node, test);
        Ok(run)
    }

    /// The test run of a `sync`, `picored1` or `event` handler. Without a desired set, it gets the healthy servers.
    fn app_run(
        &self,
        now: Instant,
        world: &World<'_>,
        config: &Config,
        app: Option<&AppDecision>,
        about: Occurrence,
    ) -> Run {
        let decision = app.map(|app| app.decision_for(&config.name));
        let good = || app.map(|app| app.addresses(&Instance::is_good).into());
        let desired =
            decision.and_then(|decision| decision.desired.clone()).or_else(good).unwrap_or_default();
        let job = app.and_then(|app| self.jobs_of(&app.name).find(|(it, _)| it.name == config.name));
        let record = job.map(|(_, job)| job.record());
        let change = record.map(|record| record.change_to(&desired));
        // An event about a node has no app.
        let app = about.app.as_ref().and(app);
        let input = RunInput {
            generation: record.map_or(0, |record| record.greatest_number()) + 1,
            publish: &desired,
            guard: decision.map_or("", |decision| decision.guard()),
            change: record.zip(change.as_ref()),
            about: if config.mode == Mode::Sync { None } else { Some(about) },
            ..RunInput::new(config, now, world, app, "manual")
        };
        input.run()
    }
}

/// The dry run of `doctor`, as if the servers of `set` were the cluster, and all were up. `app` is empty for an `event`
/// handler.
pub fn without_daemon(
    config: &Config,
    node: &str,
    cluster: &str,
    app: &str,
    set: &[Address],
    sends: bool,
) -> Run {
    in_world_of(node, cluster, app, set, &|now, world| {
        let app = if app.is_empty() { None } else { Some(app) };
        let test = TestRequest { handler: &config.name, event: None, app, node: None, sends };
        let delivery = Delivery::new(node.into(), core::slice::from_ref(config), 0, now);
        delivery.test_run(now, world, test).expect("the handler and its app exist")
    })
}

/// Like [`without_daemon`], but the run of this `sync` handler does publish `set`.
pub fn real_without_daemon(config: &Config, node: &str, cluster: &str, app: &str, set: &[Address]) -> Run {
    in_world_of(node, cluster, app, set, &|now, world| {
        let record = Record::default();
        let change = record.change_to(set);
        let input = RunInput::new(config, now, world, world.app(app), "manual");
        RunInput { publish: set, change: Some((&record, &change)), ..input }.run()
    })
}

/// Builds a run in a cluster that has the servers of `set`.
fn in_world_of(
    node: &str,
    cluster: &str,
    app: &str,
    set: &[Address],
    build: &dyn Fn(Instant, &World<'_>) -> Run,
) -> Run {
    let now = Instant::ZERO;
    let members: Vec<Member> = nodes(set).iter().map(|name| healthy_member(name, app, set, now)).collect();
    let overall = Decision { desired: Some(set.into()), ..Decision::default() };
    let instances = Instance::all(app, members.iter());
    let apps = [AppDecision { name: app.into(), instances, overall, ..AppDecision::default() }];
    let world = World {
        node,
        cluster,
        unix_now: 0,
        members: &Vec::from_iter(&members),
        apps: &apps,
        may_act: Ok(()),
        acts_since: None,
        is_half: false,
        is_later_half: false,
        peers_withdraw: false,
        is_past_settle: true,
        never_seen: None,
        witness: "",
    };
    build(now, &world)
}

/// Makes up a member that announces `app` as up, with its addresses from `set`.
fn healthy_member(name: &str, app: &str, set: &[Address], now: Instant) -> Member {
    let addrs: Vec<_> =
        set.iter().filter(|address| *address.node == *name).map(|address| address.addr).collect();
    let publish = Name::Publish.with(&view::publish_tag(&addrs, &[]).unwrap_or_default());
    let mut member = Member::new(name, (addrs[0], 0).into(), now);
    member.meta = tags::encode(&[Name::App(app).with("up"), publish]).into();
    member
}

/// Whether a run that ended like this succeeded, and what the daemon would do next.
fn consequence(mode: Mode, place: Place, exit: &Exit, timed_out: bool) -> (bool, &'static str) {
    let result = RunResult::of(exit, timed_out);
    let text = match (result, mode) {
        (RunResult::Success, Mode::Sync) => "success: the addresses would count as published",
        (RunResult::Success, Mode::Event | Mode::Serf) => "success: the event would count as delivered",
        (RunResult::Success, Mode::Picored1) => "success: the address would count as updated",
        (RunResult::Success, Mode::Fence) => "success: this server would count as refusing visitors",
        // As Serf does it.
        (_, Mode::Serf) if timed_out => "timed out: would not be retried",
        (_, Mode::Serf) => "failed: would not be retried",
        (RunResult::Fatal, _) if place.is_one() => "cannot work on this node: another node would take over",
        (RunResult::Fatal, _) => "cannot work on this node: would not be retried before a reload",
        (RunResult::Failure, _) if timed_out => "timed out: would be retried later",
        (RunResult::Failure, _) => "failed: would be retried later",
    };
    (result == RunResult::Success, text)
}

/// The error for an unknown name, such as `no handler dnss; configured handlers: dns, mail`.
pub fn unknown<'n>(what: &str, name: &str, known: impl Iterator<Item = &'n str>) -> String {
    let name: String = name.chars().filter(|c| !c.is_control()).take(64).collect();
    let known: Vec<&str> = known.collect();
    let known = if known.is_empty() { "none".into() } else { known.join(", ") };
    format!("no {what} {name}; configured {what}s: {known}")
}

/// The app that the test names, or else the handler's first one. The error says that the handler has no such app.
fn app_of<'a>(config: &'a Config, test: Option<&str>) -> Result<Option<&'a str>, String> {
    let mut known = config.apps.iter().map(|app| &**app);
    let Some(name) = test else { return Ok(known.next()) };
    known.clone().find(|app| *app == name).map(Some).ok_or_else(|| unknown("app", name, known))
}

fn occurrence(kind: EventKind, app: Option<&AppDecision>, node: &str, member: Option<&Member>) -> Occurrence {
    if kind.is_about_site() {
        return Occurrence::of_site(kind, app.map_or("", |app| &app.name));
    }

    let app = if kind.is_about_app() { app } else { None };
    let of_instance = app.and_then(|app| app.instance(node)).map(|instance| instance.addrs.clone());
    let addrs = of_instance.or(member.map(view::published_by)).unwrap_or_default();
    Occurrence::about(kind, node.into(), app.map(|app| &*app.name), addrs)
}

fn serf_run(config: &Config, world: &World<'_>, member: Option<&Member>, event: Option<EventKind>) -> Run {
    let event = event.map_or(MemberEvent::Update, EventKind::for_serf);
    let line = |member: &Member| MemberLine { node: (&*member.name).into(), text: serf::line(member) };
    serf::run(config, world, &MemberBatch { event, members: member.map(line).into_iter().collect() }, 1)
}

/// Marks the environment and the standard input as a test.
fn mark(run: &mut Run, me: &str, test: TestRequest<'_>) {
    let event = test.event.map_or(TEST, EventKind::as_str);
    for (name, value) in &mut run.env {
        match &**name {
            "PICORED_DRY_RUN" if !test.sends => *value = "1".into(),
            "PICORED_EVENT" => *value = event.into(),
            _ if test.event.is_some() => {}
            "PICORED_WHY" if test.sends => *value = TEST_WHY.into(),
            "PICORED_SUBJECTS" => *value = format!("over\t{TEST}\t\t{me}\t{TEST_WHY}").into(),
            "PICORED_NEXT_STEPS" => *value = "".into(),
            "PICORED_SUMMARY" | "PICORED_TEXT" if !value.is_empty() => {
                *value = format!("{TEST_WHY}, sent by {me}").into();
            }
            _ => {}
        }
    }
    if let Ok(Value::Object(mut input)) = json::read(&run.stdin) {
        input.insert("dry_run".into(), (!test.sends).into());
        if input.contains_key("event") {
            input.insert("event".into(), event.into());
        }
        run.stdin = serde_json::to_vec(&input).unwrap_or_default();
        run.stdin.push(b'\n');
    }
}
