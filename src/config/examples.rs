//! Warns about placeholders from `init` that were never edited.

use super::file::{Kind, Value};
use super::report::{Report, quoted};

/// RFC 2606 reserves this name for examples.
const NAME: &str = "example.com";

/// Warns once, at the first placeholder.
pub fn note(report: &mut Report, file: &Value<'_>) {
    let mut found = Vec::new();
    look(file, "", &mut found);
    let Some((at, path, text)) = found.first() else { return };
    let others = match found.len() - 1 {
        0 => String::new(),
        n => format!(", and so do {n} more places"),
    };
    report.note(
        *at,
        path,
        format!("{} still uses the placeholder {NAME}{others}: write your own domain", quoted(text)),
    );
}

fn look<'a>(value: &'a Value<'_>, path: &str, found: &mut Vec<(usize, String, &'a str)>) {
    match &value.kind {
        Kind::Text(text) if text.contains(NAME) => found.push((value.at, path.into(), text)),
        Kind::List(items) => {
            for (index, item) in items.iter().enumerate() {
                look(item, &format!("{path}[{index}]"), found);
            }
        }
        Kind::Object(entries) => {
            for entry in entries {
                let dot = if path.is_empty() { "" } else { "." };
                look(&entry.value, &format!("{path}{dot}{}", entry.key), found);
            }
        }
        _ => {}
    }
}
