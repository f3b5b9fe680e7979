//! Closes the web server's connections to a dead server.
//!
//! A dead server sends no error, and a web server cannot tell it from a slow one. So a request that was handed over has no
//! time limit, and ends only here.

use core::net::IpAddr;
use core::time::Duration;
use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::net::TcpStream;
use std::thread;

use crate::tools::host::place::network::Network;
use crate::tools::host::sock_diag::{SockDiag, SocketId};
use crate::tools::web::facts::plan::HandOverPlan;
use crate::tools::web::servers::WebServers;

const HTTPS: u16 = 443;
/// How long a server has to answer a new connection. Linux sends at least four SYNs in that time.
const ANSWER_TIME: Duration = Duration::from_secs(8);

/// Closes the connections to those of the `suspects` that do not answer at their web port either. A server on which only
/// picored has stopped thus finishes its answers.
///
/// This needs `CAP_NET_ADMIN`. Without it, the connections stay until the web server gives up.
pub fn close_connections(plan: &HandOverPlan, suspects: &BTreeSet<IpAddr>) {
    if !suspects.is_empty() {
        let _ = close_in_network(plan, suspects);
    }
}

fn close_in_network(plan: &HandOverPlan, suspects: &BTreeSet<IpAddr>) -> io::Result<()> {
    let kernel = web_servers_network(plan)?.enter(SockDiag::open)?;
    let connected = BTreeSet::from_iter(connections(&kernel, suspects)?.iter().map(SocketId::remote));

    let dead = thread::scope(|scope| {
        let probes =
            Vec::from_iter(connected.iter().map(|&addr| scope.spawn(move || is_dead(addr).then_some(addr))));
        BTreeSet::from_iter(probes.into_iter().filter_map(|probe| probe.join().ok()?))
    });
    for id in connections(&kernel, &dead)? {
        // It may have ended by itself.
        let _ = kernel.close(&id);
    }
    Ok(())
}

fn web_servers_network(plan: &HandOverPlan) -> io::Result<Network> {
    if plan.container.is_none() {
        return Network::own();
    }
    WebServers::find(plan.addr()).process_in_container().ok_or(ErrorKind::NotFound)?.network()
}

fn connections(kernel: &SockDiag, addrs: &BTreeSet<IpAddr>) -> io::Result<Vec<SocketId>> {
    let found = kernel.list_where(|id| id.remote_port() == HTTPS && addrs.contains(&id.remote()))?;
    Ok(found.into_iter().map(|(id, _)| id).collect())
}

/// A refusal is an answer: the web server may be stopping, and still finish its requests.
fn is_dead(addr: IpAddr) -> bool {
    let failure =
        TcpStream::connect_timeout(&(addr, HTTPS).into(), ANSWER_TIME).err().map(|error| error.kind());
    matches!(failure, Some(ErrorKind::TimedOut | ErrorKind::HostUnreachable | ErrorKind::NetworkUnreachable))
}
