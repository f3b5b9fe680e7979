//! What the outside rule remembers about one app. `observing.rs` keeps it up to date.
//!
//! The outside rule removes a server from DNS if its observers cannot reach its public endpoint. An observation is what
//! this node's probes have found about one server or address. Each observer announces its findings in the tag `o.APP`.

pub mod observing;
mod probes;
pub mod reachability;

use core::net::IpAddr;
use std::rc::Rc;

use crate::check::AppState;
use crate::membership::{Member, Membership};
use crate::safety::outside::{self, Observation, Reports};
use crate::tags::Name;

/// The outside rule's state for one app. It is empty until the rule is turned on for the app.
#[derive(Default)]
pub struct Observer(pub(super) Option<Box<Observations>>);

/// The state inside an [`Observer`].
#[derive(Default)]
pub(super) struct Observations {
    /// The observation of each server that this node observes. `None` while this node is not an observer.
    pub servers: Option<Vec<Observation>>,
    /// The observation of each single address, for the observed servers that have several.
    pub addresses: Vec<Observation>,
    /// What all observers' tags said in the last pass.
    pub reports: Reports,
    /// The servers that the rule has removed, and that no observer has reached since.
    pub removed: Vec<Rc<str>>,
    /// The same for the single addresses of servers that answer at another one.
    pub broken_addresses: Box<[IpAddr]>,
    /// The last warning about this node's own instance.
    pub warning: Option<String>,
    /// Set from the event `app-unreachable` until `app-reachable`.
    pub is_unreachable: bool,
}

impl Observer {
    /// The value of this node's tag `o.APP`. `None` while this node is not an observer.
    pub fn tag(&self) -> Option<String> {
        let Observations { servers, addresses, removed, broken_addresses, reports, .. } =
            self.0.as_deref()?;
        let mut removed = removed.clone();
        removed.extend(broken_addresses.iter().copied().map(outside::subject));
        Some(outside::tag(servers.as_deref()?, addresses, &removed, reports.is_one_observer_enough()))
    }

    pub fn broken_addresses(&self) -> &[IpAddr] {
        self.0.as_ref().map_or(&[], |known| &known.broken_addresses)
    }

    /// Whether one observer alone decides which servers are unreachable.
    pub fn is_one_observer_enough(&self) -> bool {
        self.0.as_ref().is_some_and(|known| known.reports.is_one_observer_enough())
    }

    /// Whether the observers cannot reach most servers, so that the port counts as closed on purpose. This node must have
    /// found one closed itself, because in a pair the only report so far may be the one about this node.
    pub fn is_closed_by_choice(&self) -> bool {
        let Some(Observations { servers, reports, .. }) = self.0.as_deref() else { return false };
        reports.is_closed_by_choice() && servers.iter().flatten().any(|server| server.failing_since.is_some())
    }

    /// The servers that the rule keeps out of DNS. A removed server is not listed if no node other than itself can
    /// observe the app, because nobody could then report that it is reachable again.
    pub fn unreachable(&self, membership: &Membership, me: &str, app: &str) -> Vec<Rc<str>> {
        let Some(Observations { removed, .. }) = self.0.as_deref() else { return Vec::new() };
        if removed.is_empty() {
            return Vec::new();
        }
        let mut observers = observers(membership, me, app);
        // A node that is just starting will observe in a moment.
        let starting = membership.members().filter(|member| is_starting(member, app));
        observers.extend(starting.map(|member| &*member.name));

        let is_observed = |node: &&Rc<str>| observers.iter().any(|other| **other != ***node);
        removed.iter().filter(is_observed).cloned().collect()
    }
}

fn is_starting(member: &Member, app: &str) -> bool {
    member.state.is_running() && member.tags().get(Name::App(app)) == Some(AppState::Unknown.as_str())
}

/// The nodes that can observe `app`, sorted. This node is always among them.
pub fn observers<'a>(membership: &'a Membership, me: &str, app: &str) -> Vec<&'a str> {
    let announces = |member: &Member| member.state.is_running() && member.tags().has(Name::Observer(app));
    membership.members().filter(|it| *it.name == *me || announces(it)).map(|it| &*it.name).collect()
}
