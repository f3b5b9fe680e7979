//! Asks DNS which servers a site's name points to. A primary needs that if it has booted and cannot reach its standbys.
//!
//! One of them may have been promoted while this server was down, and DNS would then point to it. The daemon runs this code
//! in a child, and draws the conclusion itself.

use core::time::Duration;
use std::path::Path;

use super::site::StandbyApp;
use crate::config::Config;
use crate::control::children::look_up::Published;
use crate::tools::lookup::{self, DnsClient};

/// The time limit for all queries together.
const TIME_MAX: Duration = Duration::from_secs(20);

/// One line for each app with standbys, which lists the servers that are in DNS. It is the output of
/// [`crate::agent::StandbyJob::LookUp`].
pub fn lines(config: &Config) -> String {
    let (mut client, names) = (DnsClient::for_time(TIME_MAX), lookup::managed(config));
    let mut lines = String::new();

    // The path of the configuration file is not needed here, so it is empty.
    for site in StandbyApp::all(config, Path::new("")) {
        let name = names.iter().find(|name| name.handler.has_app(site.app));
        let answer = name.and_then(|name| client.look_up(name)).unwrap_or_default();
        let published = config
            .servers
            .iter()
            .filter(|server| server.addresses(site.app).iter().any(|&addr| answer.has(addr)));

        let servers = published.map(|server| &*server.name).collect();
        lines += &Published { app: site.app, servers }.to_line();
    }
    lines
}
