//! Remembers which files have been *live* (installed and in use) on this server, so that an outdated copy cannot undo later
//! changes.
//!
//! Say that a colleague has added a server, and the operator then installs an edited copy from last month. That would remove
//! the server again. Such a file is recognized because it is closer to an earlier version than to the live one.
//!
//! A *version* of a file is a set of hashes: those of each setting, or one for a whole file of secrets. The *distance*
//! between two versions is the number of hashes that only one of them has. A [`Wanted`] holds the configuration and the files
//! of secrets that are being installed.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::shell::Shell;
use super::wanted::Wanted;
use crate::encoding::hash::Fnv;
use crate::encoding::json::{self, members};
use crate::text::alike;
use crate::tools::host::file::Files;
use crate::tools::setup::facts::CONFIG;
use crate::tools::setup::plan::changes;
use crate::tools::setup::survey::read_text;

/// The file that stores the history.
const PATH: &str = "/etc/picored/.deployed/history";
/// How many versions are kept, of all files together.
const VERSIONS_MAX: usize = 100;

/// One version of a file, as a set of hashes.
type FileVersion = BTreeSet<u32>;

#[derive(Default, Serialize, Deserialize)]
pub struct History {
    /// The versions that have been live, each with the path of its installed file. The newest comes last.
    versions: Vec<(String, FileVersion)>,
    /// The path of the operator's copy that was installed last, and its settings at that time.
    source: Option<(PathBuf, FileVersion)>,
}

impl History {
    /// Reads the history. It is empty if its file is missing or damaged.
    pub fn read() -> Self {
        json::read(&fs::read_to_string(PATH).unwrap_or_default()).unwrap_or_default()
    }

    /// Says which later changes an install of `wanted` would undo, if one of its files goes back to an earlier version.
    /// `live` is the installed configuration.
    pub fn undone_by(&self, live: &Value, wanted: &Wanted) -> Option<String> {
        let new = wanted.settings();
        if live.is_object() && self.is_old(&absolute(&wanted.source), &of_settings(live), &of_settings(&new))
        {
            return Some(alike::few(&changes::between(
                &without_own_settings(live),
                &without_own_settings(&new),
            )));
        }

        // The configuration is fine. Look for a file of secrets that differs from the live one, but has been live
        // before.
        let (path, _) = secrets(wanted).find(|(path, text)| {
            fs::read_to_string(path).is_ok_and(|live| live != **text)
                && self.versions.contains(&(path.to_string(), of_text(text)))
        })?;
        Some(format!("put an earlier secret back into {path}"))
    }

    /// Whether this text of the file at `path` has been live here.
    pub fn has(&self, path: &str, text: &str) -> bool {
        self.versions.iter().any(|(known, version)| known == path && *version == version_of(path, text))
    }

    /// Whether the live files were edited since the last install.
    pub fn is_behind(&self, live: &Files) -> bool {
        live.iter().any(|(path, text)| {
            let last = self.versions.iter().rfind(|(known, _)| known == path);
            last.is_some_and(|(_, version)| *version != version_of(path, text))
        })
    }

    /// Whether the settings `new`, from the file `source`, are based on an outdated copy. They are if an earlier version is
    /// closer to them than the live one.
    ///
    /// The rule is milder for the operator's *working copy*, the file from which the live settings were installed. That is
    /// outdated only if it equals an earlier version. Otherwise the operator could not replace a server that was just added,
    /// because the result is closer to the version without that server.
    fn is_old(&self, source: &Path, live: &FileVersion, new: &FileVersion) -> bool {
        let distance = |version: &FileVersion| version.symmetric_difference(new).count();
        let is_working_copy = self.source.as_ref().is_some_and(|(path, then)| path == source && then == live);

        let earlier =
            self.versions.iter().filter(|(path, _)| path == CONFIG).map(|(_, version)| distance(version));
        let Some(closest) = earlier.min() else { return false };
        let is_closer_than_live = closest < distance(live);
        if is_working_copy { is_closer_than_live && closest == 0 } else { is_closer_than_live }
    }

