//! The current address of a server whose `publish` has a host name.
//!
//! The address is remembered in a file beside the state file, so that an outdated answer from DNS cannot change it at a
//! restart. `tools/upkeep/locate.rs` writes that file.

use core::convert::identity;
use core::net::IpAddr;
use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;

use super::reading::reason;
use crate::driver::net::resolver;
use crate::encoding::versioned;
use crate::safety::changing_address::AddressMemory;

const FORMAT: u64 = 1;

impl AddressMemory {
    /// The file's path, for the state file at `state`.
    pub fn path(state: &str) -> PathBuf {
        format!("{state}.address").into()
    }

    /// Returns `None` if the file is missing, or is about another host name. The error says why it cannot be read.
    pub fn read(state: &str, host: &str) -> Result<Option<Self>, String> {
        let memory: Self = match fs::read(Self::path(state)) {
            Ok(bytes) => versioned::read(&bytes, FORMAT, identity)?,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(reason(&error)),
        };
        Ok((memory.host == host).then_some(memory))
    }

    /// The file's content.
    pub fn text(&self) -> String {
        versioned::text(self, FORMAT)
    }
}

/// The remembered address, or else the one that DNS gives. An unreadable file must not keep the daemon from starting, and
/// the next look-up reports it.
pub fn current_address(state: &str, host: &str) -> Result<IpAddr, String> {
    AddressMemory::read(state, host)
        .unwrap_or_default()
        .map_or_else(|| look_up_host(host), |memory| Ok(memory.addr))
}

/// The address for which a server's host name stands. IPv4 is preferred, because the IPv6 address in a router's dynamic
/// DNS is usually the router's own.
pub fn look_up_host(host: &str) -> Result<IpAddr, String> {
    let found = resolver::look_up(host).map_err(|_| format!("DNS gives no address for {host}"))?;
    let addrs = found.iter().map(IpAddr::to_canonical);
    let usable = addrs.filter(|addr| !addr.is_loopback() && !addr.is_unspecified());
    usable.min().ok_or_else(|| format!("{host} leads to a loopback address here; remove it from /etc/hosts"))
}
