//! The current address of a server whose `publish` has a host name.
//!
//! The address is remembered in a file beside the state file, so that an outdated answer from DNS cannot change it at a
//! restart. `tools/upkeep/locate.rs` writes that file.

use core::net::IpAddr;
use std::fs;
use std::net::ToSocketAddrs;
use std::path::PathBuf;

use crate::encoding::json;
use crate::safety::changing_address::AddressMemory;

impl AddressMemory {
    /// The file's path, for the state file at `state`.
    pub fn path(state: &str) -> PathBuf {
        format!("{state}.address").into()
    }

    /// Returns `None` if the file is missing, is damaged, or is about another host name.
    pub fn read(state: &str, host: &str) -> Option<Self> {
        let memory: Self = json::read(&fs::read(Self::path(state)).ok()?).ok()?;
        (memory.host == host).then_some(memory)
    }
}

/// The remembered address, or else the one that DNS gives.
pub fn current_address(state: &str, host: &str) -> Result<IpAddr, String> {
    AddressMemory::read(state, host).map_or_else(|| look_up_host(host), |memory| Ok(memory.addr))
}

/// The address for which a server's host name stands. IPv4 is preferred, because the IPv6 address in a router's dynamic
/// DNS is usually the router's own.
pub fn look_up_host(host: &str) -> Result<IpAddr, String> {
    let found = (host, 0).to_socket_addrs().map_err(|_| format!("DNS gives no address for {host}"))?;
    let addrs = found.map(|addr| addr.ip().to_canonical());
    let usable = addrs.filter(|addr| !addr.is_loopback() && !addr.is_unspecified());
    usable.min().ok_or_else(|| format!("{host} leads to a loopback address here; remove it from /etc/hosts"))
}
