//! This node's two parts in the outside rule (`safety::outside`): it observes other servers, and it tells the operator
//! what the observers say about this one.

use crate::agent::probes::endpoint;
use crate::agent::{Agent, OwnApp, event_text};
use crate::check::AppState;
use crate::delivery::{AppDecision, EventKind, Occurrence};
use crate::safety::Reason;
use crate::safety::outside::{self, Observation, Reports, Verdict};
use crate::safety::verify::{Key, Purpose, Wanted};
use crate::time::Instant;
use crate::view::Instance;
use crate::wire::serf;

/// The outside rule's state for one app.
#[derive(Default)]
pub struct Observer {
    /// `None` while this node is not an observer.
    pub observations: Option<Vec<Observation>>,
    /// The last warning about this node's own instance.
    warning: Option<String>,
    /// `app-unreachable` was raised, and `app-reachable` not yet.
    is_unreachable: bool,
}

impl Agent {
    /// Counts the probes that have ended. This comes first in a pass, so that the decision sees this node's new marks.
    pub(super) fn count_observations(&mut self) {
        // A failed probe proves nothing while this node's own pings get lost.
        let is_healthy = self.membership.health_score() == 0;
        for own in &mut self.apps {
            for observation in own.observer.observations.iter_mut().flatten() {
                let last = |purpose| {
                    self.rules.probes.last(&Key::node(&own.app.config().name, &observation.node, purpose))
                };
                let other_answers = last(Purpose::Control).is_some_and(|probe| probe.answered);
                if let Some(probe) = last(Purpose::Observed) {
                    observation.update(probe, is_healthy, other_answers, own.policy.hold_up);
                }
            }
        }
    }

    pub(super) fn mark_unreachable(&self, own: &OwnApp, instances: &mut [Instance]) {
        if own.policy.outside.is_some_and(|outside| outside.removes) {
            let reports = self.reports(own);
            instances.iter_mut().filter(|it| it.is_up()).for_each(|it| it.fault = reports.fault(&it.node));
        }
    }

    /// Chooses the servers that this node observes. Returns their probes.
    pub(super) fn observe(&mut self, now: Instant) -> Vec<Wanted> {
        let is_connected = matches!(self.rules.may_act, Ok(()) | Err(Reason::Suspecting { .. }));
        let (me, mut wanted) = (&*self.identity.node, Vec::new());
        for (own, app) in self.apps.iter_mut().zip(&self.decisions) {
            let mut before = own.observer.observations.take().unwrap_or_default();
            if own.policy.outside.is_none() || !is_connected {
                continue;
            }
            let key = outside::key(&app.name);
            let observers = self.membership.members().filter(|member| {
                *member.name == *me || (member.state.is_running() && serf::tag(&member.meta, &key).is_some())
            });
            let observers: Vec<&str> = observers.map(|member| &*member.name).collect();
            let mut observations = Vec::new();
            for instance in outside::assigned(me, &observers, &app.instances) {
                let kept = before.iter().position(|it| it.node == instance.node).map(|at| before.remove(at));
                let observation = kept.unwrap_or_else(|| Observation::new(instance.node.clone(), now));
                wanted.extend(probes(own, app, me, instance, &observation).into_iter().flatten());
                observations.push(observation);
            }
            own.observer.observations = Some(observations);
        }
        wanted
    }

    /// Logs what the observers say about this node's own instances, and raises the events.
    pub(super) fn report_reachability(&mut self, now: Instant) {
        let node = self.identity.node.clone();
        for index in 0..self.apps.len() {
            let (own, app) = (&self.apps[index], &self.decisions[index]);
            let Some(instance) = app.instance(&node).filter(|_| own.policy.outside.is_some()) else {
                continue;
            };
            let reports = self.reports(own);
            let (verdict, warning) = (reports.verdict(&node), self.unreachable_text(own, &reports, instance));
            let (name, addrs) = (app.name.clone(), instance.addrs.clone());
            let observer = &mut self.apps[index].observer;
            let is_new = core::mem::replace(&mut observer.warning, warning.clone()) != warning;
            let (kind, state) = match (verdict, observer.is_unreachable) {
                (Verdict::Unreachable, false) => (EventKind::AppUnreachable, AppState::Down),
                (Verdict::Reachable, true) => (EventKind::AppReachable, AppState::Up),
                (_, is_unreachable) => {
                    if let Some(text) = warning.filter(|_| is_new && !is_unreachable) {
                        self.emit(event_text::not_reached(now, &name, &text));
                    }
                    continue;
                }
            };
            observer.is_unreachable = verdict == Verdict::Unreachable;
            let event =
                Occurrence { kind, app: Some(name), node: node.clone(), addrs, state, incarnation: 0 };
            self.emit(event_text::of_reachability(now, &event, warning.as_deref()));
            self.delivery.handle_occurrence(now, &event);
        }
    }

    pub(super) fn reports(&self, own: &OwnApp) -> Reports<'_> {
        Reports::read(&own.app.config().name, self.membership.members())
    }

    /// Says who cannot reach the instance, if anybody.
    pub(super) fn unreachable_text(
        &self,
        own: &OwnApp,
        reports: &Reports<'_>,
        instance: &Instance,
    ) -> Option<String> {
        let observer = reports.complaint(&instance.node).filter(|_| instance.is_up())?;
        let (who, advice) = match reports.verdict(&instance.node) {
            Verdict::Unreachable => {
                ("the others", "check the firewall, and the address that the app listens on")
            }
            _ => (observer, "check the firewalls of both servers"),
        };
        let target = own.policy.outside.and(own.policy.verify.as_ref())?.target(*instance.addrs.first()?);
        Some(match instance.node == self.identity.node {
            true => format!("{who} cannot reach {target} here; {advice}"),
            false => format!("{who} cannot reach {} at {target}", instance.node),
        })
    }
}

/// The probe of an observed server. While it fails, a second probe asks other servers.
fn probes(
    own: &OwnApp,
    app: &AppDecision,
    me: &str,
    instance: &Instance,
    of: &Observation,
) -> [Option<Wanted>; 2] {
    let (Some(outside), Some(verify)) = (&own.policy.outside, &own.policy.verify) else {
        return [None, None];
    };
    let every = of.interval(outside);
    let probe = endpoint(own, app, me, instance, Purpose::Observed);
    let control = of.failing_since.map(|since| {
        let others = app.instances.iter().filter(|it| it.is_good() && *it.node != *me && it.node != of.node);
        let addrs = others.flat_map(|it| &it.addrs).take(CONTROL_ADDRESSES_MAX);
        let key = Key::node(&app.name, &of.node, Purpose::Control);
        let targets = addrs.map(|addr| verify.target(*addr)).collect();
        Wanted { key, since, targets, healthy_peers: Vec::new(), every }
    });
    [
        probe.map(|probe| Wanted { since: of.since, every, ..probe }),
        control.filter(|it| !it.targets.is_empty()),
    ]
}

/// The most addresses that a control probe tries. One answer is enough.
const CONTROL_ADDRESSES_MAX: usize = 4;
