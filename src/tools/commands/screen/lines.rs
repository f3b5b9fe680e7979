//! The pieces from which the commands build their output: labelled lines, paragraphs and short texts for table cells.
//!
//! A labelled line has a label in its first ten columns, as in `quorum    yes: 3 of 3 alive`. Text from the daemon may come
//! from other servers, so it passes through `visible`, which makes control characters harmless.

use core::time::Duration;

use crate::text::{alike, columns, duration, shortened, visible};
use crate::tools::commands::table::{Table, WIDTH, wrap};

/// Appends a label and its wrapped text.
pub fn labelled(out: &mut String, mut label: &str, text: &str) {
    const LABEL: usize = 10;
    for line in wrap(&visible(text), WIDTH - LABEL) {
        push_line(out, [&padded(label, LABEL), &*line].concat().trim_end());
        label = "";
    }
}

/// Like [`labelled`], if there is a text.
pub fn optional(out: &mut String, label: &str, text: Option<&String>) {
    if let Some(text) = text {
        labelled(out, label, text);
    }
}

pub fn push_line(out: &mut String, line: &str) {
    out.push_str(line);
    out.push('\n');
}

/// Appends an indented line of untrusted text.
pub fn indented(out: &mut String, line: &str) {
    out.push_str("  ");
    push_line(out, &visible(line));
}

/// Appends an empty line and the table.
pub fn push_table(out: &mut String, table: &Table, colour: bool) {
    out.push('\n');
    out.push_str(&table.render(colour));
}

/// Appends an empty line and the wrapped text.
pub fn paragraph(out: &mut String, text: &str) {
    out.push('\n');
    wrap(&visible(text), WIDTH).iter().for_each(|line| push_line(out, line));
}

/// Pads `text` with spaces to `width` columns.
pub fn padded(text: &str, width: usize) -> String {
    let missing = width.saturating_sub(columns(text));
    [text, &" ".repeat(missing)].concat()
}

/// Returns `-` for an empty cell.
pub fn or_dash(text: &str) -> &str {
    if text.is_empty() { "-" } else { text }
}

/// Formats a number of seconds, as in `3m12s`.
pub fn secs(secs: u64) -> String {
    duration(Duration::from_secs(secs))
}

/// The name of a state, followed by `!` if an operator has forced it.
pub fn state_text(state: &str, forced: bool) -> String {
    [state, if forced { "!" } else { "" }].concat()
}

/// Sums up entries of the form `NAME STATE` or `NAME=STATE`. A state that several have is counted, and one that only
/// one has is named, as in `63 up, shop down`. The result is cut to two lines.
pub fn counted(entries: &[String]) -> String {
    let (mut states, mut parts) = (Vec::new(), Vec::new());
    for entry in entries {
        let (name, state) = entry.split_once([' ', '=']).unwrap_or_default();
        alike::add(&mut states, &alike::pattern(state, &[name]), name, state);
    }
    for alike::Group { names, text, .. } in states {
        let name_or_count = if names.len() == 1 { names.concat() } else { names.len().to_string() };
        parts.push(format!("{name_or_count} {text}"));
    }
    shortened(or_dash(&parts.join(", ")), 2 * WIDTH).into()
}
