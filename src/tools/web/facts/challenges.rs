//! How the operator's own configuration answers ACME challenges. The relay must not hide that.
//!
//! In a challenge, the CA requests a *token*, a file that the ACME client has written, to see who controls a name.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The URL path below which the CA requests tokens.
pub const CHALLENGES: &str = "/.well-known/acme-challenge";
/// A word that occurs in any web server's rule for ACME challenges.
pub const CHALLENGE_WORD: &str = "acme-challenge";

/// The ways in which the operator's web server answers challenges without picored.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Challenges {
    /// The folders from which the web server serves tokens.
    pub folders: Vec<String>,
    /// The site's folder for each host name. An ACME client may use it, although the block for port 80 only redirects.
    #[serde(default)]
    pub webroots: BTreeMap<String, String>,
    /// Set if the web server also answers challenges in another way, such as by a proxy or with a fixed text.
    pub has_rules: bool,
    /// Set if the web server's container has not started yet, so that nothing is known.
    #[serde(default)]
    pub is_unread: bool,
}

/// A path from a web server's configuration, without its quotes, nginx's `^~` and the last slash.
pub fn trimmed(path: &str) -> &str {
    path.trim_matches('"').trim_start_matches("^~").trim_end_matches('/')
}
