//! Mode `fence`: runs the handler to close this server's door, to renew that, and to open it.
//!
//! `safety/fence.rs` decides from gossip and check results, which may be old. So the door is closed in rounds: each
//! repeats the check and makes a push/pull with a substitute, and only its answer starts a run. The server that breaks
//! last finds no substitute that way, and a cut ends the renewals at once.

use core::net::SocketAddr;
use core::time::Duration;

use super::inputs::config::Config;
use super::inputs::tag::{Availability, Hash, Tag};
use super::inputs::world::World;
use super::runs::context::{HandlerContext, Outbox, Pass};
use super::runs::output::{Action, Door, HandlerStatus, ReportKind};
use super::runs::retry::RunResult;
use super::runs::run::{Run, RunInput, join};
use super::runs::run_state::RunState;
use crate::encoding::names::names;
use crate::safety::Address;
use crate::time::Instant;

/// The handler's rule ends by itself at most this long after its round began. It outlasts one round without an answer.
pub const LAPSE: Duration = Duration::from_secs(9);
const ROUND: Duration = Duration::from_secs(3);

names! {
    /// The value of `PICORED_EVENT`.
    pub enum Step {
        Close = "close",
        Renew = "renew",
        Open = "open",
    }
}

pub struct Fence {
    pub state: RunState,
    /// The current or last run. Even one that failed may have closed something.
    step: Step,
    /// When the rule of that run lapses.
    lapses_at: Instant,
    /// The same for the last rule that the handler has confirmed.
    closed_until: Option<Instant>,
    /// Set while the door should be closed.
    round: Option<Round>,
    /// The position of the substitute to ask next. It moves on unless there is an answer.
    next_substitute: usize,
}

struct Round {
    began: Instant,
    /// The peer of the last push/pull, until a run follows.
    answer: Option<SocketAddr>,
}

impl Fence {
    pub fn new(config: &Config, now: Instant) -> Self {
        let state = RunState::new(config, None);
        Self { state, step: Step::Open, lapses_at: now, closed_until: None, round: None, next_substitute: 0 }
    }

    /// A push/pull that this node started has succeeded.
    pub fn handle_sync(&mut self, peer: SocketAddr) {
        self.round.iter_mut().for_each(|round| round.answer = Some(peer));
    }

    /// Returns the run to start. A node that `is_ending` opens its door.
    pub fn update(
        &mut self,
        pass: &mut Pass<'_>,
        handler: &HandlerContext<'_>,
        is_ending: bool,
    ) -> Option<Run> {
        let config = handler.config;
        let is_off = is_ending || self.state.retry.gave_up;
        let substitutes = if is_off { &[] } else { substitutes(config, pass.world) };
        self.closed_until.take_if(|until| pass.has_reached(*until));
        if substitutes.is_empty() {
            self.round = None;
            self.state.retry.nothing_due(pass.now, config.place);
        }
        if handler.busy.is_some() {
            return None;
        }
        let confirmed = self.confirm(pass, config, substitutes);
        self.step = match (confirmed, self.closed_until) {
            (Some(_), Some(_)) if self.step != Step::Open => Step::Renew,
            (Some(_), _) => Step::Close,
            (None, Some(_)) if !substitutes.is_empty() => return None,
            // `status` shows the words of the last run, which must stay those of the failure.
            (None, _) if self.state.retry.failures > 0 => return None,
            // One attempt is enough, because the rule lapses.
            (None, _) if self.step == Step::Open => return None,
            (None, _) => Step::Open,
        };
        let lapse_secs = confirmed.map_or(0, |began| (began + LAPSE).since(pass.now).as_secs());
        self.lapses_at = pass.now + Duration::from_secs(lapse_secs);
        let attempt = self.state.retry.failures + 1;
        self.state.app = app(config).map(Into::into);
        self.state.start(pass);
        if self.step != Step::Renew {
            let reason = self.step.as_str();
            pass.out.report(
                config,
                app(config),
                ReportKind::Started { reason, attempt, publish: Vec::new() },
            );
        }
        Some(Call { step: self.step, attempt, lapse_secs, substitutes }.run(config, pass.now, pass.world))
    }

