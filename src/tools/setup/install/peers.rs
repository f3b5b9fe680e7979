//! Compares the servers in the configuration file with the cluster's members, as this server's daemon sees them.
//!
//! The operator installs on one server after another, so some may not have joined yet, or may still run with an older file.
//! `install` uses these lists to say where to go on.

use super::wanted;
use crate::config::Config;
use crate::control::Member;
use crate::tags::Name;
use crate::tools::host::terminal::say;
use crate::tools::setup::daemon;
use crate::tools::setup::facts::{is_running, is_unlisted};

/// The file's other servers that are not members of the cluster. An unlisted member of a pool waits for none of them, because
/// it never hears of one that was off when it joined.
pub fn absent(config: &Config) -> Vec<String> {
    if is_unlisted(config) {
        return Vec::new();
    }
    let peers = daemon::peers();
    let others = config.servers.iter().map(|entry| entry.name.to_string());
    let others = others.filter(|name| **name != *config.agent.membership.node);
    others.filter(|name| peers.iter().all(|peer| peer.name != *name)).collect()
}

/// The file's other servers that are running members. There are none if the file has no `nodes`.
pub fn running_servers(config: &Config) -> Vec<String> {
    let running = daemon::peers().into_iter().filter(is_running).map(|peer| peer.name);
    running.filter(|name| !config.servers.is_empty() && wanted::lists(config, name)).collect()
}

/// The file's running servers whose configuration differs from this server's, as far as their tags show.
pub fn with_other_file(config: &Config) -> Vec<String> {
    let members = daemon::members();
    let Some(own) = members.iter().find(|member| member.is_self) else { return Vec::new() };

    let mut names = Vec::new();
    for member in members.iter().filter(|member| is_running(member) && wanted::lists(config, &member.name)) {
        // Both tags are hashes of parts of a member's configuration.
        if differ_in(own, member, Name::Fingerprint) || differ_in(own, member, Name::Setup) {
            names.push(member.name.clone());
        }
    }
    names
}

/// Whether both members have this tag, with different values.
fn differ_in(one: &Member, other: &Member, tag: Name<'_>) -> bool {
    let name = tag.to_string();
    one.tags.get(&name).zip(other.tags.get(&name)).is_some_and(|(one, other)| one != other)
}

/// Prints a note for each member that the file does not list.
pub fn note_unlisted(config: &Config) {
    let peers = daemon::peers();
    for Member { name, .. } in peers.iter().filter(|peer| !wanted::lists(config, &peer.name)) {
        say(&format!(
            "Note: {name} is a member, but not in the file. To retire it, run `picored uninstall --leave` there."
        ));
    }
}
