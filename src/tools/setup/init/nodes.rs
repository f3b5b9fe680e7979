//! The servers of `--nodes`.

use core::net::IpAddr;

use crate::config::{address, host_name};
use crate::driver::disk::files::look_up_host;
use crate::text::typed;

/// One server, with the addresses that it publishes.
#[derive(Clone, Debug, PartialEq)]
pub struct Node {
    pub name: String,
    /// The server's addresses. If it has a host name, the first is the address that this name has now.
    pub addrs: Vec<IpAddr>,
    pub host: Option<String>,
    /// The login for `scripts/deploy`, such as `admin@203.0.113.10`, if a user was named.
    pub ssh: Option<String>,
}

impl Node {
    /// The entries of the server's `publish`.
    pub fn publish(&self) -> Vec<String> {
        let fixed = self.addrs.iter().skip(usize::from(self.host.is_some()));
        self.host.iter().cloned().chain(fixed.map(IpAddr::to_string)).collect()
    }
}

/// Parses entries such as `fra1=203.0.113.10`, `par1=home.example.net` and `fra1=admin@203.0.113.10+203.0.113.11`. A name may come again with an
/// address of the other family.
pub fn parse(entries: &[String]) -> Result<Vec<Node>, String> {
    read(entries).map_err(|why| format!("--nodes {why}"))
}

/// Like [`parse`], but the error does not mention `--nodes`.
pub fn read(entries: &[String]) -> Result<Vec<Node>, String> {
    let mut nodes = Vec::new();
    for entry in entries {
        add(&mut nodes, entry).map_err(|why| format!("{}: {why}", typed(entry)))?;
    }
    Ok(nodes)
}

/// Parses one entry, and adds its addresses to a new node or to the one that has its name.
fn add(nodes: &mut Vec<Node>, entry: &str) -> Result<(), String> {
    let (name, rest) = entry.split_once('=').ok_or("write NAME=ADDRESS, or NAME=USER@ADDRESS")?;
    // The user may stand before the name or before the addresses: `admin@fra1=ADDRESS` or `fra1=admin@ADDRESS`.
    let [(before_name, name), (before_addrs, addrs)] =
        [name, rest].map(|part| part.trim().split_once('@').unwrap_or(("", part.trim())));
    let user = if before_addrs.is_empty() { before_name } else { before_addrs };
    address::node_name(name)?;
    let index = nodes.iter().position(|node| node.name == name).unwrap_or(nodes.len());
    if index == nodes.len() {
        nodes.push(Node { name: name.into(), addrs: Vec::new(), host: None, ssh: None });
    }
    // A name may come twice only with addresses of different families, IPv4 and IPv6. Within one entry, any addresses
    // may be joined with `+`. So new addresses are compared only with those from earlier entries, which are counted
    // here.
    let earlier = nodes[index].addrs.len();
    for text in addrs.split('+') {
        let addr = match host_name(text) {
            Some(_) if !nodes[index].addrs.is_empty() => {
                return Err("a host name must be the first address".into());
            }
            Some(host) => look_up_host(nodes[index].host.insert(host.into()))?,
            None => address::public_ip(text)?,
        };
        if nodes.iter().any(|node| node.addrs.contains(&addr)) {
            return Err("this address is listed twice".into());
        }
        let node = &mut nodes[index];
        if let Some(other) = node.addrs[..earlier].iter().find(|other| other.is_ipv4() == addr.is_ipv4()) {
            return Err(format!(
                "this name comes twice. Give each server a name of its own, which need not be its host name. For one \
                 server with both addresses, write {name}={other}+{addr}"
            ));
        }
        node.addrs.push(addr);
        if !user.is_empty() {
            let login = format!("{user}@{}", node.publish()[node.addrs.len() - 1]);
            node.ssh.get_or_insert(login);
        }
    }
    Ok(())
}
