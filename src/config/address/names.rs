//! Checks the names that the operator gives to nodes, apps and handlers.

use crate::config::report::quoted;
use crate::limits::NAME_MAX;

/// Checks a node's name. It must be one that Serf allows: letters, digits, dashes and dots, at most 128 bytes.
pub fn node_name(name: &str) -> Result<(), String> {
    let good = |b: u8| b.is_ascii_alphanumeric() || b == b'-' || b == b'.';
    if !name.is_empty() && name.len() <= NAME_MAX && name.bytes().all(good) {
        return Ok(());
    }
    Err(format!("{} is not a valid node name: use at most {NAME_MAX} letters, digits, - and .", quoted(name)))
}

/// Checks the name of an app or a handler, which becomes part of a tag's name.
pub fn plain_name(name: &str) -> Result<(), String> {
    let good = |b: u8| b.is_ascii_alphanumeric() || b == b'-' || b == b'_';
    if !name.is_empty() && name.len() <= 64 && name.bytes().all(good) {
        return Ok(());
    }
    Err("names of apps and handlers are letters, digits, - and _ only, at most 64".into())
}
