//! An app with read-only standbys, as this server's configuration describes it, and the folders in which the copy
//! works.
//!
//! An *entry* is one folder or database in the app's setting `copy`.

use std::path::{Path, PathBuf};

use super::crypto;
use super::daemon::DaemonClient;
use super::database::{self, Database, OmittedTables};
use super::state::DataState;
use crate::agent::VERSION;
use crate::config::Config;
use crate::config::data::Data;
use crate::safety::AppPolicy;
use crate::safety::ranking::publish_limit::Copying;
use crate::text::shortened;

/// The folder of the copy's own files. It has the SSH key, and a folder for each app in `apps`.
pub const FOLDER: &str = "/var/lib/picored-copy";

/// Linux allows 255 bytes in a name. The rest is left for its ending.
const FILE_NAME_MAX: usize = 240;

/// A function that shows a line of progress to the operator. During a routine copy, it does nothing.
pub type Say<'a> = &'a dyn Fn(&str);

/// An app with read-only standbys that this server serves.
pub struct StandbyApp<'a> {
    /// The app's name.
    pub app: &'a str,
    /// The app's settings for the safety rules, which include those for the standbys and the copy.
    pub policy: &'a AppPolicy,
    /// This server's whole configuration.
    pub config: &'a Config,
    /// The path of the configuration file.
    pub path: &'a Path,
}

impl<'a> StandbyApp<'a> {
    /// The apps that have read-only standbys, and that this server serves. `config` was read from `path`.
    pub fn all(config: &'a Config, path: &'a Path) -> impl Iterator<Item = Self> {
        let apps = config
            .agent
            .apps
            .iter()
            .filter(|app| app.policy.has_read_only_standby() && app.check.is_served());
        apps.map(move |app| Self { app: &app.check.name, policy: &app.policy, config, path })
    }

    /// This server's name.
    pub fn node(&self) -> &'a str {
        &self.config.agent.membership.node
    }

    /// Who copies the data: picored (`Made`), or the operator, with a program that reports its age (`Watched`) or without
    /// one (`Unknown`).
    pub fn copying(&self) -> Copying {
        self.policy.copying()
    }

    /// The entries of `copy` that name data, as written and as parsed.
    pub fn parts(&self) -> Vec<(&'a str, Data<'a>)> {
        let entries = self.policy.copied().iter().filter_map(|entry| Some((&**entry, Data::parse(entry)?)));
        entries.filter(|(_, data)| !matches!(data, Data::Except(_))).collect()
    }

    /// The entries for the SQLite databases that the source has found in the folders. `states` has its description of each of
    /// the [`Self::parts`].
    pub fn found_databases(&self, states: &[DataState]) -> Vec<String> {
        let mut entries = Vec::new();
        for ((entry, data), state) in self.parts().into_iter().zip(states) {
            if matches!(data, Data::Folder(_)) {
                let folder = entry.trim_end_matches('/');
                entries.extend(state.databases.iter().map(|within| format!("sqlite:{folder}/{within}")));
            }
        }
        entries
    }

    /// The paths and the tables that `copy` leaves out.
    pub fn exceptions(&self) -> impl Iterator<Item = &'a str> {
        self.policy.copied().iter().filter_map(|entry| match Data::parse(entry)? {
            Data::Except(name) => Some(name),
            _ => None,
        })
    }

    pub fn database(&self, data: Data<'_>) -> Result<Box<dyn Database>, String> {
        database::open(data, OmittedTables(self.exceptions().map(String::from).collect()))
    }

    /// Whether this server's file lists `node` as a server of the app. A file without `nodes` accepts every member.
    pub fn lists(&self, node: &str) -> bool {
        let servers = &self.config.servers;
        let is_retired = self.config.agent.safety.retired.iter().any(|name| **name == *node);
        !is_retired
            && (servers.is_empty()
                || servers.iter().any(|server| {
                    *server.name == *node && server.apps.iter().any(|(app, _)| **app == *self.app)
                }))
    }

    /// Says that `server` runs another release of picored than this one, if it does.
    pub fn version_gap(&self, server: &str) -> Option<String> {
        let version =
            self.daemon().members().ok()?.into_iter().find(|member| member.name == server)?.version?;
        let release = |version: &str| version.rsplit_once('.').map(|(release, _patch)| release.to_owned());
        (release(&version) != release(VERSION)).then(|| {
            format!(
                "the copy pauses until {server}, which has picored {version}, is upgraded to {VERSION} too"
            )
        })
    }

    /// The folder with this app's working files: the record of the last copy, the dumps of its databases, and the data
    /// that copies have replaced.
    pub fn folder(&self) -> PathBuf {
        folder_of(self.app)
    }

    /// Where this standby keeps the last dump of a database, or the last listings of a folder.
    pub fn dump_folder(&self, entry: &str) -> PathBuf {
        self.folder().join("dumps").join(file_name(entry))
    }

    /// A client that asks the local daemon about this app.
    pub fn daemon(&self) -> DaemonClient<'a> {
        DaemonClient { socket: Path::new(&*self.config.control), app: self.app }
    }
}

/// A name for an entry's files, such as `srv+uploads` or `sqlite+srv+site.db`.
pub fn file_name(entry: &str) -> String {
    let name = Vec::from_iter(entry.split(['/', ':']).filter(|word| !word.is_empty())).join("+");
    if name.len() <= FILE_NAME_MAX {
        return name;
    }
    format!("{}+{}", shortened(&name, FILE_NAME_MAX - 20), crypto::digest(entry)[..16].replace('/', "_"))
}

/// See [`StandbyApp::folder`].
fn folder_of(app: &str) -> PathBuf {
    Path::new(FOLDER).join("apps").join(app)
}

/// Where a standby keeps the data that a copy has replaced.
pub fn saves_folder(app: &str) -> PathBuf {
    folder_of(app).join("saved")
}
