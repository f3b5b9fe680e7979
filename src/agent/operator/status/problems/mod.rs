//! Finds the problems that `status` lists. Each file in this folder adds those of one subject.
//!
//! The order of the problems matters, because the first of the most severe ones becomes the summary line. So causes come
//! before their consequences, and what visitors notice comes first of all.

mod apps;
mod cluster;
mod handlers;
mod settings;
mod spares;
mod summary;
mod this_node;

use crate::agent::operator::status::problem::{Problem, Severity};
use crate::agent::operator::status::view::View;
use crate::check::attempt::Unexpected;
use crate::control;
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
        summary::summarize(status, worded);
    }

    /// If this is the first server of a new cluster, replaces the problems that follow from being alone with one that
    /// says so.
    fn of_first_server(&self, problems: &mut Vec<Problem<'a>>) {
        let is_alone = self.membership.members().len() == 1 && self.mismatch.is_none();
        // `awaited` names the missing servers, and is set only if none of them has ever joined.
        let (Some(awaited), Some(quorum)) = (self.rules.awaited(), self.rules.quorum()) else { return };
        if !is_alone || quorum.has {
            return;
        }

        problems.retain(|problem| match problem {
            Problem::MayNotAct(reason) => !reason.is_from_quorum_rule() && **reason != Reason::Settling,
            Problem::NoQuorum { .. } | Problem::NotJoined(_) | Problem::FirstRun { .. } => false,
            _ => true,
        });
        let port = self.identity.advertise.port();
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
        for app in self.decisions.iter().rev() {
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
        let apps = self.decisions.iter().filter(|app| app.site == state && app.unexpected() == unexpected);
        let apps: Vec<String> = apps.map(|app| app.name.to_string()).collect();
        if apps.is_empty() { None } else { Some(Problem::Sites { state, unexpected, apps }) }
    }

    fn running_members(&'a self) -> impl Iterator<Item = &'a Member> {
        self.membership.members().filter(|member| member.state.is_running())
    }
}

#[cfg(test)]
mod tests {
    use super::apps::{all_down, of_instances};
    use super::handlers::of_handler;
    use super::summary::summarize;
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
