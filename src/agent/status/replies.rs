//! Builds the replies to `status` and `members`. `problems/` finds the problems, and the types in `control` explain the fields.

use core::time::Duration;

use super::problem::Problem;
use super::view::View;
use crate::agent::overrides::Override;
use crate::agent::overrides::turn::StateBefore;
use crate::agent::overriding::maintenance::maint_elsewhere;
use crate::agent::overriding::turns::may_relieve;
use crate::agent::{OwnApp, VERSION};
use crate::check::AppState;
use crate::check::attempt::{Outcome, Unexpected};
use crate::check::schedule::Schedule;
use crate::delivery::inputs::line;
use crate::delivery::inputs::server_status::{Placement, VerdictCause, copy_age};
use crate::delivery::inputs::tag::{self, Availability, Tag};
use crate::delivery::inputs::world::why_failed;
use crate::delivery::{AppDecision, Config, HandlerStatus, LastRun};
use crate::membership::{Member, PacketLoss, State};
use crate::safety::hand_over::takes_over;
use crate::safety::ranking::{Instance, Verdict};
use crate::safety::versions::VersionState;
use crate::tags::{Name, to_text};
use crate::time::Instant;
use crate::{control, view, wire};

impl View<'_> {
    /// The whole reply. `verbose` adds the single checks, the output of failed runs, and gossip's counters.
    pub fn status(&self, verbose: bool) -> control::Status {
        let members: Vec<&Member> = self.facts.membership.members().collect();
        let apps = self.apps.iter().zip(&self.facts.decisions);
        let mut status = control::Status {
            node: self.facts.identity.node.to_string(),
            cluster: self.facts.identity.cluster.to_string(),
            version: VERSION.into(),
            address: self.facts.identity.advertise.to_string(),
            lost_addresses: self.lost_addresses(),
            release: self.facts.identity.release,
            uptime_secs: self.now.since(self.facts.rules.started).as_secs(),
            phase: self.shutdown.phase().into(),
            waiting: self.waiting(),
            quorum: self.facts.rules.quorum(),
            witness: self.facts.rules.witnesses().answering().map(Into::into),
            witnesses_answering: self.facts.rules.witnesses().answered,
            overrides: self.overrides(),
            state_problem: self.state_file.problem(),
            members: count(&members),
            servers: self.facts.servers().map(|member| self.server(&members, member)).collect(),
            apps: apps.map(|(own, decision)| self.app(own, decision, verbose)).collect(),
            handlers: self.handlers.iter().map(|handler| self.handler(handler, verbose)).collect(),
            rss_kib: self.operator.rss_kib,
            descriptors: self.operator.descriptors,
            loop_late: control::Late {
                recent_max_ms: millis(self.lateness.recent_max(self.now)),
                max_ms: millis(self.lateness.max),
                count: self.lateness.count,
            },
            health_score: self.facts.membership.health_score(),
            incarnation: self
                .facts
                .membership
                .member(&self.facts.identity.node)
                .map_or(0, |own| own.incarnation),
            counters: verbose.then(|| self.counters()),
            ..control::Status::default()
        };
        self.add_problems(&mut status);
        status
    }

    /// The published addresses that this machine no longer has, and its gossip address if the peers cannot reach it
    /// there.
    fn lost_addresses(&self) -> Vec<String> {
        let gossip = self.facts.membership.unreachable_at().map(|addr| addr.ip());
        self.facts.identity.addresses.lost().chain(gossip).map(|addr| addr.to_string()).collect()
    }

    fn overrides(&self) -> Vec<control::Override> {
        let unix_now = self.facts.wall.unix_secs(self.now);
        let shown = |entry: &Override| control::Override {
            app: entry.app.as_deref().map(str::to_owned),
            node: entry.node.as_deref().unwrap_or(&self.facts.identity.node).into(),
            state: entry.state.into(),
            for_secs: entry.until.map(|(at, _)| at.since(self.now).as_secs()),
            since: entry.at,
            // `at` is 0 if the date was unknown when the override was set.
            since_secs: if entry.at == 0 { 0 } else { unix_now.saturating_sub(entry.at) },
            by: entry.by.to_string(),
            reason: entry.reason.to_string(),
            turn: entry.turn.is_some(),
            was_down: entry.was(StateBefore::Down),
            failed: entry.has_failed(),
        };
        self.overrides.list().map(shown).collect()
    }

    fn counters(&self) -> control::Counters {
        let counters = self.facts.membership.counters();
        // `bad` counts the malformed messages, with one counter for each kind of error.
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

/// Builds each app's part of the reply to `status`. The types in `control` explain the fields.
impl View<'_> {
    /// One app's entry. `verbose` adds the results of the single checks.
    pub(super) fn app(&self, own: &OwnApp, decision: &AppDecision, verbose: bool) -> control::App {
        let (has_instance, unix_now) = (own.checks.has_instance(), self.facts.wall.unix_secs(self.now));
        let publish = decision.overall.desired.as_ref();
        let instances = decision.instances.iter().map(|instance| self.instance(own, decision, instance));
        let checks = if verbose {
            own.checks.checks().map(|check| check_status(self.now, own, check)).collect()
        } else {
            Vec::new()
        };
        control::App {
            name: decision.name.to_string(),
            site: decision.site.into(),
            state: if has_instance { own.state().into() } else { control::NOT_SERVED },
            forced: own.is_forced(),
            forced_for_secs: own.standing.local.forced_until().map(|until| until.since(self.now).as_secs()),
            since: self.facts.wall.unix_secs(own.since()),
            since_secs: self.now.since(own.since()).as_secs(),
            summary: if has_instance {
                self.facts.identity.summary(self.now, own)
            } else {
                "no checks here".into()
            },
            publish: publish.map(|publish| publish.iter().map(|address| address.addr.to_string()).collect()),
            guard: decision.overall.guard.as_ref().map(|guard| self.explain(guard)),
            // A day has 86,400 seconds.
            certificate_days: own
                .checks
                .certificate()
                .map(|expiry| expiry.at.saturating_sub(unix_now) / 86_400),
            // Set if this server's version of the site differs from that of the others.
            copy: (own.version_state() != VersionState::Current).then(|| own.version_state().into()),
            unpublished_secs: own.left_dns_at.map(|at| self.now.since(at).as_secs()),
            hand_over: own.hand_over.protection.into(),
            instances: instances.collect(),
            checks,
        }
    }

    /// The entry of the app on one server.
    fn instance(&self, own: &OwnApp, decision: &AppDecision, instance: &Instance) -> control::Instance {
        let local = decision.instance(&self.facts.identity.node);
        let (status, unix_now) = (decision.status(instance), self.facts.wall.unix_secs(self.now));
        control::Instance {
            node: instance.node.to_string(),
            member: instance.member.into(),
            state: instance.app.into(),
            forced: instance.forced,
            verdict: status.verdict.into(),
            // Whether a turn of this server may wait for that instance to take its visitors.
            relieves: may_relieve(own, local, instance),
            // Whether the web server here may hand its visitors over to that instance.
            takes_over: local.is_some_and(|local| takes_over(instance, local)),
            strain: status.strain.map(Into::into),
            // The other node that has put the instance into maintenance, if any.
            withdrawn_by: instance.withdrawn_by.as_deref().map(str::to_owned),
            addrs: instance.addrs.iter().map(ToString::to_string).collect(),
            published: decision.overall.desires(&instance.node),
            held_out: status.placement == Placement::Held,
            copy_age_secs: if decision.has_copy_ages { copy_age(instance, unix_now) } else { None },
        }
    }
}

