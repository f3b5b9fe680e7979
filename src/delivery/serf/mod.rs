//! Mode `serf`: a script written for `serf agent -event-handler` gets the same variables and the same standard input
//! (Serf's invoke.go), plus picored's own variables.
//!
//! As in Serf, a failed run is not repeated, because such scripts do not expect the same event twice.

pub(super) mod coalesce;

use std::collections::VecDeque;
use std::rc::Rc;

use super::inputs::config::{Config, Place};
use super::inputs::env_file::Variables;
use super::inputs::tag::{Hash, Tag};
use super::inputs::world::World;
use super::runs::context::{HandlerContext, Outbox, Pass};
use super::runs::output::{HandlerStatus, Phase, ReportKind};
use super::runs::retry::RunResult;
use super::runs::run::Run;
use super::runs::run_state::RunState;
use crate::collections::sorted_map::SortedMap;
use crate::limits::{HANDLER_QUEUE_MAX, SERF_LINES_MAX};
use crate::membership::Member;
use crate::time::Instant;
use crate::wire::serf;
use coalesce::{Flushed, MemberBatch};

/// The state of one `serf` handler.
pub struct SerfQueue {
    pub state: RunState,
    /// The runs that are still to be made. Each has one kind of event, and a line of input for each member that had it.
    calls: VecDeque<MemberBatch>,
    /// The number of runs so far, for `PICORED_GENERATION`.
    runs: u32,
}

impl SerfQueue {
    pub fn new(config: &Config) -> Self {
        Self { state: RunState::new(config, None), calls: VecDeque::new(), runs: 0 }
    }

    /// Queues the new member events, and returns the run to start.
    pub fn update(
        &mut self,
        pass: &mut Pass<'_>,
        handler: &HandlerContext<'_>,
        new: &Flushed,
    ) -> Option<Run> {
        let config = handler.config;
        let world = pass.world;
        // `false`: the tag never shows a run. See `tag` for the reason.
        self.state.update_availability(pass, false, handler.wants_takeover, self.tag().number);
        // Only the current runner queues events. No other node takes over what it leaves undone.
        if !config.place.is_one() || self.is_runner(config, world) {
            let count = new.dropped + self.push(&new.calls, world.node, config);
            if count > 0 {
                pass.out.report(config, None, ReportKind::Dropped { count });
            }
        }
        // A run is under way, or picored is shutting down.
        if handler.busy.is_some() {
            return None;
        }
        let call = self.calls.pop_front()?;
        self.runs = self.runs.saturating_add(1);
        self.state.start(pass);
        let report = ReportKind::Started { reason: call.event.as_str(), attempt: 1, publish: Vec::new() };
        pass.out.report(config, None, report);
        Some(run(config, world, &call, self.runs))
    }

    fn is_runner(&self, config: &Config, world: &World<'_>) -> bool {
        world.allows(config.place).is_ok() && self.state.runner(config, world, self.tag()) == Some(world.node)
    }

    /// Queues the calls that the handler wants. Returns the number of member lines that were dropped to make room.
    fn push(&mut self, calls: &[MemberBatch], me: &str, config: &Config) -> usize {
        let is_wanted = |call: &&MemberBatch| {
            config.member_events.is_empty() || config.member_events.contains(&call.event)
        };
        for mut call in calls.iter().filter(is_wanted).cloned() {
            call.members.retain(|line| config.place != Place::SelfOnly || *line.node == *me);
            if !call.members.is_empty() {
                self.calls.push_back(call);
            }
        }
        // Drop the oldest calls while the queue is over its limits.
        let lines: usize = self.calls.iter().map(|call| call.members.len()).sum();
        let mut dropped = 0;
        while self.calls.len() > HANDLER_QUEUE_MAX || lines - dropped > SERF_LINES_MAX {
            dropped += self.calls.pop_front().map_or(0, |call| call.members.len());
        }
        dropped
    }

    /// Logs the end of a run. Failures are only counted for `status`.
    pub fn handle_exit(&mut self, now: Instant, config: &Config, result: RunResult, out: &mut Outbox) {
        let failures = &mut self.state.retry.failures;
        *failures = if result == RunResult::Success { 0 } else { failures.saturating_add(1) };
        self.state.report_end(now, config, out);
    }

    pub fn is_empty(&self) -> bool {
        self.calls.is_empty()
    }

