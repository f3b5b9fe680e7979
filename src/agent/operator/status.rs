//! What `status` and `members` show.

use core::net::{IpAddr, SocketAddr};
use core::time::Duration;
use std::collections::BTreeMap;

use crate::agent::log_throttle::Kind;
use crate::agent::tags::VERSION;
use crate::agent::{Agent, OwnApp};
use crate::check::attempt::Outcome;
use crate::check::{AppState, CheckStatus};
use crate::control::{self, target_text};
use crate::delivery::{AppDecision, HandlerStatus, LastRun, Waiting};
use crate::membership::{IS_THERE, JoinEntry, Member, State};
use crate::time::Instant;
use crate::view::{self, Instance};
use crate::wire::{self, serf};

/// How bad something is: the exit code of `picored status`.
const DEGRADED: u8 = 1;
const CRITICAL: u8 = 2;
/// Addresses that one problem names.
const SHOWN_MAX: usize = 3;

impl Agent {
    pub(crate) fn members(&self, now: Instant) -> control::Members {
        let members = self.membership.members().map(|member| self.member(now, member)).collect();
        control::Members { members }
    }

    fn member(&self, now: Instant, member: &Member) -> control::Member {
        let apps = serf::tags(&member.meta).filter_map(|(name, value)| {
            let (state, forced) = view::parse_state(value)?;
            let name = name.strip_prefix("a.")?.to_owned();
            Some(control::MemberApp { name, state: state.as_str().into(), forced })
        });
        control::Member {
            name: member.name.to_string(),
            address: member.addr.to_string(),
            state: member.state.as_str().into(),
            since: self.wall.unix_secs(member.since),
            since_secs: now.since(member.since).as_secs(),
            incarnation: member.incarnation,
            apps: apps.collect(),
            version: serf::tag(&member.meta, "v").map(str::to_owned),
            udp_blocked: member.udp_blocked && member.state.is_running(),
            maint: self.maint_elsewhere(&member.name),
            is_self: member.name == self.identity.node,
            tags: serf::tags(&member.meta).map(|(name, value)| (name.into(), value.into())).collect(),
        }
    }

    pub(crate) fn status(&mut self, now: Instant, verbose: bool) -> control::Status {
        let recent_late = self.lateness.recent_max(now);
        let members: Vec<&Member> = self.membership.members().collect();
        let mismatch = self.mismatch(now, &members);
        let careful = |text: String| if mismatch.is_some() { without_advice(&text) } else { text };
        let world = self.world(now, &members);
        let handlers = self.delivery.status(&world);
        let apps = self.apps.iter().zip(&self.decisions);
        let mut status = control::Status {
            node: self.identity.node.to_string(),
            cluster: self.identity.cluster.to_string(),
            version: VERSION.into(),
            address: self.identity.advertise.to_string(),
            uptime_secs: now.since(self.started).as_secs(),
            phase: self.shutdown.as_str().into(),
            waiting: self.waiting_text(now),
            quorum: self.rules.quorum(),
            witness: self.rules.witnesses().counted().map(Into::into),
            overrides: self.overrides_shown(now),
            state_problem: self.state_problem(),
            members: count(&members),
            apps: apps.map(|(own, decision)| self.app(now, own, decision, verbose)).collect(),
            handlers: handlers.iter().map(|handler| self.handler(now, handler, verbose)).collect(),
            rss_kib: self.operator.rss_kib,
            descriptors: self.operator.descriptors,
            loop_late: control::Late {
                recent_max_ms: millis(recent_late),
                max_ms: millis(self.lateness.max()),
                count: self.lateness.count(),
            },
            health_score: self.membership.health_score(),
            incarnation: self.membership.member(&self.identity.node).map_or(0, |own| own.incarnation),
            counters: verbose.then(|| self.counters()),
            ..control::Status::default()
        };
        for handler in &mut status.handlers {
            handler.waits = handler.waits.take().map(careful);
        }
        for app in &mut status.apps {
            app.guard = app.guard.take().map(careful);
        }
        let mut problems = self.problems(now, &members, status.waiting.as_deref());
        for handler in &handlers {
            if let Some(Waiting::FirstRun(unseen)) = handler.waiting {
                let (name, app, unseen) =
                    (&handler.config.name, handler.app.unwrap_or_default(), careful(unseen.to_string()));
                problems.push((DEGRADED, format!("handler {name} for {app} does not run: {unseen}")));
            }
        }
        if let Some(text) = &mismatch {
            // Before what comes of it.
            let worst = problems.iter().map(|&(code, _)| code).max().unwrap_or(DEGRADED);
            problems.insert(0, (worst, text.clone()));
        }
        problems.extend(problems_of_apps(&status.apps, &self.identity.node));
        problems.extend(problems_of_handlers(&status.handlers));
        judge(&mut status, problems);
        status
    }