/// Releases and deploys go by this, so an unexpected answer is shown as a failure. Only a page that lacks the text on all
/// servers passes.
fn check_status(now: Instant, own: &OwnApp, check: &Schedule) -> control::Check {
    let fails = |answer: Unexpected| answer == Unexpected::Status || !own.standing.local.shares_answer();
    let is_down = check.unexpected().is_some_and(fails);
    let has_passed = |outcome: &Outcome| outcome.passed() && !outcome.unexpected().is_some_and(fails);
    control::Check {
        target: check.config().target.to_string(),
        state: if is_down { AppState::Down } else { check.state() }.into(),
        passes: if is_down { 0 } else { check.passes() },
        fails: if is_down { check.fails().max(check.config().fall) } else { check.fails() },
        last: check.last().map(|(_, outcome)| outcome.text().to_owned()),
        last_passed: check.last().map(|(_, outcome)| has_passed(outcome)),
        last_secs_ago: check.last().map(|(at, _)| now.since(at).as_secs()),
    }
}

/// Builds each handler's part of the reply to `status`. The types in `control` explain the fields.
impl View<'_> {
    pub(super) fn handler(&self, handler: &HandlerStatus<'_>, verbose: bool) -> control::Handler {
        control::Handler {
            name: handler.config.name.to_string(),
            app: handler.app.map(str::to_owned),
            mode: handler.config.mode.into(),
            // The setting `where`.
            place: handler.config.place.configured().into(),
            phase: handler.phase.into(),
            waits: self.waits_for(handler),
            runner: handler.runner.as_deref().map(str::to_owned),
            // For how long the runner has published other addresses than this node would.
            differs_for_secs: handler.config_mismatch_since.map(|since| self.now.since(since).as_secs()),
            failures_in_a_row: handler.failures_in_a_row,
            failing: handler.is_failing,
            gave_up: handler.gave_up,
            // What the handler last said that it changed, or why it fails.
            said: handler.words(),
            door: handler.door.map(Into::into),
            last_run: handler.last.map(|run| self.last_run(run, verbose)),
        }
    }

    fn last_run(&self, run: &LastRun, verbose: bool) -> control::LastRun {
        control::LastRun {
            started: self.facts.wall.unix_secs(run.started),
            started_secs_ago: self.now.since(run.started).as_secs(),
            took_ms: run.ended.map(|ended| millis(ended.since(run.started))),
            ended_secs_ago: run.ended.map(|ended| self.now.since(ended).as_secs()),
            exit: run.exit.as_ref().map(ToString::to_string),
            ok: run.ok,
            // The output is shown only with `-v`, and only for a run that has failed.
            output: (verbose && !run.ok && run.ended.is_some()).then(|| run.output.to_string()),
        }
    }
}

