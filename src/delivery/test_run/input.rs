//! Builds the input of a test run: what the handler would get now, with `PICORED_DRY_RUN` set.
//!
//! The addresses are the real desired set. The event is made up: `app-up` about this node, unless the operator names
//! another one. With `--send`, an `event` handler really delivers its message, which then says that it is a test.

use serde_json::Value;

use super::{TestRequest, unknown};
use crate::delivery::event::{OutageFindings, Publication};
use crate::delivery::inputs::config::{Config, Mode};
use crate::delivery::inputs::event_kind::{EventKind, MemberEvent};
use crate::delivery::inputs::occurrence::{Occurrence, Outage};
use crate::delivery::inputs::world::{AppDecision, World};
use crate::delivery::runs::run::{Run, RunInput};
use crate::delivery::serf::coalesce::{MemberBatch, MemberLine};
use crate::delivery::{Delivery, event, fence, serf};
use crate::encoding::json;
use crate::membership::Member;
use crate::safety::ranking::Instance;
use crate::time::Instant;
use crate::view;

/// The value of `PICORED_EVENT` without `--event`.
const TEST: &str = "test";

/// The cause of a made-up alarm, and the text of a test message.
const TEST_WHY: &str = "this is a test";

impl Delivery {
    /// Builds the run for a test, without starting it. The error is a message for the operator.
    pub fn test_run(&self, now: Instant, world: &World<'_>, test: TestRequest<'_>) -> Result<Run, String> {
        let Some(config) = self.configs().find(|config| *config.name == *test.handler) else {
            return Err(unknown("handler", test.handler, self.configs().map(|config| &*config.name)));
        };
        check_options(config, test)?;

        let node = test.node.unwrap_or(world.node);
        let mut run = match config.mode {
            Mode::Serf => serf_run(config, world, world.member(node), test.event),
            Mode::Fence => {
                // This only checks the name, because a fence has a single app.
                app_of(config, test.app)?;
                fence::FenceCall::TEST.run(config, now, world)
            }
            Mode::Sync | Mode::Picored1 | Mode::Event => {
                let app = app_of(config, test.app)?.and_then(|name| world.app(name));
                let about = test_event(world, test.event.unwrap_or(EventKind::AppUp), app, node);
                let mut run = self.app_run(now, world, config, app, about.clone());
                if config.mode == Mode::Event {
                    self.add_message(&mut run, world, config, about);
                }
                run
            }
        };
        label_as_test(&mut run, world.node, test);
        Ok(run)
    }

    /// Adds the variables that only `event` handlers get.
    fn add_message(&self, run: &mut Run, world: &World<'_>, config: &Config, about: Occurrence) {
        let publication = Publication { world, jobs: &Vec::from_iter(self.jobs()) };
        let findings = OutageFindings { outages: &self.outages.main, events: &[], publication };
        run.env.extend(event::test_variables(config, findings, about));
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
        let desired = match decision.and_then(|decision| decision.desired.clone()) {
            Some(desired) => desired,
            None => app.map(|app| app.addresses(&Instance::is_good).into()).unwrap_or_default(),
        };

        // A job's record says what is published, and so what the run would add and remove.
        let job =
            app.and_then(|app| self.jobs_of(&app.name).find(|(handler, _)| handler.name == config.name));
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

/// Refuses options that do not fit the handler's mode.
fn check_options(config: &Config, test: TestRequest<'_>) -> Result<(), String> {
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
    Ok(())
}

/// The app that the test names, or else the handler's first one. The error says that the handler has no such app.
fn app_of<'a>(config: &'a Config, test: Option<&str>) -> Result<Option<&'a str>, String> {
    let mut known = config.apps.iter().map(|app| &**app);
    let Some(name) = test else { return Ok(known.next()) };
    known.clone().find(|app| *app == name).map(Some).ok_or_else(|| unknown("app", name, known))
}

/// Makes up an event about `node`. An alarm gets an outage that begins now.
fn test_event(world: &World<'_>, kind: EventKind, app: Option<&AppDecision>, node: &str) -> Occurrence {
    let event = occurrence(kind, app, node, world.member(node));
    let outage = Outage { why: TEST_WHY.into(), since: world.unix_now, ..Outage::default() };
    Occurrence { outage: if event.is_alarm() { Some(outage) } else { None }, ..event }
}

/// Makes up an event without an outage. It has the addresses of the app on `node`, or else the node's own.
fn occurrence(kind: EventKind, app: Option<&AppDecision>, node: &str, member: Option<&Member>) -> Occurrence {
    if kind.is_about_site() {
        return Occurrence::of_site(kind, app.map_or("", |app| &app.name));
    }

    let app = if kind.is_about_app() { app } else { None };
    let of_instance = app.and_then(|app| app.instance(node)).map(|instance| instance.addrs.to_vec());
    let addrs = of_instance.or(member.map(view::published_by)).unwrap_or_default();
    Occurrence::about(kind, node.into(), app.map(|app| &*app.name), addrs)
}

/// The test run of a `serf` handler. It is about `member`, and its event is `member-update` unless the operator names
/// another.
fn serf_run(config: &Config, world: &World<'_>, member: Option<&Member>, event: Option<EventKind>) -> Run {
    let event = event.map_or(MemberEvent::Update, EventKind::for_serf);
    let line = member.map(|member| MemberLine { node: (&*member.name).into(), text: serf::line(member) });
    // The last argument is the run's number.
    serf::run(config, world, &MemberBatch { event, members: line.into_iter().collect() }, 1)
}

/// Changes the environment and the standard input, so that the handler knows that this is a test.
fn label_as_test(run: &mut Run, me: &str, test: TestRequest<'_>) {
    let event = test.event.map_or(TEST, EventKind::as_str);
    // `test.sends` is the option `--send`.
    for (name, value) in &mut run.env {
        match &**name {
            "PICORED_DRY_RUN" if !test.sends => *value = "1".into(),
            "PICORED_EVENT" => *value = event.into(),
            // With `--event`, the message stays as a real one would be.
            _ if test.event.is_some() => {}
            "PICORED_WHY" if test.sends => *value = TEST_WHY.into(),
            // A pager opens an incident for each line of this variable. The state `over` describes one that has already
            // ended.
            "PICORED_SUBJECTS" => *value = format!("over\t{TEST}\t\t{me}\t{TEST_WHY}").into(),
            "PICORED_NEXT_STEPS" => *value = "".into(),
            "PICORED_SUMMARY" | "PICORED_TEXT" if !value.is_empty() => {
                *value = format!("{TEST_WHY}, sent by {me}").into();
            }
            _ => {}
        }
    }
    // The JSON on standard input gets the same labels.
    if let Ok(Value::Object(mut input)) = json::read(&run.stdin) {
        input.insert("dry_run".into(), (!test.sends).into());
        if input.contains_key("event") {
            input.insert("event".into(), event.into());
        }
        run.stdin = serde_json::to_vec(&input).unwrap_or_default();
        run.stdin.push(b'\n');
    }
}
