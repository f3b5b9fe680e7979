//! The file that `init --output` replaces, and the edits that would be lost with it.
//!
//! init leaves a *stamp* in the file: a hash that shows whether the file was edited since. An unedited file may be replaced
//! with any options. In an edited one, init cannot tell which settings the operator wrote and which came from the earlier
//! options. So it refuses to lose or change any of them, except the servers and the settings that it derives from them.
//!
//! To find the losses, the `drop_*` functions remove from the old JSON whatever may change. The new file must have all the
//! rest.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Value, json};

use super::families;
use super::nodes::Node;
use crate::driver::disk::files;
use crate::encoding::hash::Fnv;
use crate::encoding::json::{self, is_comment, members};
use crate::text::{typed, visible};

/// The key of the stamp. That is a comment with two hashes: of all settings, and of the servers' names and addresses.
const STAMP: &str = "// init";
/// The settings for the gossip key, which the new file takes from the earlier one.
const KEYS: [&str; 2] = ["keys", "keys_file"];
/// The one comment that versions 0.3 and 0.4 worded differently.
const RELEASED_COMMENT: &str = concat!(
    "All must pass. This one requests the page from the local web server, whatever DNS says. ",
    r#"A redirect counts as a failure. Other kinds: {"tcp": "127.0.0.1:5432"}, {"unix": "/run/app.sock"}, "#,
    r#"{"exec": ["/path/program", "argument"]}"#
);

/// The JSON of the file that is about to be replaced.
pub struct Earlier(Value);

/// For each DNS name, the name of its site.
pub type SiteNames = BTreeMap<String, String>;

impl Earlier {
    pub fn read(path: &str) -> Result<Self, String> {
        let (text, _) = files::read_config(Path::new(path))?;
        json::read(&text).map(Self).map_err(|error| error.to_string())
    }

    /// The file's `"keys"` or `"keys_file"` with its value, as JSON text.
    pub fn key_setting(&self) -> Result<String, String> {
        let setting = |key: &&str| Some(format!("\"{key}\": {}", json::text(self.0.get(key)?)));
        KEYS.iter().find_map(setting).ok_or("this file has no \"keys\" to keep".into())
    }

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
        let stamp = self.0[STAMP].as_str().and_then(|stamp| stamp.split_once(' '));
        let is_unedited = stamp.is_some_and(|(settings, _)| settings == settings_hash(&self.0));
        // An unedited file loses nothing, unless the new one lacks its `standby` or `copy`. A forgotten `--primary` would
        // let the standbys take writes, and a forgotten `--copy` would end the copy.
        if is_unedited
            && ["standby", "copy"].iter().all(|key| has_setting(new, key) || !has_setting(&self.0, key))
        {
            return Vec::new();
        }

        let mut old = settings(&self.0);
        drop_derived(&mut old);
        drop_forms_of_released_versions(&mut old, new);
        // The servers may be replaced unless the stamp shows that the operator has edited them.
        if stamp.is_none_or(|(_, servers)| servers == servers_hash(&self.0)) {
            drop_servers(&mut old, new);
        }

        let mut lost = Vec::new();
        compare("", &old, new, &mut lost);
        lost
    }
}

/// Whether any app in the file has this key.
fn has_setting(file: &Value, key: &str) -> bool {
    file["apps"].as_object().is_some_and(|apps| apps.values().any(|app| app.get(key).is_some()))
}

/// Adds the stamp as the file's first key.
pub fn stamped(text: &str) -> String {
    let file = json::read(text).unwrap_or_default();
    text.replacen(
        '{',
        &format!("{{\n  \"{STAMP}\": \"{} {}\",", settings_hash(&file), servers_hash(&file)),
        1,
    )
}

fn settings_hash(file: &Value) -> String {
    format!("{:08x}", Fnv::start().write(json::text(&settings(file)).as_bytes()).hash())
}

fn servers_hash(file: &Value) -> String {
    let mut hash = Fnv::start();
    hash.field(json::text(&file["join"]).as_bytes());
    for (name, node) in members(&file["nodes"]) {
        hash.field(name.as_bytes()).field(json::text(&node["publish"]).as_bytes());
    }
    format!("{:08x}", hash.hash())
}

/// The file without the gossip key and the stamp.
fn settings(file: &Value) -> Value {
    let mut settings = file.clone();
    for key in KEYS.into_iter().chain([STAMP]) {
        remove(&mut settings, "", key);
    }
    settings
}

/// Adds to `lost` the path of each value in `old` that `new` lacks or changes.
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

