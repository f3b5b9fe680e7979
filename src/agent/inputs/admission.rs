//! The admission rule: a new server stays out of DNS until another server has reached its web port.
//!
//! The set-up marks it in the state file if it could not test that itself. The server then announces the tag `t.new`, and
//! counts as unreachable. Once an observer of the outside rule has got an answer, it drops the mark for good.

use std::rc::Rc;

use crate::agent::{Agent, OwnApp};
use crate::membership::{Member, Membership};
use crate::safety::outside;
use crate::tags::Name;

impl Agent {
    pub(crate) fn review_admission(&mut self) {
        let is_reached = |own: &OwnApp| {
            let running = self.membership.members().filter(|member| member.state.is_running());
            let mut tags = running.filter_map(|member| member.tags().get(Name::Observer(own.name())));
            tags.any(|tag| outside::has_answered(tag, &self.identity.node))
        };
        // An app that is down is not probed, and the others have the same firewall.
        let mut observed =
            self.apps.iter().filter(|own| own.policy.outside.is_some() && own.app.has_instance()).peekable();

        if self.identity.is_newcomer && (observed.peek().is_none() || observed.any(is_reached)) {
            self.identity.is_newcomer = false;
        }
    }
}

/// The servers that wait for their admission. One that is left alone with the app waits no longer, because it is the
/// only chance for the visitors.
pub fn newcomers(membership: &Membership, app: &str) -> Vec<Rc<str>> {
    let knows_app =
        |member: &Member| member.tags().has(Name::App(app)) || member.tags().has(Name::Observer(app));

    let mut waiting = Vec::new();
    for member in membership.members().filter(|member| member.tags().has(Name::Newcomer)) {
        let mut others = membership.members().filter(|other| other.name != member.name);
        if others.any(|other| other.state.is_running() && knows_app(other)) {
            waiting.push(member.name.clone());
        }
    }
    waiting
}
