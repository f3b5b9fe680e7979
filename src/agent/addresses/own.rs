//! Finds published addresses that this server has lost, for example because its provider has assigned it another one.
//!
//! An address is *absent* if an interface once had it and none has had it in the last two look-ups. It is then probed, and
//! is *lost* if the app does not answer there. So an address behind NAT is never lost, because no interface ever had it.
//! Nor is a floating address that has moved to another machine, because it still answers.

use core::net::IpAddr;

use crate::agent::node_rules::NodeRules;
use crate::agent::probes::ProbeBuilder;
use crate::agent::{Identity, OwnApp};
use crate::delivery::AppDecision;
use crate::encoding::names::names;
use crate::membership::Membership;
use crate::safety::outside;
use crate::safety::verify::{EndpointProbes, ProbeKey, Purpose, WantedProbe};
use crate::time::Instant;

/// Which of its published addresses this machine has, and which it has lost.
#[derive(Default)]
pub struct OwnAddresses {
    /// The published addresses that an interface of this machine has or once had.
    seen: Vec<OwnAddress>,
    /// The gossip address, if this node has lost it and no peer was left running. While peers run, they probe that address
    /// and decide about it themselves.
    lost_gossip: Option<IpAddr>,
}

struct OwnAddress {
    addr: IpAddr,
    presence: Presence,
}

names! {
    /// Whether an interface of this machine has an address.
    enum Presence {
        Present = "present",
        /// The address was missing in one look-up. The interface may just be restarting.
        Missed = "missed",
        /// The address was missing in two look-ups in a row, and no probe has found it lost.
        Absent = "absent",
        /// The address is absent, and its last probe has failed.
        Lost = "lost",
    }
}

impl OwnAddresses {
    /// Reads the pairs of address and presence from the state file, and skips invalid ones.
    pub fn restore(saved: &[(Box<str>, Box<str>)]) -> Self {
        let parse = |(addr, presence): &(Box<str>, Box<str>)| {
            Some(OwnAddress { addr: addr.parse().ok()?, presence: Presence::parse(presence)? })
        };
        Self { seen: saved.iter().filter_map(parse).collect(), lost_gossip: None }
    }

    /// The pairs of address and presence for the state file.
    pub fn saved(&self) -> Vec<(String, &'static str)> {
        self.seen.iter().map(|own| (own.addr.to_string(), own.presence.as_str())).collect()
    }

    /// All addresses that this server has lost.
    pub fn lost(&self) -> impl Iterator<Item = IpAddr> {
        self.seen
            .iter()
            .filter(|own| own.presence == Presence::Lost)
            .map(|own| own.addr)
            .chain(self.lost_gossip)
    }
}

impl Identity {
    /// The app's addresses in the configuration. If there are none, the gossip address is published.
    fn configured_for<'a>(&'a self, own: &'a OwnApp) -> &'a [IpAddr] {
        if own.publish.is_empty() { &self.publish } else { &own.publish }
    }

    /// The app's addresses that are not lost.
    pub fn remaining_for(&self, own: &OwnApp) -> Vec<IpAddr> {
        let mut addrs = self.configured_for(own).to_vec();
        addrs.retain(|&addr| self.addresses.lost().all(|lost| lost != addr));
        addrs
    }

    /// One of the app's addresses that this server has lost, if any.
    pub fn lost_by(&self, own: &OwnApp) -> Option<IpAddr> {
        if !own.checks.has_instance() {
            return None;
        }
        let configured = self.configured_for(own);
        // A lost gossip address concerns the app only if the app publishes that address.
        let gossip =
            self.addresses.lost_gossip.filter(|addr| configured.is_empty() || configured.contains(addr));
        gossip.or(self.addresses.lost().find(|&addr| self.watches(own, addr)))
    }

    /// Whether the app has no address left on this server. It is false while an operator forces the app's state.
    pub fn has_lost_all(&self, own: &OwnApp) -> bool {
        self.lost_by(own).is_some() && self.remaining_for(own).is_empty() && !own.is_forced()
    }

    /// Whether the loss of `addr` is watched for the app. It must be one of the app's addresses, and the app needs the
    /// setting `verify`, without which it cannot be probed. The gossip address is never watched here, because
    /// `membership/inbound.rs` judges it.
    fn watches(&self, own: &OwnApp, addr: IpAddr) -> bool {
        own.checks.has_instance()
            && own.policy.verify.is_some()
            && addr != self.advertise.ip()
            && self.configured_for(own).contains(&addr)
    }

