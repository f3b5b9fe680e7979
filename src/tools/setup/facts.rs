//! What the survey has found on one server.

use core::fmt;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::config::Config;
use crate::control::{Member, Status};
pub use crate::driver::disk::paths::CONFIG_DEFAULT as CONFIG;
use crate::encoding::json::{self, objects};
use crate::membership::{State, Target};
use crate::tags::Name;
use crate::tools::web::includes::Files;

/// Where the new program and handlers lie during the tests, as in deploy-here.
pub const UNPACKED: &str = "/etc/picored/.deploy/release/";
/// What an interrupted run has left to do: a list of [`LastRun`], and one of handlers for alerts.
pub const LAST_RUNS: &str = "/etc/picored/.deployed/departures";
pub const UNTESTED_ALERTS: &str = "/etc/picored/.deployed/untested";
/// For a `keys_file` that is not at hand. It is only parsed.
const STAND_IN_KEYS: &str = r#"["AAECAwQFBgcICQoLDA0ODw=="]"#;

objects! {
    /// The function `facts` in deploy-here explains the strings.
    #[derive(Serialize)]
    pub struct Facts {
        pub host_name: String,
        pub program: String,
        pub release: String,
        pub user: String,
        pub supervisor: String,
        pub offered: String,
        pub is_unfinished: bool,
        /// dpkg has installed the program, and only it may replace that.
        pub is_package: bool,
        /// The installed program is the one that this run has brought.
        pub has_new_program: bool,
        /// The installed file, and all secrets that it or the new one names.
        pub files: Files,
        /// Both are empty if no daemon answers.
        pub members: Vec<Member>,
        pub status: Option<Status>,
        /// For the DNS names that leave the file.
        pub answers: BTreeMap<String, DnsAnswer>,
        pub last_runs: Vec<LastRun>,
        pub untested_alerts: Vec<String>,
    }

    #[derive(Serialize)]
    pub struct DnsAnswer {
        /// `None` behind a proxy.
        pub addresses: Option<Vec<String>>,
        /// Where the name's CNAMEs end.
        pub alias: Option<String>,
    }
}

/// What a shared `sync` handler writes for one app.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ManagedName {
    pub app: String,
    pub handler: String,
    /// Empty if the handler has no `DNS_NAME`.
    pub dns: String,
}

/// A name that leaves the file, so that nothing updates its records afterwards. Version 0.8 has stored it in this form.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LastRun {
    pub name: ManagedName,
    /// The addresses that it keeps, each with the name of its server.
    pub kept: BTreeMap<String, String>,
    pub removed: Vec<String>,
    /// The text of the old file.
    pub config: String,
}

impl Facts {
    /// It is `null` if the file is missing or damaged.
    pub fn settings(&self) -> Value {
        settings_in(&self.files)
    }

    /// The installed file, unless it is missing or invalid.
    pub fn config(&self) -> Option<Config> {
        self.parse(&self.files, &self.name())
    }

    /// A secret that `files` lack stays as it is on the server. doctor reports one that is missing or invalid.
    pub fn parse(&self, files: &Files, node: &str) -> Option<Config> {
        let settings = settings_in(files);
        let stand_in = |path: &str| if settings["keys_file"] == path { STAND_IN_KEYS } else { "" }.to_owned();
        let real =
            |path: &str| files.get(path).or(self.files.get(path)).cloned().unwrap_or_else(|| stand_in(path));

        let text = files.get(CONFIG)?;
        let parsed = Config::parse(text, node, Ok(()), &mut |path| Ok(real(path)));
        parsed.or_else(|_| Config::parse(text, node, Ok(()), &mut |path| Ok(stand_in(path)))).ok()
    }

    /// Whether picored has this name there, or would take it.
    pub fn is_called(&self, name: &str) -> bool {
        let own = self.name();
        own == name || (self.status.is_none() && own == self.host_name && Target::are_alike(name, &own))
    }

    fn name(&self) -> String {
        let running = self.status.as_ref().map(|status| status.node.clone());
        running.or(self.settings()["node"].as_str().map(Into::into)).unwrap_or(self.host_name.clone())
    }
}

impl fmt::Display for ManagedName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.dns.is_empty() {
            write!(f, "the set of the handler {} for {}", self.handler, self.app)
        } else {
            f.write_str(&self.dns)
        }
    }
}

impl fmt::Display for LastRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kept = if self.kept.is_empty() { "its records".into() } else { listed(self.kept.keys()) };
        write!(f, "{} gets no more failover: it keeps {kept}", self.name)?;
        if self.removed.is_empty() { Ok(()) } else { write!(f, ", and loses {}", listed(&self.removed)) }
    }
}

pub fn settings_in(files: &Files) -> Value {
    files.get(CONFIG).and_then(|text| json::read(text).ok()).filter(Value::is_object).unwrap_or_default()
}

pub fn is_running(member: &Member) -> bool {
    member.state.known().is_some_and(State::is_running)
}

/// The number of the last release that one of the members has got, or 0.
pub fn last_release(members: &[Member]) -> u64 {
    let staying = members.iter().filter(|member| member.state != State::Left);
    staying.filter_map(|member| member.tags.get(&Name::Release.to_string())?.parse().ok()).max().unwrap_or(0)
}

/// Whether the daemon is older than version 0.`minor`.
pub fn predates(status: &Status, minor: u32) -> bool {
    let own = status.version.strip_prefix("0.").and_then(|rest| rest.split('.').next()?.parse::<u32>().ok());
    own.is_some_and(|own| own < minor)
}

/// Sorted, and with commas.
pub fn listed<'a>(addresses: impl IntoIterator<Item = &'a String>) -> String {
    let mut all = Vec::from_iter(addresses.into_iter().map(String::as_str));
    all.sort_unstable();
    if all.is_empty() { "no address".into() } else { all.join(", ") }
}