    /// The handler's tag. It shows no runs, because each change of a tag would be a member update, and so cause the
    /// next run.
    pub fn tag(&self) -> Tag {
        Tag { state: self.state.availability, number: 0, hash: Hash::Nothing }
    }

    pub fn status<'a>(&'a self, config: &'a Config, world: &World<'_>) -> HandlerStatus<'a> {
        let status = self.state.status(config, world, self.tag());
        let phase =
            if status.phase == Phase::Idle && !self.is_empty() { Phase::Waiting } else { status.phase };
        // A `serf` handler is never disabled or paused by its failures.
        HandlerStatus { phase, gave_up: false, is_failing: false, ..status }
    }
}

/// The line of a member on stdin: name, address without the port, the tag `role`, all tags (Serf's
/// `memberEventStdin`). Tags are passed on byte for byte. They are sorted by name; Serf's order is random.
pub fn line(member: &Member) -> Rc<[u8]> {
    let tags: SortedMap<&[u8], &[u8]> = serf::raw_tags(&member.meta).collect();
    let pairs: Vec<Vec<u8>> = tags.iter().map(|(name, value)| [*name, b"=", *value].concat()).collect();
    let role = tags.get(&b"role"[..]).copied().unwrap_or_default();
    let addr = member.addr.ip().to_canonical().to_string();
    let fields =
        [&escaped(member.name.as_bytes()), addr.as_bytes(), &escaped(role), &escaped(&pairs.join(&b','))];
    let mut line = fields.join(&b'\t');
    line.push(b'\n');
    line.into()
}

/// Escapes tabs and line breaks, like Serf's `eventClean`. Nothing else is escaped, not even a backslash.
fn escaped(text: &[u8]) -> Vec<u8> {
    let mut escaped = Vec::with_capacity(text.len());
    for byte in text {
        match byte {
            b'\t' => escaped.extend(b"\\t"),
            b'\n' => escaped.extend(b"\\n"),
            _ => escaped.push(*byte),
        }
    }
    escaped
}

/// Builds the run for one call. `generation` is the run's number.
pub fn run(config: &Config, world: &World<'_>, call: &MemberBatch, generation: u32) -> Run {
    let stdin = call.members.iter().flat_map(|line| line.text.iter().copied()).collect();
    Run::new(config, environment(config, world, call, generation), stdin)
}

/// Serf's variables and picored's. As in Serf, they show this node's current tags.
fn environment(config: &Config, world: &World<'_>, call: &MemberBatch, generation: u32) -> Variables {
    let meta = world.member(world.node).map_or(&[][..], |own| &own.meta);
    // Two tags may map to the same variable name.
    let mut variables: SortedMap<String, String> =
        serf::tags(meta).map(|(name, value)| (tag_variable(name), value.into())).collect();
    let generation = generation.to_string();
    let event = call.event.as_str();
    for (name, value) in [
        ("SERF_EVENT", event),
        ("SERF_SELF_NAME", world.node),
        ("SERF_SELF_ROLE", serf::tag(meta, "role").unwrap_or_default()),
        ("PICORED_MODE", config.mode.as_str()),
        ("PICORED_EVENT", event),
        ("PICORED_APP", ""),
        ("PICORED_REASON", "change"),
        ("PICORED_GENERATION", &generation),
        ("PICORED_ATTEMPT", "1"),
        ("PICORED_SELF", world.node),
        ("PICORED_CLUSTER", world.cluster),
        ("PICORED_DRY_RUN", "0"),
    ] {
        variables.insert(name.into(), value.into());
    }
    variables.iter().map(|(name, value)| (name.as_str().into(), value.as_str().into())).collect()
}

/// Serf's name for a tag's variable: upper case, with `_` for everything but ASCII letters and digits.
fn tag_variable(tag: &str) -> String {
    format!("SERF_TAG_{}", tag.chars().map(variable_char).collect::<String>())
}

/// What one character of a tag's name becomes in the name of its variable. A character whose upper case is several
/// characters, such as `ß`, becomes `_`.
fn variable_char(c: char) -> char {
    let mut upper = c.to_uppercase();
    match (upper.next(), upper.next()) {
        (Some(upper), None) if upper.is_ascii_alphanumeric() => upper,
        _ => '_',
    }
}
