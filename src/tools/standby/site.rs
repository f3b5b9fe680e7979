//! An app with read-only standbys, as this server's configuration describes it, and the folders in which the copy
//! works.
//!
//! An *entry* is one folder or database in the app's setting `copy`.

use std::path::{Path, PathBuf};

use super::daemon::DaemonClient;
use crate::config::Config;
use crate::config::data::Data;
use crate::safety::AppPolicy;
use crate::safety::ranking::backup::Copying;

/// The folder of the copy's own files. It has the SSH key, and a folder for each app in `apps`.
pub const FOLDER: &str = "/var/lib/picored-copy";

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

    /// The entries of `copy`, as written and as parsed.
    pub fn parts(&self) -> Vec<(&'a str, Data<'a>)> {
        self.policy.copied().iter().filter_map(|entry| Some((&**entry, Data::parse(entry)?))).collect()
    }

    /// The folder with this app's working files: the record of the last copy, the dumps of its databases, and the data
    /// that copies have replaced.
    pub fn folder(&self) -> PathBuf {
        folder_of(self.app)
    }

    /// Where this standby keeps the last dump of an entry.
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
    Vec::from_iter(entry.split(['/', ':']).filter(|word| !word.is_empty())).join("+")
}

/// See [`StandbyApp::folder`].
fn folder_of(app: &str) -> PathBuf {
    Path::new(FOLDER).join("apps").join(app)
}

/// Where a standby keeps the data that a copy has replaced.
pub fn saves_folder(app: &str) -> PathBuf {
    folder_of(app).join("saved")
}
