//! Finds the problems that `status` lists, and derives its summary line and exit code from them.

use core::net::{IpAddr, SocketAddr};
use core::time::Duration;

use crate::agent::inputs::observer::unreachable_text;
use crate::agent::logging::throttle::Kind;
use crate::agent::{Agent, OwnApp};
use crate::check::{ALWAYS_UP, AppState};
use crate::control::text::{duration, printable};
use crate::control::{self, target_text};
use crate::delivery::{AppDecision, HandlerStatus, Waiting};
use crate::membership::{JoinEntry, Member, State};
use crate::safety::Reason;
use crate::safety::addresses::has_instance;
use crate::safety::outside::Reports;
use crate::time::Instant;
use crate::view::Instance;
use crate::wire;

/// A problem's severity is also the exit code of `picored status`.
const DEGRADED: u8 = 1;
const CRITICAL: u8 = 2;
/// The most addresses that one problem lists.
const SHOWN_MAX: usize = 3;

impl Agent {
    /// Fills in the problems, the summary and the exit code.
    pub(crate) fn add_problems(
        &self,
        now: Instant,
        status: &mut control::Status,
        members: &[&Member],
        handlers: &[HandlerStatus<'_>],
    ) {
        let mismatch = self.mismatch(now, members);
        let safe_text = |text: String| if mismatch.is_some() { without_advice(&text) } else { text };
        for handler in &mut status.handlers {
            handler.waits = handler.waits.take().map(safe_text);
        }
        for app in &mut status.apps {
            app.guard = app.guard.take().map(safe_text);
        }
        let mut problems = self.problems(now, members, status.waiting.as_deref());
        for handler in handlers {
            if let Some(Waiting::FirstRun(wait)) = handler.waiting {
                let (name, app, wait) =
                    (&handler.config.name, handler.app.unwrap_or_default(), safe_text(wait.to_string()));
                problems.push((DEGRADED, format!("handler {name} for {app} does not run: {wait}")));
            }
        }
        if let Some(text) = &mismatch {
            // List the cause before its consequences.
            let worst = problems.iter().map(|&(code, _)| code).max().unwrap_or(DEGRADED);
            problems.insert(0, (worst, text.clone()));
        }
        problems.extend(problems_of_apps(&status.apps, &self.identity.node));
        problems.extend(problems_of_handlers(&status.handlers));
        summarize(status, problems);
    }

    /// Lists the problems of this node and the cluster.
    fn problems(&self, now: Instant, members: &[&Member], waiting: Option<&str>) -> Vec<(u8, String)> {
        let mut problems = Vec::new();
        problems.extend(waiting.map(|reason| (DEGRADED, format!("this node makes no changes: {reason}"))));
        for member in members.iter().filter(|member| member.state == State::Dead) {
            let age = duration(now.since(member.since));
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
            // `mismatch` reports the servers that answer but cannot be joined.
            let silent = |entry: &JoinEntry<'_>| !entry.error.is_some_and(|error| error.is_refusal);
            let failed = failed.filter(silent);
            let why =
                |entry: JoinEntry<'_>| Some(format!("{}: {}", target_text(entry.target), entry.error?.text));
            let why = first_few(failed.filter_map(why).collect(), "; ");
            let text = "some servers in \"join\" have not been reached since the start";
            problems.push((DEGRADED, if why.is_empty() { text.into() } else { format!("{text} ({why})") }));
        }
        for (own, app) in self.apps.iter().zip(&self.decisions) {
            problems.extend(
                self.faults(own, app).into_iter().map(|text| (DEGRADED, format!("{}: {text}", app.name))),
            );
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

    /// Describes the instances that are neither down nor well.
    fn faults(&self, own: &OwnApp, app: &AppDecision) -> Vec<String> {
        let reports = Reports::read(&own.app.config().name, self.membership.members());
        let text = |instance: &Instance| {
            let is_out = || app.overall.desired.as_ref().is_some_and(|set| !has_instance(set, instance));
            match instance.member {
                State::Suspect if instance.is_up() && is_out() => {
                    Some(Reason::Suspected { node: instance.node.clone() }.to_string())
                }
                member if member.is_running() && instance.untried => {
                    Some(format!("{} {}", instance.node, self.untried_text(&app.name, instance)))
                }
                _ => unreachable_text(&self.identity.node, own, &reports, instance),
            }
        };
        let flaps = app.overall.held.iter().filter(|(_, reason)| matches!(reason, Reason::Flaps { .. }));
        let mut faults: Vec<String> = app
            .instances
            .iter()
            .filter_map(text)
            .chain(flaps.map(|(_, reason)| reason.to_string()))
            .collect();
        faults.dedup();
        faults
    }

    pub(crate) fn untried_text(&self, app: &str, instance: &Instance) -> String {
        let cause = self.cause(&instance.node, app).unwrap_or("it lacks processes or memory");
        format!("cannot start its checks: {}", printable(cause))
    }

    /// Explains why this node makes no changes. Omits the advice during a mismatch, when following it would do harm.
    pub(crate) fn waiting_text(&self, now: Instant) -> Option<String> {
        let text = self.rules.may_act.as_ref().err()?.to_string();
        let members: Vec<&Member> = self.membership.members().collect();
        Some(if self.mismatch(now, &members).is_some() { without_advice(&text) } else { text })
    }

    /// Returns the `join` entries that lead to no running member.
    fn unreached(&self) -> impl Iterator<Item = JoinEntry<'_>> {
        let runs = |name: &str| self.membership.member(name).is_some_and(|member| member.state.is_running());
        self.membership.join_entries().filter(move |entry| !entry.member.is_some_and(runs))
    }

    /// Detects running servers with a different key, label or cluster name. The usual advice to forget a missing server
    /// would split a healthy cluster here.
    pub(crate) fn mismatch(&self, now: Instant, members: &[&Member]) -> Option<String> {
        if let Some(text) = self.log_throttle.recent(now, Kind::ForeignCluster) {
            return Some(format!("{text}: \"cluster\" must be the same on all servers"));
        }
        let mut missing: Vec<SocketAddr> = Vec::new();
        let mut answers = None;
        for entry in self.unreached() {
            missing.extend(entry.addrs);
            let error = entry.error.filter(|error| error.is_refusal);
            answers = answers
                .or_else(|| Some(format!("{} cannot be joined: {}", target_text(entry.target), error?.text)));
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
        let names = first_few(missing.iter().map(SocketAddr::to_string).collect(), " or ");
        Some(format!("this server and {names} do not have the same {what}: compare {key} on both"))
    }

    /// Detects a `publish` setting that was copied to other servers. They would keep its address published while its
    /// owner is down.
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

/// Sorts the problems by severity, and sets the exit code and the summary line.
fn summarize(status: &mut control::Status, mut problems: Vec<(u8, String)>) {
    problems.sort_by_key(|&(code, _)| core::cmp::Reverse(code));
    status.code = problems.first().map_or(0, |&(code, _)| code);
    status.problems = problems.into_iter().map(|(_, text)| text).collect();
    let severity = match status.code {
        0 => "OK",
        DEGRADED => "WARNING",
        _ => "CRITICAL",
    };
    let all_ok = || {
        let control::MemberCounts { known, alive, suspect, .. } = status.members;
        let apps = match status.apps.len() {
            1 => "1 app".to_owned(),
            n => format!("{n} apps"),
        };
        format!("{}: {} of {known} members alive, {apps}", status.node, alive + suspect)
    };
    let what = match status.problems.split_first() {
        None => all_ok(),
        Some((first, [])) => first.clone(),
        Some((first, rest)) => format!("{} problems, first: {first}", rest.len() + 1),
    };
    status.summary = format!("PICORED {severity} - {what}");
}

fn problems_of_apps(apps: &[control::App], node: &str) -> Vec<(u8, String)> {
    let mut problems = Vec::new();
    let down = AppState::Down;
    // An app that cannot fail must not hide that all others have.
    let own = || apps.iter().filter(|app| app.state != control::NOT_SERVED && app.summary != ALWAYS_UP);
    if own().count() > 0 && own().all(|app| app.state == down) {
        problems.push((CRITICAL, "all apps of this node are down".to_owned()));
    }
    for app in apps {
        if let Some(guard) = &app.guard {
            problems.push((DEGRADED, format!("{}: {guard}", app.name)));
        }
        let is_running = |member: &control::Word<State>| member.known().is_some_and(State::is_running);
        for instance in
            app.instances.iter().filter(|instance| instance.state == down && is_running(&instance.member))
        {
            // A check's output does not explain a forced state.
            let why = match () {
                () if instance.forced => ", forced".to_owned(),
                () if instance.node == node => format!(": {}", app.summary),
                () => String::new(),
            };
            problems.push((DEGRADED, format!("{} is down at {}{why}", app.name, instance.node)));
        }
        let maint = AppState::Maint;
        for instance in app.instances.iter().filter(|instance| is_running(&instance.member)) {
            let text = format!("{} is in maintenance at {}", app.name, instance.node);
            match &instance.withdrawn_by {
                Some(by) => problems.push((DEGRADED, format!("{text}, set on {by}"))),
                // `problem_of_override` reports local maintenance, with its end and reason.
                None if instance.state == maint && instance.node != node => problems.push((DEGRADED, text)),
                None => {}
            }
        }
    }
    problems
}

/// Skips apps that are forced down, because `problems_of_apps` reports them.
fn problem_of_override(entry: &control::Override) -> Option<(u8, String)> {
    let what = entry.app.as_deref().unwrap_or("all apps");
    let by = if entry.by.is_empty() { String::new() } else { format!(", set by {}", entry.by) };
    let left = entry
        .for_secs
        .map_or(String::new(), |secs| format!(" for another {}", duration(Duration::from_secs(secs))));
    let reason = if entry.reason.is_empty() { String::new() } else { format!(": {}", entry.reason) };
    let state = match entry.state.known()? {
        AppState::Maint => "in maintenance",
        AppState::Up => "forced up (checks ignored)",
        _ => return None,
    };
    Some((DEGRADED, format!("{what} at {}: {state}{left}{by}{reason}", entry.node)))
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
        } else if handler.failing {
            let times = handler.failures_in_a_row;
            let text = format!("handler {name} failed {times} times in a row: {exit}; it is still retried");
            problems.push((CRITICAL, text));
        } else if handler.phase == crate::delivery::Phase::Stuck {
            problems.push((DEGRADED, format!("handler {name} is stuck and cannot be killed")));
        } else if handler.failures_in_a_row > 0 {
            let times = match handler.failures_in_a_row {
                1 => "once".to_owned(),
                times => format!("{times} times in a row"),
            };
            problems.push((DEGRADED, format!("handler {name} failed {times}: {exit}")));
        }
        if let Some(secs) = handler.differs_for_secs {
            let age = duration(Duration::from_secs(secs));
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

fn first_few(mut names: Vec<String>, between: &str) -> String {
    if names.len() > SHOWN_MAX {
        names.truncate(SHOWN_MAX);
        names.push("…".into());
    }
    names.join(between)
}

/// Extracts the source address from a message about bad input.
fn source_of(text: &str) -> Option<IpAddr> {
    let (_, from) = text.rsplit_once("(from ")?;
    from.strip_suffix(')')?.parse::<SocketAddr>().ok().map(|from| from.ip().to_canonical())
}

/// Cuts off the advice, which follows the first semicolon.
pub(crate) fn without_advice(text: &str) -> String {
    text.split("; ").next().unwrap_or_default().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn app(name: &str, state: &'static str) -> control::App {
        let here = control::Instance {
            node: "fra1".into(),
            member: control::Word::other("alive"),
            state: control::Word::other(state),
            ..Default::default()
        };
        control::App {
            name: name.into(),
            state: control::Word::other(state),
            instances: vec![here],
            ..Default::default()
        }
    }

    fn summarized(apps: Vec<control::App>, handlers: Vec<control::Handler>) -> control::Status {
        let mut problems = problems_of_apps(&apps, "fra1");
        problems.extend(problems_of_handlers(&handlers));
        let mut status = control::Status { node: "fra1".into(), apps, handlers, ..Default::default() };
        summarize(&mut status, problems);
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
        assert_eq!(summarized(vec![app("web", "up")], vec![handler(0, false)]).code, 0);
        assert_eq!(summarized(vec![app("web", "up"), app("db", "down")], vec![]).code, 1);
        assert_eq!(summarized(vec![app("web", "down"), app("db", "down")], vec![]).code, 2);
        assert_eq!(summarized(vec![app("web", "up")], vec![handler(1, false)]).code, 1);
        assert_eq!(summarized(vec![app("web", "up")], vec![handler(3, true)]).code, 2);
        assert_eq!(summarized(vec![app("web", "up")], vec![handler(3, false)]).code, 1);
        let failing = control::Handler { failing: true, ..handler(3, false) };
        assert_eq!(summarized(vec![app("web", "up")], vec![failing]).code, 2);
        let stuck = control::Handler { phase: control::Word::other("stuck"), ..handler(0, false) };
        assert_eq!(summarized(vec![app("web", "up")], vec![stuck]).code, 1);
        assert_eq!(summarized(vec![], vec![]).code, 0);
        let nightly = control::App { summary: ALWAYS_UP.into(), ..app("nightly", "up") };
        assert_eq!(summarized(vec![app("web", "down"), nightly], vec![]).code, 2);
    }

    #[test]
    fn a_forced_state_is_not_blamed_on_a_check() {
        let mut web = app("web", "down");
        (web.forced, web.summary, web.instances[0].forced) = (true, "passed".into(), true);
        let problems = problems_of_apps(&[web, app("db", "up")], "fra1");
        assert_eq!(problems, [(DEGRADED, "web is down at fra1, forced".to_owned())]);
    }

    #[test]
    fn the_summary_names_the_worst_problem() {
        let status = summarized(vec![app("web", "down")], vec![]);
        assert_eq!(status.summary, "PICORED CRITICAL - 2 problems, first: all apps of this node are down");
        assert_eq!(summarized(vec![], vec![]).summary, "PICORED OK - fra1: 0 of 0 members alive, 0 apps");
    }
}