    /// Begins a round when one is due. Returns when the current one began, if a substitute has answered in it.
    fn confirm(&mut self, pass: &mut Pass<'_>, config: &Config, substitutes: &[Address]) -> Option<Instant> {
        let mut peers: Vec<SocketAddr> = Vec::new();
        for member in substitutes.iter().filter_map(|it| pass.world.member(&it.node)) {
            peers.extend(Some(member.addr).filter(|addr| !peers.contains(addr)));
        }
        if peers.is_empty() || self.state.retry.retry_at.is_some_and(|at| !pass.has_reached(at)) {
            return None;
        }
        if let Some(round) = self.round.as_mut().filter(|round| !pass.has_reached(round.began + ROUND)) {
            let answer = round.answer.take()?;
            self.next_substitute = peers.iter().position(|peer| *peer == answer)?;
            return Some(round.began);
        }
        let position = self.next_substitute % peers.len();
        pass.out.actions.push_back(Action::Confirm { app: app(config)?.into(), peer: peers[position] });
        self.round = Some(Round { began: pass.now, answer: None });
        self.next_substitute = position + 1;
        pass.wake_at(Some(pass.now + ROUND));
        None
    }

    pub fn handle_exit(&mut self, now: Instant, config: &Config, result: RunResult, out: &mut Outbox) {
        match (self.step, result) {
            (Step::Open, RunResult::Success) => self.closed_until = None,
            (Step::Open, _) => {}
            (_, RunResult::Success) => {
                self.closed_until = Some(self.lapses_at);
                self.state.retry.succeeded();
            }
            (_, failure) => return self.state.fail(now, config, failure, out),
        }
        if self.step != Step::Renew {
            self.state.report_end(now, config, out);
        }
    }

    pub fn is_closed(&self) -> bool {
        self.closed_until.is_some()
    }

    pub fn status<'a>(&'a self, config: &'a Config, world: &World<'_>) -> HandlerStatus<'a> {
        let no_tag = Tag { state: Availability::Idle, number: 0, hash: Hash::Nothing };
        let door = if self.is_closed() { Door::Closed } else { Door::Open };
        HandlerStatus { door: Some(door), ..self.state.status(config, world, no_tag) }
    }
}

/// A fence has exactly one app.
fn app(config: &Config) -> Option<&str> {
    config.apps.first().map(|app| &**app)
}

fn substitutes<'a>(config: &Config, world: &World<'a>) -> &'a [Address] {
    app(config).and_then(|name| world.app(name)).map_or(&[], |app| &app.substitutes)
}

/// What one run is told.
pub struct Call<'a> {
    step: Step,
    attempt: u32,
    lapse_secs: u64,
    substitutes: &'a [Address],
}

impl Call<'_> {
    pub const TEST: Self =
        Self { step: Step::Close, attempt: 1, lapse_secs: LAPSE.as_secs(), substitutes: &[] };

    pub fn run(self, config: &Config, now: Instant, world: &World<'_>) -> Run {
        let Self { step, attempt, lapse_secs, substitutes: publish } = self;
        let app = app(config).and_then(|name| world.app(name));
        let reason = step.as_str();
        let mut run = RunInput { attempt, publish, ..RunInput::new(config, now, world, app, reason) }.run();
        // Without substitutes the run opens the door or is a test, and concerns both families.
        let has = |is_ipv4| publish.is_empty() || publish.iter().any(|it| it.addr.is_ipv4() == is_ipv4);
        let families = [has(true).then_some("IPv4"), has(false).then_some("IPv6")];
        run.set("PICORED_EVENT", reason.into());
        run.set("PICORED_LAPSE", lapse_secs.to_string().into());
        run.set("PICORED_FAMILIES", join(families.into_iter().flatten()));
        let others = world.apps.iter().filter(|it| !config.has_app(&it.name));
        let gossip = world.member(world.node).map_or(0, |own| own.addr.port());
        set_ports(&mut run, gossip, others.flat_map(|it| it.serving_ports.clone()).collect());
        run
    }
}

/// Tells the handler which ports it must leave open.
pub fn set_ports(run: &mut Run, gossip: u16, of_other_apps: Vec<u16>) {
    run.set("PICORED_GOSSIP_PORT", gossip.to_string().into());
    run.set("PICORED_KEEP_PORTS", join(of_other_apps));
}
