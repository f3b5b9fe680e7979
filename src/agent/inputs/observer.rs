//! This node's two parts in the outside rule (`safety::outside`): it observes other servers, and it tells the operator what
//! the observers say about this one.
//!
//! The rule finds a server whose checks pass but which visitors cannot reach, as behind a wrong firewall. Two observers
//! probe each server. Each keeps an *observation* of it, and announces the result as a *mark* in its tag `o.APP` (this is
//! no mark of the hand-over). The marks of all nodes are the *reports*, from which every node derives the same `Verdict`:
//! reachable, undecided, warn or remove. With the setting `"auto"` only the port is tested, and a port that is closed on
//! most servers is *closed by choice*, for example because the firewall admits only a CDN.

use core::net::IpAddr;
use std::rc::Rc;

use crate::agent::inputs::observations::{Observations, observers};
use crate::agent::inputs::probes::ProbeBuilder;
use crate::agent::logging::event_text;
use crate::agent::{Agent, OwnApp};
use crate::check::attempt::Target;
use crate::delivery::{AppDecision, EventKind, Occurrence};
use crate::safety::outside::{self, Observation, Outside, Reports, Verdict};
use crate::safety::ranking::{Fault, Instance};
use crate::safety::verify::{ProbeKey, Purpose, WantedProbe};
use crate::safety::{Reason, Verify};
use crate::time::Instant;

impl Agent {
    /// Counts the probes that have ended. This comes first in a pass, so that the decision sees this node's new marks.
    pub(crate) fn count_observations(&mut self) {
        // A failed probe proves nothing while this node's own pings get lost.
        let is_healthy = self.membership.health_score() == 0;
        for own in &mut self.apps {
            let Some(Observations { servers, addresses, .. }) = own.observer.0.as_deref_mut() else {
                continue;
            };
            let app = &own.app.config().name;
            for observation in servers.iter_mut().flatten().chain(&mut *addresses) {
                let last = |purpose| self.rules.probes.last(&ProbeKey::node(app, &observation.node, purpose));
                let other_answers = last(Purpose::OtherServers).is_some_and(|probe| probe.answered);
                if let Some(probe) = last(Purpose::Observed) {
                    observation.update(probe, is_healthy, other_answers, own.policy.hold_up);
                }
            }
            for address in addresses {
                let key = ProbeKey::node(app, &address.node, Purpose::Observed);
                if self.rules.probes.unsendable_at(&key).is_some() {
                    address.handle_no_route();
                }
            }
        }
    }

    /// Updates each app's list of removed servers from the reports.
    pub(crate) fn read_reports(&mut self) {
        let membership = &self.membership;
        for own in &mut self.apps {
            let before =
                own.observer.0.as_mut().map(|it| core::mem::take(&mut it.removed)).unwrap_or_default();
            if own.policy.outside.is_some_and(|outside| outside.removes) {
                let reports = Reports::read(own.name(), own.policy.outside, membership.members());
                let is_removed = |node: &&Rc<str>| match reports.verdict(node) {
                    Verdict::Remove => true,
                    Verdict::Reachable => false,
                    Verdict::Undecided | Verdict::Warn => before.contains(node),
                };
                own.observer.0.get_or_insert_default().removed =
                    membership.members().map(|it| &it.name).filter(is_removed).cloned().collect();
            }
        }
    }

    /// Chooses the servers that this node observes. Returns their probes.
    pub(crate) fn observe(&mut self, now: Instant) -> Vec<WantedProbe> {
        let is_connected = matches!(self.rules.may_act, Ok(()) | Err(Reason::Suspecting { .. }));
        let (me, mut wanted) = (&*self.identity.node, Vec::new());
        for (own, app) in self.apps.iter_mut().zip(&self.decisions) {
            // Take the old observations out. Only those of the servers that are still assigned to this node are put back.
            let mut before = Vec::new();
            if let Some(known) = &mut own.observer.0 {
                before = known.servers.take().unwrap_or_default();
                before.append(&mut known.addresses);
            }
            if own.policy.outside.is_none() || !is_connected {
                continue;
            }
            let observers = observers(&self.membership, me, &app.name);
            let reports = Reports::read(&app.name, own.policy.outside, self.membership.members());
            let mut observation_of = |node: Rc<str>| {
                let kept = before.iter().position(|it| it.node == node).map(|at| before.remove(at));
                kept.unwrap_or_else(|| Observation::new(node, now))
            };
            let (mut observations, mut addresses) = (Vec::new(), Vec::new());
            let builder = ProbeBuilder { own, app, me };
            for instance in outside::assigned(me, &observers, &app.instances) {
                let observation = observation_of(instance.node.clone());
                wanted.extend(probes(builder, &reports, instance, &observation).into_iter().flatten());
                observations.push(observation);
                // A server with several addresses also gets an observation and a probe for each of them.
                for &addr in instance.addrs.iter().filter(|_| instance.addrs.len() > 1) {
                    let observation = observation_of(outside::subject(addr));
                    wanted.extend(address_probe(builder, &reports, addr, &observation));
                    addresses.push(observation);
                }
            }
            let known = own.observer.0.get_or_insert_default();
            (known.servers, known.addresses) = (Some(observations), addresses);
        }
        wanted
    }

