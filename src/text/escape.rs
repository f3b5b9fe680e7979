//! Escapes the characters with which text from another machine could control a terminal, or forge a line of the log.

use std::borrow::Cow;

use super::marks::is_combining;

/// Escapes backslashes and control, invisible and bidirectional characters.
///
/// Text from other machines must pass through this before it is logged, and through [`visible`] before it
/// reaches a terminal.
pub fn printable(text: &str) -> Cow<'_, str> {
    escaped(text, true)
}

/// Like [`printable`], but keeps backslashes. Applying it twice is harmless.
pub fn visible(text: &str) -> Cow<'_, str> {
    escaped(text, false)
}

/// Escapes the characters that a terminal would interpret or hide, and on request backslashes too.
fn escaped(text: &str, escapes_backslashes: bool) -> Cow<'_, str> {
    if text.bytes().all(|b| matches!(b, b' '..=b'~') && (b != b'\\' || !escapes_backslashes)) {
        return Cow::Borrowed(text);
    }
    let mut out = String::with_capacity(text.len() + 8);
    for c in text.chars() {
        match c {
            // `escape_debug` escapes quotes too, which are harmless here.
            '"' | '\'' => out.push(c),
            '\\' if !escapes_backslashes => out.push(c),
            // An accent is harmless after a character of this text. At the start it would change the text before it.
            _ if !out.is_empty() && is_combining(c) => out.push(c),
            _ => out.extend(c.escape_debug()),
        }
    }
    Cow::Owned(out)
}

/// Escapes DEL, C1 controls and bidirectional characters, which JSON allows but terminals interpret. The JSON
/// value stays the same.
pub fn escape_controls(json: &mut String) {
    if json.chars().all(is_harmless) {
        return;
    }
    let mut escaped = String::with_capacity(json.len() + 64);
    for c in json.chars() {
        if is_harmless(c) {
            escaped.push(c);
        } else {
            escaped.extend(c.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04x}")));
        }
    }
    *json = escaped;
}

/// Whether a terminal simply shows `c`. `escape_debug` leaves such a character as it is, with a length of 1.
fn is_harmless(c: char) -> bool {
    matches!(c, ' '..='~') || c.escape_debug().len() == 1 || is_combining(c)
}