    fn app(&self, now: Instant, own: &OwnApp, decision: &AppDecision, verbose: bool) -> control::App {
        let has_instance = own.app.has_instance();
        let verdict = &decision.overall;
        let publish = verdict.desired.as_ref();
        let instances = decision.instances.iter().map(|instance| control::Instance {
            node: instance.node.to_string(),
            member: instance.member.as_str().into(),
            state: instance.app.as_str().into(),
            forced: instance.forced,
            withdrawn_by: instance.withdrawn_by.as_deref().map(str::to_owned),
            addrs: instance.addrs.iter().map(ToString::to_string).collect(),
            published: publish
                .is_some_and(|publish| publish.iter().any(|address| address.node == instance.node)),
        });
        let checks = own.app.checks().filter(|_| verbose);
        control::App {
            name: decision.name.to_string(),
            state: if has_instance { own.app.state().as_str().into() } else { "none".into() },
            forced: own.app.is_forced(),
            forced_for_secs: own.app.forced_until().map(|until| until.since(now).as_secs()),
            since: self.wall.unix_secs(own.app.since()),
            since_secs: now.since(own.app.since()).as_secs(),
            summary: if has_instance { own.app.summary(now) } else { "no checks here".into() },
            publish: publish.map(|publish| publish.iter().map(|address| address.addr.to_string()).collect()),
            guard: verdict.guard.as_ref().map(ToString::to_string),
            instances: instances.collect(),
            checks: checks.map(|check| check_status(now, &check)).collect(),
        }
    }

    fn handler(&self, now: Instant, handler: &HandlerStatus<'_>, verbose: bool) -> control::Handler {
        control::Handler {
            name: handler.config.name.to_string(),
            app: handler.app.map(str::to_owned),
            mode: handler.config.mode.as_str().into(),
            place: handler.config.place.as_str().into(),
            phase: handler.phase.into(),
            waits: self.waits_for(handler),
            runner: handler.runner.as_deref().map(str::to_owned),
            differs_for_secs: handler.differs_since.map(|since| now.since(since).as_secs()),
            failures_in_a_row: handler.failures_in_a_row,
            gave_up: handler.gave_up,
            last_run: handler.last.as_ref().map(|run| self.last_run(now, run, verbose)),
        }
    }

    fn last_run(&self, now: Instant, run: &LastRun, verbose: bool) -> control::LastRun {
        control::LastRun {
            started: self.wall.unix_secs(run.started),
            started_secs_ago: now.since(run.started).as_secs(),
            took_ms: run.ended.map(|ended| millis(ended.since(run.started))),
            ended_secs_ago: run.ended.map(|ended| now.since(ended).as_secs()),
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
            bad: kinds.map(|(kind, &count)| ((*kind).to_owned(), count)).collect::<BTreeMap<_, _>>(),
            not_allowed: counters.not_allowed,
            refused: counters.refused,
        }
    }

    /// What is not well with the node and the cluster.
    fn problems(&self, now: Instant, members: &[&Member], waiting: Option<&str>) -> Vec<(u8, String)> {
        let mut problems = Vec::new();
        problems.extend(waiting.map(|reason| (DEGRADED, format!("this node makes no changes: {reason}"))));
        for member in members.iter().filter(|member| member.state == State::Dead) {
            let age = crate::control::text::duration(now.since(member.since));
            problems.push((DEGRADED, format!("{} failed {age} ago", member.name)));
        }
        for member in members.iter().filter(|member| member.udp_blocked && member.state.is_running()) {
            let (name, port) = (&member.name, member.addr.port());
            problems.push((
                DEGRADED,
                format!("UDP port {port} to or from {name} is blocked (see `picored ping`)"),
            ));
        }
        if self.rules.is_past_settle() && !self.membership.is_joined() {
            let failed = self.unreached();
            // Who answers is told of first of all.
            let silent =
                |entry: &JoinEntry<'_>| !entry.error.is_some_and(|error| error.starts_with(IS_THERE));
            let failed = failed.filter(silent);
            let why = |entry: JoinEntry<'_>| Some(format!("{}: {}", target_text(entry.target), entry.error?));
            let why = some(failed.filter_map(why).collect(), "; ");
            let text = "some servers in \"join\" have not been reached since the start";
            problems.push((DEGRADED, if why.is_empty() { text.into() } else { format!("{text} ({why})") }));
        }
        problems.extend(self.rules.witnesses().problem().map(|text| (DEGRADED, text)));
        problems.extend(self.published_by_others().map(|text| (DEGRADED, text)));
        problems.extend(self.state_problem().map(|text| (DEGRADED, text)));
        problems.extend(self.keys_problem().map(|text| (DEGRADED, text)));
        if let Some(quorum) = self.rules.quorum().filter(|quorum| !quorum.has) {
            let control::Quorum { alive, electorate, .. } = quorum;
            problems.push((CRITICAL, format!("no quorum: {alive} of {electorate} alive")));
        }
        problems.extend(self.overrides_shown(now).iter().filter_map(problem_of_override));
        problems.extend(self.operator.tags_problem.clone().map(|text| (DEGRADED, text)));
        problems.extend(self.log_problem().map(|text| (DEGRADED, text)));
        problems
            .extend(self.log_throttle.recent(now, Kind::Conflict).map(|text| (DEGRADED, text.to_owned())));
        problems
    }

