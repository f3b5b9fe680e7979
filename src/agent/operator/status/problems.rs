//! Finds the problems that `status` lists, and derives its summary line and exit code from them.
//!
//! Each `of_…` function adds the problems of one subject. Their order matters: among the most severe problems, the first
//! becomes the summary line. So causes come before their consequences, and what visitors notice comes first of all. A
//! *mismatch* means that running servers have another gossip key, label or cluster name, and so only seem to be missing.

use core::cmp::Reverse;
use core::net::IpAddr;
use core::time::Duration;

use super::problem::{HandlerFault, Problem, Severity};
use super::view::{View, hold, refuses, unreached};
use crate::agent::OwnApp;
use crate::agent::inputs::observer::unreachable_text;
use crate::agent::inputs::setup;
use crate::agent::logging::throttle::Kind;
use crate::agent::outputs::fingerprint;
use crate::check::AppState;
use crate::control;
use crate::delivery::inputs::server_status::{Contact, VerdictCause};
use crate::delivery::{AppDecision, Door, Phase, Waiting};
use crate::membership::{Knowledge, Member, PacketLoss, State};
use crate::safety::Reason;
use crate::safety::copies::{CopyState, release_of};
use crate::safety::outside::Reports;
use crate::safety::ranking::position::Stage;
use crate::safety::ranking::site::SiteState;
use crate::safety::ranking::{Instance, Untried};
use crate::tags::{Name, to_text};
use crate::text::alike;
use crate::view;

impl<'a> View<'a> {
    /// Fills in the problems, the summary and the exit code.
    pub fn add_problems(&self, status: &mut control::Status) {
        let mut problems = Vec::new();
        self.of_name_servers(&mut problems);
        self.of_cluster(&mut problems);
        self.of_node(&status.overrides, &mut problems);
        for handler in &self.handlers {
            if let (Some(Waiting::FirstRun(wait)), Some(app)) = (handler.waiting, handler.app) {
                problems.push(Problem::FirstRun { handler: &handler.config.name, app, wait });
            }
        }
        self.of_first_server(&mut problems);
        if let Some(mismatch) = &self.mismatch {
            // List the cause before its consequences.
            let worst = problems.iter().map(Problem::severity).max().unwrap_or(Severity::Degraded);
            problems.insert(0, Problem::Mismatch(mismatch, worst));
        }
        let can_fail = status.apps.iter().zip(&self.apps).filter(|(_, own)| !own.app.config().always_up);
        problems.extend(all_down(&mut can_fail.map(|(app, _)| app)));
        for (app, decision) in status.apps.iter().zip(&self.decisions) {
            let guard = decision.overall.guard.clone();
            problems.extend(guard.map(|reason| Problem::Safety { app: &app.name, reason }));
            of_instances(app, &self.identity.node, &mut problems);
        }
        for handler in &status.handlers {
            of_handler(handler, &mut problems);
        }
        self.doors_and_certificates(&mut problems);
        problems.append(&mut self.failed_retests());
        problems
            .extend(fingerprint::differences(self.membership.members()).into_iter().map(Problem::Differs));
        let setups =
            setup::SetupDifference::among_running(self.membership.members(), &self.rules.config.retired);
        problems.extend(setups.map(|difference| Problem::Logged(difference.to_string())));
        self.unknown_names(&mut problems);
        self.of_unmanaged_records(&mut problems);
        self.of_sites(&mut problems);
        if problems.is_empty() {
            self.of_hand_over(&mut problems);
        }
        let worded = problems.iter().map(|problem| (problem.severity(), self.explain(problem))).collect();
        summarize(status, worded);
    }

    /// If this is the first server of a new cluster, replaces the problems that follow from being alone with one that
    /// says so.
    fn of_first_server(&self, problems: &mut Vec<Problem<'a>>) {
        let is_alone = self.membership.members().len() == 1 && self.mismatch.is_none();
        let (Some(awaited), Some(quorum)) = (self.rules.awaited(), self.rules.quorum()) else { return };
        if !is_alone || quorum.has {
            return;
        }

        problems.retain(|problem| match problem {
            Problem::MayNotAct(reason) => !reason.is_quorum() && **reason != Reason::Settling,
            _ => !matches!(
                problem,
                Problem::NoQuorum { .. } | Problem::NotJoined(_) | Problem::FirstRun { .. }
            ),
        });
        let port = self.identity.advertise.port();
        problems.insert(0, Problem::Alone { electorate: quorum.electorate, awaited, port });
    }

