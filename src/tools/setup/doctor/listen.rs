//! `doctor --listen`: answers at the gossip port in place of a daemon that is not running yet.
//!
//! Deploy starts it on each new server, so that the other servers can test that port before anything is installed.

use core::time::Duration;
use std::net::{TcpListener, UdpSocket};
use std::path::Path;
use std::time::Instant;

use crate::driver::blocking;
use crate::driver::disk::files;
use crate::driver::os::console::{fail, print};
use crate::driver::os::exit;
use crate::limits::PING_TIME_MAX;

/// `doctor --listen` ends by itself after this long, in case the program that started it was killed.
const LISTEN_MAX: Duration = Duration::from_mins(15);

/// Listens until it is killed, or for [`LISTEN_MAX`]. Returns the exit code.
pub fn run(path: &Path, is_staged: bool) -> u8 {
    let (tcp, udp) = match bind_gossip_port(path, is_staged) {
        Ok(sockets) => sockets,
        Err(why) => return fail(exit::REFUSED, &why),
    };
    print("listening\n");

    let start = Instant::now();
    let _ = tcp.set_nonblocking(true);
    let _ = udp.set_read_timeout(Some(PING_TIME_MAX));
    while start.elapsed() < LISTEN_MAX {
        // Answer any datagram of at least two bytes with one byte. The answer is shorter than the request, so nobody
        // can use this to amplify a flood.
        if let Ok((2.., from)) = udp.recv_from(&mut [0; 2]) {
            let _ = udp.send_to(b"!", from);
        }
        // Accept and close the waiting TCP connections, up to 64 in one round.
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
