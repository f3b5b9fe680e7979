//! An app with read-only standbys, as this server's file describes it.

use std::path::{Path, PathBuf};

use super::daemon::Daemon;
use crate::config::Config;
use crate::config::data::Data;
use crate::safety::AppPolicy;
use crate::safety::ranking::backup::Copying;

/// It has the key, and a folder for each app in `apps`.
pub const FOLDER: &str = "/var/lib/picored-copy";

/// Shows a line of progress to the operator, if there is one.
pub type Say<'a> = &'a dyn Fn(&str);

pub struct Site<'a> {
    pub app: &'a str,
    pub policy: &'a AppPolicy,
    pub config: &'a Config,
    /// That of the file.
    pub path: &'a Path,
}

impl<'a> Site<'a> {
    pub fn all(config: &'a Config, path: &'a Path) -> impl Iterator<Item = Self> {
        let apps = config
            .agent
            .apps
            .iter()
            .filter(|app| app.policy.has_read_only_standby() && app.check.is_served());
        apps.map(move |app| Self { app: &app.check.name, policy: &app.policy, config, path })
    }

    pub fn node(&self) -> &'a str {
        &self.config.agent.membership.node
    }

    pub fn copying(&self) -> Copying {
        self.policy.copying()
    }

    /// The entries of `copy`, as written and as parsed.
    pub fn parts(&self) -> Vec<(&'a str, Data<'a>)> {
        self.policy.copied().iter().filter_map(|entry| Some((&**entry, Data::parse(entry)?))).collect()
    }

    pub fn folder(&self) -> PathBuf {
        folder_of(self.app)
    }

    /// Where this standby keeps the last dump of an entry.
    pub fn dump_folder(&self, entry: &str) -> PathBuf {
        self.folder().join("dumps").join(file_name(entry))
    }

    pub fn daemon(&self) -> Daemon<'a> {
        Daemon { socket: Path::new(&*self.config.control), app: self.app }
    }
}

/// A name for an entry's files, such as `srv+uploads` or `sqlite+srv+site.db`.
pub fn file_name(entry: &str) -> String {
    Vec::from_iter(entry.split(['/', ':']).filter(|word| !word.is_empty())).join("+")
}

fn folder_of(app: &str) -> PathBuf {
    Path::new(FOLDER).join("apps").join(app)
}

/// Where a standby keeps the data that a copy has replaced.
pub fn saves_folder(app: &str) -> PathBuf {
    folder_of(app).join("saved")
}
