//! What each server gives the visitors of each app, and since when.

use std::net::IpAddr;

use picored::time::Instant;

use crate::engine::net::INTERNET;
use crate::engine::node::{Health, Node};
use crate::engine::world::World;

/// By the indices of the server and the app.
#[derive(Default)]
pub struct Services {
    all: Vec<Vec<Service>>,
    /// When some server last began or ceased to serve well.
    pub changed_at: Instant,
}

#[derive(Clone, Copy, Default)]
pub struct Service {
    /// Since when it has served well, and the operator has had nothing against it.
    pub well_since: Option<Instant>,
    /// Since when it has given no right answer.
    pub dead_since: Option<Instant>,
    /// When it was last not well, or not in DNS.
    pub troubled_at: Option<Instant>,
    /// When it was last slow, or failed some requests.
    pub impaired_at: Option<Instant>,
}

impl Services {
    /// A server that was added since the last look has done nothing yet.
    pub fn of(&self, server: usize, app: usize) -> Service {
        self.all.get(server).and_then(|apps| apps.get(app)).copied().unwrap_or_default()
    }

    pub fn update(&mut self, world: &World) {
        let now = Some(world.now);
        self.all.resize(world.nodes.len(), Vec::new());

        for (node, services) in world.nodes.iter().zip(&mut self.all) {
            services.resize(world.settings.apps.len(), Service::default());
            let is_sound = world.is_sound(node);

            for (app, service) in services.iter_mut().enumerate() {
                let is_well = is_sound && node.serves(app) && !world.is_taken_out(node, app);
                if is_well != service.well_since.is_some() {
                    self.changed_at = world.now;
                }
                service.well_since = service.well_since.or(now).filter(|_| is_well);
                service.dead_since = service.dead_since.or(now).filter(|_| !node.serves(app));

                let published = world.outside.records(&world.settings.apps[app]);
                if !is_well || published.binary_search(&node.public_ip()).is_err() {
                    service.troubled_at = now;
                }
                if node.was_impaired() || node.is_impaired() {
                    service.impaired_at = now;
                }
            }
        }
    }
}

impl World {
    pub fn app_index(&self, app: &str) -> usize {
        self.settings.apps.iter().position(|known| known == app).expect("the app is known")
    }

    pub fn owner_of(&self, addr: IpAddr) -> Option<&Node> {
        self.nodes.iter().find(|node| node.publishes(addr))
    }

    pub fn is_online(&self, node: &Node) -> bool {
        !node.no_uplink && !self.net.is_cut(node.index, INTERNET) && !self.net.is_cut(INTERNET, node.index)
    }

    pub fn serves_visitors(&self, node: &Node, app: usize) -> bool {
        node.serves(app) && self.is_online(node) && !self.cut_off.contains(&node.index)
    }

    /// Whether a connection from one server gets to the other's web port, at the address that the other has announced.
    pub fn has_path(&self, from: &Node, to: &Node) -> bool {
        let (a, b) = (from.index, to.index);
        !(from.no_uplink || to.no_uplink || to.announced_ip() != to.public_ip())
            && !(self.net.is_cut(a, b) || self.net.is_cut(b, a) || self.net.firewalls.contains(&(a, b)))
    }

    /// Whether the operator wants the server out of DNS, or has left it out of a release.
    pub fn is_taken_out(&self, node: &Node, app: usize) -> bool {
        let name = &self.settings.apps[app];
        let is_dropped = node
            .settings
            .as_ref()
            .is_some_and(|file| file.dropped.contains(name) || file.unserved.contains(name));
        // Nothing tells whether a new server's different site is newer.
        let is_ahead = |other: &Node| {
            other.site_version > node.site_version || (node.is_new && other.site_version != node.site_version)
        };
        is_dropped
            || self.orders.may_withdraw(node.index, name)
            || self.forgotten.contains(&node.public_ip())
            || (self.settings.reads_version && self.nodes.iter().any(is_ahead))
    }

    /// Whether the test of the setting `outside`, or that of a new server, finds a firewall.
    pub fn is_blocked(&self, node: &Node) -> bool {
        let is_tested = self.settings.outside.is_some() || node.is_new;
        if !is_tested || (self.net.is_whole() && self.net.firewalls.is_empty()) {
            return false;
        }
        let failing =
            self.nodes.iter().filter(|other| other.index != node.index && !self.has_path(other, node));
        failing.count() >= if node.is_new { 1 } else { 2 } || self.is_banned_by_partner(node)
    }

    /// Whether a firewall keeps out the only other running server, whose finding is enough unless the app has a primary.
    fn is_banned_by_partner(&self, node: &Node) -> bool {
        let mut others = self.nodes.iter().filter(|other| other.index != node.index && other.is_running());
        let (Some(partner), None) = (others.next(), others.next()) else { return false };
        let has_primary = self.settings.backup.as_ref().is_some_and(|backup| backup.publish_max == 1);
        !has_primary && self.net.firewalls.contains(&(partner.index, node.index))
    }

    /// Whether it would store writes as a standby, has never got the data that picored copies, or has come back without it.
    pub fn lacks_data(&self, node: &Node) -> bool {
        let is_copied = self.settings.backup.as_ref().is_some_and(|backup| !backup.copy.is_empty());
        let is_behind = || self.nodes.iter().any(|other| other.data.newest_term() > node.data.newest_term());
        is_copied
            && (node.has_broken_line || node.data.is_damaged || node.data.newest_term() == 0 || is_behind())
    }

    /// Whether nothing is wrong with the server, apart from its apps and its picored.
    fn is_sound(&self, node: &Node) -> bool {
        let has_right_pages = !node.lacks_text && node.public_answer.is_none();
        has_right_pages
            && !(node.is_impaired() || node.was_impaired())
            && node.announced_ip() == node.public_ip()
            && !(node.no_uplink || self.is_blocked(node) || self.lacks_data(node))
    }
}

impl Node {
    pub fn serves(&self, app: usize) -> bool {
        self.powered && !self.suspended && self.health.get(app) == Some(&Health::Up)
    }
}
