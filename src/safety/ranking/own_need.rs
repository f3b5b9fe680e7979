//! Finds how much the site needs one server, normally this node's. The need is high if fewer than `min_up` other servers
//! are well, or if most servers are under strain. For example, a pair with `min_up` 1 needs a slow server only while the
//! other is not well.
//!
//! A *place* is one of the `publish_max` slots in DNS. Ranks compare from best to worst, so `<` means better.

use super::Ranking;
use super::instance::Instance;
use super::need::{Need, Strained, can_do_without};
use super::site::Site;
use super::verdict::{Rank, Verdict};
use crate::safety::AppPolicy;

impl Ranking<'_> {
    /// How much the site needs this node's server.
    pub(super) fn own_need(&self, site: &Site<'_>) -> Need {
        let local = site.instances.iter().find(|server| *server.node == *self.me);
        let need = local.map(|local| site.need_for(local, self.policy)).unwrap_or_default();

        // The rest matters only for an app with `publish_max` (`policy.backup`), where some servers get no visitors.
        // The places are *loaded* if a published server is under strain, and no published server is fully well.
        let published = || site.instances.iter().filter(|server| self.has_in_dns(server));
        let has_strained_place =
            self.policy.backup.is_some() && published().any(|server| server.strain().is_some());
        let has_loaded_places = has_strained_place
            && !published().any(|server| server.verdict() == Verdict::Well && server.strain().is_none());

        // If well servers without strain fill all places, any strain is on servers without visitors. It is then no sign
        // of load.
        let is_idle = !has_strained_place && self.has_well_places(site.instances);
        let strained = if is_idle { Strained::None } else { need.strained };
        let other_answers = self.other_answers(site);
        // `doubted` turns "down" into "unknown" if this node may be cut off.
        Need { site: self.doubted(need.site), strained, has_loaded_places, other_answers, ..need }
    }
}

impl Site<'_> {
    /// How much the site needs `server`.
    ///
    /// Case `pending-neutral`: another server whose verdict is pending does not change whether `server` is needed. The
    /// cause is usually a restart of picored. But one that has failed its last check replaces nobody.
    pub fn need_for(&self, server: &Instance, policy: &AppPolicy) -> Need {
        // Another server can replace `server` if it is well. One with a pending verdict (`Rank::Unknown`) is counted in
        // the way that changes nothing. If `server` is impaired and announces `up` because it is needed, the pending
        // one does not count, so `server` stays. Otherwise the pending one counts, so `server` is not brought in.
        let is_helping = server.is_up() && server.verdict().rank() == Rank::Impaired;
        let good_enough = if is_helping { Rank::Well } else { Rank::Unknown };
        let counts = |other: &Instance| {
            other.verdict().rank() <= good_enough && !other.fails_to_start() && self.has(other)
        };

        let is_short = !can_do_without(server, self.instances, policy, &counts);
        let is_strained = |other: &Instance| other.strain().is_some();
        // A server has no room for more visitors if it is under strain, is busy, or has failed its last check
        // (`is_wavering`).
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

    /// Case `site-overload`: says whether none, some or most of the servers satisfy `is_strained`. It is most if they
    /// are at least two, and outnumber the other servers that serve.
    ///
    /// Servers that are dead, silent, unreachable or without a proven address count on neither side.
    fn strained(&self, is_strained: &dyn Fn(&Instance) -> bool) -> Strained {
        let (mut strained, mut others) = (0, 0);
        for server in &self.servers {
            if is_strained(server) && server.fault.is_none() && !server.has_lost_address() {
                strained += 1;
            } else if server.serves() {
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
