//! Warns about two kinds of accidental text in the configuration: the placeholder `example.com`, and the traces of
//! pasting from a word processor or a web page, such as typographic quotes.

use super::file::{Kind, Value};
use super::report::{Report, quoted};

/// RFC 2606 reserves this name for examples.
const NAME: &str = "example.com";

/// Warns about each string that shows a trace of pasting, and once about the placeholders.
pub fn note(report: &mut Report, file: &Value<'_>) {
    let mut found = Vec::new();
    collect_strings(file, "", &mut found);
    // `at` is a string's byte offset in the file, and `path` its key, such as `apps.web.verify`.
    for (at, path, text) in &found {
        if let Some(trace) = trace_of_pasting(text) {
            let text =
                format!("has {trace}; was it pasted from a word processor or a web page? Type it anew");
            report.note(*at, path, text);
        }
    }
    found.retain(|(.., text)| text.contains(NAME));
    let Some((at, path, text)) = found.first() else { return };
    let others = match found.len() - 1 {
        0 => String::new(),
        n => format!(", and so do {n} more places"),
    };
    let text = format!("{} still uses the placeholder {NAME}{others}: write your own domain", quoted(text));
    report.note(*at, path, text);
}

/// Describes the first sign that `text` was pasted, if it has one.
fn trace_of_pasting(text: &str) -> Option<&'static str> {
    let is_wrapped = |start, end| text.len() > 2 && text.starts_with(start) && text.ends_with(end);
    // The escapes are Unicode's hyphen, no-break hyphen and minus sign.
    let begins_with_dash = text.starts_with(['\u{2010}', '\u{2011}', '–', '—', '\u{2212}']);
    // Markdown writes a bare link as `<https://example.org>` or `<me@example.org>`.
    let is_autolink = is_wrapped('<', '>') && text.contains(['@', ':']) && !text.contains(' ');
    // A dash is normal in a sentence, but not within a single word such as a name or a path.
    let has_dash_in_word = !text.contains(' ') && text.contains(['\u{2010}', '\u{2011}', '–']);

    if text.contains(['\u{a0}', '\u{202f}', '\u{2007}']) {
        Some("a no-break space")
    } else if text.contains(['\u{ad}', '\u{200b}', '\u{200e}', '\u{2060}', '\u{feff}']) {
        Some("an invisible character")
    } else if text.starts_with(['“', '”', '„', '‘', '’']) {
        Some("typographic quotes")
    } else if begins_with_dash || has_dash_in_word {
        Some("a typographic dash instead of -")
    } else if text.contains("](http") || text.contains("](mailto:") {
        Some("a Markdown link")
    } else if is_wrapped('`', '`') || is_autolink {
        Some("Markdown's marks around it")
    } else {
        None
    }
}

/// Adds every string in `value` to `found`, with its offset and its path.
fn collect_strings<'a>(value: &'a Value<'_>, path: &str, found: &mut Vec<(usize, String, &'a str)>) {
    match &value.kind {
        Kind::Text(text) => found.push((value.at, path.into(), text)),
        Kind::List(items) => {
            for (index, item) in items.iter().enumerate() {
                collect_strings(item, &format!("{path}[{index}]"), found);
            }
        }
        Kind::Object(entries) => {
            for entry in entries {
                let dot = if path.is_empty() { "" } else { "." };
                collect_strings(&entry.value, &format!("{path}{dot}{}", entry.key), found);
            }
        }
        _ => {}
    }
}
