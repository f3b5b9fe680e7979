//! Tests the gossip port of the other servers, over TCP and UDP.

use core::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::io::{self, ErrorKind};
use std::net::{TcpStream, ToSocketAddrs, UdpSocket};

use super::report::{DoctorReport, Test};
use crate::config::{Config, Server};
use crate::control::target_text;
use crate::driver::blocking;
use crate::driver::net::advertise;
use crate::limits::PING_TIME_MAX;
use crate::membership::Target;
use crate::wire::packet::{Builder, Envelope};
use crate::wire::{Message, Ping};

/// How often a ping is sent, since a datagram may be lost.
const UDP_TRIES: u32 = 3;

/// What is known about the other servers.
#[derive(Clone, Copy, PartialEq)]
pub enum PeerState {
    /// The other servers may be down, or not yet set up.
    Unknown,
    /// The other servers should have picored, but it may be stopped.
    Installed,
    /// A daemon or `doctor --listen` runs on every other server, so only a firewall can refuse a connection.
    Listening,
}

/// Tests each address in `join`, except this server's own.
pub fn peers(report: &mut DoctorReport, config: &Config, peers: PeerState) {
    for target in &config.agent.membership.join {
        let Some(addr) = resolve(target) else {
            report.begin(Test::Port, "");
            let text = format!("{}: the name has no address", target_text(target));
            report.fail(&text, "Correct it in \"join\".");
            continue;
        };
        if !is_own(config, addr) {
            test_port(report, config, addr, peers);
        }
    }
}

fn resolve(target: &Target) -> Option<SocketAddr> {
    match target {
        Target::Addr(addr) => Some(*addr),
        Target::Name { host, port } => (&**host, *port).to_socket_addrs().ok()?.next(),
    }
}

/// Whether `addr` is this server's own gossip address.
fn is_own(config: &Config, addr: SocketAddr) -> bool {
    let is_own_port = config.bind.iter().any(|bound| bound.port() == addr.port());
    let is_on_this_machine = is_own_port && advertise::is_own(addr.ip());
    config.advertise.map_or(is_on_this_machine, |own| own == addr)
}

/// Tests one server's gossip port, first over TCP and then over UDP.
fn test_port(report: &mut DoctorReport, config: &Config, addr: SocketAddr, peers: PeerState) {
    let server = config.servers.iter().find(|server| server.gossip == Some(addr));
    report.begin(Test::Port, server.map_or("", |server| &server.name));
    let port = addr.port();
    let open_it = format!(
        "Open TCP and UDP port {port} between the two servers, in their firewalls and the providers'."
    );

    match TcpStream::connect_timeout(&addr, PING_TIME_MAX) {
        Err(error) if error.kind() == ErrorKind::ConnectionRefused && peers != PeerState::Listening => {
            let why = "picored is not running there, or a firewall rejects them";
            report.note(&format!("{addr} refuses connections: {why}"));
        }
        Err(error) => {
            let text = format!("{addr} over TCP: {}", blocking::why(&error, PING_TIME_MAX));
            // If the whole server may be down, the missing answer is only a note.
            let may_be_dead = peers == PeerState::Unknown
                && !server.is_some_and(|server| has_open_web_port(config, server));
            if may_be_dead {
                report.note(&format!("{text}. {open_it}"));
            } else {
                report.fail(&text, &open_it);
            }
        }
        Ok(_) if answers_ping(config, addr).is_err() => {
            let advice =
                format!("Both servers need the same file: compare \"keys\" and \"label\". {open_it}");
            report.fail(&format!("{addr} answers over TCP, but not over UDP"), &advice);
        }
        Ok(_) => report.ok(&format!("{addr} answers over TCP and UDP")),
    }
}

/// Whether the server accepts connections at the port of the first app that has a `verify`. If so, the server is up,
/// and a firewall must be the reason why its gossip port does not answer.
fn has_open_web_port(config: &Config, server: &Server) -> bool {
    let mut endpoints = config.agent.apps.iter().filter_map(|app| {
        app.policy.verify.as_ref()?.target(*server.addresses(&app.check.name).first()?).addr()
    });
    endpoints.next().is_some_and(|addr| TcpStream::connect_timeout(&addr, PING_TIME_MAX).is_ok())
}

/// Sends a gossip ping, which a daemon with the same key and label answers. It succeeds if any reply comes.
fn answers_ping(config: &Config, addr: SocketAddr) -> io::Result<()> {
    let any = if addr.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let own = config.bind.first().map(SocketAddr::ip).filter(|ip| ip.is_ipv4() == addr.is_ipv4());
    let socket = UdpSocket::bind((own.unwrap_or(any), 0))?;
    socket.set_read_timeout(Some(PING_TIME_MAX / UDP_TRIES))?;
    let membership = &config.agent.membership;
    let envelope =
        Envelope { label: membership.label.clone(), keys: membership.keys.clone(), ..Envelope::default() };
    let (mut builder, mut packet, mut nonce) = (Builder::default(), Vec::new(), [0; 12]);
    builder.push_message(&Message::Ping(Ping::default()));
    getrandom::fill(&mut nonce).map_err(|_| ErrorKind::Other)?;
    let with_crc = false;
    builder.finish(&envelope, nonce, with_crc, &mut packet);

    for _ in 0..UDP_TRIES {
        if socket.send_to(&packet, addr).is_ok() && socket.recv_from(&mut [0; 1]).is_ok() {
            return Ok(());
        }
    }
    Err(ErrorKind::TimedOut.into())
}
