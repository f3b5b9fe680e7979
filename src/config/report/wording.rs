//! The messages for a value of the wrong type and for an unknown name, such as `must be a list, not "a"; write ["a"]`.
//!
//! Text from the file is shortened and escaped before it appears in a message.

use super::Report;
use crate::config::file::{Kind, Spot};
use crate::config::units;
use crate::text::passwords;

/// Messages shorten quoted strings to this length.
const QUOTED_MAX: usize = 60;

impl Report {
    /// Reports that the value is not what `wanted` describes, such as "a list".
    pub fn wrong_type(&mut self, spot: &Spot<'_>, wanted: &str) {
        self.must_be(spot, wanted, "");
    }

    /// Like [`Report::wrong_type`], for a key that takes a number or a flag. If the operator has put such a value in
    /// quotes, the message says to leave them out.
    pub fn wrong_bare_type(&mut self, spot: &Spot<'_>, wanted: &str) {
        let is_bare = |text: &str| units::whole(text).is_some() || matches!(text, "true" | "false");
        let advice = if spot.value.text().is_some_and(is_bare) { "; leave out the quotes" } else { "" };
        self.must_be(spot, wanted, advice);
    }

    /// Reports that the value must be a list, and shows how to write it as one.
    pub fn not_a_list(&mut self, spot: &Spot<'_>) {
        let advice = match &spot.value.kind {
            Kind::Text(text) if text.len() <= QUOTED_MAX => {
                let parts = text.split([',', ' ']).filter(|part| !part.is_empty());
                format!("; write [{}]", parts.map(quoted).collect::<Vec<_>>().join(", "))
            }
            Kind::Number(digits) => format!("; write [{}]", shortened(digits)),
            Kind::Object(_) => "; put it between [ and ]".into(),
            _ => String::new(),
        };
        self.must_be(spot, "a list", &advice);
    }

    /// Reports `must be WANTED, not FOUND`, followed by `advice`.
    fn must_be(&mut self, spot: &Spot<'_>, wanted: &str, advice: &str) {
        let found = match &spot.value.kind {
            Kind::Text(text) => quoted(text),
            Kind::Number(digits) => shortened(digits),
            Kind::Null => "null (leave the key out for its default)".into(),
            _ => spot.value.kind_name().into(),
        };
        self.at(spot, format!("must be {wanted}, not {found}{advice}"));
    }

    /// Reports the unknown name `wrong` at the byte offset `at`. The message is `what`, followed by the most similar
    /// name in `known` as a suggestion.
    pub fn unknown(&mut self, at: usize, path: &str, what: &str, wrong: &str, known: &[&str]) {
        // The search is expensive, so skip it once the limit of problems is reached.
        let meant = if self.is_full() { None } else { units::nearest(wrong, known.iter().copied()) };
        let hint = meant.map_or(String::new(), |name| format!("; did you mean \"{name}\"?"));
        self.problem(at, path, format!("{what}{hint}"));
    }
}

/// Returns `path.key`, with the key shortened and escaped.
pub fn join(path: &str, key: &str) -> String {
    let key = shortened(key);
    if path.is_empty() { key } else { format!("{path}.{key}") }
}

/// A string of the file in quotes, short and without control characters.
pub fn quoted(text: &str) -> String {
    format!("\"{}\"", shortened(&passwords::hidden(text)))
}

/// Cuts the text to [`QUOTED_MAX`] characters, and escapes its control characters.
fn shortened(text: &str) -> String {
    let escaped = |c: char| if c.is_control() { c.escape_default().to_string() } else { c.to_string() };
    let more = if text.chars().nth(QUOTED_MAX).is_some() { "…" } else { "" };
    text.chars().take(QUOTED_MAX).map(escaped).collect::<String>() + more
}
