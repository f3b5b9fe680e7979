//! Finds published addresses that this server has lost, for example because its provider has assigned it another one.
//!
//! An address is *absent* if an interface once had it and none has had it in the last two look-ups. It is then probed, and
//! is *lost* if the app does not answer there. So an address behind NAT is never lost, because no interface ever had it.
//! Nor is a floating address that has moved to another machine, because it still answers.
//!
//! This file keeps the result, and `watching.rs` finds it.

mod watching;

use core::net::IpAddr;

use crate::agent::{Identity, OwnApp};
use crate::encoding::names::names;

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
}
