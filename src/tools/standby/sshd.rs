//! Why the key of the copy cannot log in to this server as root, and how to fix that. It changes nothing.
//!
//! The rules follow sshd_config(5), and `allowed_user` and `auth_root_allowed` in OpenSSH's auth.c.

mod account;
mod obstacle;
mod patterns;
mod rules;
mod server;

use core::net::{IpAddr, SocketAddr};
use std::collections::BTreeMap;
use std::fs;

use serde_json::Value;

use super::site::StandbyApp;
use crate::control::Role;
use crate::encoding::json;
use crate::membership::State;
pub use obstacle::LoginObstacle;
use rules::RefusingSetting;
use server::{RootLogin, Sshd, SshdSettings};

/// Returns all that keeps the other servers of the site from logging in here. `role` is the running daemon's.
pub fn obstacles(site: &StandbyApp<'_>, role: Option<&Role>) -> Vec<LoginObstacle> {
    if !rustix::process::geteuid().is_root() {
        return Vec::new();
    }
    let primary = role.and_then(|role| role.primary.as_deref()).or(site.policy.named_primary());
    let found = on_any_server(site);
    if primary == Some(site.node()) {
        return found;
    }

    // A standby works without any login. A failure here would make `install` refuse its promotion in an emergency.
    let later =
        found.into_iter().map(|obstacle| format!("before you promote this server: {}", obstacle.text));
    later.map(LoginObstacle::possible).collect()
}

/// Finds the obstacles, without regard to whether this server is the primary.
fn on_any_server(site: &StandbyApp<'_>) -> Vec<LoginObstacle> {
    let mut peers = addresses(site);
    let local = peers.remove(site.node());
    let port = port_of(site, site.node());

    let (sshd, global) = match Sshd::find(local, port) {
        Ok(found) => found,
        Err(why) => {
            return vec![LoginObstacle::possible(format!(
                "picored cannot read the settings of an OpenSSH server here ({why}). For the copy, the SSH server on \
                 port {port} must accept the keys in root's authorized_keys"
            ))];
        }
    };

    // Group the peers by the settings that refuse them, so that peers with the same trouble share one message. The empty key
    // collects those that can log in.
    let mut refused: BTreeMap<Vec<RefusingSetting>, Vec<PeerServer>> = BTreeMap::new();
    for (name, address) in peers {
        let connection = RootLogin { remote: address, host: global.host_name(address), local, port };
        if let Ok(settings) = sshd.settings(Some(&connection)) {
            refused
                .entry(rules::refusals(&settings, &connection))
                .or_default()
                .push(PeerServer { name, address });
        }
    }
    refused.remove(&Vec::new());

    let mut found = Vec::from_iter(refused.iter().map(|(refusals, peers)| describe(refusals, peers)));
    found.extend(account::obstacles(&global));

    // Another program may serve the port, such as dropbear, and these settings then mean nothing.
    let listens = global.listens_at(local, port);
    for obstacle in &mut found {
        obstacle.is_certain &= listens && sshd.is_running;
    }
    if !listens {
        found.insert(0, wrong_port(site.node(), &global, local, port));
    }
    found
}

/// The SSH port of a server. It is in the server's `ssh` in `nodes`, if that is like `ssh://root@192.0.2.1:2222`.
pub fn port_of(site: &StandbyApp<'_>, server: &str) -> u16 {
    let text = fs::read_to_string(site.path).unwrap_or_default();
    let file: Value = json::read(text.trim_start_matches('\u{feff}')).unwrap_or_default();
    let url = file["nodes"][server]["ssh"].as_str().and_then(|login| login.strip_prefix("ssh://"));
    url.and_then(|url| url.rsplit_once(':')?.1.trim_end_matches('/').parse().ok()).unwrap_or(SSH_PORT)
}

/// Another server of the site.
struct PeerServer {
    name: String,
    address: IpAddr,
}

/// The gossip address of each server of the site, including this one. The copy connects to that address.
fn addresses(site: &StandbyApp<'_>) -> BTreeMap<String, IpAddr> {
    let mut found = BTreeMap::new();
    for member in site.daemon().members().unwrap_or_default() {
        let has_app = member.state != State::Left && member.apps.iter().any(|app| app.name == site.app);
        if let Ok(address) = member.address.parse::<SocketAddr>()
            && has_app
        {
            found.insert(member.name, address.ip().to_canonical());
        }
    }

    for server in &site.config.servers {
        let has_app = server.apps.iter().any(|(app, _)| **app == *site.app);
        if has_app && let Some(address) = server.gossip {
            found.insert(server.name.to_string(), address.ip().to_canonical());
        }
    }
    found
}

/// Words the settings that refuse these peers as one obstacle.
///
/// The remedy is a `Match` block for root and these servers only. So it changes nothing for the operator's own login, and
/// lets no key open a shell.
fn describe(refusals: &[RefusingSetting], peers: &[PeerServer]) -> LoginObstacle {
    let names = Vec::from_iter(peers.iter().map(|peer| &*peer.name)).join(", ");
    let addresses = Vec::from_iter(peers.iter().map(|peer| peer.address.to_string())).join(",");
    let causes = Vec::from_iter(refusals.iter().map(|refusal| &*refusal.cause)).join(", and ");
    let is_certain = refusals.iter().any(|refusal| refusal.is_certain);

    let mut lines = vec![format!("Match User root Address {addresses}"), rules::ONLY_COMMANDS.into()];
    for refusal in refusals {
        if !lines.contains(&refusal.remedy) {
            lines.push(refusal.remedy.clone());
        }
    }

    let mut text = format!(
        "{names} {} log in here as root to copy the data, because sshd's {causes}. Add these lines to sshd_config, \
         before its first Match line or else at its end: `{}`. They give root no shell. Test them with `sshd -t`, and \
         reload sshd",
        if is_certain { "cannot" } else { "may be unable to" },
        lines.join("`, `"),
    );
    if refusals.iter().any(|refusal| refusal.is_denial) {
        text += ". If another Match block denies root, remove root from that block too";
    }
    LoginObstacle { text, is_certain }
}

/// The obstacle that sshd does not listen where the copy connects. It is never certain, because a router may forward the
/// port.
fn wrong_port(node: &str, settings: &SshdSettings, local: Option<IpAddr>, port: u16) -> LoginObstacle {
    let host = match local {
        Some(IpAddr::V6(address)) => format!("[{address}]"),
        Some(IpAddr::V4(address)) => address.to_string(),
        None => "ADDRESS".into(),
    };
    let mut ports = settings.sockets().map(|socket| socket.port());
    let remedy = match ports.find(|other| settings.listens_at(local, *other)) {
        Some(other) => {
            format!(
                "name the port in the entry of {node} in \"nodes\", as in \"ssh\": \"ssh://root@{host}:{other}\""
            )
        }
        None => format!(
            "let sshd listen there too, with one more ListenAddress line for {host}:{port}. Keep its other addresses, and \
             limit the new one to your servers in the firewall"
        ),
    };

    let sockets = Vec::from_iter(settings.all("listenaddress")).join(", ");
    LoginObstacle::possible(format!(
        "the copy connects to {host}:{port}, but sshd listens at {sockets}. Unless that port is forwarded, {remedy}"
    ))
}

const SSH_PORT: u16 = 22;
