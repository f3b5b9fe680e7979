//! Mode `fence`: runs the handler to make this server refuse visitors (to *close its door*), to renew that, and to open
//! the door again.
//!
//! `safety/fence.rs` decides from gossip and check results, which may be old. So the door is closed in rounds: each
//! repeats the check and makes a push/pull with a substitute, and only its answer starts a run. The server that breaks
//! last finds no substitute that way, and a partition ends the renewals at once.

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

/// The handler closes the door with a firewall rule that expires (*lapses*) by itself, at most this long after the start of
/// its round. So the door opens even if picored dies. The time is long enough to survive one round without an answer.
pub const LAPSE: Duration = Duration::from_secs(9);
/// How often a substitute is asked while the door should be closed.
const ROUND: Duration = Duration::from_secs(3);

names! {
    /// The value of `PICORED_EVENT`.
    pub enum FenceStep {
        Close = "close",
        Renew = "renew",
        Open = "open",
    }
}

/// The state of one `fence` handler.
pub struct Fence {
    pub state: RunState,
    /// The step of the current or last run. Even a run that failed may have closed something.
    step: FenceStep,
    /// When the firewall rule of the current or last run expires.
    lapses_at: Instant,
    /// When the firewall rule of the last successful run expires. `None` if the door is open.
    closed_until: Option<Instant>,
    /// The current round, while the door should be closed.
    round: Option<ConfirmationRound>,
    /// The position of the substitute to ask next. It moves on unless there is an answer.
    next_substitute: usize,
}

/// One attempt to confirm that a substitute can take this server's visitors.
struct ConfirmationRound {
    began: Instant,
    /// The peer of the last push/pull, until a run follows.
    answer: Option<SocketAddr>,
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

    /// Notes that `peer` has answered a push/pull, gossip's exchange of the whole member list. So its tags are current.
    pub fn handle_sync(&mut self, peer: SocketAddr) {
        if let Some(round) = &mut self.round {
            round.answer = Some(peer);
        }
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
        if self.closed_until.is_some_and(|until| pass.has_reached(until)) {
            self.closed_until = None;
        }
        if substitutes.is_empty() {
            self.round = None;
            self.state.retry.nothing_due(pass.now, config.place);
        }
        if handler.busy.is_some() {
            return None;
        }
        let confirmed = self.confirm(pass, config, substitutes);
        // Only a substitute's answer closes the door or keeps it closed. Without one, the rule is left to lapse.
        self.step = match (confirmed, self.closed_until) {
            (Some(_), Some(_)) if self.step != FenceStep::Open => FenceStep::Renew,
            (Some(_), _) => FenceStep::Close,
            (None, Some(_)) if !substitutes.is_empty() => return None,
            // `status` shows the output of the last run, so another run would hide the failure.
            (None, _) if self.state.retry.failures > 0 => return None,
            // One attempt is enough, because the rule lapses.
            (None, _) if self.step == FenceStep::Open => return None,
            (None, _) => FenceStep::Open,
        };
        let lapse_secs = confirmed.map_or(0, |began| (began + LAPSE).since(pass.now).as_secs());
        self.lapses_at = pass.now + Duration::from_secs(lapse_secs);
        let attempt = self.state.retry.failures + 1;
        self.state.app = app(config).map(Into::into);
        self.state.start(pass);
        if self.step != FenceStep::Renew {
            let reason = self.step.as_str();
            pass.out.report(
                config,
                app(config),
                ReportKind::Started { reason, attempt, publish: Vec::new() },
            );
        }
        Some(
            FenceCall { step: self.step, attempt, lapse_secs, substitutes }.run(config, pass.now, pass.world),
        )
    }

    /// Begins a round when one is due. Returns when the current one began, if a substitute has answered in it.
    fn confirm(&mut self, pass: &mut Pass<'_>, config: &Config, substitutes: &[Address]) -> Option<Instant> {
        let mut peers: Vec<SocketAddr> = Vec::new();
        for member in substitutes.iter().filter_map(|it| pass.world.member(&it.node)) {
            if !peers.contains(&member.addr) {
                peers.push(member.addr);
            }
        }
        if peers.is_empty() || self.state.retry.retry_at.is_some_and(|at| !pass.has_reached(at)) {
            return None;
        }
        if let Some(round) = &mut self.round
            && !pass.has_reached(round.began + ROUND)
        {
            // The round is still open. A substitute that has answered is asked again in the next one.
            let answer = round.answer.take()?;
            self.next_substitute = peers.iter().position(|peer| *peer == answer)?;
            return Some(round.began);
        }
        let position = self.next_substitute % peers.len();
        pass.out.actions.push_back(Action::Confirm { app: app(config)?.into(), peer: peers[position] });
        self.round = Some(ConfirmationRound { began: pass.now, answer: None });
        self.next_substitute = position + 1;
        pass.wake_at(Some(pass.now + ROUND));
        None
    }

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
        let no_tag = Tag { state: Availability::Idle, number: 0, hash: Hash::Nothing };
        let door = if self.is_closed() { Door::Closed } else { Door::Open };
        HandlerStatus { door: Some(door), ..self.state.status(config, world, no_tag) }
    }
}

/// The fence's app. It has exactly one.
fn app(config: &Config) -> Option<&str> {
    config.apps.first().map(|app| &**app)
}

fn substitutes<'a>(config: &Config, world: &World<'a>) -> &'a [Address] {
    app(config).and_then(|name| world.app(name)).map_or(&[], |app| &app.substitutes)
}

/// The input of one run of a `fence` handler.
pub struct FenceCall<'a> {
    step: FenceStep,
    attempt: u32,
    lapse_secs: u64,
    substitutes: &'a [Address],
}

impl FenceCall<'_> {
    pub const TEST: Self =
        Self { step: FenceStep::Close, attempt: 1, lapse_secs: LAPSE.as_secs(), substitutes: &[] };

    pub fn run(self, config: &Config, now: Instant, world: &World<'_>) -> Run {
        let Self { step, attempt, lapse_secs, substitutes: publish } = self;
        let app = app(config).and_then(|name| world.app(name));
        let reason = step.as_str();
        let mut run = RunInput { attempt, publish, ..RunInput::new(config, now, world, app, reason) }.run();

        run.set("PICORED_EVENT", reason.into());
        run.set("PICORED_LAPSE", lapse_secs.to_string().into());
        run.set("PICORED_FAMILIES", families(publish).into());
        let others = world.apps.iter().filter(|it| !config.has_app(&it.name));
        let gossip = world.member(world.node).map_or(0, |own| own.addr.port());
        set_ports(&mut run, gossip, others.flat_map(|it| it.serving_ports.clone()).collect());
        run
    }
}

/// The value of `PICORED_FAMILIES`: the address families that have a substitute.
fn families(substitutes: &[Address]) -> &'static str {
    let has_ipv4 = substitutes.iter().any(|address| address.addr.is_ipv4());
    let has_ipv6 = substitutes.iter().any(|address| address.addr.is_ipv6());
    match (has_ipv4, has_ipv6) {
        (true, false) => "IPv4",
        (false, true) => "IPv6",
        // Without substitutes the run opens the door or is a test, and concerns both families.
        (true, true) | (false, false) => "IPv4 IPv6",
    }
}

/// Tells the handler which ports it must leave open.
pub fn set_ports(run: &mut Run, gossip: u16, of_other_apps: Vec<u16>) {
    run.set("PICORED_GOSSIP_PORT", gossip.to_string().into());
    run.set("PICORED_KEEP_PORTS", join(of_other_apps));
}
