//! Finds the daemon's control socket and state file in a configuration.
//!
//! The commands must reach a running daemon even if an edit has broken the file since its start. So the file is not
//! validated, and if it is not even JSON, the two keys are searched for in its text.

use std::io;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::config::schema::{CONTROL_DEFAULT, STATE_DEFAULT, top};
use crate::driver::disk::files::head_of;
use crate::driver::os::console::without_number;
use crate::encoding::json;
use crate::limits::CONFIG_FILE_MAX;
use crate::text::without_bom;

/// The paths that identify a configuration's daemon.
pub struct DaemonPaths {
    /// The control socket.
    pub control: PathBuf,
    /// The state file.
    pub state: PathBuf,
}

/// Reads the daemon's paths from a configuration, without validating it. Returns the defaults if the file is
/// unreadable.
pub fn named(config: &Path) -> DaemonPaths {
    let bytes = head_of(config, CONFIG_FILE_MAX).unwrap_or_default();
    let text = String::from_utf8_lossy(&bytes);
    let text = without_bom(&text);
    let found = json::read::<Value>(text).ok().filter(Value::is_object);
    let path = |key: &str, default: &str| {
        let value = match &found {
            Some(value) => value.get(key).and_then(Value::as_str).map(str::to_owned),
            // The file may have been broken by an edit after the daemon started.
            None => find_string_value(text, key),
        };
        PathBuf::from(value.as_deref().unwrap_or(default))
    };
    DaemonPaths {
        control: path(top::CONTROL.name(), CONTROL_DEFAULT),
        state: path(top::STATE.name(), STATE_DEFAULT),
    }
}

/// Checks that the file given with `--config` looks like a configuration. Otherwise a mistyped path would
/// send the command to the daemon at the default socket.
pub fn require_config(config: &Path) -> Result<(), String> {
    let reason = |error: io::Error| match error.kind() {
        io::ErrorKind::NotFound => "there is no such file".to_owned(),
        _ => without_number(&error),
    };
    let metadata = std::fs::metadata(config).map_err(reason)?;
    if !metadata.is_file() {
        return Err(if metadata.is_dir() { "is a directory" } else { "is not a regular file" }.into());
    }
    let head = head_of(config, CONFIG_FILE_MAX).map_err(reason)?;
    let head = String::from_utf8_lossy(&head);
    let text = without_bom(&head).trim_ascii_start().as_bytes();
    let hint = match text {
        [b'{', ..] => return Ok(()),
        [b'#', ..] | [b'/', b'/' | b'*', ..] => ", and JSON has no comments (see `picored check-config`)",
        _ => "",
    };
    Err(["is not a configuration: it must begin with {", hint].concat())
}

/// Finds the string value of a top-level `key` in text that is not valid JSON. The same key may also occur deeper, for
/// example in `tags`, so the braces are counted and the least deeply nested match wins.
fn find_string_value(text: &str, key: &str) -> Option<String> {
    // The number of open braces, and the end of the string that is being skipped. Braces in a string do not count.
    let mut depth = 0i32;
    let mut in_string_until = 0;
    // The least deeply nested match so far, as its depth and its value.
    let mut found: Option<(i32, String)> = None;
    let quoted = format!("\"{key}\"");
    for (at, symbol) in text.match_indices(['{', '}', '"']) {
        let rest = &text[at..];
        // Try the key at every quote, even one that seems to be inside a string. If the edit has lost a quote, all
        // later strings are mistaken for the text between strings, and the other way round.
        if let Some(value) = leading_value(rest, &quoted)
            && found.as_ref().is_none_or(|(before, _)| depth < *before)
        {
            found = Some((depth, value));
        }
        match symbol {
            _ if at < in_string_until => {}
            "{" => depth += 1,
            "}" => depth -= 1,
            _ => in_string_until = at + leading_string(rest).map_or(0, |(_, length)| length),
        }
    }
    // A top-level key is at depth 1. But `depth` is now the number of braces that were never closed, and each of them
    // may have made the key seem one level deeper.
    let top_level_max = 1 + depth.max(0);
    let (found_depth, value) = found?;
    if found_depth <= top_level_max { Some(value) } else { None }
}

/// The value, if `text` begins with a pair such as `"state": "/var/x"` whose key is `quoted_key`.
fn leading_value(text: &str, quoted_key: &str) -> Option<String> {
    let after_key = text.strip_prefix(quoted_key)?.trim_start();
    let after_colon = after_key.strip_prefix(':')?.trim_start();
    leading_string(after_colon).map(|(value, _)| value)
}

/// The JSON string that `text` begins with, and its length there.
fn leading_string(text: &str) -> Option<(String, usize)> {
    let mut strings = serde_json::Deserializer::from_slice(text.as_bytes()).into_iter();
    Some((strings.next()?.ok()?, strings.byte_offset()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_socket_is_found_in_an_invalid_configuration() {
        let path = std::env::temp_dir().join(format!("picored-client-{}.json", std::process::id()));
        std::fs::write(&path, r#"{"control":"/tmp/x.sock","nonsense":[1]}"#).unwrap();
        assert_eq!(named(&path).control, PathBuf::from("/tmp/x.sock"));
        let broken =
            r#"{"node": "control", "control" : "/tmp/y.sock" "state": "/tmp/\u0079.json", "apps": {"#;
        std::fs::write(&path, broken).unwrap();
        assert_eq!(named(&path).control, PathBuf::from("/tmp/y.sock"));
        assert_eq!(named(&path).state, PathBuf::from("/tmp/y.json"));
        std::fs::write(&path, b"\xef\xbb\xbf{\"// z\xfcrich\": 1, \"control\": \"/tmp/z.sock\"}").unwrap();
        assert_eq!(named(&path).control, PathBuf::from("/tmp/z.sock"), "a byte order mark, and Latin-1");
        for (text, control) in [
            ("\u{feff}{\"tags\": {\"control\": \"yes\"}}", CONTROL_DEFAULT),
            ("\u{feff}{\"tags\": {\"control\": \"yes\"}, \"control\": \"/tmp/t.sock\"}", "/tmp/t.sock"),
            (r#"{"tags": {"control": "yes"},}"#, CONTROL_DEFAULT),
            (r#"{"tags": {"a": "}", "control": "yes"} "control": "/tmp/t.sock"}"#, "/tmp/t.sock"),
            (r#"{"log": {"level": "info", "control": "/tmp/t.sock"}"#, "/tmp/t.sock"),
            (r#"{"node": "fra1, "control": "/tmp/t.sock"}"#, "/tmp/t.sock"),
        ] {
            std::fs::write(&path, text).unwrap();
            assert_eq!(named(&path).control, PathBuf::from(control), "{text}");
        }
        std::fs::write(&path, "{").unwrap();
        assert_eq!(named(&path).control, PathBuf::from(CONTROL_DEFAULT));
        assert_eq!(named(&path).state, PathBuf::from(STATE_DEFAULT));
        std::fs::remove_file(&path).unwrap();
        assert_eq!(named(&path).control, PathBuf::from(CONTROL_DEFAULT));
    }
}