pub(super) fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// Builds the reply to `members`. The types in `control` explain the fields.
impl View<'_> {
    pub fn members(&self) -> control::Members {
        let members = self.facts.membership.members().map(|member| self.member(member)).collect();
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
            since: self.facts.wall.unix_secs(member.since),
            since_secs: self.now.since(member.since).as_secs(),
            incarnation: member.incarnation,
            apps: apps.collect(),
            version: member.tags().get(Name::Version).map(str::to_owned),
            udp_blocked: member.link.is_udp_blocked() && member.state.is_running(),
            has_acked: member.has_acked && member.state.is_running(),
            // The maintenances that other nodes have set for this member.
            maint: maint_elsewhere(&self.facts.membership, &member.name),
            is_self: member.name == self.facts.identity.node,
            tags: member.tags().all().map(|(name, value)| (name.into(), value.into())).collect(),
        }
    }
}

/// The rows of `status` about each server: whether it is alive, how its apps are, whether it is published, and whether
/// it could take over as the runner of the shared jobs. This file also finds the failed retests, which are one reason
/// why it could not.
impl<'a> View<'a> {
    /// The row of one of the `members`.
    pub fn server(&self, members: &[&Member], member: &Member) -> control::Server {
        let is_published = |app: &&AppDecision| {
            let (Some(set), Some(instance)) = (&app.published, app.instance(&member.name)) else {
                return false;
            };
            app.has_jobs && instance.is_in(set)
        };
        let shared = || self.facts.delivery.jobs().filter(|(config, _)| config.place.is_one());
        let obstacle = shared().find_map(|(config, job)| self.obstacle(members, member, config, &job.app));
        let is_in_reserve = obstacle.is_none()
            && shared().any(|(config, job)| is_in_reserve(members, member, config, &job.app));
        control::Server {
            node: member.name.to_string(),
            state: member.state.into(),
            apps: self.facts.decisions.iter().filter_map(|app| self.app_text(member, app)).collect(),
            published: self
                .facts
                .decisions
                .iter()
                .filter(is_published)
                .map(|app| app.name.to_string())
                .collect(),
            // `None` if there is no shared job to take over, or if the member does not say whether it could.
            takes_over: shared().next().filter(|_| !is_in_reserve).map(|_| obstacle.is_none()),
            is_in_reserve,
            // Whether all shared handlers have periodic dry runs.
            is_retested: shared().all(|(config, _)| config.retest.is_some()),
            obstacle,
            packet_loss: matches!(self.packet_loss(member), PacketLoss::Heavy { .. }),
        }
    }