    /// Logs what the observers say about this node's own instances, and raises the events.
    pub(crate) fn report_reachability(&mut self, now: Instant) {
        let node = self.identity.node.clone();
        for index in 0..self.apps.len() {
            let app = &self.decisions[index];
            let Some((verdict, warning)) = self.reachability(&self.apps[index], app) else {
                self.delivery.handle_own_state(EventKind::AppReachable, Some(&app.name), "");
                continue;
            };
            let name = app.name.clone();
            let observer = self.apps[index].observer.0.get_or_insert_default();
            let is_new = observer.warning != warning;
            observer.warning.clone_from(&warning);
            // The event handlers are told the current state in every pass.
            match (verdict, &warning) {
                (Verdict::Reachable, _) => {
                    self.delivery.handle_own_state(EventKind::AppReachable, Some(&name), "")
                }
                (Verdict::Warn | Verdict::Remove, why) => {
                    let why = why.as_deref().unwrap_or_default();
                    self.delivery.handle_own_state(EventKind::AppUnreachable, Some(&name), why);
                }
                (Verdict::Undecided, _) => {}
            }
            // The log gets only changes: the start or the end of the alarm, or a new warning while there is no alarm.
            let kind = match (verdict, observer.is_unreachable) {
                (Verdict::Warn | Verdict::Remove, false) => EventKind::AppUnreachable,
                (Verdict::Reachable, true) => EventKind::AppReachable,
                (_, is_unreachable) => {
                    if is_new
                        && !is_unreachable
                        && let Some(text) = warning
                    {
                        self.emit(event_text::not_reached(now, &name, &text));
                    }
                    continue;
                }
            };
            observer.is_unreachable = kind == EventKind::AppUnreachable;
            let Some(me) = self.membership.member(&node) else { continue };
            let event = Occurrence::new(kind, me, Some(&name));
            self.emit(event_text::of_reachability(now, &event, warning.as_deref()));
        }
    }

    /// The verdict on this node's instance, with the warning for the operator. `None` if no rule judges the instance.
    fn reachability(&self, own: &OwnApp, app: &AppDecision) -> Option<(Verdict, Option<String>)> {
        let me = &self.identity.node;
        let instance = app.instance(me)?;

        // Without any address the app is down, which is an alarm of its own.
        if let Some(addr) = self.identity.lost_by(own)
            && !self.identity.has_lost_all(own)
        {
            return Some((Verdict::Warn, Some(format!("it has lost one of its addresses, {addr}"))));
        }
        if own.policy.outside.is_none() {
            // Without the outside rule, all that is left to do is to end an earlier alarm.
            let has_alarm = own.observer.0.as_ref()?.is_unreachable;
            return if has_alarm { Some((Verdict::Reachable, None)) } else { None };
        }

        let reports = Reports::read(&app.name, own.policy.outside, self.membership.members());
        let is_only_server = own.policy.has_primary() && app.overall.desires(me);
        let is_pair = self.membership.members().filter(|member| member.state.is_running()).count() == 2;
        let verdict = if (is_only_server || is_pair) && instance.is_up() {
            reports.verdict_of_one_observer(me)
        } else {
            reports.verdict(me)
        };
        Some((verdict, unreachable_text(me, own, &reports, instance)))
    }
}

/// The message that says who cannot reach the instance, or `None` if nobody has complained.
pub fn unreachable_text(me: &str, own: &OwnApp, reports: &Reports, instance: &Instance) -> Option<String> {
    let Unreached { observer, addr } = unreached(reports, instance)?;
    let (who, advice) = match observer {
        Some(observer) => (observer, "check the firewalls of both servers"),
        None => ("the others", "check the firewall, and the address that the app listens on"),
    };
    let target = endpoint(&own.policy.outside?, own.policy.verify.as_ref()?, addr);
    Some(match *instance.node == *me {
        true => format!("{who} cannot reach {target} here; {advice}"),
        false => format!("{who} cannot reach {} at {target}", instance.node),
    })
}

