//! Builds the replies to `status` and `members`.

use core::time::Duration;

use super::view::View;
use crate::agent::operator::maintenance::maint_elsewhere;
use crate::agent::operator::overrides::Override;
use crate::agent::operator::rolling::may_relieve;
use crate::agent::operator::turn_state::StateBefore;
use crate::agent::{OwnApp, VERSION};
use crate::check::schedule::Schedule;
use crate::control;
use crate::delivery::inputs::server_status::{Placement, copy_age};
use crate::delivery::{AppDecision, HandlerStatus, LastRun};
use crate::membership::{Member, State};
use crate::safety::copies::CopyState;
use crate::safety::hand_over::takes_over;
use crate::tags::Name;
use crate::time::Instant;
use crate::{view, wire};

impl View<'_> {
    pub fn members(&self) -> control::Members {
        let members = self.membership.members().map(|member| self.member(member)).collect();
        control::Members { members }
    }

    fn member(&self, member: &Member) -> control::Member {
        let apps = member.tags().each(Name::App).filter_map(|(name, value)| {
            let (state, forced) = view::parse_state(value)?;
            Some(control::MemberApp { name: name.into(), state: state.into(), forced })
        });
        control::Member {
            name: member.name.to_string(),
            address: member.addr.to_string(),
            state: member.state.into(),
            since: self.wall.unix_secs(member.since),
            since_secs: self.now.since(member.since).as_secs(),
            incarnation: member.incarnation,
            apps: apps.collect(),
            version: member.tags().get(Name::Version).map(str::to_owned),
            udp_blocked: member.link.is_udp_blocked() && member.state.is_running(),
            maint: maint_elsewhere(&self.membership, &member.name),
            is_self: member.name == self.identity.node,
            tags: member.tags().all().map(|(name, value)| (name.into(), value.into())).collect(),
        }
    }

    pub fn status(&self, verbose: bool) -> control::Status {
        let members: Vec<&Member> = self.membership.members().collect();
        let apps = self.apps.iter().zip(&self.decisions);
        let mut status = control::Status {
            node: self.identity.node.to_string(),
            cluster: self.identity.cluster.to_string(),
            version: VERSION.into(),
            address: self.identity.advertise.to_string(),
            lost_addresses: self.lost_addresses(),
            release: self.identity.release,
            uptime_secs: self.now.since(self.started).as_secs(),
            phase: self.shutdown.phase().into(),
            waiting: self.waiting(),
            quorum: self.rules.quorum(),
            witness: self.rules.witnesses().answering().map(Into::into),
            witnesses_answering: self.rules.witnesses().answered,
            overrides: self.overrides(),
            state_problem: self.store.problem(),
            members: count(&members),
            servers: self.servers().map(|member| self.server(member)).collect(),
            apps: apps.map(|(own, decision)| self.app(own, decision, verbose)).collect(),
            handlers: self.handlers.iter().map(|handler| self.handler(handler, verbose)).collect(),
            rss_kib: self.operator.rss_kib,
            descriptors: self.operator.descriptors,
            loop_late: control::Late {
                recent_max_ms: millis(self.lateness.recent_max(self.now)),
                max_ms: millis(self.lateness.max),
                count: self.lateness.count,
            },
            health_score: self.membership.health_score(),
            incarnation: self.membership.member(&self.identity.node).map_or(0, |own| own.incarnation),
            counters: verbose.then(|| self.counters()),
            ..control::Status::default()
        };
        self.add_problems(&mut status);
        status
    }

    fn lost_addresses(&self) -> Vec<String> {
        let gossip = self.membership.unreachable_at().map(|addr| addr.ip());
        self.identity.addresses.lost().chain(gossip).map(|addr| addr.to_string()).collect()
    }

    fn overrides(&self) -> Vec<control::Override> {
        let unix_now = self.wall.unix_secs(self.now);
        let shown = |entry: &Override| control::Override {
            app: entry.app.as_deref().map(str::to_owned),
            node: entry.node.as_deref().unwrap_or(&self.identity.node).into(),
            state: entry.state.into(),
            for_secs: entry.until.map(|(at, _)| at.since(self.now).as_secs()),
            since: entry.at,
            since_secs: if entry.at == 0 { 0 } else { unix_now.saturating_sub(entry.at) },
            by: entry.by.to_string(),
            reason: entry.reason.to_string(),
            turn: entry.turn.is_some(),
            was_down: entry.was(StateBefore::Down),
            failed: entry.has_failed(),
        };
        self.operator.overrides.list().map(shown).collect()
    }

    fn app(&self, own: &OwnApp, decision: &AppDecision, verbose: bool) -> control::App {
        let (has_instance, unix_now) = (own.app.has_instance(), self.wall.unix_secs(self.now));
        let publish = decision.overall.desired.as_ref();
        let local = decision.instance(&self.identity.node);
        let instances = decision.instances.iter().map(|instance| control::Instance {
            node: instance.node.to_string(),
            member: instance.member.into(),
            state: instance.app.into(),
            forced: instance.forced,
            verdict: decision.status(instance).verdict.into(),
            relieves: may_relieve(own, local, instance),
            takes_over: local.is_some_and(|local| takes_over(instance, local)),
            strain: decision.status(instance).strain.map(Into::into),
            withdrawn_by: instance.withdrawn_by.as_deref().map(str::to_owned),
            addrs: instance.addrs.iter().map(ToString::to_string).collect(),
            published: decision.overall.desires(&instance.node),
            held_out: decision.status(instance).placement == Placement::Held,
            copy_age_secs: if decision.has_copy_ages { copy_age(instance, unix_now) } else { None },
        });
        let checks = if verbose {
            own.app.checks().map(|check| check_status(self.now, check)).collect()
        } else {
            Vec::new()
        };
        control::App {
            name: decision.name.to_string(),
            site: decision.site.into(),
            state: if has_instance { own.state().into() } else { control::NOT_SERVED },
            forced: own.app.is_forced(),
            forced_for_secs: own.app.forced_until().map(|until| until.since(self.now).as_secs()),
            since: self.wall.unix_secs(own.since()),
            since_secs: self.now.since(own.since()).as_secs(),
            summary: if has_instance {
                self.identity.summary(self.now, own)
            } else {
                "no checks here".into()
            },
            publish: publish.map(|publish| publish.iter().map(|address| address.addr.to_string()).collect()),
            guard: decision.overall.guard.as_ref().map(|guard| self.explain(guard)),
            certificate_days: own.app.certificate().map(|it| it.at.saturating_sub(unix_now) / 86_400),
            copy: (own.copy_state() != CopyState::Current).then(|| own.copy_state().into()),
            unpublished_secs: own.left_dns_at.map(|at| self.now.since(at).as_secs()),
            hand_over: own.hand_over.protection.into(),
            instances: instances.collect(),
            checks,
        }
    }

    fn handler(&self, handler: &HandlerStatus<'_>, verbose: bool) -> control::Handler {
        control::Handler {
            name: handler.config.name.to_string(),
            app: handler.app.map(str::to_owned),
            mode: handler.config.mode.into(),
            place: handler.config.place.configured().into(),
            phase: handler.phase.into(),
            waits: self.waits_for(handler),
            runner: handler.runner.as_deref().map(str::to_owned),
            differs_for_secs: handler.config_mismatch_since.map(|since| self.now.since(since).as_secs()),
            failures_in_a_row: handler.failures_in_a_row,
            failing: handler.is_failing,
            gave_up: handler.gave_up,
            said: handler.words(),
            door: handler.door.map(Into::into),
            last_run: handler.last.map(|run| self.last_run(run, verbose)),
        }
    }

    fn last_run(&self, run: &LastRun, verbose: bool) -> control::LastRun {
        control::LastRun {
            started: self.wall.unix_secs(run.started),
            started_secs_ago: self.now.since(run.started).as_secs(),
            took_ms: run.ended.map(|ended| millis(ended.since(run.started))),
            ended_secs_ago: run.ended.map(|ended| self.now.since(ended).as_secs()),
            exit: run.exit.as_ref().map(ToString::to_string),
            ok: run.ok,
            output: (verbose && !run.ok && run.ended.is_some()).then(|| run.output.to_string()),
        }
    }

    fn counters(&self) -> control::Counters {
        let counters = self.membership.counters();
        let kinds = wire::Error::KINDS.iter().zip(&counters.bad);
        control::Counters {
            packets_in: counters.packets_in,
            packets_out: counters.packets_out,
            bytes_in: counters.bytes_in,
            bytes_out: counters.bytes_out,
            streams_in: counters.streams_in,
            streams_out: counters.streams_out,
            send_errors: counters.send_errors,
            bad: kinds.map(|(kind, &count)| ((*kind).to_owned(), count)).collect(),
            not_allowed: counters.not_allowed,
            refused: counters.refused,
        }
    }
}

fn count(members: &[&Member]) -> control::MemberCounts {
    let of = |state: State| members.iter().filter(|member| member.state == state).count();
    control::MemberCounts {
        known: members.len(),
        alive: of(State::Alive),
        suspect: of(State::Suspect),
        failed: of(State::Dead),
        left: of(State::Left),
    }
}

fn check_status(now: Instant, check: &Schedule) -> control::Check {
    control::Check {
        target: check.config().target.to_string(),
        state: check.state().into(),
        passes: check.passes(),
        fails: check.fails(),
        last: check.last().map(|(_, outcome)| outcome.text().to_owned()),
        last_passed: check.last().map(|(_, outcome)| outcome.passed()),
        last_secs_ago: check.last().map(|(at, _)| now.since(at).as_secs()),
    }
}

fn millis(d: Duration) -> u64 {
    u64::try_from(d.as_millis()).unwrap_or(u64::MAX)
}