    /// Why this node does not act, and what to do about it, unless that would harm.
    pub(crate) fn waiting_text(&self, now: Instant) -> Option<String> {
        let text = self.rules.may_act.as_ref().err()?.to_string();
        let members: Vec<&Member> = self.membership.members().collect();
        Some(if self.mismatch(now, &members).is_some() { without_advice(&text) } else { text })
    }

    /// Entries of "join" where nobody is known to run.
    fn unreached(&self) -> impl Iterator<Item = JoinEntry<'_>> {
        let runs = |name: &str| self.membership.member(name).is_some_and(|member| member.state.is_running());
        self.membership.join_entries().filter(move |entry| !entry.member.is_some_and(runs))
    }

    /// Servers that are there, and that this one cannot understand: another key, label or cluster. To forget them, as is right
    /// for those that are gone, would part healthy servers.
    pub(crate) fn mismatch(&self, now: Instant, members: &[&Member]) -> Option<String> {
        if let Some(text) = self.log_throttle.recent(now, Kind::ForeignCluster) {
            return Some(format!("{text}: \"cluster\" must be the same on all servers"));
        }
        let mut missing: Vec<SocketAddr> = Vec::new();
        let mut answers = None;
        for entry in self.unreached() {
            missing.extend(entry.addrs);
            let error = entry.error.filter(|error| error.starts_with(IS_THERE));
            answers = answers
                .or_else(|| Some(format!("{} cannot be joined: {}", target_text(entry.target), error?)));
        }
        let silent = members.iter().filter(|member| matches!(member.state, State::Dead | State::Suspect));
        missing.extend(silent.map(|member| member.addr));
        missing.sort_unstable();
        missing.dedup();
        let is_missing = |from: IpAddr| missing.iter().any(|addr| addr.ip().to_canonical() == from);
        let heard = |error: wire::Error| {
            let text = self.log_throttle.recent(now, Kind::Bad(error.kind()))?;
            source_of(text).is_some_and(is_missing).then_some(())
        };
        let (what, key) = match () {
            () if missing.is_empty() => return None,
            () if heard(wire::Error::NotAuthentic).is_some() => ("gossip key", "\"keys\" or \"keys_file\""),
            () if heard(wire::Error::WrongLabel).is_some() => ("label", "\"label\""),
            () => {
                return Some(format!(
                    "{}: compare \"label\", \"keys\", \"cluster\" and \"allow\" on both",
                    answers?
                ));
            }
        };
        let names = some(missing.iter().map(SocketAddr::to_string).collect(), " or ");
        Some(format!("this server and {names} do not have the same {what}: compare {key} on both"))
    }
}

/// The first few of them.
fn some(mut names: Vec<String>, between: &str) -> String {
    if names.len() > SHOWN_MAX {
        names.truncate(SHOWN_MAX);
        names.push("…".into());
    }
    names.join(between)
}

/// What noise says of where it came from.
fn source_of(text: &str) -> Option<IpAddr> {
    let (_, from) = text.rsplit_once("(from ")?;
    from.strip_suffix(')')?.parse::<SocketAddr>().ok().map(|from| from.ip().to_canonical())
}

/// What is so, without what to do about it, which stands behind a semicolon.
pub(crate) fn without_advice(text: &str) -> String {
    text.split("; ").next().unwrap_or_default().into()
}

