//! Finds out why the key of the copy cannot log in to this server as root, and how to fix that. It changes nothing.
//!
//! `doctor` calls [`obstacles`]. `server.rs` reads sshd's settings for a login from each other server, `rules.rs` finds those
//! that refuse it, `account.rs` checks root's account, and `advice.rs` words the remedies.
//!
//! The rules follow sshd_config(5), and `allowed_user` and `auth_root_allowed` in OpenSSH's auth.c.

mod account;
mod advice;
mod key_files;
mod obstacle;
mod patterns;
mod rules;
mod server;
mod settings;

use core::net::{IpAddr, SocketAddr};
use std::collections::BTreeMap;
use std::fs;

use serde_json::Value;

use super::site::StandbyApp;
use crate::control::Role;
use crate::encoding::json;
use crate::membership::State;
use crate::text::without_bom;
use advice::PeerServer;
pub use obstacle::LoginObstacle;
use rules::RefusingSetting;
use server::{RootLogin, Sshd};

const SSH_PORT: u16 = 22;

/// Returns all that keeps the other servers of the site from logging in here. Only root can find that out, so any other
/// user gets an empty list. `role` tells who the primary is, if the daemon is running.
pub fn obstacles(site: &StandbyApp<'_>, role: Option<&Role>) -> Vec<LoginObstacle> {
    if !rustix::process::geteuid().is_root() {
        return Vec::new();
    }
    let primary = role.and_then(|role| role.primary.as_deref()).or(site.policy.named_primary());
    let found = on_any_server(site);
    if primary == Some(site.node()) {
        return found;
    }

    // Nobody logs in to a standby, so its obstacles matter only after a promotion. They are reported as possible, not
    // as certain. A certain one would make `install` fail, and so block the standby's promotion in an emergency.
    let later =
        found.into_iter().map(|obstacle| format!("before you promote this server: {}", obstacle.text));
    later.map(LoginObstacle::possible).collect()
}

/// Finds the obstacles, without regard to whether this server is the primary.
fn on_any_server(site: &StandbyApp<'_>) -> Vec<LoginObstacle> {
    let mut peers = addresses(site);
    // `local` is this server's own address, and `global` has sshd's settings outside of any `Match` block.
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

    let mut found =
        Vec::from_iter(refused.iter().map(|(refusals, peers)| advice::for_refusals(refusals, peers)));
    found.extend(account::obstacles(&global));

    // If this sshd is not running or does not listen at the port, another SSH server may do so, such as dropbear.
    // sshd's settings then do not apply, so no obstacle is certain.
    let listens = global.listens_at(local, port);
    for obstacle in &mut found {
        obstacle.is_certain &= listens && sshd.is_running;
    }
    if !listens {
        found.insert(0, advice::for_wrong_port(site.node(), &global, local, port));
    }
    found
}

/// The SSH port of a server. The configuration file may name it in `nodes.SERVER.ssh`, as in
/// `ssh://root@192.0.2.1:2222`. Otherwise it is 22.
pub fn port_of(site: &StandbyApp<'_>, server: &str) -> u16 {
    let text = fs::read_to_string(site.path).unwrap_or_default();
    let file: Value = json::read(without_bom(&text)).unwrap_or_default();
    let url = file["nodes"][server]["ssh"].as_str().and_then(|login| login.strip_prefix("ssh://"));
    url.and_then(|url| url.rsplit_once(':')?.1.trim_end_matches('/').parse().ok()).unwrap_or(SSH_PORT)
}

/// The gossip address of each server of the site, including this one. The copy connects to that address.
fn addresses(site: &StandbyApp<'_>) -> BTreeMap<String, IpAddr> {
    let mut found = BTreeMap::new();
    // First the members that the running daemon knows.
    for member in site.daemon().members().unwrap_or_default() {
        let has_app = member.state != State::Left && member.apps.iter().any(|app| app.name == site.app);
        if let Ok(address) = member.address.parse::<SocketAddr>()
            && has_app
        {
            found.insert(member.name, address.ip().to_canonical());
        }
    }

    // Then the servers in the configuration, whose addresses take precedence.
    for server in &site.config.servers {
        let has_app = server.apps.iter().any(|(app, _)| **app == *site.app);
        if has_app && let Some(address) = server.gossip {
            found.insert(server.name.to_string(), address.ip().to_canonical());
        }
    }
    found
}
