//! Loads the configuration for the tools, with the servers and addresses that only the running daemon knows.
//!
//! The file lacks two things: the address of a server that it gives by host name, and the unlisted members of a pool. Both
//! come from the daemon's member list, so a tool sees one list of servers.

use core::net::{IpAddr, SocketAddr};
use std::collections::BTreeSet;
use std::path::Path;

use super::client::reply_to;
use crate::config::{Config, Problem, Server};
use crate::control::{Member, Members, Request};
use crate::driver::disk::files::{self, LoadError, look_up_host};
use crate::membership::State;
use crate::safety::ranking::tags::has_reported_lost_address;
use crate::tags::Name;
use crate::view::parse_addresses;

/// The configuration and the problems with its programs, as [`files::load_parts`] returns them.
type Parts = (Config, [Vec<Problem>; 2]);

/// Like [`files::load_parts`], with a complete list of servers.
pub fn load(path: &Path) -> Result<Parts, LoadError> {
    files::load_parts(path).map(|(config, programs)| (completed(config), programs))
}

/// Like [`files::load_staged`], with a complete list of servers.
pub fn load_staged(path: &Path) -> Result<Parts, LoadError> {
    files::load_staged(path).map(|(config, programs)| (completed(config), programs))
}

/// Completes the list of servers as far as possible. It needs no running daemon.
pub fn completed(mut config: Config) -> Config {
    if !is_fixed(&config) {
        let members = members(&config).unwrap_or_default();
        complete(&mut config, &members, &|host| look_up_host(host).ok());
    }
    config
}

/// Whether the file has all servers and all their addresses.
pub fn is_fixed(config: &Config) -> bool {
    !config.agent.safety.is_pool && config.servers.iter().all(|server| server.host.is_none())
}

/// The daemon's member list, or `None` if it does not answer.
pub fn members(config: &Config) -> Option<Vec<Member>> {
    members_at(Path::new(&*config.control))
}

/// Like [`members`], for the daemon with this control socket.
pub fn members_at(control: &Path) -> Option<Vec<Member>> {
    let reply = reply_to(control, &Request::Members).ok()?;
    Some(reply.parse::<Members>().ok()?.members)
}

/// Adds what `members` show. `look_up` gives the address of a server that is no member.
pub fn complete(config: &mut Config, members: &[Member], look_up: &dyn Fn(&str) -> Option<IpAddr>) {
    let membership = &config.agent.membership;
    // A member without a version is a Serf agent.
    let members =
        Vec::from_iter(members.iter().filter(|one| one.version.is_some() && one.state != State::Left));

    for server in config.servers.iter_mut().filter(|server| *server.name != *membership.node) {
        let Some(host) = server.host.clone() else { continue };
        let member = members.iter().find(|member| member.name == *server.name);
        server.is_absent = !member.is_some_and(|member| is_present(member));
        if let Some(addr) = member.and_then(|member| changing_address(member)).or_else(|| look_up(&host)) {
            server.set_changing_address(addr, membership.advertise.port());
        }
    }

    if config.agent.safety.is_pool {
        for member in members {
            let is_retired = config.agent.safety.retired.iter().any(|name| **name == member.name);
            if !is_retired && config.servers.iter().all(|server| *server.name != member.name) {
                config.servers.push(as_server(member));
            }
        }
    }
}

/// The addresses of `server` that its running `member` has too.
pub fn proved_addresses(server: &Server, member: &Member) -> Vec<IpAddr> {
    if server.is_absent || !is_running(member) || has_lost_address(member) {
        return Vec::new();
    }
    let claimed = addresses_of_all([member]);
    all_addresses(server).filter(|addr| claimed.contains(addr)).collect()
}

/// The addresses that these members have, or had last.
pub fn addresses_of_all<'a>(members: impl IntoIterator<Item = &'a Member>) -> BTreeSet<IpAddr> {
    let mut addresses = BTreeSet::new();
    for member in members {
        addresses.extend(all_addresses(&as_server(member)));
        addresses.extend(changing_address(member).into_iter().chain(gossip_address(member)));
    }
    addresses
}

/// The addresses of the members that are alive, and not suspected.
pub fn addresses_of_alive(members: &[Member]) -> BTreeSet<IpAddr> {
    addresses_of_all(members.iter().filter(|member| member.state == State::Alive))
}

pub fn has_running_peer(members: &[Member]) -> bool {
    members.iter().any(|member| !member.is_self && is_running(member))
}

/// The addresses of a server: those of its apps, and its general ones.
pub fn all_addresses(server: &Server) -> impl Iterator<Item = IpAddr> {
    server.apps.iter().flat_map(|(_, addresses)| addresses).chain(&server.addrs).copied()
}

/// Whether the member is known to have its addresses now.
fn is_present(member: &Member) -> bool {
    // A server whose certificate has expired is not admitted until the relay has let it renew, so an ack is proof enough.
    let has_acked_there = member.has_acked && gossip_address(member) == changing_address(member);
    is_running(member)
        && !has_lost_address(member)
        && (tag(member, Name::Newcomer).is_none() || has_acked_there)
}