/// Removes from `old` what `--nodes` or `--join` may replace. If a server stays but would lose an address or its login,
/// that setting is kept, so that the loss is reported.
fn drop_servers(old: &mut Value, new: &Value) {
    if new.get("join").is_some_and(|join| *join != json!([])) {
        remove(old, "", "join");
    }
    let Some(nodes) = old.get_mut("nodes").and_then(Value::as_object_mut) else { return };
    nodes.retain(|name, _| is_comment(name) || new["nodes"].get(name).is_some());

    let address_count = |node: &Value| node["publish"].as_array().map_or(1, Vec::len);
    for (name, node) in nodes {
        let given = &new["nodes"][name];
        if address_count(given) >= address_count(node) {
            remove(node, "", "publish");
        }
        if given.get("ssh").is_some() {
            remove(node, "", "ssh");
        }
    }
}

/// Removes from `old` the values that init has derived from the file's servers.
fn drop_derived(old: &mut Value) {
    let nodes = nodes_of(old);
    for node in &nodes {
        let advertise = json!(families::advertise(node, &nodes));
        remove_if_equal(old, &format!("/nodes/{}", node.name), "advertise", &advertise);
    }

    let mut name_server = None;
    for handler in ["dns", "dns-{site}"] {
        let server = old["handlers"][handler]["env"]["DNS_SERVER"].as_str();
        name_server = name_server.or(server.and_then(|server| server.parse().ok()));
        let types = families::record_types(&nodes).into();
        remove_if_equal(old, &format!("/handlers/{handler}/env"), "DNS_TYPES", &types);
    }

    let list = |entries: String| json::read(&format!("[{entries}]")).unwrap_or_default();
    remove_if_equal(old, "/safety", "//witness", &list(families::witnesses(&nodes, None)));
    remove_if_equal(old, "/safety", "//witness", &list(families::released_witnesses(&nodes, None)));
    remove_if_equal(old, "/safety", "witness", &list(families::witnesses(&nodes, name_server)));
    remove_if_equal(old, "/safety", "witness", &list(families::released_witnesses(&nodes, name_server)));
}

/// Removes from `old` what released versions wrote differently for the same options.
fn drop_forms_of_released_versions(old: &mut Value, new: &Value) {
    remove_if_equal(old, "/apps/web", "// checks", &RELEASED_COMMENT.into());
    // `door` is the earlier name of the handler `refuse`.
    remove_if_equal(old, "/handlers", "door", &new["handlers"]["refuse"]);

    // Version 0.3 checked at localhost, and guessed the zone.
    let mut checks = new["apps"]["web"]["checks"].clone();
    remove(&mut checks, "/0", "address");
    if let Some(Value::String(url)) = checks.pointer_mut("/0/http") {
        *url = url.replace("{addr}", "127.0.0.1");
    }
    let env = &old["handlers"]["dns"]["env"];
    if old["apps"]["web"]["checks"] == checks && env["DNS_ZONE"].is_string() {
        let zone = guessed_zone(env["DNS_NAME"].as_str().unwrap_or_default());
        remove(old, "/apps/web", "checks");
        remove_if_equal(old, "/handlers/dns/env", "DNS_ZONE", &zone.into());
    }
}

/// The zone that version 0.3 guessed for a name.
fn guessed_zone(name: &str) -> String {
    let labels: Vec<&str> = name.split('.').collect();
    let length = match labels[..] {
        [.., "co" | "com" | "org" | "net" | "ac" | "gov" | "edu", country] if country.len() == 2 => 3,
        _ => 2,
    };
    labels[labels.len().saturating_sub(length)..].join(".")
}

fn nodes_of(file: &Value) -> Vec<Node> {
    let mut nodes = Vec::new();
    for (name, node) in members(&file["nodes"]) {
        let addrs = node["publish"].as_array().into_iter().flatten();
        let addrs = addrs.filter_map(|addr| addr.as_str()?.parse().ok()).collect();
        nodes.push(Node { name: name.into(), addrs, ssh: None });
    }
    nodes
}

/// Removes `key` from the object at the JSON pointer `parent`.
fn remove(file: &mut Value, parent: &str, key: &str) {
    if let Some(Value::Object(object)) = file.pointer_mut(parent) {
        object.remove(key);
    }
}

fn remove_if_equal(file: &mut Value, parent: &str, key: &str, value: &Value) {
    if file.pointer(parent).is_some_and(|object| object[key] == *value) {
        remove(file, parent, key);
    }
}