impl Agent {
    /// One file for all servers with `publish` in it: then all publish the address of one, and nobody notices when that one
    /// is down.
    fn published_by_others(&self) -> Option<String> {
        let gossip = |i: &Instance| {
            let member = self.membership.member(&i.node).filter(|member| member.state.is_running())?;
            Some(member.addr.ip().to_canonical())
        };
        self.decisions.iter().find_map(|app| {
            let own = |i| gossip(i).filter(|ip| i.addrs.contains(ip));
            let mut owners: Vec<(IpAddr, &str)> =
                app.instances.iter().filter_map(|i| Some((own(i)?, &*i.node))).collect();
            owners.sort_unstable();
            app.instances.iter().find_map(|i| {
                let its = gossip(i)?;
                let owner_of = |addr: &IpAddr| {
                    owners.get(owners.partition_point(|(ip, _)| ip < addr)).filter(|(ip, _)| ip == addr)
                };
                let (addr, owner) = i.addrs.iter().filter(|addr| **addr != its).find_map(owner_of)?;
                let node = &i.node;
                Some(format!(
                    "{node} publishes {addr}, which belongs to {owner}: \"publish\" must list only a \
                     server's own addresses"
                ))
            })
        })
    }
}

/// Sorts the problems and says the verdict in one line.
fn judge(status: &mut control::Status, mut problems: Vec<(u8, String)>) {
    problems.sort_by_key(|&(code, _)| core::cmp::Reverse(code));
    status.code = problems.first().map_or(0, |&(code, _)| code);
    status.problems = problems.into_iter().map(|(_, text)| text).collect();
    let word = match status.code {
        0 => "OK",
        DEGRADED => "WARNING",
        _ => "CRITICAL",
    };
    let well = || {
        let control::MemberCounts { known, alive, suspect, .. } = status.members;
        let apps = match status.apps.len() {
            1 => "1 app".to_owned(),
            n => format!("{n} apps"),
        };
        format!("{}: {} of {known} members alive, {apps}", status.node, alive + suspect)
    };
    let what = match status.problems.split_first() {
        None => well(),
        Some((first, [])) => first.clone(),
        Some((first, rest)) => format!("{} problems, first: {first}", rest.len() + 1),
    };
    status.summary = format!("PICORED {word} - {what}");
}

fn problems_of_apps(apps: &[control::App], node: &str) -> Vec<(u8, String)> {
    let mut problems = Vec::new();
    let down = AppState::Down.as_str();
    let own = || apps.iter().filter(|app| app.state != "none");
    if own().count() > 0 && own().all(|app| app.state == down) {
        problems.push((CRITICAL, "all apps of this node are down".to_owned()));
    }
    for app in apps {
        if let Some(guard) = &app.guard {
            problems.push((DEGRADED, format!("{}: {guard}", app.name)));
        }
        let is_running = |member: &str| member != State::Dead.as_str() && member != State::Left.as_str();
        for there in app.instances.iter().filter(|there| there.state == down && is_running(&there.member)) {
            // A check says nothing about what a person said.
            let why = match () {
                () if there.forced => ", forced".to_owned(),
                () if there.node == node => format!(": {}", app.summary),
                () => String::new(),
            };
            problems.push((DEGRADED, format!("{} is down at {}{why}", app.name, there.node)));
        }
        let maint = AppState::Maint.as_str();
        for there in app.instances.iter().filter(|there| is_running(&there.member)) {
            let text = format!("{} is in maintenance at {}", app.name, there.node);
            match &there.withdrawn_by {
                Some(by) => problems.push((DEGRADED, format!("{text}, set on {by}"))),
                // Own maintenance is told with its end and its reason.
                None if there.state == maint && there.node != node => problems.push((DEGRADED, text)),
                None => {}
            }
        }
    }
    problems
}

/// That an app is forced down is told where apps are told that are down.
fn problem_of_override(said: &control::Override) -> Option<(u8, String)> {
    let what = said.app.as_deref().unwrap_or("all apps");
    let by = if said.by.is_empty() { String::new() } else { format!(", set by {}", said.by) };
    let left = said.for_secs.map_or(String::new(), |secs| {
        format!(" for another {}", crate::control::text::duration(Duration::from_secs(secs)))
    });
    let reason = if said.reason.is_empty() { String::new() } else { format!(": {}", said.reason) };
    let state = match said.state.as_str() {
        "maint" => "in maintenance",
        "up" => "forced up (checks ignored)",
        _ => return None,
    };
    Some((DEGRADED, format!("{what} at {}: {state}{left}{by}{reason}", said.node)))
}

