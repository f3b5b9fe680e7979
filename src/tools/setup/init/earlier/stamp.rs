//! The *stamp* that `init --output` leaves in its file, so that a later `init` can tell whether the operator has edited it.
//!
//! It is a comment with two hashes, such as `"// init": "1a2b3c4d 5e6f7a8b"`. The first covers all settings except the gossip
//! key, and the second only the servers' names and addresses.

use serde_json::Value;

use super::{KEYS, remove};
use crate::encoding::hash::Fnv;
use crate::encoding::json::{self, members};

/// The key of the stamp.
const STAMP: &str = "// init";

/// Adds the stamp as the file's first key.
pub fn stamped(text: &str) -> String {
    let file = json::read(text).unwrap_or_default();
    text.replacen(
        '{',
        &format!("{{\n  \"{STAMP}\": \"{} {}\",", settings_hash(&file), servers_hash(&file)),
        1,
    )
}

/// Whether the file has a stamp, and no setting has changed since.
pub fn shows_unedited(file: &Value) -> bool {
    stored_hashes(file).is_some_and(|(settings, _)| settings == settings_hash(file))
}

/// Whether the file has a stamp, and its servers have changed since.
pub fn shows_edited_servers(file: &Value) -> bool {
    stored_hashes(file).is_some_and(|(_, servers)| servers != servers_hash(file))
}

fn stored_hashes(file: &Value) -> Option<(&str, &str)> {
    file[STAMP].as_str()?.split_once(' ')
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
pub fn settings(file: &Value) -> Value {
    let mut settings = file.clone();
    for key in KEYS.into_iter().chain([STAMP]) {
        remove(&mut settings, "", key);
    }
    settings
}
