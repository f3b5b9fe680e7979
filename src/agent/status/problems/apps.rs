//! The problems of the apps for `status`: instances that are down, in maintenance or kept out by a safety rule, and
//! primaries and standbys that are not as they should be.

use crate::agent::OwnApp;
use crate::agent::observer::reachability::unreachable_text;
use crate::agent::status::problem::Problem;
use crate::agent::status::view::{View, hold};
use crate::check::AppState;
use crate::control;
use crate::delivery::AppDecision;
use crate::delivery::inputs::server_status::{Contact, VerdictCause};
use crate::membership::State;
use crate::safety::Reason;
use crate::safety::outside::Reports;
use crate::safety::ranking::Untried;
use crate::safety::ranking::position::Stage;
use crate::tags::Name;

impl<'a> View<'a> {
    /// Adds the instances that are down or in maintenance, and the safety rules that have changed a desired set.
    pub(super) fn of_app_states(&self, apps: &'a [control::App], problems: &mut Vec<Problem<'a>>) {
        let can_fail = apps.iter().zip(&self.apps).filter(|(_, own)| !own.checks.config().always_up);
        problems.extend(all_down(&mut can_fail.map(|(app, _)| app)));
        for (app, decision) in apps.iter().zip(&self.facts.decisions) {
            let guard = decision.overall.guard.clone();
            problems.extend(guard.map(|reason| Problem::Safety { app: &app.name, reason }));
            of_instances(app, &self.facts.identity.node, problems);
        }
    }

    /// Adds, for each app, the problems of its primary and standbys, its faults on this server, and its unwell
    /// instances.
    pub(super) fn of_roles_and_faults(&'a self, problems: &mut Vec<Problem<'a>>) {
        for (own, decision) in self.apps.iter().zip(&self.facts.decisions) {
            self.of_roles(own, decision, problems);
            self.of_local_faults(own, decision, problems);
            self.of_unwell_instances(own, decision, problems);
        }
    }

    /// Adds the problems of the app's primary and its standbys.
    fn of_roles(&'a self, own: &'a OwnApp, decision: &'a AppDecision, problems: &mut Vec<Problem<'a>>) {
        let app = &*decision.name;
        let vacancy = decision.vacancy(); // Set if the app has no primary.

        for server in decision.instances.iter().filter(|server| server.member.is_running()) {
            let (node, stage) = (&*server.node, server.stage);
            let may_accept_writes = self
                .facts
                .membership
                .member(node)
                .is_some_and(|member| member.tags().has(Name::Writable(app)));
            // If there is no primary, that says enough about a server that lacks the data.
            let is_explained = vacancy.is_some() && stage.lacks_data();
            let is_out_for_role = server.is_barred() && !is_explained;
            // In these two stages, a primary has booted and has not heard from all its standbys yet.
            let waits_after_reboot = matches!(stage, Stage::Unheard | Stage::Trial);

            if may_accept_writes {
                problems.push(Problem::Writable { app, node });
            } else if is_out_for_role || waits_after_reboot {
                problems.push(Problem::Stage { app, node, stage });
            }
        }

        problems.extend(vacancy.map(|vacancy| Problem::Vacancy { app, vacancy }));
        // A change of `prefer` has asked for a promotion that has not happened. After `picored promote`, the configuration may
        // name the old primary until its next change.
        let is_pending = own.role.saved.is_called || !own.role.saved.successor.is_empty();
        if let Some((named, primary)) = own.policy.named_primary().zip(decision.primary.as_deref())
            && named != primary
            && is_pending
        {
            problems.push(Problem::OtherPrimary { app, named, primary });
        }
    }

    /// Adds two faults of the app on this server: a hand-over that has stopped working, and checks that fail before the
    /// app has ever come up.
    fn of_local_faults(&'a self, own: &OwnApp, decision: &'a AppDecision, problems: &mut Vec<Problem<'a>>) {
        let app = &*decision.name;
        if own.hand_over.is_lost() {
            problems.push(Problem::Logged(format!(
                "{app}: the hand-over no longer works here; run `picored doctor`"
            )));
        }
        if own.awaits_checks() && own.findings().has_just_failed {
            problems.push(Problem::NotStarted { app, checks: own.summary(self.now) });
        }
    }

    /// Adds the instances that are not announced as down, but have some other problem.
    fn of_unwell_instances(
        &'a self,
        own: &OwnApp,
        decision: &'a AppDecision,
        problems: &mut Vec<Problem<'a>>,
    ) {
        let (app, overall) = (&*decision.name, &decision.overall);
        let reports = Reports::read(app, &own.policy, self.facts.membership.members());

        for instance in &decision.instances {
            let node = &instance.node;
            if self.can_do_without(node, Some(app)) {
                continue;
            }
            let status = decision.status(instance);
            let is_suspected = matches!(status.contact, Contact::Suspected | Contact::Silent);
            let is_removed = overall.desired.is_some() && !overall.desires(node);

            // `is_heard` means that the instance's node is in contact. `Untried` says why it announces no check result:
            // `Dropped` if its configuration no longer has the app, and `NoResources` if it cannot start a check.
            if is_suspected && instance.is_up() && is_removed {
                problems.push(Problem::Safety { app, reason: Reason::Suspected { node: node.clone() } });
            } else if status.is_heard() && status.cause == VerdictCause::Untried(Untried::Dropped) {
                problems.push(Problem::Safety { app, reason: Reason::Dropped { node: node.clone() } });
            } else if status.is_heard() && status.cause == VerdictCause::Untried(Untried::NoResources) {
                problems.push(Problem::Untried { app, node, cause: self.cause(node, app) });
            } else if status.fails_to_start && *node != self.facts.identity.node {
                problems.push(Problem::NotStartedAt { app, node });
            } else if let Some(text) = unreachable_text(&self.facts.identity.node, own, &reports, instance) {
                problems.push(Problem::Logged(format!("{app}: {text}")));
            }
            // A server that is held out of DNS is a problem only if it keeps failing and returning.
            if let Some(reason @ Reason::Flaps { .. }) = hold(decision, instance) {
                problems.push(Problem::Safety { app, reason });
            }
        }
    }
}

/// The problem that all apps which this node serves are down. The caller must leave the apps without checks out of
/// `apps`. Those are always up, so this problem would never be found.
pub(super) fn all_down<'a>(apps: &mut dyn Iterator<Item = &control::App>) -> Option<Problem<'a>> {
    let mut served = apps.filter(|app| app.state != control::NOT_SERVED).peekable();
    let are_all_down = served.peek().is_some() && served.all(|app| app.state == AppState::Down);
    are_all_down.then_some(Problem::AllAppsDown)
}

/// Adds the app's instances on running members that are down or in maintenance.
pub(super) fn of_instances<'a>(app: &'a control::App, me: &str, problems: &mut Vec<Problem<'a>>) {
    let running =
        || app.instances.iter().filter(|instance| instance.member.known().is_some_and(State::is_running));
    for instance in running().filter(|instance| instance.state == AppState::Down) {
        let checks = (instance.node == me).then_some(&*app.summary);
        problems.push(Problem::Down { app: &app.name, instance, checks });
    }
    // List the maintenances that another node has set for itself, and those that one node has set for another
    // (`withdrawn_by`). One that this node has set for itself is reported as an override, with its end and reason.
    let is_set_there =
        |instance: &control::Instance| instance.state == AppState::Maint && instance.node != me;
    for instance in running().filter(|instance| instance.withdrawn_by.is_some() || is_set_there(instance)) {
        problems.push(Problem::Maint { app: &app.name, instance });
    }
}