fn problems_of_handlers(handlers: &[control::Handler]) -> Vec<(u8, String)> {
    let mut problems = Vec::new();
    for handler in handlers {
        let exit = handler.last_run.as_ref().and_then(|run| run.exit.as_deref()).unwrap_or("no exit");
        let name = match &handler.app {
            Some(app) => format!("{} for {app}", handler.name),
            None => handler.name.clone(),
        };
        if handler.gave_up {
            problems.push((
                CRITICAL,
                format!(
                    "handler {name} gave up here: {exit}; fix the cause (`picored status -v`), then run \
                 `picored reload`"
                ),
            ));
        } else if handler.phase == "stuck" {
            problems.push((DEGRADED, format!("handler {name} is stuck and cannot be killed")));
        } else if handler.failures_in_a_row > 0 {
            let times = match handler.failures_in_a_row {
                1 => "once".to_owned(),
                times => format!("{times} times in a row"),
            };
            problems.push((DEGRADED, format!("handler {name} failed {times}: {exit}")));
        }
        if let Some(secs) = handler.differs_for_secs {
            let age = crate::control::text::duration(Duration::from_secs(secs));
            let runner = handler.runner.as_deref().unwrap_or("the runner");
            problems.push((
                DEGRADED,
                format!(
                    "handler {name}: for {age}, {runner} has published different addresses than this node \
                     would; compare the configuration and `picored why` on both"
                ),
            ));
        }
    }
    problems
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

fn check_status(now: Instant, check: &CheckStatus<'_>) -> control::Check {
    control::Check {
        target: check.target.to_string(),
        state: check.state.as_str().into(),
        passes: check.passes,
        fails: check.fails,
        last: check.last.map(|outcome| outcome.text().to_owned()),
        last_passed: check.last.map(Outcome::passed),
        last_secs_ago: check.last_at.map(|at| now.since(at).as_secs()),
    }
}

fn millis(d: Duration) -> u64 {
    u64::try_from(d.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn app(name: &str, state: &str) -> control::App {
        let here = control::Instance {
            node: "fra1".into(),
            member: "alive".into(),
            state: state.into(),
            ..Default::default()
        };
        control::App { name: name.into(), state: state.into(), instances: vec![here], ..Default::default() }
    }

    fn judged(apps: Vec<control::App>, handlers: Vec<control::Handler>) -> control::Status {
        let mut problems = problems_of_apps(&apps, "fra1");
        problems.extend(problems_of_handlers(&handlers));
        let mut status = control::Status { node: "fra1".into(), apps, handlers, ..Default::default() };
        judge(&mut status, problems);
        status
    }

    #[test]
    fn the_codes_are_those_of_a_nagios_plugin() {
        let handler = |failures_in_a_row, gave_up| control::Handler {
            name: "dns".into(),
            failures_in_a_row,
            gave_up,
            ..Default::default()
        };
        assert_eq!(judged(vec![app("web", "up")], vec![handler(0, false)]).code, 0);
        assert_eq!(judged(vec![app("web", "up"), app("db", "down")], vec![]).code, 1);
        assert_eq!(judged(vec![app("web", "down"), app("db", "down")], vec![]).code, 2);
        assert_eq!(judged(vec![app("web", "up")], vec![handler(1, false)]).code, 1);
        assert_eq!(judged(vec![app("web", "up")], vec![handler(3, true)]).code, 2);
        let stuck = control::Handler { phase: "stuck".into(), ..handler(0, false) };
        assert_eq!(judged(vec![app("web", "up")], vec![stuck]).code, 1);
        assert_eq!(judged(vec![], vec![]).code, 0);
    }

    #[test]
    fn what_a_person_forced_is_not_blamed_on_a_check() {
        let mut web = app("web", "down");
        (web.forced, web.summary, web.instances[0].forced) = (true, "passed".into(), true);
        let problems = problems_of_apps(&[web, app("db", "up")], "fra1");
        assert_eq!(problems, [(DEGRADED, "web is down at fra1, forced".to_owned())]);
    }

    #[test]
    fn the_summary_names_the_worst_problem() {
        let status = judged(vec![app("web", "down")], vec![]);
        assert_eq!(status.summary, "PICORED CRITICAL - 2 problems, first: all apps of this node are down");
        assert_eq!(judged(vec![], vec![]).summary, "PICORED OK - fra1: 0 of 0 members alive, 0 apps");
    }
}
