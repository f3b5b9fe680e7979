//! Finds the problems that `status` lists. Each file in this folder adds those of one subject.
//!
//! The order of the problems matters, because the first of the most severe ones becomes the summary line. So causes come
//! before their consequences, and what visitors notice comes first of all.

mod apps;
mod cluster;
mod handlers;
mod settings;

use core::cmp::Reverse;

use super::problem::{Problem, Severity};
use super::view::View;
use crate::agent::logging::throttle::Kind;
use crate::check::AppState;
use crate::check::attempt::Unexpected;
use crate::control;
use crate::delivery::EventKind;
use crate::delivery::inputs::spare_count::Spares;
use crate::delivery::inputs::spares;
use crate::membership::Member;
use crate::safety::Reason;
use crate::safety::ranking::site::SiteState;

impl<'a> View<'a> {
    /// Fills in the problems, the summary and the exit code.
    pub fn add_problems(&self, status: &mut control::Status) {
        let mut problems = Vec::new();

        self.of_name_servers(&mut problems);
        self.of_cluster(&mut problems);
        self.of_roles_and_faults(&mut problems);
        self.of_node(&status.overrides, &mut problems);
        self.of_first_runs(&mut problems);
        // The problems so far may have a common cause, which these two put first.
        self.of_first_server(&mut problems);
        self.of_mismatch(&mut problems);

        self.of_app_states(&status.apps, &mut problems);
        for handler in &status.handlers {
            handlers::of_handler(handler, &mut problems);
        }
        self.of_web_servers(&mut problems);
        problems.append(&mut self.failed_retests());
        self.of_differing_settings(&mut problems);
        self.of_unknown_names(&mut problems);
        self.of_unmanaged_records(&mut problems);
        self.of_spares(&mut problems);
        self.of_sites(&mut problems);
        if problems.is_empty() {
            self.of_hand_over(&mut problems);
        }

        // `explain` turns a problem into its sentence.
        let worded = problems.iter().map(|problem| (problem.severity(), self.explain(problem))).collect();
        summarize(status, worded);
    }

    /// If this is the first server of a new cluster, replaces the problems that follow from being alone with one that
    /// says so.
    fn of_first_server(&self, problems: &mut Vec<Problem<'a>>) {
        let is_alone = self.facts.membership.members().len() == 1 && self.mismatch.is_none();
        // `awaited` names the missing servers, and is set only if none of them has ever joined.
        let (Some(awaited), Some(quorum)) = (self.facts.rules.awaited(), self.facts.rules.quorum()) else {
            return;
        };
        if !is_alone || quorum.has {
            return;
        }

        problems.retain(|problem| match problem {
            Problem::MayNotAct(reason) => !reason.is_from_quorum_rule() && **reason != Reason::Settling,
            Problem::NoQuorum { .. } | Problem::NotJoined(_) | Problem::FirstRun { .. } => false,
            _ => true,
        });
        let port = self.facts.identity.advertise.port();
        problems.insert(0, Problem::Alone { electorate: quorum.electorate, awaited, port });
    }

    /// If running servers have another gossip key, label or cluster name, and so only seem to be missing, lists that
    /// before its consequences.
    fn of_mismatch(&'a self, problems: &mut Vec<Problem<'a>>) {
        let Some(mismatch) = &self.mismatch else { return };
        let worst = problems.iter().map(Problem::severity).max().unwrap_or(Severity::Degraded);
        problems.insert(0, Problem::Mismatch(mismatch, worst));
    }

