//! Watches whether this machine still has the addresses that it publishes.
//!
//! The driver reports the interfaces' addresses, which takes a missing one from `Present` through `Missed` to `Absent`.
//! Each pass then probes the app at the absent addresses, and those that do not answer become `Lost`.

use core::net::IpAddr;

use super::{OwnAddress, Presence};
use crate::agent::Agent;
use crate::agent::inputs::probes::ProbeBuilder;
use crate::safety::outside;
use crate::safety::verify::{ProbeKey, Purpose, WantedProbe};
use crate::time::Instant;

impl Agent {
    /// Whether [`Agent::handle_interfaces`] has anything to look for.
    pub fn watches_interfaces(&self) -> bool {
        self.apps.iter().flat_map(|own| self.identity.configured_for(own)).any(|&addr| self.is_watched(addr))
    }

    /// Takes the addresses of all interfaces. The driver reports them at the start and periodically.
    pub fn handle_interfaces(&mut self, now: Instant, present: &[IpAddr]) {
        self.before_input(now);

        // Remember each published address when an interface has it for the first time.
        for &addr in present {
            if self.is_watched(addr) && self.identity.addresses.seen.iter().all(|own| own.addr != addr) {
                self.identity.addresses.seen.push(OwnAddress { addr, presence: Presence::Present });
                self.state_file.note_change();
            }
        }
        // Move each missing address one step on.
        for own in &mut self.identity.addresses.seen {
            let presence = match own.presence {
                _ if present.contains(&own.addr) => Presence::Present,
                Presence::Present => Presence::Missed,
                Presence::Missed | Presence::Absent => Presence::Absent,
                Presence::Lost => Presence::Lost,
            };
            self.needs_pass |= presence != own.presence;
            own.presence = presence;
        }

        self.after_input(now);
    }

    /// Notes whether the gossip address is lost, which can change without any membership event.
    pub(crate) fn review_gossip_address(&mut self) {
        // The gossip address is *abandoned* if this node has lost it, and no peer was left running that could probe it.
        let lost = self.membership.abandoned_address().map(|addr| addr.ip().to_canonical());
        self.needs_pass |= lost != self.identity.addresses.lost_gossip;
        self.identity.addresses.lost_gossip = lost;
    }

    /// Judges the absent addresses by their last probes, and returns the probes that are still needed.
    pub(crate) fn review_own_addresses(&mut self) -> Vec<WantedProbe> {
        // The list is taken out while it is changed, because the loop calls methods of the whole agent.
        let mut addresses = core::mem::take(&mut self.identity.addresses.seen);
        addresses.retain(|own| self.is_watched(own.addr));

        let mut wanted = Vec::new();
        for own in
            addresses.iter_mut().filter(|own| matches!(own.presence, Presence::Absent | Presence::Lost))
        {
            let probe = self.probe_of_absent(own.addr);
            let presence = match &probe {
                Some(probe) => self.presence_by(&probe.key).unwrap_or(own.presence),
                // An address that is not probed never counts as lost.
                None => Presence::Absent,
            };
            self.needs_pass |= presence != own.presence;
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

        // The key has the address in place of a node's name.
        let key = ProbeKey::node(&app.name, &outside::subject(addr), Purpose::AbsentAddress);
        ProbeBuilder { own, app, me }.probe(key, self.started, &mut core::iter::once(addr))
    }

    /// What the last probe says about an absent address, or `None` if no probe has ended yet. If the app answers, the
    /// address is merely absent. A probe that cannot be sent counts as failed, because the route may have gone with the
    /// address.
    fn presence_by(&self, probe: &ProbeKey) -> Option<Presence> {
        let probes = &self.rules.probes;
        let answers = probes.unsendable_at(probe).is_none() && probes.last(probe)?.answered;
        Some(if answers { Presence::Absent } else { Presence::Lost })
    }

    /// Whether the loss of `addr` is watched for any app.
    fn is_watched(&self, addr: IpAddr) -> bool {
        self.apps.iter().any(|own| self.identity.watches(own, addr))
    }
}
