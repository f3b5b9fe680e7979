//! Tells the operator when visitors cannot reach a server although its checks pass, as behind a wrong firewall.
//!
//! Two observers probe each server, and their tags are the reports. Each node raises the alarm about
//! itself, with a text such as "the others cannot reach … here; check the firewall". `status` and `why` use that text too.

use core::net::IpAddr;
use core::time::Duration;

use super::probes::endpoint;
use crate::agent::addresses::admission::Admission;
use crate::agent::logging::{Outbox, event_text};
use crate::agent::probes::evidence::Evidence;
use crate::agent::{Identity, OwnApp};
use crate::delivery::{AppDecision, Delivery, EventKind, Occurrence};
use crate::membership::Membership;
use crate::safety::outside::{Reports, Verdict};
use crate::safety::ranking::{Fault, Instance};

/// How long after its start a server that others can reach is admitted at the latest.
const ADMISSION_TIME: Duration = Duration::from_secs(45);

/// What the reports say about this node's instance of an app.
struct Reachability {
    /// `Warn` and `Remove` both mean that the observers cannot reach the instance, and raise the alarm.
    verdict: Verdict,
    /// The text for the operator, if any observer has complained.
    warning: Option<String>,
}

/// Tells the event handlers and the log what the observers say about this node's instance of an app.
pub fn report(
    evidence: Evidence<'_>,
    identity: &Identity,
    own: &mut OwnApp,
    app: &AppDecision,
    delivery: &mut Delivery,
    outbox: &mut Outbox,
) {
    let Some(found) = reachability(identity, evidence.membership, own, app) else {
        // Nothing judges this instance, so end any earlier alarm.
        return delivery.handle_own_state(EventKind::AppReachable, Some(&app.name), "");
    };

    // The event handlers are told the current state in every pass.
    match found.verdict {
        Verdict::Reachable => delivery.handle_own_state(EventKind::AppReachable, Some(&app.name), ""),
        Verdict::Warn | Verdict::Remove => {
            let why = found.warning.as_deref().unwrap_or_default();
            delivery.handle_own_state(EventKind::AppUnreachable, Some(&app.name), why);
        }
        Verdict::Undecided => {}
    }
    log_change(evidence, identity, own, found, outbox);
}

/// Logs only changes: the start or the end of the alarm, or a new warning while there is no alarm.
fn log_change(
    Evidence { now, membership, rules, .. }: Evidence<'_>,
    identity: &Identity,
    own: &mut OwnApp,
    Reachability { verdict, warning }: Reachability,
    outbox: &mut Outbox,
) {
    // A server counts as unreachable until its admission, which is no news while that takes its normal time.
    let is_being_admitted = identity.admission != Admission::Granted && now < rules.started + ADMISSION_TIME;
    let warning =
        warning.filter(|_| !is_being_admitted || verdict == Verdict::Warn || verdict == Verdict::Remove);
    let app = &own.checks.config().name;
    // What was logged last about this app.
    let known = own.observer.0.get_or_insert_default();
    let is_new_warning = known.warning != warning;
    known.warning.clone_from(&warning);

    let had_alarm = known.is_unreachable;
    known.is_unreachable = match verdict {
        Verdict::Warn | Verdict::Remove => true,
        Verdict::Reachable => false,
        Verdict::Undecided => had_alarm,
    };

    if known.is_unreachable != had_alarm {
        let kind = if had_alarm { EventKind::AppReachable } else { EventKind::AppUnreachable };
        let Some(me) = membership.member(&identity.node) else { return };
        let event = Occurrence::new(kind, me, Some(app));
        outbox.emit(event_text::of_reachability(now, &event, warning.as_deref()));
    } else if is_new_warning
        && !had_alarm
        && let Some(text) = warning
    {
        outbox.emit(event_text::not_reached(now, app, &text));
    }
}

/// Judges this node's instance of the app. `None` if it has no instance, or if the app has neither observers nor an
/// alarm.
fn reachability(
    identity: &Identity,
    membership: &Membership,
    own: &OwnApp,
    app: &AppDecision,
) -> Option<Reachability> {
    let me = &identity.node;
    let instance = app.instance(me)?;

    // Warn if the server has lost some of its addresses. If it has lost all, the app is down, which has its own
    // alarm.
    if let Some(addr) = identity.lost_by(own)
        && !identity.has_lost_all(own)
    {
        let warning = Some(format!("it has lost one of its addresses, {addr}"));
        return Some(Reachability { verdict: Verdict::Warn, warning });
    }
    if own.policy.outside.is_none() {
        // Without observers, all that is left to do is to end an earlier alarm.
        let has_alarm = own.observer.0.as_ref()?.is_unreachable;
        return has_alarm.then_some(Reachability { verdict: Verdict::Reachable, warning: None });
    }

    let reports = &own.observer.0.as_ref()?.reports;
    // The complaint of a single observer is enough in two cases. If this is the only published server, the whole
    // site is at stake. And a pair of servers has no second observer.
    let is_only_server = own.policy.has_primary() && app.overall.desires(me);
    let is_pair = membership.members().filter(|member| member.state.is_running()).count() == 2;
    let verdict = if (is_only_server || is_pair) && instance.is_up() {
        reports.verdict_of_one_observer(me)
    } else {
        reports.verdict(me)
    };
    let has_broken_address = instance.addrs.iter().any(|addr| own.observer.broken_addresses().contains(addr));
    let verdict = if verdict == Verdict::Reachable && has_broken_address { Verdict::Warn } else { verdict };
    Some(Reachability { verdict, warning: unreachable_text(me, own, reports, instance) })
}

/// The message that says who cannot reach the instance, or `None` if nobody has complained.
pub fn unreachable_text(me: &str, own: &OwnApp, reports: &Reports, instance: &Instance) -> Option<String> {
    let Unreached { observer, addr, .. } = unreached(reports, instance)?;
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
    /// The observer that cannot reach the address, unless several agree.
    observer: Option<&'a str>,
    /// No observer contradicts the finding.
    pub is_agreed: bool,
    addr: IpAddr,
}

/// What the observers cannot reach of an instance that is up, if anything.
pub fn unreached<'a>(reports: &'a Reports, instance: &Instance) -> Option<Unreached<'a>> {
    if !instance.is_up() {
        return None;
    }
    let first = *instance.addrs.first()?;
    let complaint = reports.complaint(&instance.node);

    let is_removed = instance.fault == Some(Fault::Unreachable);
    if is_removed || matches!(reports.verdict(&instance.node), Verdict::Warn | Verdict::Remove) {
        let observer = if reports.is_one_observer_enough() { complaint } else { None };
        return Some(Unreached { observer, is_agreed: true, addr: first });
    }
    // Otherwise one observer may fail to reach the server, or the observers may fail to reach one of its addresses.
    Some(match complaint {
        Some(_) => Unreached { observer: complaint, is_agreed: false, addr: first },
        None => Unreached { observer: None, is_agreed: true, addr: reports.unreached_address(instance)? },
    })
}