    /// Puts the problems that visitors notice first. A degraded site is listed only if nothing else is, because the
    /// problem of its server usually says more.
    fn of_sites(&'a self, problems: &mut Vec<Problem<'a>>) {
        // Each problem is inserted at the front. So the final order is: the sites that are down, those that lack their
        // text, the overloaded ones, and then the standbys that serve in place of their primary.
        for app in self.facts.decisions.iter().rev() {
            if let Some(standby) = app.stand_in() {
                problems.insert(0, Problem::StandIn { app: &app.name, standby });
            }
        }
        for (state, unexpected) in [
            (SiteState::Overloaded, None),
            (SiteState::Down, Some(Unexpected::Text)),
            (SiteState::Down, Some(Unexpected::Status)),
            (SiteState::Down, None),
        ] {
            if let Some(problem) = self.sites_in(state, unexpected) {
                problems.insert(0, problem);
            }
        }
        if problems.is_empty() {
            problems.extend(self.sites_in(SiteState::Degraded, None));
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

    /// One problem for all sites in `state`. Those with an `unexpected` answer get their own.
    fn sites_in(&self, state: SiteState, unexpected: Option<Unexpected>) -> Option<Problem<'a>> {
        let apps =
            self.facts.decisions.iter().filter(|app| app.site == state && app.unexpected() == unexpected);
        let apps: Vec<String> = apps.map(|app| app.name.to_string()).collect();
        if apps.is_empty() { None } else { Some(Problem::Sites { state, unexpected, apps }) }
    }

    fn running_members(&'a self) -> impl Iterator<Item = &'a Member> {
        self.facts.membership.members().filter(|member| member.state.is_running())
    }
}

// The summary line and the exit code of `status`, which follow the conventions of a Nagios plugin. An example:
// `PICORED CRITICAL - 2 problems, first: all apps of this node are down`.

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
    let what = match status.problems.split_first() {
        None => all_ok_text(status),
        Some((first, [])) => first.clone(),
        Some((first, rest)) => format!("{} problems, first: {first}", rest.len() + 1),
    };
    status.summary = format!("PICORED {severity} - {what}");
}

/// What the summary says if there is no problem.
fn all_ok_text(status: &control::Status) -> String {
    let control::MemberCounts { known, alive, suspect, .. } = status.members;
    let apps = match status.apps.len() {
        1 => "1 app".to_owned(),
        n => format!("{n} apps"),
    };
    format!("{}: {} of {known} members alive, {apps}", status.node, alive + suspect)
}

/// The problems of this node for `status`, most of which the other nodes cannot see: its files, its addresses and the
/// overrides that were set here.
impl<'a> View<'a> {
    /// Adds this node's problems. `Problem::Logged` carries a finished sentence.
    fn of_node(&'a self, overrides: &'a [control::Override], problems: &mut Vec<Problem<'a>>) {
        problems.extend(self.facts.rules.witnesses().problem().map(|text| Problem::Logged(text.to_string())));
        // A server that publishes another server's address.
        problems.extend(self.published_by_others());
        problems.extend(self.facts.identity.addresses.lost().map(Problem::LostAddress));
        let of_children = self.address_search.problem.iter().chain(self.web_files.problems());
        problems.extend(of_children.map(|text| Problem::Logged(text.to_string())));
        problems.extend(self.state_file.problem().map(Problem::Logged));
        problems.extend(self.key_source.problem(self.facts.membership.keys()).map(Problem::Logged));
        if let Some(control::Quorum { has: false, alive, electorate }) = self.facts.rules.quorum() {
            problems.push(Problem::NoQuorum { alive, electorate, awaited: self.facts.rules.awaited() });
        }
        // `apps.rs` reports the apps that are forced down.
        problems
            .extend(overrides.iter().filter(|entry| entry.state != AppState::Down).map(Problem::Override));
        // Tags that are too long for gossip, and the history or the log that cannot be written.
        problems.extend(self.announcer.problem.clone().map(Problem::Logged));
        problems.extend(self.history.problem.clone().map(Problem::Logged));
        problems.extend(self.state_file.log_problem().map(Problem::Logged));
        // A recent warning that two servers have the same name, or nearly the same.
        problems.extend(
            self.outbox.throttle.recent(self.now, Kind::Conflict).map(|text| Problem::Logged(text.into())),
        );
    }
}

/// The problems of a large group for `status`. A failed spare is none while enough others are healthy.
impl<'a> View<'a> {
    /// Drops the failures of the spares that are not missed, and puts the sites that are low on spares before the failures.
    fn of_spares(&'a self, problems: &mut Vec<Problem<'a>>) {
        problems.retain(|problem| match problem {
            Problem::Failed { node, new_address: None, .. }
            | Problem::PacketLoss { node, .. }
            | Problem::DoorClosed { node: Some(node), .. } => !self.can_do_without(node, None),
            Problem::Down { app, instance, .. } => !self.can_do_without(&instance.node, Some(app)),
            // A spare that was off when this node started has not been reached since.
            Problem::NotJoined(entries) => entries.is_empty() || !self.has_spares_for_all_sites(),
            _ => true,
        });

        // A node that may be cut off cannot count the spares.
        for app in self.facts.decisions.iter().filter(|_| self.facts.rules.may_act.is_ok()) {
            if let Some(spares) = app.spares.filter(|spares| spares.are_low()) {
                problems.insert(0, Problem::SparesLow { app: &app.name, spares });
            }
        }
    }

    /// Whether this node may act, and all its sites are large groups with enough spares.
    fn has_spares_for_all_sites(&self) -> bool {
        self.facts.rules.may_act.is_ok()
            && !self.facts.decisions.is_empty()
            && self.facts.decisions.iter().all(|site| site.spares.is_some_and(|spares| !spares.are_low()))
    }

    /// Whether `node` is another server and only a spare, while no site is low on spares. Without `app`, it must be a
    /// spare for all its apps.
    fn can_do_without(&self, node: &str, app: Option<&str>) -> bool {
        *node != *self.facts.identity.node
            && spares::is_needless(&self.facts.decisions, EventKind::NodeFailed, node, app)
            && !self.facts.decisions.iter().any(|site| site.spares.is_some_and(Spares::are_low))
    }
}

#[cfg(test)]
mod tests {
    use super::apps::{all_down, of_instances};
    use super::handlers::of_handler;
    use super::*;
    use summarize;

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