fn is_running(member: &Member) -> bool {
    member.state == State::Alive || member.state == State::Suspect
}

/// A server that has lost its address goes on running, and its packets may still reach the others.
fn has_lost_address(member: &Member) -> bool {
    member.apps.iter().any(|app| has_reported_lost_address(&app.name, |name| tag(member, name)))
}

/// The address for which the member's host name stands. A member that still has an older file publishes a fixed one.
fn changing_address(member: &Member) -> Option<IpAddr> {
    tag(member, Name::Host).and_then(|addr| addr.parse().ok()).or_else(|| published(member).first().copied())
}

/// Describes an unlisted member of a pool.
fn as_server(member: &Member) -> Server {
    let addrs = published(member);
    let mut apps = Vec::new();
    for app in &member.apps {
        let own = tag(member, Name::PublishApp(&app.name)).map(parse_addresses);
        apps.push((app.name.as_str().into(), own.unwrap_or_else(|| addrs.clone())));
    }
    Server {
        name: member.name.as_str().into(),
        gossip: member.address.parse().ok(),
        apps,
        addrs,
        host: None,
        is_listed: false,
        is_absent: !is_present(member),
    }
}

/// The addresses that the member publishes by default.
fn published(member: &Member) -> Vec<IpAddr> {
    tag(member, Name::Publish).map_or_else(|| Vec::from_iter(gossip_address(member)), parse_addresses)
}

fn gossip_address(member: &Member) -> Option<IpAddr> {
    member.address.parse().ok().map(|addr: SocketAddr| addr.ip().to_canonical())
}

fn tag<'a>(member: &'a Member, name: Name<'_>) -> Option<&'a str> {
    member.tags.get(&name.to_string()).map(String::as_str)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encoding::json;

    const FILE: &str = r#"{ "insecure": true, "pool": true, "safety": { "retired": ["old"] },
        "nodes": { "fra1": { "publish": ["203.0.113.10"] }, "par1": { "publish": ["home.example.net"] } },
        "apps": { "web": { "checks": [{ "tcp": "127.0.0.1:80" }] } } }"#;

    fn member(name: &str, addr: &str, state: &str, tags: &str) -> Member {
        let text = format!(
            r#"{{ "name": "{name}", "address": "{addr}:7946", "state": "{state}", "version": "0.10.0",
                  "apps": [{{ "name": "web" }}], "tags": {{ {tags} }} }}"#
        );
        json::read(&text).unwrap()
    }

    /// Each server other than fra1, with its address. A `?` marks an absent one.
    fn servers(members: &[Member]) -> Vec<String> {
        let mut config = Config::parse(FILE, "fra1", Ok(()), &mut |_| Err("no file".into())).unwrap();
        complete(&mut config, members, &|_| "192.0.2.99".parse().ok());
        let shown = |one: &Server| {
            format!("{} {}{}", one.name, one.addresses("web")[0], ["", "?"][one.is_absent as usize])
        };
        config.servers[1..].iter().map(shown).collect()
    }

    #[test]
    fn only_a_running_and_admitted_member_proves_an_address() {
        assert_eq!(servers(&[]), ["par1 192.0.2.99?"]);
        for (state, tags, shown) in [
            ("alive", r#""t.host": "198.51.100.7""#, "par1 198.51.100.7"),
            ("failed", r#""t.host": "198.51.100.7""#, "par1 198.51.100.7?"),
            ("alive", r#""t.host": "198.51.100.7", "t.new": "1""#, "par1 198.51.100.7?"),
            ("alive", r#""t.host": "198.51.100.7", "w.q.web": "unreachable""#, "par1 198.51.100.7?"),
        ] {
            assert_eq!(servers(&[member("par1", "10.0.0.2", state, tags)]), [shown]);
        }
    }

    #[test]
    fn an_ack_proves_only_the_address_that_it_came_from() {
        for (gossip, shown) in [("198.51.100.7", "par1 198.51.100.7"), ("10.0.0.2", "par1 198.51.100.7?")] {
            let moved = member("par1", gossip, "alive", r#""t.host": "198.51.100.7", "t.new": "1""#);
            assert_eq!(servers(&[Member { has_acked: true, ..moved }]), [shown]);
        }
    }

    #[test]
    fn a_pool_has_the_members_that_have_not_left_and_are_not_retired() {
        let members = [
            member("a", "192.0.2.1", "alive", ""),
            member("b", "10.0.0.2", "failed", r#""p": "192.0.2.2""#),
            member("c", "192.0.2.3", "left", ""),
            member("old", "192.0.2.4", "alive", ""),
        ];
        assert_eq!(servers(&members)[1..], ["a 192.0.2.1", "b 192.0.2.2?"]);
    }
}
