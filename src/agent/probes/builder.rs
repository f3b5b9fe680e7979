//! Builds a probe: a repeated request to an app at a server's public addresses. A probe also names some healthy peers, so
//! that an error response can be compared with theirs.

use core::net::IpAddr;

use crate::agent::OwnApp;
use crate::delivery::AppDecision;
use crate::safety::ranking::Instance;
use crate::safety::verify::{HEALTHY_PEERS_MAX, ProbeKey, Purpose, UNTRIED_EVERY, VERIFY_EVERY, WantedProbe};
use crate::time::Instant;

/// Builds the probes of one app.
#[derive(Clone, Copy)]
pub struct ProbeBuilder<'a> {
    /// This node's settings and state of the app.
    pub own: &'a OwnApp,
    /// The decision about the app, which lists its instances.
    pub app: &'a AppDecision,
    /// This node.
    pub me: &'a str,
}

impl ProbeBuilder<'_> {
    /// The probe of an instance's public endpoint, if it has one.
    pub fn endpoint(self, instance: &Instance, purpose: Purpose) -> Option<WantedProbe> {
        let key = ProbeKey::node(&self.app.name, &instance.node, purpose);
        let probe = self.probe(key, instance.since, &mut own_addrs(self.app, instance))?;
        // An untried instance is on a running node that cannot start its checks, so only this probe tests it.
        let is_untried = instance.untried.is_some() && instance.member.is_running();
        // In an overload, a failed member's probe stands in for its checks too, so it gets the same interval.
        let is_under_load = purpose == Purpose::Failed && self.own.memory.is_overloaded;
        let every = if is_untried || is_under_load { UNTRIED_EVERY } else { probe.every };
        (!probe.targets.is_empty()).then_some(WantedProbe {
            every,
            needs_reply: instance.has_changing_address(),
            ..probe
        })
    }

    /// The probe of an address that a failed member seems to have left.
    pub fn old_address(self, instance: &Instance) -> Option<WantedProbe> {
        let old = *instance.old_address.as_deref()?;
        let key = ProbeKey::node(&self.app.name, &instance.node, Purpose::OldAddress);
        self.probe(key, instance.since, &mut core::iter::once(old))
    }

    /// The probe of `addrs`, whose results count from `since`. `None` if the app has no `verify` setting, which says
    /// what to request.
    pub fn probe(
        self,
        key: ProbeKey,
        since: Instant,
        addrs: &mut dyn Iterator<Item = IpAddr>,
    ) -> Option<WantedProbe> {
        let Self { own, app, me } = self;
        let verify = own.policy.verify.as_ref()?;
        let targets: Vec<_> = addrs.map(|addr| verify.port_at(addr)).collect();
        // The probed server may itself be among the healthy ones, for example as a suspect. It must not be compared
        // with itself.
        let peers =
            healthy_addrs(app, me).map(|addr| verify.port_at(addr)).filter(|peer| !targets.contains(peer));
        let healthy_peers = Vec::from_iter(peers.take(HEALTHY_PEERS_MAX)).into();
        let request = Some(verify.clone());
        Some(WantedProbe {
            key,
            since,
            targets: targets.into(),
            healthy_peers,
            request,
            needs_reply: false,
            every: VERIFY_EVERY,
        })
    }
}

/// Returns the instance's addresses except those of running members, which would answer in its place.
fn own_addrs<'a>(decision: &'a AppDecision, instance: &'a Instance) -> impl Iterator<Item = IpAddr> {
    instance.addrs.iter().copied().filter(move |addr| {
        let mut others = decision.instances.iter().filter(|other| other.node != instance.node);
        !others.any(|other| other.member.is_running() && other.addrs.contains(addr))
    })
}

/// Returns one address of each healthy server. This node comes last, because it may answer local requests differently.
fn healthy_addrs(decision: &AppDecision, me: &str) -> impl Iterator<Item = IpAddr> {
    let healthy = decision.instances.iter().filter(|instance| instance.is_good());
    let peers = healthy.clone().filter(move |instance| *instance.node != *me);
    let local = healthy.filter(move |instance| *instance.node == *me);
    peers.chain(local).filter_map(|instance| instance.addrs.first()).copied()
}
