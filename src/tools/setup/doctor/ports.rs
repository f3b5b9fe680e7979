//! Tests the gossip port of the other servers, over TCP and UDP.

use core::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use core::time::Duration;
use std::io::{self, ErrorKind};
use std::net::{TcpListener, TcpStream, ToSocketAddrs, UdpSocket};
use std::path::Path;
use std::time::Instant;

use super::report::{DoctorReport, Test};
use crate::config::{Config, Server};
use crate::control::target_text;
use crate::driver::blocking;
use crate::driver::disk::files;
use crate::driver::net::advertise;
use crate::driver::os::console::{fail, print};
use crate::driver::os::exit;
use crate::limits::PING_TIME_MAX;
use crate::membership::Target;
use crate::wire::packet::{Builder, Envelope};
use crate::wire::{Message, Ping};

/// How often a ping is sent, since a datagram may be lost.
const UDP_TRIES: u32 = 3;
/// `doctor --listen` ends by itself after this long, in case the program that started it was killed.
const LISTEN_MAX: Duration = Duration::from_secs(900);

/// What is known about the other servers.
#[derive(Clone, Copy, PartialEq)]
pub enum PeerState {
    /// The other servers may be dead, or not yet set up.
    Unknown,
    /// The other servers should have picored, but it may be stopped.
    Installed,
    /// A daemon or [`listen`] runs on every other server, so only a firewall can refuse a connection.
    Listening,
}

pub fn peers(report: &mut DoctorReport, config: &Config, peers: PeerState) {
    for target in &config.agent.membership.join {
        let found = match target {
            Target::Addr(addr) => Ok(Some(*addr)),
            Target::Name { host, port } => (&**host, *port).to_socket_addrs().map(|mut all| all.next()),
        };
        let Ok(Some(addr)) = found else {
            report.begin(Test::Port, "");
            let text = format!("{}: the name has no address", target_text(target));
            report.fail(&text, "Correct it in \"join\".");
            continue;
        };
        let is_own_port = config.bind.iter().any(|it| it.port() == addr.port());
        if config.advertise.map_or(is_own_port && advertise::is_own(addr.ip()), |own| own == addr) {
            continue;
        }
        let server = config.servers.iter().find(|it| it.gossip == Some(addr));
        report.begin(Test::Port, server.map_or("", |it| &it.name));
        let port = addr.port();
        let open = format!(
            "Open TCP and UDP port {port} between the two servers, in their firewalls and the providers'."
        );
        match TcpStream::connect_timeout(&addr, PING_TIME_MAX) {
            Err(error) if error.kind() == ErrorKind::ConnectionRefused && peers != PeerState::Listening => {
                let why = "picored is not running there, or a firewall rejects them";
                report.note(&format!("{addr} refuses connections: {why}"));
            }
            Err(error)
                if peers == PeerState::Unknown && !server.is_some_and(|it| has_open_web_port(config, it)) =>
            {
                report.note(&format!("{addr} over TCP: {}. {open}", blocking::why(&error, PING_TIME_MAX)));
            }
            Err(error) => {
                report.fail(&format!("{addr} over TCP: {}", blocking::why(&error, PING_TIME_MAX)), &open)
            }
            Ok(_) if answers_ping(config, addr).is_err() => {
                let advice =
                    format!("Both servers need the same file: compare \"keys\" and \"label\". {open}");
                report.fail(&format!("{addr} answers over TCP, but not over UDP"), &advice);
            }
            Ok(_) => report.ok(&format!("{addr} answers over TCP and UDP")),
        }
    }
}

/// Whether the server accepts connections at an app's port. If so, it is up, and a silent gossip port is due to a
/// firewall.
fn has_open_web_port(config: &Config, server: &Server) -> bool {
    let mut endpoints = config.agent.apps.iter().filter_map(|app| {
        app.policy.verify.as_ref()?.target(*server.addresses(&app.check.name).first()?).addr()
    });
    endpoints.next().is_some_and(|addr| TcpStream::connect_timeout(&addr, PING_TIME_MAX).is_ok())
}

/// Sends a ping that a daemon with the same key answers.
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
    builder.finish(&envelope, nonce, false, &mut packet);

    for _ in 0..UDP_TRIES {
        if socket.send_to(&packet, addr).is_ok() && socket.recv_from(&mut [0; 1]).is_ok() {
            return Ok(());
        }
    }
    Err(ErrorKind::TimedOut.into())
}

/// `doctor --listen`: stands in for a daemon that is not running yet, so that the others can test this server's port.
pub fn listen(path: &Path, is_staged: bool) -> u8 {
    let (tcp, udp) = match bind_gossip_port(path, is_staged) {
        Ok(sockets) => sockets,
        Err(why) => return fail(exit::REFUSED, &why),
    };
    print("listening\n");

    let start = Instant::now();
    let _ = tcp.set_nonblocking(true);
    let _ = udp.set_read_timeout(Some(PING_TIME_MAX));
    while start.elapsed() < LISTEN_MAX {
        // The answer is shorter than any ping, so it is of no use for a flood.
        if let Ok((2.., from)) = udp.recv_from(&mut [0; 2]) {
            let _ = udp.send_to(b"!", from);
        }
        tcp.incoming().take(64).map_while(Result::ok).for_each(drop);
    }
    exit::DONE
}

/// Opens the gossip port that the configuration at `path` names, for TCP and UDP.
fn bind_gossip_port(path: &Path, is_staged: bool) -> Result<(TcpListener, UdpSocket), String> {
    let loaded = if is_staged { files::load_staged(path) } else { files::load_parts(path) };
    let (config, _) = loaded.map_err(|error| error.text(""))?;

    let failed = |error| format!("cannot listen at the gossip port: {}", blocking::why(&error, LISTEN_MAX));
    let udp = UdpSocket::bind(&config.bind[..]).map_err(failed)?;
    let tcp = udp.local_addr().and_then(TcpListener::bind).map_err(failed)?;
    Ok((tcp, udp))
}
