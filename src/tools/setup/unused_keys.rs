//! Warns about valid keys in the configuration that have no effect because of other settings, such as `log.max_size`
//! without `log.file`. A key that is invalid in its place is reported by the parser, in the module `config`.

use std::path::Path;

use serde_json::Value;

use crate::config::{Problem, fold};
use crate::driver::disk::files;
use crate::encoding::json::{self, members};

/// The keys of an app that only affect its checks.
const CHECK_TIMING: [&str; 9] =
    ["interval", "fastinter", "timeout", "rise", "fall", "grace", "flaky", "overload", "untested_names"];
/// The keys of `safety` that have an effect only if the quorum is on and there is a witness.
const OF_QUORUM: [&str; 2] = ["half_delay", "minority_delay"];

/// The warnings for the configuration file at `path`.
pub fn notes(path: &Path) -> Vec<Problem> {
    let text = files::read_config(path).map(|(text, _)| text).unwrap_or_default();
    let mut notes = Notes::default();
    notes.of_file(&json::read(&text).unwrap_or_default());
    // Merge the warnings that many sites or nodes share.
    fold(&mut notes.0);
    notes.0
}

#[derive(Default)]
struct Notes(Vec<Problem>);

impl Notes {
    fn of_file(&mut self, file: &Value) {
        self.of_sites(file);
        for (name, app) in members(&file["apps"]) {
            if app["checks"] == "always_up" {
                self.add(&format!("apps.{name}."), app, &CHECK_TIMING, "without a check");
            }
        }

        let safety = &file["safety"];
        if safety["quorum"] == "off" {
            self.add("safety.", safety, &OF_QUORUM, "while \"quorum\" is \"off\"");
        } else if safety["witness"][0].is_null() {
            self.add("safety.", safety, &OF_QUORUM, "without a \"witness\"");
        }
        if file["log"]["file"].is_null() {
            self.add("log.", &file["log"], &["max_size"], "without \"file\"");
        }
    }

    /// Warns about *templates* without sites, and about sites without templates. A template is an app or a handler with
    /// `{site}` in its name, which is repeated for each entry of `sites`.
    fn of_sites(&mut self, file: &Value) {
        let templates = |part: &str| {
            Vec::from_iter(members(&file[part]).map(|(name, _)| name).filter(|name| name.contains("{site}")))
        };
        let sites = Vec::from_iter(members(&file["sites"]).map(|(name, _)| name));

        if sites.is_empty() {
            for part in ["apps", "handlers"] {
                self.add(&format!("{part}."), &file[part], &templates(part), "while \"sites\" is empty");
            }
        } else if templates("apps").is_empty() && templates("handlers").is_empty() {
            let why = "without an app and a handler that have {site} in their names. install and deploy make those \
                 from the first handler with DNS_NAME in \"env\" and one app in \"apps\"";
            self.add("sites.", &file["sites"], &sites, why);
        }
    }

    /// Adds a warning for each of the `keys` that `object` has. `path` is the object's place in the file, and `why`
    /// ends the sentence "has no effect …".
    fn add(&mut self, path: &str, object: &Value, keys: &[&str], why: &str) {
        for key in keys.iter().filter(|key| !object[**key].is_null()) {
            self.0.push(Problem::unplaced(&format!("{path}{key}"), format!("has no effect {why}")));
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_key_is_named_only_where_it_has_no_effect() {
        let sites = json!({ "shop": "shop.test", "// why": "" });
        for (file, expected) in [
            (json!({ "sites": sites, "apps": { "web": {} } }), "sites.shop"),
            (json!({ "sites": sites, "apps": { "{site}": {} } }), ""),
            (json!({ "sites": {}, "handlers": { "dns-{site}": {} } }), "handlers.dns-{site}"),
            (json!({ "apps": { "job": { "checks": "always_up", "fall": 1 } } }), "apps.job.fall"),
            (json!({ "apps": { "web": { "checks": [{ "tcp": "localhost:80" }], "fall": 1 } } }), ""),
            (json!({ "safety": { "half_delay": "1s" } }), "safety.half_delay"),
            (json!({ "safety": { "half_delay": "1s", "witness": ["tcp://192.0.2.1:53"] } }), ""),
            (json!({ "log": { "max_size": "1MiB" } }), "log.max_size"),
        ] {
            let mut notes = Notes::default();
            notes.of_file(&file);
            assert_eq!(String::from_iter(notes.0.iter().map(|note| &*note.path)), expected, "{file}");
        }
    }
}
