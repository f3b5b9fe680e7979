//! Watches TCP and HTTP/3 in all the networks of a site.
//!
//! During a promotion, the old primary must wait until no request from before the freeze can still write. An *entrance* is a
//! network namespace with the ports at which visitors arrive in it. An *obstacle* is a reason why a write may still arrive.

use std::io;
use std::time::Instant;

use super::datagrams::Capture;
use super::entrances::{Entrance, Entrances, Ports};
use super::obstacle::DrainObstacle;
use super::quic::Flows;
use super::tcp::Connections;
use crate::tools::host::sock_diag::SockDiag;

/// The connections from before the freeze, in all entrances of one site.
pub struct ConnectionWatch {
    /// The TCP connections of each entrance.
    tcp: Vec<Connections>,
    /// For each entrance with HTTP/3: the sockets that see its datagrams, and what those have shown about its clients.
    http3: Vec<(Capture, Flows)>,
    /// The reason why some connections cannot be watched, if there is one.
    blind_spot: Option<DrainObstacle>,
}

impl ConnectionWatch {
    /// Begins to watch. Every connection that exists now counts as one from before the freeze.
    pub fn begin(ports: &Ports) -> Self {
        let Entrances { found, blind_spot } = Entrances::find(ports);
        let mut watch = Self { tcp: Vec::new(), http3: Vec::new(), blind_spot };

        for entrance in found {
            for result in [watch.add_tcp(&entrance), watch.add_http3(entrance)] {
                if let Err(error) = result {
                    watch.blind_spot.get_or_insert(error.into());
                }
            }
        }
        watch
    }

    fn add_tcp(&mut self, entrance: &Entrance) -> io::Result<()> {
        // The socket that lists connections must be opened inside the entrance's namespace.
        let kernel = entrance.network.enter(SockDiag::open)?;
        self.tcp.push(Connections::note(kernel, entrance.ports.clone())?);
        Ok(())
    }

    fn add_http3(&mut self, Entrance { network, mut ports }: Entrance) -> io::Result<()> {
        // HTTP/3 is possible only at the ports where a UDP socket is bound.
        let bound = network.sockets("udp")?;
        ports.retain(|port| bound.iter().any(|socket| socket.local.port() == *port));

        if !ports.is_empty() {
            self.http3.push((Capture::open(network, ports)?, Flows::new(Instant::now())));
        }
        Ok(())
    }

    /// Fails if some of the site's connections cannot be seen.
    pub fn require_full_view(self) -> Result<Self, DrainObstacle> {
        self.blind_spot.clone().map_or(Ok(self), Err)
    }

    /// Looks at all connections once. The error is the most serious obstacle.
    pub fn require_quiet(&mut self) -> Result<(), DrainObstacle> {
        // Obstacles are ordered by how serious they are, and `None` is below all of them.
        let mut greatest = self.blind_spot.clone();

        for connections in &mut self.tcp {
            greatest = greatest.max(connections.require_quiet().err());
        }
        for (capture, flows) in &mut self.http3 {
            let now = Instant::now();
            let is_complete = capture.read(|client, payload| flows.handle_datagram(now, client, payload));
            if !is_complete {
                flows.handle_loss(now);
            }
            greatest = greatest.max(flows.obstacle(now));
        }
        greatest.map_or(Ok(()), Err)
    }

    /// Closes the TCP connections from before the freeze. [`Self::require_quiet`] then reports any that survive.
    pub fn close_connections(&mut self) {
        for connections in &mut self.tcp {
            connections.close();
        }
    }
}