    /// The state of one app on `member` in words, such as `web down: connection refused`.
    fn app_text(&self, member: &Member, app: &AppDecision) -> Option<String> {
        let status = app.status(app.instance(&member.name)?);
        // `Kept` is a failing server that stays in DNS because the site needs it. `Held` is a healthy one that has to
        // wait.
        let placement = match status.placement {
            Placement::Kept => " but kept",
            Placement::Held => " and held out",
            Placement::Published | Placement::Spare | Placement::Out => "",
        };

        let cause = match status.cause {
            VerdictCause::Forced => Some("forced".into()),
            _ if status.verdict == Verdict::Well => {
                return Some([&app.name, " ", status.verdict.words()].concat());
            }
            // The cause comes from the member's tags, which are current only while it is in contact.
            _ if status.is_heard() => self.cause(&member.name, &app.name),
            _ => None,
        };
        let cause = cause.map(|cause| format!(": {cause}")).unwrap_or_default();
        Some(format!("{} {}{placement}{cause}", app.name, status.verdict.words()))
    }

    /// Why `member` could not run this job.
    fn obstacle(&self, members: &[&Member], member: &Member, config: &Config, app: &str) -> Option<String> {
        let name = &config.name;
        if !member.state.is_running() {
            return Some(why_failed(&self.facts.decisions, &member.name).into());
        }
        if member.tags().has(Name::Retest(name)) {
            return Some(format!("its dry run of {name} fails"));
        }
        // Each node announces in a tag whether it is able to run the job.
        match Tag::of(member, &tag::key(name, Some(app))).map(|tag| tag.state) {
            None => Some(format!("it has no handler {name} for {app}")),
            Some(Availability::Paused) => Some(format!("its last runs of {name} failed")),
            Some(Availability::Unable) if is_in_reserve(members, member, config, app) => None,
            Some(Availability::Unable) => Some(format!("it may not make changes, or {name} gave up there")),
            Some(Availability::Idle | Availability::Running) => None,
        }
    }

    /// The dry runs that fail on this node or on another running one.
    pub fn failed_retests(&'a self) -> Vec<Problem<'a>> {
        let mut failed = Vec::new();
        for (handler, words) in self.facts.delivery.failed_retests() {
            failed.push(Problem::Retest { node: &self.facts.identity.node, handler, words: words.into() });
        }
        let others = self.facts.membership.members().filter(|it| it.name != self.facts.identity.node);
        for member in others.filter(|it| it.state.is_running()) {
            for (handler, words) in member.tags().each(Name::Retest) {
                failed.push(Problem::Retest { node: &member.name, handler, words: to_text(words) });
            }
        }
        failed
    }
}

/// Whether `member` stands behind the first few in line for this job, and so makes no offer to run it.
fn is_in_reserve(members: &[&Member], member: &Member, config: &Config, app: &str) -> bool {
    let key = tag::key(&config.name, Some(app));
    Tag::of(member, &key).is_some_and(|tag| line::is_in_reserve(members, &key, &member.name, tag))
}
