//! The fence rule: a server that answers with errors refuses its visitors, so that their browsers try another one.
//!
//! `delivery/fence.rs` runs the handler.

use super::addresses::Address;
use super::ranking::Verdict;
use super::ranking::site::takes_more_visitors;
use super::{AppPolicy, Verify};
use crate::check::{self, AppState};
use crate::safety::ranking::Instance;

pub struct App<'a> {
    pub me: &'a str,
    /// The result of the node rules, quorum among them.
    pub may_act: bool,
    /// See [`check::App::answers_wrongly`].
    pub answers_wrongly: bool,
    pub instances: &'a [Instance],
    /// The set of the app's first shared job.
    pub published: &'a [Address],
}

impl App<'_> {
    /// The addresses that this server's visitors can go to. The door closes for their families, so it stays open if
    /// there are none.
    pub fn substitutes(&self) -> Vec<Address> {
        let is_broken =
            |it: &&Instance| *it.node == *self.me && it.effective() == AppState::Down && !it.forced;
        let own = self.instances.iter().find(is_broken).filter(|_| self.may_act && self.answers_wrongly);
        let Some(own) = own else { return Vec::new() };
        // A server that is forced up says nothing about its health.
        let is_fit = |it: &Instance| takes_more_visitors(it) && !it.forced && !may_share_fault(it, own);
        let can_substitute = |address: &&Address| {
            !own.addrs.contains(&address.addr)
                && own.addrs.iter().any(|addr| addr.is_ipv4() == address.addr.is_ipv4())
                && self.instances.iter().any(|it| it.node == address.node && is_fit(it))
        };
        self.published.iter().filter(can_substitute).cloned().collect()
    }
}

fn may_share_fault(other: &Instance, own: &Instance) -> bool {
    other.may_have_failed() || (other.report.lacks_text && own.verdict() == Verdict::Mismatch)
}

/// The ports at which this node is known to serve an app. The fence of another app leaves them open.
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
