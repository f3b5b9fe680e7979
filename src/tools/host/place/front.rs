//! Finds the *front*: the process that really gets a site's connections.
//!
//! It opens a connection to the site's address, and looks for the other end of that connection in each *network*. A
//! network is a network namespace: the host has one, and so has each container. This way it need not understand
//! Docker's NAT. Nor is it misled by an nginx in an application's container that never gets the visitors' connections.

use core::net::SocketAddr;
use core::time::Duration;
use std::collections::BTreeMap;
use std::fs;
use std::net::TcpStream;
use std::path::PathBuf;

use super::Place;
use super::process::{Process, option};
use super::sockets::{self, Socket};

const TIMEOUT: Duration = Duration::from_secs(1);

/// The program that takes the connections to an address.
pub enum Front {
    /// Nothing listens.
    Nobody,
    /// Something listens, but this user may not see which process, or it runs on another machine.
    Hidden,
    Found(FrontListener),
}

/// The process that has taken a connection, and where it runs.
#[derive(Clone)]
pub struct FrontListener {
    pub process: Process,
    pub place: Place,
    /// The port at which the process listens. A container may publish another port as 443.
    pub port: u16,
}

/// Finds the process that takes the connections to `addr`. Several may share a socket, as with systemd, and then one of the
/// `known` programs is preferred.
pub fn find(addr: SocketAddr, known: &[&str]) -> Front {
    match find_directly(addr, known) {
        // docker-proxy forwards the connections that Docker's NAT misses, so the real listener is behind it.
        Front::Found(proxy) if proxy.process.name == "docker-proxy" && !proxy.place.is_container() => {
            container_behind(&proxy.process).map_or(Front::Hidden, |addr| find_directly(addr, known))
        }
        front => front,
    }
}

/// The address to which this docker-proxy forwards, from its command line.
fn container_behind(proxy: &Process) -> Option<SocketAddr> {
    let words = proxy.arguments();
    let addr = option(&words, "-container-ip")?.parse().ok()?;
    Some(SocketAddr::new(addr, option(&words, "-container-port")?.parse().ok()?))
}

/// Like [`find`], but it does not look behind docker-proxy.
fn find_directly(addr: SocketAddr, known: &[&str]) -> Front {
    let Ok(connection) = TcpStream::connect_timeout(&addr, TIMEOUT) else { return Front::Nobody };
    let Ok(own_end) = connection.local_addr() else { return Front::Hidden };

    // A busy server's table can change while it is read, and then lacks a line. So each network is searched twice.
    let networks = networks(known);
    let mut twice = networks.iter().chain(&networks);
    let found = twice.find_map(|processes| listener(processes, own_end, addr));
    found.map_or(Front::Hidden, Front::Found)
}

/// All processes, grouped by network. Within a group, the `known` programs come first. The host's network is the first
/// group, so that a container cannot pass off a loopback connection of its own as ours.
fn networks(known: &[&str]) -> Vec<Vec<Process>> {
    let own = fs::read_link("/proc/self/ns/net").unwrap_or_default();
    let mut processes = Process::all();
    processes.sort_by_key(|process| !known.contains(&&*process.name));

    // The key begins with `false` for the host's network, which therefore sorts first.
    let mut networks: BTreeMap<(bool, PathBuf), Vec<Process>> = BTreeMap::new();
    for process in processes {
        if let Ok(network) = fs::read_link(process.path("ns/net")) {
            networks.entry((network != own, network)).or_default().push(process);
        }
    }
    networks.into_values().collect()
}

/// Finds the one of these processes that listens for our connection from `own_end` to `addr`. They all share one network
/// namespace.
fn listener(processes: &[Process], own_end: SocketAddr, addr: SocketAddr) -> Option<FrontListener> {
    // The processes all see the same table of sockets, so it is read from any that is still there.
    let any_process = processes.iter().find(|process| process.path("net/tcp").exists())?;
    let socket = listening_socket(tcp_sockets(any_process), own_end, addr)?;

    let process = processes.iter().find(|process| holds(process, &socket))?.clone().master();
    Some(FrontListener { place: process.place().ok()?, process, port: socket.local.port() })
}

/// The socket that has taken our connection from `own_end` to `addr`.
fn listening_socket(
    sockets: impl Iterator<Item = Socket>,
    own_end: SocketAddr,
    addr: SocketAddr,
) -> Option<Socket> {
    let (mut listeners, accepted): (Vec<_>, Vec<_>) = sockets
        .filter(|socket| socket.is_listening || (socket.remote == own_end && !socket.has_ended))
        .partition(|socket| socket.is_listening);

    // The server's end of our connection. It shows the real address and port, after any NAT. The kernel may give our
    // port to a connection to another address, too.
    let other_end = accepted.iter().map(|socket| socket.local).min_by_key(|local| *local != addr)?;
    let takes_any =
        |socket: &Socket| socket.local.ip().is_unspecified() && socket.local.port() == other_end.port();
    listeners.retain(|socket| socket.local == other_end || takes_any(socket));
    // `false` sorts first: like the kernel, this prefers a socket for the exact address to one for any address.
    listeners.into_iter().min_by_key(takes_any)
}

/// Whether the process has this socket open.
fn holds(process: &Process, socket: &Socket) -> bool {
    let wanted = PathBuf::from(format!("socket:[{}]", socket.inode));
    let mut files = fs::read_dir(process.path("fd")).into_iter().flatten().flatten();
    files.any(|file| fs::read_link(file.path()).is_ok_and(|target| target == wanted))
}

/// All TCP sockets in this process's network.
fn tcp_sockets(process: &Process) -> impl Iterator<Item = Socket> {
    let tables = ["net/tcp", "net/tcp6"].map(|table| sockets::read(&process.path(table)));
    tables.into_iter().flatten().flatten()
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn another_connection_from_the_same_port_does_not_mislead() {
        let at = |port| SocketAddr::from(([127, 0, 0, 1], port));
        let socket = |local, remote, has_ended| Socket {
            local: at(local),
            remote: at(remote),
            is_listening: remote == 0,
            has_ended,
            inode: 0,
            drops: 0,
        };
        let found = |has_other_ended, requested| {
            let other = [socket(3000, 0, false), socket(3000, 50_000, has_other_ended)];
            let ours = [socket(80, 0, false), socket(80, 50_000, false)];
            listening_socket(other.into_iter().chain(ours), at(50_000), at(requested)).map(|it| it.local)
        };

        assert_eq!(found(false, 80), Some(at(80)));
        assert_eq!(found(true, 8080), Some(at(80)), "behind NAT");
    }

    #[test]
    fn the_process_that_takes_a_connection_is_found() {
        let listener = TcpListener::bind("0.0.0.0:0").unwrap();
        let addr = SocketAddr::from(([127, 0, 0, 1], listener.local_addr().unwrap().port()));

        let Front::Found(found) = find(addr, &[]) else { panic!("this process listens") };
        assert_eq!(found.process.path("stat"), PathBuf::from(format!("/proc/{}/stat", std::process::id())));
        assert!(found.port == addr.port() && !found.place.is_container());
    }
}
