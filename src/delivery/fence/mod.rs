//! Mode `fence`: runs the handler to make this server refuse visitors (to *close its door*), to renew that, and to open
//! the door again.
//!
//! `safety/fence.rs` names the substitutes while the door should be closed. `confirmation` then asks one of them every
//! few seconds, in *rounds*, whether it is still healthy. Each answer starts a run, which closes the door for a few
//! more seconds. `call` builds that run's input.

mod call;
mod confirmation;

use core::time::Duration;

use super::inputs::config::Config;
use super::inputs::tag::{Availability, Hash, Tag};
use super::inputs::world::World;
use super::runs::context::{HandlerContext, Outbox, Pass};
use super::runs::output::{Door, HandlerStatus, ReportKind};
use super::runs::retry::RunResult;
use super::runs::run::Run;
use super::runs::run_state::RunState;
use crate::encoding::names::names;
use crate::safety::Address;
use crate::time::Instant;
pub use call::{FenceCall, set_ports};
use confirmation::ConfirmationRound;

/// The handler closes the door with a firewall rule that expires (*lapses*) by itself, at most this long after the start of
/// its round. So the door opens even if picored dies. The time is long enough to survive one round without an answer.
pub const LAPSE: Duration = Duration::from_secs(9);

names! {
    /// The value of `PICORED_EVENT`.
    pub enum FenceStep {
        /// Begin to refuse visitors.
        Close = "close",
        /// Go on refusing them for a few more seconds.
        Renew = "renew",
        /// Let them in again.
        Open = "open",
    }
}

/// The state of one `fence` handler.
pub struct Fence {
    pub state: RunState,
    /// The step of the current or last run, even if that run failed. A failed `Close` may have left a firewall rule.
    step: FenceStep,
    /// When the firewall rule of the current or last run expires.
    lapses_at: Instant,
    /// When the firewall rule of the last successful run expires. `None` if the door is open.
    closed_until: Option<Instant>,
    /// The current round, while the door should be closed.
    round: Option<ConfirmationRound>,
    /// The position of the substitute to ask next. The same one is asked for as long as it answers.
    next_substitute: usize,
}

impl Fence {
    pub fn new(config: &Config, now: Instant) -> Self {
        let state = RunState::new(config, None);
        Self {
            state,
            step: FenceStep::Open,
            lapses_at: now,
            closed_until: None,
            round: None,
            next_substitute: 0,
        }
    }

    /// Returns the run to start, if any. `is_ending` is set while picored shuts down, which opens the door.
    pub fn update(
        &mut self,
        pass: &mut Pass<'_>,
        handler: &HandlerContext<'_>,
        is_ending: bool,
    ) -> Option<Run> {
        let config = handler.config;
        // The handler has *given up* if it has exited with a fatal code. Without substitutes, the door is to be open.
        let is_off = is_ending || self.state.retry.gave_up;
        let substitutes = if is_off { &[] } else { substitutes(config, pass.world) };
        if self.closed_until.is_some_and(|until| pass.has_reached(until)) {
            self.closed_until = None;
        }
        if substitutes.is_empty() {
            self.round = None;
            self.state.retry.nothing_due(pass.now, config.place);
        }
        // The previous run has not ended.
        if handler.busy.is_some() {
            return None;
        }

        let confirmed_at = self.confirm(pass, config, substitutes);
        self.step = self.next_step(confirmed_at.is_some(), !substitutes.is_empty())?;
        // The time that is left until the new firewall rule must lapse. A run that opens the door sets no rule, and
        // gets 0.
        let lapse_secs = confirmed_at.map_or(0, |began| (began + LAPSE).since(pass.now).as_secs());
        Some(self.start(pass, config, lapse_secs, substitutes))
    }

    /// What the handler should do now, if anything. Only a substitute's answer closes the door or keeps it closed.
    fn next_step(&self, is_confirmed: bool, has_substitutes: bool) -> Option<FenceStep> {
        let has_tried_to_open = self.step == FenceStep::Open;
        if is_confirmed {
            let stays_closed = self.is_closed() && !has_tried_to_open;
            return Some(if stays_closed { FenceStep::Renew } else { FenceStep::Close });
        }
        if self.is_closed() && has_substitutes {
            return None; // An answer may still come. If not, the firewall rule lapses.
        }
        if self.state.retry.failures > 0 {
            return None; // `status` shows the output of the last run, so another run would hide the failure.
        }
        if has_tried_to_open {
            return None; // One attempt is enough, because the firewall rule lapses.
        }
        Some(FenceStep::Open)
    }

    /// Starts the run for `self.step`. Renewals are not logged.
    fn start(
        &mut self,
        pass: &mut Pass<'_>,
        config: &Config,
        lapse_secs: u64,
        substitutes: &[Address],
    ) -> Run {
        self.lapses_at = pass.now + Duration::from_secs(lapse_secs);
        let attempt = self.state.retry.failures + 1;
        self.state.app = app(config).map(Into::into);
        self.state.start(pass);
        if self.step != FenceStep::Renew {
            let started = ReportKind::Started { reason: self.step.as_str(), attempt, publish: Vec::new() };
            pass.out.report(config, app(config), started);
        }

        let call = FenceCall { step: self.step, attempt, lapse_secs, substitutes };
        call.run(config, pass.now, pass.world)
    }

    /// Takes the result of a run. A failed `Open` does not count as a failure, because the firewall rule lapses anyway.
    pub fn handle_exit(&mut self, now: Instant, config: &Config, result: RunResult, out: &mut Outbox) {
        match (self.step, result) {
            (FenceStep::Open, RunResult::Success) => self.closed_until = None,
            (FenceStep::Open, _) => {}
            (_, RunResult::Success) => {
                self.closed_until = Some(self.lapses_at);
                self.state.retry.succeeded();
            }
            (_, failure) => return self.state.fail(now, config, failure, out),
        }
        if self.step != FenceStep::Renew {
            self.state.report_end(now, config, out);
        }
    }

    pub fn is_closed(&self) -> bool {
        self.closed_until.is_some()
    }

    pub fn status<'a>(&'a self, config: &'a Config, world: &World<'_>) -> HandlerStatus<'a> {
        // A fence runs only for its own server and announces no tag. `RunState::status` needs one, so it gets a blank
        // one.
        let no_tag = Tag { state: Availability::Idle, number: 0, hash: Hash::Nothing };
        let door = if self.is_closed() { Door::Closed } else { Door::Open };
        HandlerStatus { door: Some(door), ..self.state.status(config, world, no_tag) }
    }
}

/// The fence's app. It has exactly one.
fn app(config: &Config) -> Option<&str> {
    config.apps.first().map(|app| &**app)
}

/// The servers that can take this server's visitors. It is empty unless the door should be closed.
fn substitutes<'a>(config: &Config, world: &World<'a>) -> &'a [Address] {
    app(config).and_then(|name| world.app(name)).map_or(&[], |app| &app.substitutes)
}