    /// Puts the problems that visitors notice first. A degraded site is listed only if nothing else is, because the
    /// problem of its server usually says more.
    fn of_sites(&'a self, problems: &mut Vec<Problem<'a>>) {
        for app in self.decisions.iter().rev() {
            if let Some(standby) = app.stand_in() {
                problems.insert(0, Problem::StandIn { app: &app.name, standby });
            }
        }
        for (state, lacks_text) in
            [(SiteState::Overloaded, false), (SiteState::Down, true), (SiteState::Down, false)]
        {
            if let Some(problem) = self.sites_in(state, lacks_text) {
                problems.insert(0, problem);
            }
        }
        if problems.is_empty() {
            problems.extend(self.sites_in(SiteState::Degraded, false));
        }
    }

    /// Adds the apps whose hand-over has failed its test. It is called only if there is no other problem, which might
    /// be the cause and would say more.
    fn of_hand_over(&'a self, problems: &mut Vec<Problem<'a>>) {
        let faulty = self.apps.iter().filter(|own| own.hand_over.has_fault());
        let apps = Vec::from_iter(faulty.map(|own| own.name().to_string()));
        if !apps.is_empty() {
            problems.push(Problem::HandOver { apps });
        }
    }

    fn sites_in(&self, state: SiteState, lacks_text: bool) -> Option<Problem<'a>> {
        let apps = self.decisions.iter().filter(|app| app.site == state && app.lacks_text() == lacks_text);
        let apps: Vec<String> = apps.map(|app| app.name.to_string()).collect();
        if apps.is_empty() { None } else { Some(Problem::Sites { state, lacks_text, apps }) }
    }

    /// Adds the handlers whose runs the name servers contradict. Each is listed once, even if several nodes have found
    /// that.
    fn of_name_servers(&'a self, problems: &mut Vec<Problem<'a>>) {
        let mut listed = Vec::new();
        for member in self.membership.members().filter(|member| member.state.is_running()) {
            for (handler, fault) in member.tags().each(Name::DnsDiffers) {
                if !listed.contains(&handler) {
                    listed.push(handler);
                    problems.push(Problem::DnsDiffers { handler, fault: to_text(fault) });
                }
            }
        }
    }

    /// Adds the unmanaged DNS records. They are listed once for each handler, even if several nodes have found them.
    fn of_unmanaged_records(&'a self, problems: &mut Vec<Problem<'a>>) {
        let mut listed = Vec::new();
        for member in self.membership.members().filter(|member| member.state.is_running()) {
            for (handler, records) in member.tags().each(Name::Unmanaged) {
                if !listed.contains(&handler) {
                    listed.push(handler);
                    problems.push(Problem::Logged(to_text(records)));
                }
            }
        }
    }

    fn of_network(&self, member: &'a Member, problems: &mut Vec<Problem<'a>>) {
        let (node, port) = (&*member.name, member.addr.port());
        // This node has the whole error as a problem of its own.
        let is_running_peer = member.state.is_running() && member.name != self.identity.node;
        if is_running_peer && member.tags().has(Name::Disk) {
            problems.push(Problem::Disk { node });
        }
        if let PacketLoss::Heavy { only_peer } = self.packet_loss(member) {
            problems.push(Problem::PacketLoss { node, only_peer });
        }
        if member.link.is_udp_blocked() {
            problems.push(Problem::UdpBlocked { node, port });
        }
        if member.heard && member.knowledge() == Knowledge::Partial {
            problems.push(Problem::StatesUnknown { node, port });
        }
    }

    fn of_copies(&self, member: &'a Member, problems: &mut Vec<Problem<'a>>) {
        for (app, state) in member.tags().each(Name::Copy) {
            let state = CopyState::parse(state).unwrap_or_default();
            if let Some(alarm) = state.alarm() {
                let advice = self.advice_for_copy(state, release_of(member));
                problems.push(Problem::Copy { app, node: &member.name, alarm, advice });
            }
        }
    }

    fn of_cluster(&'a self, problems: &mut Vec<Problem<'a>>) {
        problems.extend(self.rules.may_act.as_ref().err().map(Problem::MayNotAct));
        for member in self.membership.members().filter(|member| member.state == State::Dead) {
            problems.push(Problem::Failed {
                node: &member.name,
                age: self.now.since(member.since),
                new_address: view::new_address(member),
            });
        }
        for member in self.membership.members().filter(|member| member.state.is_running()) {
            self.of_network(member, problems);
            self.of_copies(member, problems);
            if member.tags().has(Name::Newcomer) {
                problems.push(Problem::Newcomer { node: &member.name });
            }
            if let Some(cause) = member.tags().get(Name::Renewal) {
                problems.push(Problem::Renewal { node: &member.name, cause: to_text(cause) });
            }
            for (app, cause) in member.tags().each(Name::CopyFailure) {
                problems.push(Problem::CopyFailure { app, node: &member.name, cause: to_text(cause) });
            }
        }
        if self.rules.is_past_settle() && !self.membership.is_joined() {
            // The mismatch reports the servers that answer but cannot be joined.
            problems
                .push(Problem::NotJoined(unreached(&self.membership).filter(|it| !refuses(it)).collect()));
        }
        for (own, app) in self.apps.iter().zip(&self.decisions) {
            self.of_roles(own, app, problems);
            self.faults(own, app, problems);
        }
    }

    fn of_roles(&'a self, own: &'a OwnApp, decision: &'a AppDecision, problems: &mut Vec<Problem<'a>>) {
        let (app, vacancy) = (&*decision.name, decision.vacancy());
        for server in decision.instances.iter().filter(|server| server.member.is_running()) {
            let (node, stage) = (&*server.node, server.stage);
            // A vacancy means that the app has no primary, which is listed below and says enough about a server that lacks
            // the data. A barred server is one that its role keeps out of DNS.
            let is_explained = vacancy.is_some() && stage.lacks_data();

            if self.membership.member(node).is_some_and(|member| member.tags().has(Name::Writable(app))) {
                problems.push(Problem::Writable { app, node });
            } else if (server.is_barred() && !is_explained) || matches!(stage, Stage::Unheard | Stage::Trial)
            {
                problems.push(Problem::Stage { app, node, stage });
            }
        }

        problems.extend(vacancy.map(|vacancy| Problem::Vacancy { app, vacancy }));
        if let Some((named, primary)) = own.policy.named_primary().zip(decision.primary.as_deref())
            && named != primary
        {
            problems.push(Problem::OtherPrimary { app, named, primary });
        }
    }

    fn of_node(&'a self, overrides: &'a [control::Override], problems: &mut Vec<Problem<'a>>) {
        problems.extend(self.rules.witnesses().problem().map(|it| Problem::Logged(it.to_string())));
        problems.extend(self.published_by_others());
        problems.extend(self.identity.addresses.lost().map(Problem::LostAddress));
        problems.extend(self.store.problem().map(Problem::Logged));
        problems.extend(self.key_source.problem(self.membership.keys()).map(Problem::Logged));
        if let Some(control::Quorum { has: false, alive, electorate }) = self.rules.quorum() {
            problems.push(Problem::NoQuorum { alive, electorate, awaited: self.rules.awaited() });
        }
        // `of_instances` reports the apps that are forced down.
        problems
            .extend(overrides.iter().filter(|entry| entry.state != AppState::Down).map(Problem::Override));
        problems.extend(self.operator.tags_problem.clone().map(Problem::Logged));
        problems.extend(self.history.problem.clone().map(Problem::Logged));
        problems.extend(self.store.log_problem().map(Problem::Logged));
        problems
            .extend(self.log_throttle.recent(self.now, Kind::Conflict).map(|it| Problem::Logged(it.into())));
    }

    /// Adds the servers that refuse visitors, the failing DNS names, and the certificates that expire soon. Servers
    /// that share a certificate are listed as one problem.
    fn doors_and_certificates(&'a self, problems: &mut Vec<Problem<'a>>) {
        let mut certificates = Vec::new();
        for member in self.membership.members().filter(|member| member.state.is_running()) {
            if let Some(handler) = member.tags().get(Name::Door)
                && member.name != self.identity.node
            {
                problems.push(Problem::DoorClosed { node: Some(&member.name), handler });
            }
            for (app, why) in member.tags().each(Name::FailingName) {
                problems.push(Problem::FailingName { app, node: &member.name, why: to_text(why) });
            }
            for (app, until) in member.tags().each(Name::Certificate) {
                alike::add(&mut certificates, &[app, " ", until].concat(), &member.name, app);
            }
        }
        for alike::Group { key, text: app, names: nodes } in certificates {
            // The key is `APP UNTIL`, as built above.
            let until: u64 = key[app.len() + 1..].parse().unwrap_or_default();
            let left = Duration::from_secs(until.saturating_sub(self.wall.unix_secs(self.now)));
            problems.push(Problem::Certificate { app, nodes, left });
        }
    }

    /// Adds the names in `members` and `prefer` that no member has. It waits until all `join` entries are reached,
    /// because until then a missing server is already reported.
    fn unknown_names(&'a self, problems: &mut Vec<Problem<'a>>) {
        if !self.rules.is_past_settle() || !self.membership.is_joined() {
            return;
        }

        let mut names: Vec<(String, &str)> =
            self.rules.expected.iter().map(|it| ("members".into(), &**it)).collect();
        for own in &self.apps {
            let prefer = own.policy.backup.iter().flat_map(|backup| &backup.prefer);
            names.extend(prefer.map(|name| (format!("apps.{}.prefer", own.app.config().name), &**name)));
        }
        let is_known =
            |name| self.membership.member(name).is_some() || self.membership.is_forgotten(self.now, name);
        names.retain(|(_, name)| !is_known(name));
        problems.extend(names.into_iter().map(|(key, name)| Problem::NoSuchServer { key, name }));
    }

    /// Adds the instances that are neither down nor well.
    fn faults(&'a self, own: &OwnApp, decision: &'a AppDecision, problems: &mut Vec<Problem<'a>>) {
        let (app, overall) = (&*decision.name, &decision.overall);
        let reports = Reports::read(app, own.policy.outside, self.membership.members());
        if own.hand_over.is_lost() {
            problems.push(Problem::Logged(format!(
                "{app}: the hand-over no longer works here; run `picored doctor`"
            )));
        }
        if own.awaits_checks() && own.app.has_just_failed() {
            problems.push(Problem::NotStarted { app, checks: own.summary(self.now) });
        }
        for instance in &decision.instances {
            let node = &instance.node;
            let status = decision.status(instance);
            // The server is known not to be in the desired set.
            let is_lost = overall.desired.is_some() && !overall.desires(node);
            if matches!(status.contact, Contact::Suspected | Contact::Silent) && instance.is_up() && is_lost {
                problems.push(Problem::Safety { app, reason: Reason::Suspected { node: node.clone() } });
            } else if status.is_heard() && status.cause == VerdictCause::Untried(Untried::Dropped) {
                problems.push(Problem::Safety { app, reason: Reason::Dropped { node: node.clone() } });
            } else if status.is_heard() && status.cause == VerdictCause::Untried(Untried::NoResources) {
                problems.push(Problem::Untried { app, node, cause: self.cause(node, app) });
            } else if status.fails_to_start && *node != self.identity.node {
                problems.push(Problem::NotStartedAt { app, node });
            } else if let Some(text) = unreachable_text(&self.identity.node, own, &reports, instance) {
                problems.push(Problem::Logged(format!("{app}: {text}")));
            }
            if let Some(reason @ Reason::Flaps { .. }) = hold(decision, instance) {
                problems.push(Problem::Safety { app, reason });
            }
        }
    }

    /// Detects a `publish` setting that was copied to other servers. They would keep its address published while its
    /// owner is down.
    fn published_by_others(&'a self) -> Option<Problem<'a>> {
        for app in &self.decisions {
            // The servers that publish their own gossip address, sorted for a binary search.
            let mut owners: Vec<(IpAddr, &str)> = Vec::new();
            for instance in &app.instances {
                if let Some(addr) = self.gossip_address(instance)
                    && instance.addrs.contains(&addr)
                {
                    owners.push((addr, &instance.node));
                }
            }
            owners.sort_unstable();

            for instance in &app.instances {
                let Some(gossip) = self.gossip_address(instance) else { continue };
                for &addr in instance.addrs.iter().filter(|addr| **addr != gossip) {
                    let at = owners.partition_point(|(owned, _)| *owned < addr);
                    if let Some(&(owned, owner)) = owners.get(at)
                        && owned == addr
                    {
                        return Some(Problem::PublishesForOther { node: &instance.node, addr, owner });
                    }
                }
            }
        }
        None
    }

    /// The gossip address of the instance's node, if that is running.
    fn gossip_address(&self, instance: &Instance) -> Option<IpAddr> {
        let member = self.membership.member(&instance.node).filter(|member| member.state.is_running())?;
        Some(member.addr.ip().to_canonical())
    }
}