    /// Adds the configuration that was `replaced` and the newly installed files, and stores the history.
    ///
    /// A failure to store it is ignored, because the only harm is that an outdated copy may go unnoticed. The file is
    /// private, because its hashes could confirm a guessed secret.
    pub fn record(mut self, shell: &mut Shell, replaced: &Value, wanted: &Wanted) {
        let live = of_settings(&wanted.settings());
        // `source` is the operator's file. If that is the installed file itself, there is no working copy to remember.
        if wanted.source != Path::new(CONFIG) {
            self.source = Some((absolute(&wanted.source), live.clone()));
        }

        if replaced.is_object() {
            self.add(CONFIG, of_settings(replaced));
        }
        self.add(CONFIG, live);
        for (path, text) in secrets(wanted) {
            self.add(path, of_text(text));
        }
        // The installed files of secrets that this install has left as they were.
        for path in &wanted.kept_secrets {
            if let Ok(text) = read_text(path.as_ref()) {
                self.add(path, of_text(&text));
            }
        }
        self.versions.drain(..self.versions.len().saturating_sub(VERSIONS_MAX));

        // The shell function `stage` creates `PATH.new`, which is then renamed into place.
        if shell.stage("stage", PATH, &json::text(&self)).is_ok() {
            let _ = fs::rename(format!("{PATH}.new"), PATH);
        }
    }

    /// Makes `version` the newest of the file at `path`.
    fn add(&mut self, path: &str, version: FileVersion) {
        let entry = (path.to_owned(), version);
        self.versions.retain(|earlier| *earlier != entry);
        self.versions.push(entry);
    }
}

/// The path and the text of each file of secrets that is being installed.
fn secrets(wanted: &Wanted) -> impl Iterator<Item = (&String, &String)> {
    wanted.files.iter().filter(|(path, _)| *path != CONFIG)
}

fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_default()
}

/// The version of the file at `path` that has this text.
fn version_of(path: &str, text: &str) -> FileVersion {
    match json::read(text) {
        Ok(settings) if path == CONFIG => of_settings(&settings),
        _ => of_text(text),
    }
}

fn of_text(text: &str) -> FileVersion {
    [Fnv::start().write(text.as_bytes()).hash()].into()
}

fn of_settings(settings: &Value) -> FileVersion {
    let mut version = FileVersion::new();
    add_hashes("", &without_own_settings(settings), &mut version);
    version
}

/// Adds the hashes of `value` and of everything in it. `path` is its place in the JSON, such as `/apps/web`.
fn add_hashes(path: &str, value: &Value, version: &mut FileVersion) {
    // The path gets a hash too, so that an added setting counts as much as a changed value.
    version.extend(of_text(path));
    match value {
        Value::Object(_) => {
            members(value).for_each(|(key, inner)| add_hashes(&format!("{path}/{key}"), inner, version));
        }
        Value::Array(items) => {
            for (position, item) in items.iter().enumerate() {
                add_hashes(&format!("{path}/{position}"), item, version);
            }
        }
        _ => version.extend(of_text(&format!("{path}={value}"))),
    }
}

/// The settings without those that `install` itself adds on each server: the server's name in `node`, a pool member's
/// addresses in `publish`, and the list of removed servers in `safety.retired`.
fn without_own_settings(settings: &Value) -> Value {
    let mut shared = settings.clone();
    if let Some(top) = shared.as_object_mut() {
        top.remove("node");
        if settings["pool"] == true {
            top.remove("publish");
        }
        if let Some(safety) = top.entry("safety").or_insert(serde_json::Map::new().into()).as_object_mut() {
            safety.remove("retired");
        }
    }
    shared
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn another_value_for_a_setting_that_deploy_has_added_is_not_old() {
        let [first, live, new] =
            [json!({}), json!({ "fall": 4 }), json!({ "fall": 5 })].map(|file| of_settings(&file));
        let history = History { versions: vec![(CONFIG.into(), first.clone())], source: None };
        assert!(!history.is_old("/a".as_ref(), &live, &new) && history.is_old("/a".as_ref(), &live, &first));
    }

    #[test]
    fn a_copy_is_old_if_it_comes_from_an_earlier_version() {
        let first = of_settings(&json!({ "nodes": { "a": {} } }));
        let live = json!({ "node": "a", "nodes": { "a": {}, "b": {} }, "safety": { "retired": ["z"] } });
        let live = of_settings(&live);
        let versions = vec![(CONFIG.into(), first), (CONFIG.into(), live.clone())];
        let history = History { versions, source: Some(("/working".into(), live.clone())) };

        for (source, new, is_old) in [
            ("/backup", json!({ "nodes": { "a": {} } }), true),
            ("/working", json!({ "nodes": { "a": {} } }), true),
            ("/backup", json!({ "nodes": { "a": {} }, "rise": 3 }), true),
            ("/backup", json!({ "nodes": { "a": {}, "b": {} } }), false),
            ("/backup", json!({ "nodes": { "a": {}, "b": {} }, "rise": 3 }), false),
            ("/working", json!({ "nodes": { "a": {}, "c": {} } }), false),
        ] {
            assert_eq!(history.is_old(source.as_ref(), &live, &of_settings(&new)), is_old, "{source} {new}");
        }
    }
}
