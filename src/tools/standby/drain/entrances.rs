//! Finds the networks and ports at which a site's visitors arrive.
//!
//! A promotion must wait for the requests under way, so it has to see all connections. A *network* is a network namespace:
//! the host's, or that of the web server's container. The *front* is the process that really takes the connections to a
//! public port. It is `Hidden` if something takes them but that process cannot be found, and `Nobody` if nothing does.

use core::net::{IpAddr, Ipv4Addr};
use std::collections::BTreeSet;

use super::obstacle::DrainObstacle;
use crate::check::attempt::Target;
use crate::driver::net::advertise;
use crate::tools::host::place::front::{self, Front};
use crate::tools::host::place::network::Network;
use crate::tools::host::place::process::Process;
use crate::tools::standby::site::StandbyApp;
use crate::tools::web::{HandOverPlan, SharedSite};

const HTTPS: u16 = 443;
const HTTP: u16 = 80;

/// Where a site is served, according to the configuration.
pub struct Ports {
    /// The site's address on this server.
    addr: IpAddr,
    /// The ports to which visitors connect.
    public: BTreeSet<u16>,
    /// The port for HTTPS inside the web server's container, if it has one.
    in_container: Option<u16>,
}

/// A network namespace, and the ports at which the site's visitors arrive in it.
pub struct Entrance {
    pub network: Network,
    pub ports: BTreeSet<u16>,
}

/// The result of the search.
#[derive(Default)]
pub struct Entrances {
    pub found: Vec<Entrance>,
    /// The reason why some entrances may not have been found.
    pub blind_spot: Option<DrainObstacle>,
}

impl Ports {
    /// Collects the ports of one app. `plan` is the stored description of this server's web server, and `web_site` is
    /// the app's part of it.
    pub fn of(site: &StandbyApp<'_>, web_site: &SharedSite, plan: &HandOverPlan) -> Self {
        // Besides the usual ports, take that of each HTTP check which goes to the site's public address.
        let mut public = BTreeSet::from([HTTPS, HTTP]);
        let apps = site.config.agent.apps.iter().filter(|app| *app.check.name == *site.app);
        for check in apps.flat_map(|app| &app.check.checks) {
            if let Target::Http(http) = &check.target
                && (http.is_published || http.addr.ip() == web_site.addr)
            {
                public.insert(http.addr.port());
            }
        }
        Self {
            addr: web_site.addr,
            public,
            in_container: plan.container.as_ref().map(|container| container.port),
        }
    }
}

impl Entrances {
    /// Finds the entrances for all public ports.
    pub fn find(ports: &Ports) -> Self {
        let mut entrances = Self::default();
        for &port in &ports.public {
            if let Err(obstacle) = entrances.add_public_port(ports, port) {
                entrances.blind_spot.get_or_insert(obstacle);
            }
        }
        entrances
    }

    /// Adds the places at which the connections to one public port end. Fails if their process cannot be found.
    fn add_public_port(&mut self, ports: &Ports, port: u16) -> Result<(), DrainObstacle> {
        // Always watch the host too. Even if the web server is in a container, a proxy on the host may take some
        // connections.
        self.add(Network::own()?, port);

        match (find_front(ports.addr, port), ports.in_container) {
            (Front::Found(listener), _) => self.add(listener.process.network()?, listener.port),
            (Front::Hidden, _) => return Err(DrainObstacle::HiddenServer { port }),
            (Front::Nobody, Some(inner_port)) if port == HTTPS => self.add_all_networks(inner_port),
            (Front::Nobody, _) => {}
        }
        Ok(())
    }

    /// Adds this port in every network but our own. This is for a web server's container that does not answer, so that
    /// we cannot tell which network is its own. It may be stopping or overloaded, and still be finishing earlier
    /// requests.
    fn add_all_networks(&mut self, port: u16) {
        let own = Network::own().ok();
        for process in Process::all() {
            if let Some(network) = process.network().ok().filter(|network| Some(network) != own.as_ref()) {
                self.add(network, port);
            }
        }
    }

    fn add(&mut self, network: Network, port: u16) {
        match self.found.iter_mut().find(|entrance| entrance.network == network) {
            Some(entrance) => _ = entrance.ports.insert(port),
            None => self.found.push(Entrance { network, ports: [port].into() }),
        }
    }
}

/// Finds the process that takes the connections to this port. Behind NAT, no interface has the site's address, and the web
/// server may listen at any of the others.
fn find_front(addr: IpAddr, port: u16) -> Front {
    let mut candidates = advertise::interface_addresses();
    if candidates.contains(&addr) {
        candidates = vec![addr];
    } else {
        candidates.insert(0, Ipv4Addr::LOCALHOST.into());
    }

    let mut result = Front::Nobody;
    for candidate in candidates {
        match front::find((candidate, port).into(), &[]) {
            Front::Nobody => {}
            Front::Hidden => result = Front::Hidden,
            found @ Front::Found(_) => return found,
        }
    }
    result
}
