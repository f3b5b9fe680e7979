//! Finds how much the site needs one server, normally this node's. The need is high if fewer than `min_up` other servers
//! are well, or if most servers are under strain. For example, a pair with `min_up` 1 needs a slow server only while the
//! other is not well.
//!
//! A *place* is one of the `publish_max` slots in DNS. Ranks compare from best to worst, so `<` means better.

use super::Ranking;
use super::instance::Instance;
use super::need::{Need, Strained, can_do_without};
use super::site::{Site, serves};
use super::verdict::{Rank, Verdict};
use crate::safety::AppPolicy;

impl Ranking<'_> {
    /// How much the site needs this node's server.
    pub(super) fn own_need(&self, site: &Site<'_>) -> Need {
        let local = site.instances.iter().find(|server| *server.node == *self.me);
        let need = local.map(|local| site.need_for(local, self.policy)).unwrap_or_default();

        let published = || site.instances.iter().filter(|server| self.has_in_dns(server));
        let has_strained_place =
            self.policy.backup.is_some() && published().any(|server| server.strain().is_some());
        let has_loaded_places = has_strained_place
            && !published().any(|server| server.verdict() == Verdict::Well && server.strain().is_none());

        // Strain is no sign of load if only servers without visitors have it.
        let is_idle = !has_strained_place && self.has_well_places(site.instances);
        let strained = if is_idle { Strained::None } else { need.strained };
        let ignores_text = self.ignores_text(site);
        Need { site: self.doubted(need.site), strained, has_loaded_places, ignores_text, ..need }
    }
}

impl Site<'_> {
    /// How much the site needs `server`.
    ///
    /// Case `pending-neutral`: another server whose verdict is pending does not change whether `server` is needed. The
    /// cause is usually a restart of picored.
    pub fn need_for(&self, server: &Instance, policy: &AppPolicy) -> Need {
        // Another server counts if it is well. A pending one counts too, unless `server` is impaired and already `up`. So a
        // pending server neither makes an impaired one leave, nor brings one in.
        let is_helping = server.is_up() && server.verdict().rank() == Rank::Impaired;
        let good_enough = if is_helping { Rank::Well } else { Rank::Unknown };
        let counts = |other: &Instance| other.verdict().rank() <= good_enough && self.has(other);

        let is_short = !can_do_without(server, self.instances, policy, &counts);
        let is_strained = |other: &Instance| other.strain().is_some();
        let has_no_room =
            |other: &Instance| other.node == server.node || is_strained(other) || other.is_wavering();
        let is_crowded = self.strained(&has_no_room) == Strained::Most;
        Need {
            site: self.state(),
            is_short,
            strained: self.strained(&is_strained),
            is_crowded,
            ..Need::default()
        }
    }

    /// Case `site-overload`: most are strained if these are at least two, and more than the others that serve.
    ///
    /// Envoy's panic threshold is a half too. Envoy counts all unhealthy hosts, and then uses the dead ones again. Here
    /// only servers that still answer count.
    fn strained(&self, is_strained: &dyn Fn(&Instance) -> bool) -> Strained {
        let (mut strained, mut others) = (0, 0);
        for server in &self.servers {
            if is_strained(server) && server.fault.is_none() {
                strained += 1;
            } else if serves(server) {
                others += 1;
            }
        }

        match strained {
            0 => Strained::None,
            _ if strained > others.max(1) => Strained::Most,
            _ => Strained::Some,
        }
    }
}