/// The problem that all served apps are down. `apps` must leave out those that cannot fail, which would hide that all
/// others have.
fn all_down<'a>(apps: &mut dyn Iterator<Item = &control::App>) -> Option<Problem<'a>> {
    let mut served = apps.filter(|app| app.state != control::NOT_SERVED).peekable();
    (served.peek().is_some() && served.all(|app| app.state == AppState::Down)).then_some(Problem::AllAppsDown)
}

fn of_instances<'a>(app: &'a control::App, me: &str, problems: &mut Vec<Problem<'a>>) {
    let running = || app.instances.iter().filter(|it| it.member.known().is_some_and(State::is_running));
    for instance in running().filter(|instance| instance.state == AppState::Down) {
        let checks = (instance.node == me).then_some(&*app.summary);
        problems.push(Problem::Down { app: &app.name, instance, checks });
    }
    // Maintenance that was set here is reported as an override, with its end and reason.
    let is_set_there = |it: &control::Instance| it.state == AppState::Maint && it.node != me;
    for instance in running().filter(|it| it.withdrawn_by.is_some() || is_set_there(it)) {
        problems.push(Problem::Maint { app: &app.name, instance });
    }
}

fn of_handler<'a>(handler: &'a control::Handler, problems: &mut Vec<Problem<'a>>) {
    if handler.door == Some(Door::Closed.into()) {
        problems.push(Problem::DoorClosed { node: None, handler: &handler.name });
    }
    let worst = if handler.gave_up {
        Some(HandlerFault::GaveUp)
    } else if handler.failing {
        Some(HandlerFault::Failing)
    } else if handler.phase == Phase::Stuck {
        Some(HandlerFault::Stuck)
    } else if handler.failures_in_a_row > 0 {
        Some(HandlerFault::Failed)
    } else if handler.phase == Phase::Backoff {
        Some(HandlerFault::Postponed)
    } else {
        None
    };
    let differs =
        handler.differs_for_secs.map(|secs| HandlerFault::Differs { age: Duration::from_secs(secs) });
    for fault in [worst, differs].into_iter().flatten() {
        problems.push(Problem::Handler(handler, fault));
    }
}

