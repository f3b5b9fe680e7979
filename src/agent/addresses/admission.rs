//! The admission rule: a new server stays out of DNS until another server has reached its web port. Otherwise a firewall
//! that still blocks the port would cost visitors.
//!
//! If the set-up could not test the port itself, it sets `is_newcomer` in the state file. The server then announces the
//! tag `t.new`, and counts as unreachable. Once an observer reports that its probe was answered, the server clears the
//! flag for good. It also clears the flag if the setting `outside` turns the observers off for all its apps, because no
//! such report would ever come.
//!
//! A server that has moved to another address needs a new admission (`search.rs`). A stranger may have that
//! address, so an open port is not enough: the observer must get the site there, and a peer's ping must arrive.

use core::net::IpAddr;
use std::rc::Rc;

use crate::agent::{Facts, OwnApp};
use crate::membership::{Member, Membership};
use crate::safety::outside;
use crate::safety::ranking::{Instance, Verdict};
use crate::tags::Name;

/// How far this server's admission has come.
#[derive(Clone, Copy, PartialEq)]
pub enum Admission {
    /// The server stays out of DNS until an observer reaches it.
    Awaited,
    /// The server is not admitted yet, but may be published because all other servers are gone.
    Needed,
    /// The server is admitted, or has never needed an admission.
    Granted,
}

/// This server's admission, by the observers' tags. `has_tested_itself` says that a look-up without peers has found no
/// stranger at its changing address.
pub fn review(facts: &Facts, apps: &[OwnApp], has_tested_itself: bool) -> Admission {
    if facts.identity.admission == Admission::Granted {
        return Admission::Granted;
    }
    let me = &facts.identity.node;
    let moved_to = facts.identity.changing_address;
    let subject = moved_to.map_or_else(|| me.clone(), outside::subject);
    let is_reached = |own: &OwnApp| {
        let running = facts.membership.members().filter(|member| member.state.is_running());
        let mut tags = running.filter_map(|member| member.tags().get(Name::Observer(own.name())));
        tags.any(|tag| outside::has_answered(tag, &subject))
            // If the firewalls admit only a CDN, no observer will ever get the site.
            || (moved_to.is_some() && own.observer.is_closed_by_choice())
    };
    // One reached app is enough: an app that is down is not probed, and all apps are behind the same firewall.
    let mut observed =
        apps.iter().filter(|own| own.policy.outside.is_some() && own.checks.has_instance()).peekable();
    let instances = facts.decisions.iter().flat_map(|app| &app.instances);
    let mut others = instances.filter(|other| other.node != *me).peekable();

    let has_no_observed_app = observed.peek().is_none();
    let is_pinged = moved_to.is_none() || facts.membership.was_pinged();
    // The address may be from an outdated answer. Only a server that serves, and has found no stranger there, is worth
    // that risk.
    let is_worth_it = moved_to.is_none() || (has_tested_itself && apps.iter().any(OwnApp::can_serve));
    if is_pinged && (has_no_observed_app || observed.any(is_reached)) {
        Admission::Granted
    } else if is_worth_it && others.peek().is_some() && others.all(is_gone) {
        Admission::Needed
    } else {
        Admission::Awaited
    }
}

/// Whether the server can neither serve visitors nor test an address.
fn is_gone(server: &Instance) -> bool {
    match server.verdict() {
        Verdict::Dead => true,
        Verdict::Down | Verdict::Maintenance | Verdict::Left => !server.member.is_running(),
        _ => false,
    }
}

/// The address at which `member` waits for its admission, if it has moved.
pub fn unproven_address(member: &Member) -> Option<IpAddr> {
    member.tags().get(Name::Host).filter(|_| member.has_unproven_address())?.parse().ok()
}

/// The servers that wait for their admission.
pub fn newcomers(membership: &Membership) -> impl Iterator<Item = Rc<str>> {
    membership.members().filter(|member| member.tags().has(Name::Newcomer)).map(|member| member.name.clone())
}
