//! The Spares rule: in a large group, people hear about the site and its spare capacity, and not about each server.
//!
//! A *spare* is a server that `publish_max` leaves out of DNS. While enough healthy servers are left to fill all places in
//! DNS, a failed server that is out of DNS only counts as one spare less. The alarm `spares-low` says when few are left.
//! `status` and the handlers with `group` follow this rule.

use super::event_kind::EventKind;
use super::line::FIRST_FEW;
use super::server_status::Placement;
use super::spare_count::Spares;
use super::world::AppDecision;
use crate::membership::State;
use crate::safety::Reason;
use crate::safety::ranking::site::SiteState;
use crate::safety::ranking::{Instance, Verdict};

impl AppDecision {
    /// Sets `spares` if the site is a large group. It must have more than [`FIRST_FEW`] servers, and publish only some of
    /// them. A site with a primary does not count. A large group is not degraded merely because some spares have failed.
    pub fn count_spares(&mut self, publish_max: usize) {
        let mut members = 0;
        let mut in_service = 0;
        let mut healthy_servers = 0;
        let mut has_failure_in_dns = false;
        for server in self.instances.iter().filter(|server| server.member != State::Left) {
            let status = self.status(server);
            let is_usable = status.placement != Placement::Out || self.is_given_up();
            let is_healthy = status.verdict == Verdict::Well && is_usable;

            members += 1;
            in_service += u16::from(server.is_in_service());
            healthy_servers += u16::from(is_healthy);
            has_failure_in_dns |= !is_healthy && self.may_publish(server);
        }
        if members <= FIRST_FEW || publish_max == 1 || usize::from(in_service) <= publish_max {
            return;
        }

        let places = publish_max as u16;
        let spares = Spares { places, total: in_service - places, healthy_servers };
        self.spares = Some(spares);
        if self.site == SiteState::Degraded && !has_failure_in_dns && !spares.are_low() && !self.is_given_up()
        {
            self.site = SiteState::Well;
        }
    }

    /// Whether too few servers are up, so that `all_down` decides what is published, whichever servers are healthy.
    fn is_given_up(&self) -> bool {
        matches!(self.overall.guard, Some(Reason::MinUp { .. } | Reason::Fallback { .. }))
    }

    /// Whether `server` is in DNS, or it is not known who is.
    fn may_publish(&self, server: &Instance) -> bool {
        self.published.as_deref().is_none_or(|set| server.is_in(set))
    }
}

/// Whether an alarm about `node` is needless, because the server is only a spare. `topic` is the usual alarm of the
/// subject. If the alarm is about no `app`, the server must be a spare for all its apps.
pub fn is_needless(apps: &[AppDecision], topic: EventKind, node: &str, app: Option<&str>) -> bool {
    let needs_full_site = match topic {
        // A spare that is cut off cannot judge the site. If the whole cluster is affected, the published servers say so.
        EventKind::NoQuorum | EventKind::WitnessFailing => false,
        EventKind::NodeFailed
        | EventKind::AppDown
        | EventKind::AppUnreachable
        | EventKind::PacketLoss
        | EventKind::CopyDiffers
        | EventKind::HandOverFailing => true,
        // The other faults, such as an expiring certificate, need an operator, and the count of spares does not show them.
        _ => return false,
    };

    let mut is_spare = false;
    for site in apps.iter().filter(|site| app.is_none_or(|app| *site.name == *app)) {
        let Some(server) = site.instance(node) else { continue };
        let Some(spares) = site.spares else { return false };
        // A turn that goes wrong leaves its server out until an operator acts, so it is always reported.
        let is_full = spares.fill_all_places() && !site.is_given_up();
        if server.has_turn || site.may_publish(server) || (needs_full_site && !is_full) {
            return false;
        }
        is_spare = true;
    }
    is_spare
}
