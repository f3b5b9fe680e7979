//! How the operator's own configuration answers ACME challenges. The relay must not hide that.

use serde::{Deserialize, Serialize};

pub const CHALLENGES: &str = "/.well-known/acme-challenge";
/// Any rule for them has this word.
pub const CHALLENGE_WORD: &str = "acme-challenge";

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Challenges {
    /// Those that it serves tokens from.
    pub folders: Vec<String>,
    /// It also answers in another way, such as by a proxy or a fixed text.
    pub has_rules: bool,
    /// Its container has yet to start, so nothing is known.
    #[serde(default)]
    pub is_unread: bool,
}

/// A path as a configuration has it, without quotes and the last slash.
pub fn trimmed(path: &str) -> &str {
    path.trim_matches('"').trim_start_matches("^~").trim_end_matches('/')
}