/// An address of an instance that observers cannot reach.
pub struct Unreached<'a> {
    /// The first observer that cannot reach the address, while the observers disagree. `None` if they agree.
    pub observer: Option<&'a str>,
    addr: IpAddr,
}

/// What the observers cannot reach of an instance that is up, if anything.
pub fn unreached<'a>(reports: &'a Reports<'_>, instance: &Instance) -> Option<Unreached<'a>> {
    if !instance.is_up() {
        return None;
    }
    let first = *instance.addrs.first()?;

    let is_removed = instance.fault == Some(Fault::Unreachable);
    if is_removed || matches!(reports.verdict(&instance.node), Verdict::Warn | Verdict::Remove) {
        return Some(Unreached { observer: None, addr: first });
    }
    Some(match reports.complaint(&instance.node) {
        Some(observer) => Unreached { observer: Some(observer), addr: first },
        None => Unreached { observer: None, addr: reports.unreached_address(instance)? },
    })
}

/// The probe of an observed server. While it fails, a second probe asks servers that are known to be reachable.
fn probes(
    builder: ProbeBuilder<'_>,
    reports: &Reports<'_>,
    instance: &Instance,
    observation: &Observation,
) -> [Option<WantedProbe>; 2] {
    let ProbeBuilder { own, app, me } = builder;
    let (Some(outside), Some(verify)) = (&own.policy.outside, &own.policy.verify) else {
        return [None, None];
    };
    let probe = builder.endpoint(instance, Purpose::Observed);
    let first = probe.and_then(|probe| as_observed(own, reports, observation, probe));
    let every = observation.interval(outside, own.policy.hold_up);

    if reports.is_closed_by_choice() {
        return [first, None];
    }

    let second = observation.failing_since.map(|since| {
        let others = app.instances.iter().filter(|it| *it.node != *me && it.node != instance.node);
        let reachable = others.filter(|it| it.is_good() && reports.verdict(&it.node) == Verdict::Reachable);
        let addrs = reachable.flat_map(|it| &it.addrs);
        // An answer over IPv4 says nothing about this node's IPv6.
        let addrs = addrs.filter(|addr| instance.addrs.iter().any(|it| it.is_ipv4() == addr.is_ipv4()));
        let targets = addrs.take(OTHER_ADDRESSES_MAX).map(|addr| endpoint(outside, verify, *addr));
        let targets = Vec::from_iter(targets).into();
        let key = ProbeKey::node(&app.name, &instance.node, Purpose::OtherServers);
        WantedProbe { key, since, targets, healthy_peers: Vec::new().into(), request: None, every }
    });
    [first, second.filter(|it| !it.targets.is_empty())]
}

fn address_probe(
    builder: ProbeBuilder<'_>,
    reports: &Reports<'_>,
    addr: IpAddr,
    observation: &Observation,
) -> Option<WantedProbe> {
    let key = ProbeKey::node(&builder.app.name, &observation.node, Purpose::Observed);
    let probe = builder.probe(key, observation.since, &mut core::iter::once(addr))?;
    as_observed(builder.own, reports, observation, probe)
}

/// Adapts a probe of the verify rule to the outside rule, which has its own interval and may only test the port.
fn as_observed(
    own: &OwnApp,
    reports: &Reports<'_>,
    observation: &Observation,
    probe: WantedProbe,
) -> Option<WantedProbe> {
    let outside = own.policy.outside?;
    let every = if reports.is_closed_by_choice() && observation.is_reported() {
        outside.interval
    } else {
        observation.interval(&outside, own.policy.hold_up)
    };

    let mut probe = WantedProbe { since: observation.since, every, ..probe };
    if outside.is_auto {
        probe.request = None;
        probe.healthy_peers = Vec::new().into();
    }
    Some(probe)
}

fn endpoint(outside: &Outside, verify: &Verify, addr: IpAddr) -> Target {
    if outside.is_auto { verify.port_at(addr) } else { verify.target(addr) }
}

/// The most addresses of other servers that one probe tries. One answer is enough.
const OTHER_ADDRESSES_MAX: usize = 4;
