//! Warnings from `check-config` and `doctor` about settings that are valid but probably mistakes.
//!
//! Each warning is a [`Problem`] with the path of its setting. There is one file for each part of the configuration.

mod apps;
mod cluster;
mod handlers;
mod large_group;
#[cfg(test)]
mod tests;

use core::net::SocketAddr;
use std::path::Path;

use crate::config::{Config, Problem, fold};
use crate::driver::net::advertise;
pub use large_group::PROPOSED_PUBLISH_MAX;
use large_group::ServerCount;

/// All warnings about this configuration.
pub fn notes(config: &Config) -> Vec<Problem> {
    let mut notes = Vec::new();
    cluster::warn(config, &mut notes);
    apps::warn(config, &mut notes);
    notes.extend(size_notes(config));
    handlers::warn(config, &mut notes);
    if let Some(why) = config.log.file.as_deref().and_then(|file| why_log_cannot_open(Path::new(file))) {
        notes.push(Problem::unplaced("log.file", why));
    }
    // A mistake that many sites or servers share is reported only once.
    fold(&mut notes);
    notes
}

/// The warnings about limits that the number of servers exceeds.
pub fn size_notes(config: &Config) -> Vec<Problem> {
    let servers = if config.agent.safety.is_pool {
        ServerCount::Unbounded
    } else {
        ServerCount::Listed(cluster::count_servers(config, own_address(config)))
    };

    let mut notes = Vec::new();
    large_group::warn(config, servers, &mut notes);
    fold(&mut notes);
    notes
}

/// Returns this server's gossip address.
pub fn own_address(config: &Config) -> Option<SocketAddr> {
    let join = &config.agent.membership.join;
    config.advertise.or_else(|| advertise::find_advertise(*config.bind.first()?, join))
}

/// Predicts why the log file cannot be opened, without creating it.
fn why_log_cannot_open(file: &Path) -> Option<String> {
    if let Some(folder) = file.parent().filter(|folder| !folder.is_dir()).map(Path::display) {
        return Some(format!("the directory {folder} does not exist; create it, or nothing is logged"));
    }
    file.is_dir().then(|| format!("{} is a directory; name a file in it", file.display()))
}
