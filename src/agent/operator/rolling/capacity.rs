//! Decides whether the other servers can serve an app while this one has its turn in a rolling maintenance.
//!
//! For example, with `min_up: 2` and three servers of which one is overloaded, the two healthy ones are both needed, and
//! neither gets a turn without `--force`.

use crate::agent::operator::turn_state::StateBefore;
use crate::agent::{Agent, OwnApp};
use crate::check::AppState;
use crate::delivery::AppDecision;
use crate::safety::MinUp;
use crate::safety::ranking::Instance;
use crate::safety::ranking::site::{can_do_without, relieves};

impl Agent {
    /// Why `app`, or any app if that is `None`, cannot do without this server. An app whose command has failed here, or
    /// that was down before its turn, does not need it.
    pub(crate) fn why_needed(&self, app: Option<&str>) -> Option<String> {
        let published = self.published_apps();
        // This server matters only for the apps that it could serve, and that some handler publishes.
        let could_serve = |own: &OwnApp| {
            let is_unfit = self
                .turn_of(Some(own.name()))
                .is_some_and(|entry| entry.has_failed() || entry.was(StateBefore::Down));
            own.can_serve() && published.contains(&own.name()) && !is_unfit
        };
        self.served(app)
            .filter(|(own, _)| could_serve(own))
            .find_map(|(own, app)| self.too_few_others(own, app))
    }

    /// The reason to wait if the other servers could not serve the app without this one.
    fn too_few_others(&self, own: &OwnApp, app: &AppDecision) -> Option<String> {
        if own.policy.min_up == MinUp::Count(0) {
            return None;
        }
        let local = app.instance(&self.identity.node)?;
        let others: Vec<Instance> =
            app.instances.iter().filter(|other| other.node != local.node).cloned().collect();

        let was_strained =
            self.turn_of(Some(&app.name)).is_some_and(|entry| entry.was(StateBefore::Strained));
        // Another server counts if it can take more visitors and is not held out of DNS. If this server is under strain,
        // another under strain will do, because the command may be the repair.
        let counts = |other: &Instance| {
            relieves(other, was_strained || own.strain().is_some())
                && app.overall.held.iter().all(|(held, _)| held.node != other.node)
        };
        if can_do_without(local, &others, &own.policy, &counts) {
            return None;
        }

        // Either too few others count, or none of them has an IPv4 address although this server has one.
        let good = others.iter().filter(|other| counts(other)).count();
        let needed = own.policy.min_up.of(&others);
        Some(if good < needed {
            format!("{} is up on {good} other servers, and min_up is {needed}", app.name)
        } else {
            format!("{} is up on no other server with an IPv4 address", app.name)
        })
    }
}

/// Whether it is worth waiting for `other` to take the visitors of this server's instance, `local`. It is if those
/// visitors can use its addresses, and it can take them now or will probably be able to soon.
pub fn may_relieve(own: &OwnApp, local: Option<&Instance>, other: &Instance) -> bool {
    // A running server that is neither down nor overloaded is at worst in maintenance, starting, or waiting to be
    // published.
    let will_be_back = other.member.is_running() && other.app != AppState::Down && !other.is_overloaded();
    local.is_some_and(|local| local.node != other.node && other.can_replace(local))
        && (will_be_back || relieves(other, own.strain().is_some()))
}
