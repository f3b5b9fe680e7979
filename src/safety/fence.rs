//! The fence rule: a server that answers with errors refuses its visitors, so that their browsers try another one.
//!
//! A browser keeps using an address that gives errors, but moves on if the connection is refused. That helps only if there
//! is a substitute to move to. This file finds the substitutes, and `delivery/fence/` runs the handler that refuses.

use super::addresses::Address;
use super::ranking::site::takes_more_visitors;
use super::{AppPolicy, Verify};
use crate::check::{self, AppState};
use crate::safety::ranking::Instance;

/// The input of the fence rule for one app.
pub struct App<'a> {
    pub me: &'a str,
    /// Whether the safety rules for the whole node, such as the quorum, let this node act.
    pub may_act: bool,
    /// A check is down because of the status or the body that it gets, and not because of a timeout or a closed port.
    pub answers_wrongly: bool,
    /// The app on all servers, this one among them.
    pub instances: &'a [Instance],
    /// The published set of the app's first shared job.
    pub published: &'a [Address],
}

impl App<'_> {
    /// The addresses that this server's visitors can go to if it refuses them. The server refuses connections only in the
    /// address families of this list, so an empty list means that it refuses none.
    pub fn substitutes(&self) -> Vec<Address> {
        let may_refuse = self.may_act && self.answers_wrongly;
        if !may_refuse {
            return Vec::new();
        }
        let own = self.instances.iter().find(|server| *server.node == *self.me && is_down_by_checks(server));
        let Some(own) = own else { return Vec::new() };

        // A fit server is alive and up, and fails no requests. One that the operator has forced up may be broken, so it
        // is not fit.
        let is_fit = |it: &Instance| takes_more_visitors(it) && !it.forced && !may_share_fault(it, own);
        // A substitute's address is not one of ours, is of a family (IPv4 or IPv6) that we have too, and belongs to a
        // fit server.
        let can_substitute = |address: &&Address| {
            !own.addrs.contains(&address.addr)
                && own.addrs.iter().any(|addr| addr.is_ipv4() == address.addr.is_ipv4())
                && self.instances.iter().any(|it| it.node == address.node && is_fit(it))
        };
        self.published.iter().filter(can_substitute).cloned().collect()
    }
}

/// Whether the server's checks have found it down, and the operator has neither forced that nor set maintenance.
fn is_down_by_checks(server: &Instance) -> bool {
    server.effective() == AppState::Down && !server.forced
}

/// Whether `other` may have the same fault as this server, `own`. That is so if `other` is suspected or has just failed
/// a check. It is also so if the usual answers of both are unexpected.
fn may_share_fault(other: &Instance, own: &Instance) -> bool {
    other.may_have_failed() || (other.report.unexpected.is_some() && own.report.unexpected.is_some())
}

/// The ports at which this node is known to serve an app: those of its checks, and that of its `verify` setting. When
/// this server refuses the visitors of another app, it leaves these ports open.
pub fn ports(app: &check::Config, policy: &AppPolicy) -> Vec<u16> {
    let mut ports: Vec<u16> =
        app.checks.iter().filter_map(|check| Some(check.target.addr()?.port())).collect();
    if let Some(&Verify::Tcp { port } | &Verify::Http { port, .. }) = policy.verify.as_deref()
        && app.is_served()
        && !ports.contains(&port)
    {
        ports.push(port);
    }
    ports
}
