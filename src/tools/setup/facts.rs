//! What the *survey*, the first phase of a set-up, has found installed and running on one server. The plan is made from
//! these facts and the new configuration alone. `Files` maps a path on the server to the file's text.

use core::fmt;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::config::Config;
use crate::control::{Member, Status};
pub use crate::driver::disk::paths::CONFIG_DEFAULT as CONFIG;
use crate::encoding::json::{self, objects};
use crate::membership::{State, Target};
use crate::tags::{Name, is_too_old, too_old_text};
use crate::tools::host::file::Files;

/// The folder that contains the new program and handlers during the tests. The script `scripts/lib/deploy-here` uses
/// the same path.
pub const UNPACKED: &str = "/etc/picored/.deploy/release/";
/// The file that lists each [`LastRun`] that an interrupted or failed set-up has left to do.
pub const LAST_RUNS: &str = "/etc/picored/.deployed/departures";
/// The file with the names of the handlers that have yet to send a test alert.
pub const UNTESTED_ALERTS: &str = "/etc/picored/.deployed/untested";
/// Content for a `keys_file` that is not available here. It is only parsed, and never used as a key.
const STAND_IN_KEYS: &str = r#"["AAECAwQFBgcICQoLDA0ODw=="]"#;

objects! {
    /// The state of one server before the change. The strings come from the shell function `facts` in
    /// `scripts/lib/deploy-here`.
    #[derive(Serialize)]
    pub struct Facts {
        pub host_name: String,
        /// The path of the installed program, or empty.
        pub program: String,
        /// The digest of the archive that deploy has installed. It is empty if something else was installed since.
        pub release: String,
        /// The user that picored runs as.
        pub user: String,
        /// The kind of supervisor, such as systemd or cron, that runs picored now, or empty.
        pub supervisor: String,
        /// The kinds of supervisor that run on this server, separated by spaces.
        pub offered: String,
        /// Whether an earlier deploy was interrupted.
        pub is_unfinished: bool,
        /// Whether dpkg has installed the program. Only dpkg may then replace it.
        pub is_package: bool,
        /// Whether the installed program is the same as the one that this run would install.
        pub has_new_program: bool,
        /// The installed configuration, and all files of secrets that it or the new configuration names.
        pub files: Files,
        /// The daemon's member list. It is empty if no daemon answers.
        pub members: Vec<Member>,
        /// The daemon's status, or `None` if no daemon answers.
        pub status: Option<Status>,
        /// What DNS answers for each name that the new configuration no longer has.
        pub answers: BTreeMap<String, DnsAnswer>,
        /// The runs that an interrupted set-up has left in [`LAST_RUNS`].
        pub last_runs: Vec<LastRun>,
        /// The handlers that an earlier set-up has left in [`UNTESTED_ALERTS`].
        pub untested_alerts: Vec<String>,
    }

    /// What DNS answers for one name.
    #[derive(Serialize)]
    pub struct DnsAnswer {
        /// The name's addresses, or `None` if a proxy hides them.
        pub addresses: Option<Vec<String>>,
        /// The name at the end of this name's chain of CNAMEs.
        pub alias: Option<String>,
    }
}

/// A DNS name that a shared `sync` handler writes for one app.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ManagedName {
    pub app: String,
    pub handler: String,
    /// The DNS name. It is empty if the handler has no `DNS_NAME`.
    pub dns: String,
}

/// The last run of a handler for a name that leaves the file, after which nothing updates the name's records.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LastRun {
    pub name: ManagedName,
    /// The addresses that the name keeps, each with the name of its server.
    pub kept: BTreeMap<String, String>,
    /// The addresses that the run takes out of DNS.
    pub removed: Vec<String>,
    /// The text of the old file.
    pub config: String,
}

impl Facts {
    /// The installed configuration as JSON. It is `null` if the file is missing or damaged.
    pub fn settings(&self) -> Value {
        settings_in(&self.files)
    }

    /// The installed configuration, or `None` if it is missing or invalid.
    pub fn config(&self) -> Option<Config> {
        self.parse(&self.files, &self.name())
    }

    /// Parses the configuration in `files`, as the server `node` would.
    ///
    /// A file of secrets that is not in `files` is taken from this server's installed files. If it is missing there
    /// too, or is invalid, a made-up content is used. That is no error here, because `doctor` reports it later.
    pub fn parse(&self, files: &Files, node: &str) -> Option<Config> {
        let settings = settings_in(files);
        let stand_in = |path: &str| if settings["keys_file"] == path { STAND_IN_KEYS } else { "" }.to_owned();
        let real =
            |path: &str| files.get(path).or(self.files.get(path)).cloned().unwrap_or_else(|| stand_in(path));

        let text = files.get(CONFIG)?;
        // `Ok(())` says that the file's permissions allow it to hold keys. If parsing fails with the real secrets, it
        // is repeated with made-up ones.
        let parsed = Config::parse(text, node, Ok(()), &mut |path| Ok(real(path)));
        parsed.or_else(|_| Config::parse(text, node, Ok(()), &mut |path| Ok(stand_in(path)))).ok()
    }

    /// Whether this server is the node `name`. If no daemon runs and the node's name is just the host name, `name` may
    /// differ from it in case, or by a missing domain.
    pub fn is_called(&self, name: &str) -> bool {
        let own = self.name();
        let is_only_host_name = self.status.is_none() && own == self.host_name;
        own == name || (is_only_host_name && Target::are_alike(name, &own))
    }

    /// The node's name: that of the running daemon, or else the file's `node`, or else the host name.
    pub fn name(&self) -> String {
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

/// The configuration among `files` as JSON. It is `null` if the file is missing or damaged.
pub fn settings_in(files: &Files) -> Value {
    files.get(CONFIG).and_then(|text| json::read(text).ok()).filter(Value::is_object).unwrap_or_default()
}

/// Whether the configuration is that of a pool's member that `nodes` does not list.
pub fn is_unlisted(config: &Config) -> bool {
    config.servers.iter().any(|server| *server.name == *config.agent.membership.node && !server.is_listed)
}

pub fn is_running(member: &Member) -> bool {
    member.state.known().is_some_and(State::is_running)
}

/// The highest release number among the members that have not left, or 0.
pub fn last_release(members: &[Member]) -> u64 {
    let staying = members.iter().filter(|member| member.state != State::Left);
    staying.filter_map(|member| member.tags.get(&Name::Release.to_string())?.parse().ok()).max().unwrap_or(0)
}

/// Fails if a member that has not left runs a version that is too old to work beside this one.
pub fn refuse_old_members(members: &[Member]) -> Result<(), String> {
    for member in members.iter().filter(|member| member.state != State::Left) {
        if let Some(version) = member.version.as_deref().filter(|version| is_too_old(version)) {
            return Err(too_old_text(&member.name, version));
        }
    }
    Ok(())
}

/// The addresses for a message: sorted and separated by commas, or "no address".
pub fn listed<'a>(addresses: impl IntoIterator<Item = &'a String>) -> String {
    let mut all = Vec::from_iter(addresses.into_iter().map(String::as_str));
    all.sort_unstable();
    if all.is_empty() { "no address".into() } else { all.join(", ") }
}
