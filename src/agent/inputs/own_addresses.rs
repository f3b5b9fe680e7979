//! Finds published addresses that this server has lost, for example because its provider has assigned it another one.
//!
//! An address is *absent* if an interface once had it and none has had it in the last two look-ups. It is then probed, and
//! is *lost* if the app does not answer there. So an address behind NAT is never lost, because no interface ever had it.
//! Nor is a floating address that has moved to another machine, because it still answers.
//!
//! The gossip address is not watched in this way. `membership/inbound.rs` judges it, and this file only takes the result.

use core::net::IpAddr;

use crate::agent::inputs::probes::ProbeBuilder;
use crate::agent::{Agent, Identity, OwnApp};
use crate::encoding::names::names;
use crate::safety::outside;
use crate::safety::verify::{ProbeKey, Purpose, WantedProbe};
use crate::time::Instant;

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
    enum Presence {
        Present = "present",
        /// The address was missing in one look-up. The interface may just be restarting.
        Missed = "missed",
        Absent = "absent",
        /// The address is absent, and its last probe has failed.
        Lost = "lost",
    }
}

impl OwnAddresses {
    pub fn restore(saved: &[(Box<str>, Box<str>)]) -> Self {
        let parse = |(addr, presence): &(Box<str>, Box<str>)| {
            Some(OwnAddress { addr: addr.parse().ok()?, presence: Presence::parse(presence)? })
        };
        Self { seen: saved.iter().filter_map(parse).collect(), lost_gossip: None }
    }

    pub fn saved(&self) -> Vec<(String, &'static str)> {
        self.seen.iter().map(|own| (own.addr.to_string(), own.presence.as_str())).collect()
    }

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
        if !own.app.has_instance() {
            return None;
        }
        let configured = self.configured_for(own);
        let gossip =
            self.addresses.lost_gossip.filter(|addr| configured.is_empty() || configured.contains(addr));
        gossip.or(self.addresses.lost().find(|&addr| self.watches(own, addr)))
    }

    /// Whether the app has no address left on this server. It is false while an operator forces the app's state.
    pub fn has_lost_all(&self, own: &OwnApp) -> bool {
        self.lost_by(own).is_some() && self.remaining_for(own).is_empty() && !own.app.is_forced()
    }

    /// Whether this file looks after `addr` for the app: the app is served here, can be probed, and publishes `addr`, which
    /// is not the gossip address.
    fn watches(&self, own: &OwnApp, addr: IpAddr) -> bool {
        own.app.has_instance()
            && own.policy.verify.is_some()
            && addr != self.advertise.ip()
            && self.configured_for(own).contains(&addr)
    }
}

impl Agent {
    /// Whether [`Agent::handle_interfaces`] has anything to look for.
    pub fn watches_interfaces(&self) -> bool {
        self.apps.iter().flat_map(|own| self.identity.configured_for(own)).any(|&addr| self.is_watched(addr))
    }

    /// Takes the addresses of all interfaces. The driver reports them at the start and periodically.
    pub fn handle_interfaces(&mut self, now: Instant, present: &[IpAddr]) {
        self.begin(now);

        for &addr in present {
            if self.is_watched(addr) && self.identity.addresses.seen.iter().all(|own| own.addr != addr) {
                self.identity.addresses.seen.push(OwnAddress { addr, presence: Presence::Present });
                self.store.note_change();
            }
        }
        for own in &mut self.identity.addresses.seen {
            let presence = match own.presence {
                _ if present.contains(&own.addr) => Presence::Present,
                Presence::Present => Presence::Missed,
                Presence::Missed | Presence::Absent => Presence::Absent,
                Presence::Lost => Presence::Lost,
            };
            self.dirty |= presence != own.presence;
            own.presence = presence;
        }

        self.finish(now);
    }

    /// Notes whether the gossip address is lost, which can change without any membership event.
    pub(crate) fn review_gossip_address(&mut self) {
        let lost = self.membership.abandoned_address().map(|addr| addr.ip().to_canonical());
        self.dirty |= lost != self.identity.addresses.lost_gossip;
        self.identity.addresses.lost_gossip = lost;
    }

    /// Judges the absent addresses by their last probes, and returns the probes that are still needed.
    pub(crate) fn review_own_addresses(&mut self) -> Vec<WantedProbe> {
        let mut addresses = core::mem::take(&mut self.identity.addresses.seen);
        addresses.retain(|own| self.is_watched(own.addr));

        let mut wanted = Vec::new();
        for own in
            addresses.iter_mut().filter(|own| matches!(own.presence, Presence::Absent | Presence::Lost))
        {
            let probe = self.probe_of_absent(own.addr);
            let presence = match &probe {
                Some(probe) => self.presence_by(&probe.key).unwrap_or(own.presence),
                None => Presence::Absent,
            };
            self.dirty |= presence != own.presence;
            own.presence = presence;
            wanted.extend(probe);
        }

        self.identity.addresses.seen = addresses;
        wanted
    }

    /// The probe of an address that no interface has. It is `None` for a floating address that another server publishes
    /// too.
    fn probe_of_absent(&self, addr: IpAddr) -> Option<WantedProbe> {
        let me = &*self.identity.node;
        let (own, app) =
            self.apps.iter().zip(&self.decisions).find(|(own, _)| self.identity.watches(own, addr))?;
        if app.instances.iter().any(|other| *other.node != *me && other.addrs.contains(&addr)) {
            return None;
        }

        let key = ProbeKey::node(&app.name, &outside::subject(addr), Purpose::AbsentAddress);
        ProbeBuilder { own, app, me }.probe(key, self.started, &mut core::iter::once(addr))
    }

    /// What the last probe says about an absent address. A probe that cannot be sent counts as failed, because the
    /// route may have gone with the address.
    fn presence_by(&self, probe: &ProbeKey) -> Option<Presence> {
        let probes = &self.rules.probes;
        let answers = probes.unsendable_at(probe).is_none() && probes.last(probe)?.answered;
        Some(if answers { Presence::Absent } else { Presence::Lost })
    }

    fn is_watched(&self, addr: IpAddr) -> bool {
        self.apps.iter().any(|own| self.identity.watches(own, addr))
    }
}
