//! Reads the keys that encrypt the gossip. They are base64 strings, either in the configuration's `keys` or in a
//! separate key file, which has the format of Serf's keyring.

use super::NodeContext;
use super::file::{self, Spot, Value};
use super::report::Report;
use super::schema::top::{self, Top};
use super::section::Section;
use crate::limits::KEYS_MAX;
use crate::wire::base64;
use crate::wire::crypt::{Key, KeyRing};

/// Reads `keys` or `keys_file`.
pub(super) fn read(report: &mut Report, config: &Section<'_, Top>, context: &mut NodeContext<'_>) -> KeyRing {
    let path = config.get(&top::KEYS_FILE, report);
    let mut ring = KeyRing::default();
    if let Some(spot) = config.spot(&top::KEYS) {
        if config.is_set(&top::KEYS_FILE) {
            report.at(spot, "cannot be combined with keys_file; use only one of them");
        }
        // This is an error if other users can read the configuration file.
        if let Err(why) = context.secrets_allowed {
            report
                .at(spot, format!("{why}; a file with keys must be readable by its owner only (chmod 600)"));
        }
        let items = spot.list(report).unwrap_or_default();
        ring = decode(&items, &mut |spot, text| report.at(spot, text));
        if items.is_empty() {
            report.at(spot, "holds no key; `picored keygen` makes one, or leave it out");
        }
    } else if let (Some(path), Some(spot)) = (path, config.spot(&top::KEYS_FILE)) {
        let parsed = (context.read_secret)(path).and_then(|text| parse_file(&text));
        ring = report.ok(spot, parsed).unwrap_or_default();
    }
    // `check-config --show` prints only the number of keys, under a comment key.
    report.hide(&top::KEYS_FILE);
    report.show_as("// keys", format!("{} (not shown)", ring.keys.len()));
    ring
}

/// Formats a key file as Serf does.
pub fn file_text(keys: &KeyRing) -> String {
    let lines: Vec<String> =
        keys.keys.iter().map(|key| format!("  \"{}\"", base64::encode(key.bytes()))).collect();
    format!("[\n{}\n]\n", lines.join(",\n"))
}

/// Parses a key file, which is a JSON list of base64 keys. The error names the first mistake.
pub fn parse_file(text: &str) -> Result<KeyRing, String> {
    let list: Value<'_> = file::parse(text)
        .map_err(|e| format!("the file is not a JSON list of keys: line {}: {}", e.line, e.text))?;
    // A `Spot` is a value with its path. The list is the whole file, so its path is empty.
    let spot = Spot { path: String::new(), value: &list };
    let Some(items) = spot.list(&mut Report::default()) else {
        return Err(format!("the file must hold a JSON list of keys, not {}", list.kind_name()));
    };
    let mut first_error = None;
    let ring = decode(&items, &mut |spot, what| {
        let (line, column) = file::LineCounter::new(text).of(spot.value.at);
        first_error.get_or_insert_with(|| format!("line {line}, column {column} of the file: {what}"));
    });
    match first_error {
        Some(first_error) => Err(first_error),
        None if items.is_empty() => Err("the file holds no key; `picored keygen` makes one".into()),
        None => Ok(ring),
    }
}

/// Decodes the keys, and calls `problem` for each invalid one. The messages never repeat any part of a key.
fn decode(items: &[Spot<'_>], problem: &mut dyn FnMut(&Spot<'_>, String)) -> KeyRing {
    let mut ring = KeyRing::default();
    if let Some(spot) = items.get(KEYS_MAX) {
        problem(spot, format!("there are {} keys; at most {KEYS_MAX} are used", items.len()));
    }
    for spot in items.iter().take(KEYS_MAX) {
        let Some(bytes) = spot.value.text().and_then(base64::decode) else {
            problem(spot, "is not a key: keys are base64 strings, as `picored keygen` prints them".into());
            continue;
        };
        match Key::new(&bytes) {
            None => problem(spot, format!("is a key of {} bytes; keys have 16, 24 or 32", bytes.len())),
            Some(key) if ring.keys.contains(&key) => problem(spot, "is the same key again; remove it".into()),
            Some(key) => ring.keys.push(key),
        }
    }
    ring
}
