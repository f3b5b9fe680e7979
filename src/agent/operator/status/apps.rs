//! Builds each app's part of the reply to `status`. The types in `control` explain the fields.

use super::view::View;
use crate::agent::OwnApp;
use crate::agent::operator::rolling::may_relieve;
use crate::check::AppState;
use crate::check::attempt::{Outcome, Unexpected};
use crate::check::schedule::Schedule;
use crate::control;
use crate::delivery::AppDecision;
use crate::delivery::inputs::server_status::{Placement, copy_age};
use crate::safety::copies::CopyState;
use crate::safety::hand_over::takes_over;
use crate::safety::ranking::Instance;
use crate::time::Instant;

impl View<'_> {
    /// One app's entry. `verbose` adds the results of the single checks.
    pub(super) fn app(&self, own: &OwnApp, decision: &AppDecision, verbose: bool) -> control::App {
        let (has_instance, unix_now) = (own.checks.has_instance(), self.wall.unix_secs(self.now));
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
            since: self.wall.unix_secs(own.since()),
            since_secs: self.now.since(own.since()).as_secs(),
            summary: if has_instance {
                self.identity.summary(self.now, own)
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
            copy: (own.copy_state() != CopyState::Current).then(|| own.copy_state().into()),
            unpublished_secs: own.left_dns_at.map(|at| self.now.since(at).as_secs()),
            hand_over: own.hand_over.protection.into(),
            instances: instances.collect(),
            checks,
        }
    }

    /// The entry of the app on one server.
    fn instance(&self, own: &OwnApp, decision: &AppDecision, instance: &Instance) -> control::Instance {
        let local = decision.instance(&self.identity.node);
        let (status, unix_now) = (decision.status(instance), self.wall.unix_secs(self.now));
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