/// Sorts the problems by severity, and sets the exit code and the summary line.
fn summarize(status: &mut control::Status, mut problems: Vec<(Severity, String)>) {
    problems.sort_by_key(|&(severity, _)| Reverse(severity));
    let worst = problems.first().map(|&(severity, _)| severity);
    status.code = worst.map_or(0, |severity| severity as u8);
    status.problems = problems.into_iter().map(|(_, text)| text).collect();
    let severity = match worst {
        None => "OK",
        Some(Severity::Degraded) => "WARNING",
        Some(Severity::Critical) => "CRITICAL",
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
        let mut problems = Vec::from_iter(all_down(&mut apps.iter()));
        apps.iter().for_each(|app| of_instances(app, "fra1", &mut problems));
        handlers.iter().for_each(|handler| of_handler(handler, &mut problems));
        let problems = problems.iter().map(|problem| (problem.severity(), problem.to_string())).collect();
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
    }

    #[test]
    fn a_forced_state_is_not_blamed_on_a_check() {
        let mut web = app("web", "down");
        (web.forced, web.summary, web.instances[0].forced) = (true, "passed".into(), true);
        let status = summarized(vec![web, app("db", "up")], vec![]);
        assert_eq!((status.code, status.problems), (1, vec!["web is down at fra1, forced".to_owned()]));
    }

    #[test]
    fn the_summary_names_the_worst_problem() {
        let status = summarized(vec![app("web", "down")], vec![]);
        assert_eq!(status.summary, "PICORED CRITICAL - 2 problems, first: all apps of this node are down");
        assert_eq!(summarized(vec![], vec![]).summary, "PICORED OK - fra1: 0 of 0 members alive, 0 apps");
    }
}
