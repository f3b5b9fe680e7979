//! Finds this server's entry in `nodes`.

use core::net::SocketAddr;
use std::net::TcpStream;

use super::server::LocalServer;
use crate::config::{self, Config};
use crate::control::Status;
use crate::driver::net::advertise;
use crate::limits::PING_TIME_MAX;
use crate::membership::Target;
use crate::text::{alike, typed};
use crate::tools::host::terminal;

/// Returns this server's name in `nodes`. `chosen` is the value of `--node`. `in_file` is the file's `"node"`, which is
/// only a hint, because the file may have been copied from another server.
pub fn find(
    config: &Config,
    server: &LocalServer,
    chosen: Option<&str>,
    in_file: Option<&str>,
) -> Result<String, String> {
    // The candidates are the entries with an address of this machine. Behind NAT there are none, and then all entries
    // are candidates.
    let by_address = entries_with_own_address(config);
    let candidates = if by_address.is_empty() { Vec::from_iter(listed(config)) } else { by_address.clone() };
    let names = alike::few(&Vec::from_iter(candidates.iter().map(|entry| entry.name.to_string())));
    let named = |name: &str| candidates.iter().find(|entry| *entry.name == *name);
    let require = |name: &str| match named(name) {
        Some(entry) => Ok(entry.name.to_string()),
        None => Err(format!("this server cannot be {}; by \"nodes\", the choice is: {names}", typed(name))),
    };

    // Take the first of these: `--node`, the only entry with an address of this machine, or the name of the running
    // daemon.
    if let Some(name) = chosen {
        return require(name);
    }
    if let [only] = by_address[..] {
        return require(&only.name);
    }
    if let Some(entry) = server.facts.status.as_ref().and_then(|status| named(&status.node)) {
        return require(&entry.name);
    }

    // The addresses have not decided it, as happens behind NAT.
    if let Some(entry) = entry_by_hint(config, server, in_file).and_then(|entry| named(&entry.name)) {
        return require(&entry.name);
    }

    // Nothing has helped, so ask the operator.
    let problem = "no single entry in \"nodes\" has an address of this server";
    if !terminal::exists() {
        return Err(format!("{problem}. Correct the file, or behind NAT name one of {names} with --node"));
    }
    terminal::say(&format!(
        "Note: {problem}. Unless it is behind NAT, press Control-C and correct the file."
    ));
    require(&terminal::ask(&format!("Which of {names} is this"), "")?)
}

/// The entry with this machine's host name, or else with the name `in_file`. An entry is ruled out if a picored answers at
/// its gossip address, because that is taken to be another machine.
pub fn entry_by_hint<'a>(
    config: &'a Config,
    server: &LocalServer,
    in_file: Option<&str>,
) -> Option<&'a config::Server> {
    let host_name = &server.facts.host_name;
    let by_host_name =
        listed(config).find(|entry| *entry.name == **host_name || Target::are_alike(&entry.name, host_name));
    let by_file = listed(config).find(|entry| Some(&*entry.name) == in_file);
    by_host_name
        .into_iter()
        .chain(by_file)
        .find(|entry| !has_other_address(entry) && !entry.gossip.is_some_and(answers))
}

pub fn is_listed(config: &Config, name: &str) -> bool {
    listed(config).any(|entry| *entry.name == *name)
}

/// The entries of `nodes`, without the other members of a pool.
fn listed(config: &Config) -> impl Iterator<Item = &config::Server> {
    config.servers.iter().filter(|entry| entry.is_listed)
}

/// The entries of `nodes` that have an address of this machine.
pub fn entries_with_own_address(config: &Config) -> Vec<&config::Server> {
    let own = advertise::interface_addresses();
    let is_own = |addr| own.contains(addr) || advertise::is_own(*addr);
    listed(config).filter(|entry| entry.addrs.iter().any(is_own)).collect()
}

/// Whether this machine has a public address, but not the entry's. It is then not behind NAT, so the entry cannot be
/// its own.
fn has_other_address(entry: &config::Server) -> bool {
    entry.addrs.first().is_some_and(|&addr| advertise::public_successor(addr).is_some())
}

/// The gossip address of this server's entry, if another machine's picored runs there.
pub fn address_of_namesake(config: &Config, server: &LocalServer) -> Option<SocketAddr> {
    let addr = config.advertise.filter(|addr| !advertise::is_own(addr.ip()))?;
    // Behind NAT, the address may lead back to this server's own daemon.
    let is_own_daemon =
        |status: &Status| *status.node == *config.agent.membership.node || status.address == addr.to_string();
    (!server.facts.status.as_ref().is_some_and(is_own_daemon) && answers(addr)).then_some(addr)
}

/// Whether something accepts connections at this gossip address.
fn answers(gossip: SocketAddr) -> bool {
    TcpStream::connect_timeout(&gossip, PING_TIME_MAX).is_ok()
}
