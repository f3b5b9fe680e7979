//! Gives a server that joins a pool its name and its addresses. `nodes` does not list it, so both go into its own copy of
//! the file, as `node` and `publish`.

use core::net::{IpAddr, Ipv4Addr, SocketAddr};

use super::identity;
use super::server::LocalServer;
use crate::config::{Config, address};
use crate::driver::net::advertise;
use crate::encoding::hash::Fnv;
use crate::encoding::json;
use crate::text::{alike, without_bom};
use crate::tools::host::terminal;
use crate::tools::setup::facts::is_unlisted;
use crate::tools::setup::init::nodes;
use crate::tools::setup::plan::json_edit::{member, with_member, without_member};
use crate::view::is_private;

/// The longest part of the host name that goes into a new member's name.
const HOST_NAME_MAX: usize = 40;

/// A server of a pool that `nodes` does not list.
pub struct PoolMember {
    pub name: String,
    /// Its addresses. The first may be a host name.
    publish: Vec<String>,
}

impl PoolMember {
    /// Returns `None` unless the file is a pool's, and this server is none of those in `nodes`. `chosen` is the value of
    /// `--node`: a name, or `NAME=ADDRESS`.
    pub fn find(config: &Config, server: &LocalServer, chosen: Option<&str>) -> Result<Option<Self>, String> {
        if !config.agent.safety.is_pool || !identity::entries_with_own_address(config).is_empty() {
            return Ok(None);
        }

        let member = match (chosen, Self::installed(server)) {
            (Some(chosen), _) if chosen.contains('=') => Self::given(chosen)?,
            (Some(name), _) if identity::is_listed(config, name) => return Ok(None),
            (Some(name), Some(installed)) => Self { name: name.into(), ..installed },
            (Some(name), None) => Self { name: name.into(), ..Self::new(config, server)? },
            (None, Some(installed)) => installed,
            (None, None) if identity::entry_by_hint(config, server, None).is_some() => return Ok(None),
            (None, None) => Self::new(config, server)?,
        };
        address::node_name(&member.name).map_err(|why| format!("--node {why}"))?;
        Ok((!identity::is_listed(config, &member.name)).then_some(member))
    }

    /// The configuration `text` with this server's name and addresses.
    pub fn add_to(&self, text: &str) -> String {
        let text = with_member(without_bom(text), "publish", &json::text(&self.publish));
        with_member(&text, "node", &json::text(&self.name))
    }

    fn given(entry: &str) -> Result<Self, String> {
        let node = nodes::read(&[entry.into()])?.remove(0);
        Ok(Self { publish: node.publish(), name: node.name })
    }

    /// This server as its installed file has it. `None` if that file came from another machine, with a disk image.
    fn installed(server: &LocalServer) -> Option<Self> {
        let (name, settings) = (server.facts.name(), server.facts.settings());
        let listed = &settings["nodes"][&name]["publish"];
        let publish = if listed.is_null() { &settings["publish"] } else { listed };
        let publish: Vec<String> = serde_json::from_value(publish.clone()).ok()?;

        let is_copy = publish.first()?.parse().is_ok_and(|addr| advertise::public_successor(addr).is_some());
        (!is_copy).then_some(Self { name, publish })
    }

    /// A server that joins for the first time. Providers often give all their servers the same host name, so the name ends
    /// with a hash of the address.
    fn new(config: &Config, server: &LocalServer) -> Result<Self, String> {
        let publish = match detected_addresses(config) {
            Some(addrs) => addrs.iter().map(IpAddr::to_string).collect(),
            None if terminal::exists() => {
                let answer = terminal::ask("This server is behind NAT. Its public address or host name", "")?;
                Self::given(&format!("server={answer}"))?.publish
            }
            None => {
                return Err("this server has no public address. Behind NAT, add --node NAME=ADDRESS".into());
            }
        };

        let first_label = server
            .facts
            .host_name
            .chars()
            .take_while(|&letter| letter.is_ascii_alphanumeric() || letter == '-');
        let host_name = String::from_iter(first_label.take(HOST_NAME_MAX));
        let hash = Fnv::start().write(publish[0].as_bytes()).hash() >> 8;
        Ok(Self { name: format!("{host_name}-{hash:06x}"), publish })
    }
}

/// The configuration `text` without the name and the addresses of the member that it was copied from, if any.
pub fn shared_text(text: &str) -> String {
    let has_own_settings = member(text, "node").is_some() && member(text, "publish").is_some();
    if member(text, "pool") != Some("true") || !has_own_settings {
        return text.into();
    }
    without_member(&without_member(text, "node"), "publish")
}

/// Tells the operator of an unlisted server which sites it cannot serve. Fails if a new server would serve none.
pub fn name_sites_with_primary(config: &Config, is_new: bool) -> Result<(), String> {
    let unserved = config.agent.apps.iter().filter(|app| !app.check.is_served());
    let names = Vec::from_iter(unserved.map(|app| app.check.name.to_string()));
    if !is_unlisted(config) || names.is_empty() {
        return Ok(());
    }

    let text = match &names[..] {
        [name] => format!("{name} has a primary, so only the servers in \"nodes\" can serve it"),
        _ => {
            format!("{} have a primary, so only the servers in \"nodes\" can serve them", alike::few(&names))
        }
    };
    if is_new && names.len() == config.agent.apps.len() {
        return Err(format!("{text}. To make this server a standby, add it to \"nodes\"; see servers.md"));
    }
    terminal::say(&format!("Note: {text}."));
    Ok(())
}

/// The addresses of this machine's default routes, in the families that the listed servers publish. `None` behind NAT.
fn detected_addresses(config: &Config) -> Option<Vec<IpAddr>> {
    let listed = Vec::from_iter(
        config.servers.iter().filter(|server| server.is_listed).flat_map(|server| &server.addrs),
    );
    let is_public_cluster = listed.iter().any(|addr| !is_private(**addr));

    let ipv4 =
        advertise::default_advertise(SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), 0)).map(|addr| addr.ip());
    let mut addrs = Vec::from_iter(ipv4.into_iter().chain(advertise::default_ipv6()));
    addrs.retain(|addr| listed.iter().any(|other| other.is_ipv4() == addr.is_ipv4()));

    let is_behind_nat = addrs.first().is_none_or(|&first| is_public_cluster && is_private(first));
    addrs.retain(|&addr| !is_public_cluster || !is_private(addr));
    (!is_behind_nat).then_some(addrs)
}
