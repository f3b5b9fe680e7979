//! `picored test-handler`: runs a handler once with the input that it would get now, labelled as a test.
//!
//! The handler starts no other run during a test, and the result changes nothing of what picored knows to be published
//! or sent. This file starts the test and explains its result. `input` builds the run, and `no_daemon` does so for
//! `doctor`, which may have no daemon to ask.

mod input;
mod no_daemon;

use super::Delivery;
use super::inputs::config::{Mode, Place};
use super::inputs::event_kind::EventKind;
use super::runs::child::HandlerProcess;
use super::runs::output::RunId;
use super::runs::retry::RunResult;
use super::runs::run::Run;
use crate::check::attempt::Exit;
use crate::time::Instant;
pub use no_daemon::{real_without_daemon, without_daemon};

/// The arguments of `test-handler`.
#[derive(Clone, Copy, Debug)]
pub struct TestRequest<'a> {
    pub handler: &'a str,
    /// `--event`: the event to make up.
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
    /// Starts a run from [`Delivery::test_run`]. `None` if the handler is unknown or is running. That includes a run
    /// from before a reload, whose handler is then in `retired`.
    pub fn start_test(&mut self, now: Instant, run: Run) -> Option<RunId> {
        let handler = self.handlers.iter_mut().find(|handler| handler.config.name == run.handler)?;
        if handler.child.is_some() || self.retired.iter().any(|old| old.config.name == run.handler) {
            return None;
        }
        // A periodic dry run gives way to the test.
        handler.cancel_retest(&mut self.out);

        let child = HandlerProcess::start(now, &mut self.out, &handler.config, None, run);
        let id = child.id;
        handler.child = Some(Box::new(child));
        Some(id)
    }

    /// Takes the exit of a test run, in place of [`Delivery::handle_exit`]. `None` if no handler has a run with this
    /// `id`.
    pub fn end_test(&mut self, id: RunId, exit: &Exit, output: &[u8]) -> Option<TestEnd> {
        let mut handlers = self.handlers.iter_mut().chain(&mut self.retired);
        let (child, config) = handlers
            .find_map(|handler| Some((handler.child.take_if(|child| child.id == id)?, &handler.config)))?;
        let (ok, consequence) = consequence(config.mode, config.place, exit, child.has_timed_out());
        self.retired.retain(|handler| handler.child.is_some());
        Some(TestEnd { started: child.started, ok, output: child.masked(output), consequence })
    }
}

/// Whether a run that ended like this succeeded, and what the daemon would do next.
fn consequence(mode: Mode, place: Place, exit: &Exit, timed_out: bool) -> (bool, &'static str) {
    let result = RunResult::of(exit, timed_out);
    let text = match (result, mode) {
        (RunResult::Success, Mode::Sync) => "success: the addresses would count as published",
        (RunResult::Success, Mode::Event | Mode::Serf) => "success: the event would count as delivered",
        (RunResult::Success, Mode::Picored1) => "success: the address would count as updated",
        (RunResult::Success, Mode::Fence) => "success: this server would count as refusing visitors",
        // Serf does not retry a handler either.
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
