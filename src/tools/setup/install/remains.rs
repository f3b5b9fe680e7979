//! Says what outlasts picored on this server: its address in DNS, and the web server's trust in the other servers.
//!
//! `uninstall` cannot remove picored's line from the web server without consent. While the line stays, the web server keeps
//! relaying a CA's challenges to the other servers' addresses, so whoever gets one of those can get a certificate for the
//! site. That is what *trust* means here. A *leftover* is what one web server's configuration still has of picored.

use core::net::IpAddr;
use core::time::Duration;
use std::collections::BTreeSet;
use std::ffi::OsString;

use super::only_server::why_stay;
use crate::config::{Config, Server};
use crate::driver::disk::files;
use crate::driver::net::advertise;
use crate::text::alike;
use crate::tools::lookup::{self, DnsClient};
use crate::tools::setup::facts::CONFIG;
use crate::tools::web::{HandOverPlan, WebServers};

/// The internal command `picored __uninstall STEP`, which prints this file's notes for `scripts/lib/uninstall-here`.
pub const UNINSTALL: &str = "__uninstall";

const LOOK_UP_TIME_MAX: Duration = Duration::from_secs(8);

/// The configuration and the web server's plan. They are read before the removal, because `--purge` deletes the
/// configuration.
pub struct Remains {
    pub config: Option<Config>,
    pub plan: Option<HandOverPlan>,
}

/// Whether this server shares a DNS name with other servers.
enum InDns {
    /// This name leads to these servers, and this server is one of them.
    Shared {
        name: String,
        servers: Vec<String>,
    },
    NotShared,
    Unknown,
}

pub fn run(mut args: impl Iterator<Item = OsString>) -> Result<String, String> {
    let notes = match &*args.next().unwrap_or_default().to_string_lossy() {
        "why-stay" => Vec::from_iter(why_stay()),
        "remains" => {
            let remains = Remains::read();
            remains.about_renewals().into_iter().chain(remains.about_files()).collect()
        }
        _ => return Err(format!("{UNINSTALL} has no such step")),
    };
    Ok(notes.iter().flat_map(|note| [note.trim_start(), "\n"]).collect())
}

impl Remains {
    pub fn read() -> Self {
        let config = files::load_parts(CONFIG.as_ref()).ok().map(|(config, _)| config);
        Self { config, plan: HandOverPlan::installed() }
    }

    pub fn web_servers(&self) -> WebServers {
        WebServers::find(self.plan.as_ref().and_then(HandOverPlan::addr))
    }

    /// Returns a note if certificate renewals still need picored's relay in the web server.
    pub fn about_renewals(&self) -> Option<String> {
        if self.trusted().is_empty() || !self.has_include_line() {
            return None;
        }

        let fact = match self.config.as_ref().map_or(InDns::Unknown, in_dns) {
            InDns::Shared { name, servers } => format!("{} stay in DNS for {name}.", alike::few(&servers)),
            InDns::Unknown => "several servers may stay in DNS.".into(),
            InDns::NotShared => return None,
        };
        Some(format!(
            "Note: {fact} The CA may ask any of them, so certificate renewals over HTTP need picored's relay in the web \
             server until only one server is left in DNS."
        ))
    }

    /// Says what follows from leaving picored's include line in the web server.
    pub fn about_trust(&self, web_server: &str) -> String {
        let trusted = Vec::from_iter(self.trusted().iter().map(IpAddr::to_string));
        if trusted.is_empty() {
            return format!("{web_server} does not start without the file that the line includes.");
        }
        format!(
            "It makes {web_server} trust {}. If you give up such an address, its next holder can get a certificate for your site.",
            trusted.join(", ")
        )
    }

    /// Returns notes that name the files that stay, and say when they can be deleted.
    pub fn about_files(&self) -> Vec<String> {
        let mut our_files = WebServers::installed_folders();
        let web_servers = self.web_servers();

        let mut notes = Vec::new();
        for leftover in web_servers.leftovers() {
            our_files.extend(leftover.traces.written.iter().map(|path| path.display().to_string()));
            if leftover.has_line() {
                notes.push(leftover.warning(&self.about_trust(&leftover.web_server)));
            }
        }
        if our_files.is_empty() {
            return notes;
        }

        let our_files = our_files.join(" ");
        notes.push(if !notes.is_empty() {
            format!("Only after that, delete picored's files: {our_files}")
        } else if web_servers.is_fully_read() {
            format!("The web server no longer needs these files, so you can delete them: {our_files}")
        } else {
            format!("Delete these files once your web server no longer includes them: {our_files}")
        });
        notes
    }

    fn has_include_line(&self) -> bool {
        self.web_servers().leftovers().iter().any(|leftover| leftover.has_line())
    }

    /// The other servers' addresses that the web server's files may trust.
    fn trusted(&self) -> BTreeSet<IpAddr> {
        let mut addrs =
            BTreeSet::from_iter(self.plan.iter().flat_map(|plan| &plan.peers).map(|peer| peer.addr));
        addrs.extend(WebServers::learned_addresses());
        if let Some(config) = &self.config {
            addrs.extend(config.servers.iter().filter(|server| !is_own(config, server)).flat_map(addresses));
        }
        addrs.retain(|addr| !advertise::is_own(*addr));
        addrs
    }
}

/// Asks DNS for each name that a handler manages. A proxy hides the servers, so its answer tells nothing.
fn in_dns(config: &Config) -> InDns {
    let names = lookup::managed(config);
    let mut client = DnsClient::for_time(LOOK_UP_TIME_MAX);
    let mut found = if names.is_empty() { InDns::Unknown } else { InDns::NotShared };

    for name in names {
        let Some(answer) = client.look_up(&name).filter(|answer| !answer.is_proxied) else {
            found = InDns::Unknown;
            continue;
        };
        let published = Vec::from_iter(
            config.servers.iter().filter(|server| addresses(server).any(|addr| answer.has(addr))),
        );
        if published.len() > 1 && published.iter().any(|server| is_own(config, server)) {
            let servers = published.iter().map(|server| server.name.to_string()).collect();
            return InDns::Shared { name: name.name, servers };
        }
    }
    found
}

fn is_own(config: &Config, server: &Server) -> bool {
    *server.name == *config.agent.membership.node
}

fn addresses(server: &Server) -> impl Iterator<Item = IpAddr> {
    server.apps.iter().flat_map(|(_, addrs)| addrs).chain(&server.addrs).copied()
}
