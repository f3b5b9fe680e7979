//! Says what outlasts picored on this server: its address in DNS, and picored's line in the web server.

use core::net::IpAddr;
use core::time::Duration;
use std::ffi::OsString;

use super::only_server::why_stay;
use crate::config::{Config, Server};
use crate::text::alike;
use crate::tools::lookup::{self, DnsClient};
use crate::tools::roster;
use crate::tools::setup::facts::CONFIG;
use crate::tools::web::{HandOverPlan, WebServers};

/// The internal command `picored __uninstall STEP`, which prints this file's notes for `scripts/lib/uninstall-here`.
pub const UNINSTALL: &str = "__uninstall";

const LOOK_UP_TIME_MAX: Duration = Duration::from_secs(8);

/// The input for the notes. It is read before the removal, because `--purge` deletes the configuration.
pub struct Remains {
    /// picored's configuration, if it can be read.
    pub config: Option<Config>,
    /// The stored description of the hand-over, with this server's sites and peers. `None` if there is none.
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
    /// No name server has answered, a proxy hides the servers, or the configuration names nothing to look up.
    Unknown,
}

/// Runs one step of [`UNINSTALL`], and returns its notes, one on each line.
pub fn run(mut args: impl Iterator<Item = OsString>) -> Result<String, String> {
    let notes = match &*args.next().unwrap_or_default().to_string_lossy() {
        // The reason why this server must not leave the cluster, if there is one.
        "why-stay" => Vec::from_iter(why_stay()),
        // What the web server still has of picored.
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
        let config = roster::load(CONFIG.as_ref()).ok().map(|(config, _)| config);
        Self { config, plan: HandOverPlan::installed() }
    }

    pub fn web_servers(&self) -> WebServers {
        WebServers::find(self.plan.as_ref().and_then(HandOverPlan::addr))
    }

    /// Returns a note if certificate renewals still need picored's relay in the web server.
    pub fn about_renewals(&self) -> Option<String> {
        if !self.has_other_servers() || !self.has_include_line() {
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

    /// Returns notes that name the files that stay, and say when they can be deleted.
    pub fn about_files(&self) -> Vec<String> {
        let mut our_files = WebServers::installed_folders();
        let web_servers = self.web_servers();

        let mut notes = Vec::new();
        for leftover in web_servers.leftovers() {
            // `traces.written` has the files that picored has put among the operator's own.
            our_files.extend(leftover.traces.written.iter().map(|path| path.display().to_string()));
            if leftover.has_line() {
                notes.push(leftover.note());
            }
        }
        if !notes.is_empty() {
            let standbys = self.plan.iter().flat_map(HandOverPlan::standby_sites);
            notes.extend(standbys.map(|site| {
                format!(
                    "Until then, this server refuses writes for {}, because it was not the site's primary.",
                    site.app
                )
            }));
        }
        if our_files.is_empty() {
            return notes;
        }

        let our_files = our_files.join(" ");
        // Any note so far says that a web server still has picored's line. The files must outlast that line.
        notes.push(if !notes.is_empty() {
            format!("Only after that, delete picored's files: {our_files}")
        } else if web_servers.is_fully_read() {
            format!("The web server no longer needs these files, so you can delete them: {our_files}")
        } else {
            format!("Delete these files once your web server no longer includes them: {our_files}")
        });
        notes
    }

    pub fn has_include_line(&self) -> bool {
        self.web_servers().leftovers().iter().any(|leftover| leftover.has_line())
    }

    fn has_other_servers(&self) -> bool {
        self.plan.as_ref().is_some_and(|plan| !plan.peers.is_empty())
            || self.config.as_ref().is_some_and(|config| config.servers.len() > 1)
    }
}

/// Finds out whether this server shares a name with others, by asking DNS for each name that a handler manages. If a
/// proxy such as Cloudflare's answers for a name, the servers behind it stay unknown.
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

/// All addresses of the server: those for single apps, and its general ones.
fn addresses(server: &Server) -> impl Iterator<Item = IpAddr> {
    server.apps.iter().flat_map(|(_, addrs)| addrs).chain(&server.addrs).copied()
}