    /// Whether any of this machine's addresses is watched.
    pub fn watches_interfaces(&self, apps: &[OwnApp]) -> bool {
        apps.iter().flat_map(|own| self.configured_for(own)).any(|&addr| self.is_watched(addr, apps))
    }

    /// Remembers the published addresses that an interface has for the first time. Returns whether there is one.
    pub fn add_new_addresses(&mut self, present: &[IpAddr], apps: &[OwnApp]) -> bool {
        let known = self.addresses.seen.len();
        for &addr in present {
            if self.is_watched(addr, apps) && self.addresses.seen.iter().all(|own| own.addr != addr) {
                self.addresses.seen.push(OwnAddress { addr, presence: Presence::Present });
            }
        }
        self.addresses.seen.len() > known
    }

    /// Moves each address that is not `present` one step towards `Absent`. Returns whether any has changed.
    pub fn update_presence(&mut self, present: &[IpAddr]) -> bool {
        let mut has_changed = false;
        for own in &mut self.addresses.seen {
            let presence = match own.presence {
                _ if present.contains(&own.addr) => Presence::Present,
                Presence::Present => Presence::Missed,
                Presence::Missed | Presence::Absent => Presence::Absent,
                Presence::Lost => Presence::Lost,
            };
            has_changed |= presence != own.presence;
            own.presence = presence;
        }
        has_changed
    }

    /// Notes whether the gossip address is lost, which needs no membership event. Returns whether that has changed.
    pub fn review_gossip_address(&mut self, membership: &Membership) -> bool {
        let lost = membership.abandoned_address().map(|addr| addr.ip().to_canonical());
        core::mem::replace(&mut self.addresses.lost_gossip, lost) != lost
    }

    /// Judges the absent addresses by their last probes, and adds the probes that are still `wanted`. Returns whether
    /// any has changed.
    pub fn review_absent(
        &mut self,
        apps: &[OwnApp],
        decisions: &[AppDecision],
        rules: &NodeRules,
        wanted: &mut Vec<WantedProbe>,
    ) -> bool {
        // The list is taken out while it is changed, because the loop calls methods of the identity.
        let mut addresses = core::mem::take(&mut self.addresses.seen);
        addresses.retain(|own| self.is_watched(own.addr, apps));

        let mut has_changed = false;
        for own in
            addresses.iter_mut().filter(|own| matches!(own.presence, Presence::Absent | Presence::Lost))
        {
            let probe = self.probe_of_absent(own.addr, apps, decisions, rules.started);
            let presence = match &probe {
                Some(probe) => presence_by(&rules.probes, &probe.key).unwrap_or(own.presence),
                // An address that is not probed never counts as lost.
                None => Presence::Absent,
            };
            has_changed |= presence != own.presence;
            own.presence = presence;
            wanted.extend(probe);
        }

        self.addresses.seen = addresses;
        has_changed
    }

    /// The probe of an address that no interface has. It is `None` for a floating address that another server publishes
    /// too.
    fn probe_of_absent(
        &self,
        addr: IpAddr,
        apps: &[OwnApp],
        decisions: &[AppDecision],
        since: Instant,
    ) -> Option<WantedProbe> {
        let me = &*self.node;
        let (own, app) = apps.iter().zip(decisions).find(|(own, _)| self.watches(own, addr))?;
        if app.instances.iter().any(|other| *other.node != *me && other.addrs.contains(&addr)) {
            return None;
        }

        // The key has the address in place of a node's name.
        let key = ProbeKey::node(&app.name, &outside::subject(addr), Purpose::AbsentAddress);
        ProbeBuilder { own, app, me }.probe(key, since, &mut core::iter::once(addr))
    }

    /// Whether the loss of `addr` is watched for any app.
    fn is_watched(&self, addr: IpAddr, apps: &[OwnApp]) -> bool {
        apps.iter().any(|own| self.watches(own, addr))
    }
}

/// What the last probe says about an absent address, or `None` if no probe has ended yet. If the app answers, the
/// address is merely absent. A probe that cannot be sent counts as failed, because the route may have gone with the
/// address.
fn presence_by(probes: &EndpointProbes, probe: &ProbeKey) -> Option<Presence> {
    let answers = probes.unsendable_at(probe).is_none() && probes.last(probe)?.answered;
    Some(if answers { Presence::Absent } else { Presence::Lost })
}
