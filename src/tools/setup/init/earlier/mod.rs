//! The file that `init --output` replaces, and the edits that would be lost with it.
//!
//! init leaves a *stamp* in its file: a comment with hashes that show whether the file was edited since (`stamp.rs`).
//! An unedited file may be replaced with any options, unless that would lose its settings for standbys. In an edited
//! file, init cannot tell which settings the operator wrote and which came from the earlier options. So it refuses to
//! lose or change any of them. `replaceable.rs` has the exceptions, such as the servers.

mod replaceable;
mod stamp;

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::Value;

use crate::driver::disk::files;
use crate::encoding::json::{self, members};
use crate::text::{typed, visible};
pub use stamp::stamped;

/// The settings for the gossip key, which the new file takes from the earlier one.
const KEYS: [&str; 2] = ["keys", "keys_file"];

/// The JSON of the file that is about to be replaced.
pub struct Earlier(Value);

/// For each DNS name, the name of its site.
pub type SiteNames = BTreeMap<String, String>;

impl Earlier {
    /// Reads the file at `path`, without validating its settings.
    pub fn read(path: &str) -> Result<Self, String> {
        let (text, _) = files::read_config(Path::new(path))?;
        json::read(&text).map(Self).map_err(|error| error.to_string())
    }

    /// The file's `"keys"` or `"keys_file"` with its value, as JSON text.
    pub fn key_setting(&self) -> Result<String, String> {
        let setting = |key: &&str| Some(format!("\"{key}\": {}", json::text(self.0.get(key)?)));
        KEYS.iter().find_map(setting).ok_or("this file has no \"keys\" to keep".into())
    }

    /// The file's DNS names, from `sites` and from the handlers' `DNS_NAME`.
    pub fn site_names(&self) -> SiteNames {
        let mut sites = Vec::from_iter(members(&self.0["sites"]));
        for (_, handler) in members(&self.0["handlers"]) {
            sites.extend(handler["apps"][0].as_str().map(|app| (app, &handler["env"]["DNS_NAME"])));
        }

        let mut found = SiteNames::new();
        for (site, names) in sites {
            for name in names.as_str().unwrap_or_default().split_whitespace() {
                found.insert(name.trim_end_matches('.').to_ascii_lowercase(), site.into());
            }
        }
        found
    }

    /// Fails with a list of the settings that the `new` file would lose. The list has no values, because they may be
    /// secrets.
    pub fn check_replacement(&self, path: &str, new: &str) -> Result<(), String> {
        let lost = self.lost_by(&json::read(new).unwrap_or_default());
        if lost.is_empty() {
            return Ok(());
        }

        let lines: String = lost.iter().map(|setting| format!("  {}\n", visible(setting))).collect();
        Err(format!(
            "{} was not replaced, because these options would lose or change what it has in:\n{lines}\
             To keep that, edit the file instead: a server is one line in \"nodes\", and a site one in \"sites\". To \
             give it up, delete it from the file, and run init again.",
            typed(path)
        ))
    }

    /// The paths of the operator's settings that the `new` file would lose or change.
    fn lost_by(&self, new: &Value) -> Vec<String> {
        if stamp::shows_unedited(&self.0) && !self.loses_standby_settings(new) {
            return Vec::new();
        }

        // Start with all settings, and take away those that may be replaced: what init has derived from the servers,
        // and the servers themselves unless the operator has edited them.
        let mut must_stay = stamp::settings(&self.0);
        replaceable::drop_derived(&mut must_stay);
        if !stamp::shows_edited_servers(&self.0) {
            replaceable::drop_servers(&mut must_stay, new);
        }

        let mut lost = Vec::new();
        compare("", &must_stay, new, &mut lost);
        lost
    }

    /// Whether the `new` file lacks this one's `standby` or `copy`. A forgotten `--primary` would let the standbys take writes,
    /// and a forgotten `--copy` would end the copy.
    fn loses_standby_settings(&self, new: &Value) -> bool {
        ["standby", "copy"].iter().any(|key| has_setting(&self.0, key) && !has_setting(new, key))
    }
}

/// Whether any app in the file has this key.
fn has_setting(file: &Value, key: &str) -> bool {
    file["apps"].as_object().is_some_and(|apps| apps.values().any(|app| app.get(key).is_some()))
}

/// Adds to `lost` the path of each value in `old` that `new` lacks or changes. A list of DNS names may grow, so there
/// only the missing names count.
fn compare(path: &str, old: &Value, new: &Value, lost: &mut Vec<String>) {
    let is_list_of_names = path.starts_with("sites.") || path.ends_with(".DNS_NAME");
    match (old, new) {
        (Value::Object(old), Value::Object(_)) => {
            for (key, value) in old {
                compare(format!("{path}.{key}").trim_start_matches('.'), value, &new[key], lost);
            }
        }
        (Value::Array(old), Value::Array(new)) if old.len() == new.len() => {
            for (index, (old, new)) in old.iter().zip(new).enumerate() {
                compare(&format!("{path}[{index}]"), old, new, lost);
            }
        }
        (Value::String(old), Value::String(new)) if is_list_of_names => {
            let missing = old.split_whitespace().filter(|name| new.split(' ').all(|kept| kept != *name));
            lost.extend(missing.map(|name| format!("{path} ({name})")));
        }
        _ if old == new => {}
        _ => lost.push(path.into()),
    }
}

/// Removes `key` from the object at the JSON pointer `parent`.
fn remove(file: &mut Value, parent: &str, key: &str) {
    if let Some(Value::Object(object)) = file.pointer_mut(parent) {
        object.remove(key);
    }
}
