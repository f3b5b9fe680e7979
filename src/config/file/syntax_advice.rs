//! Turns a JSON syntax error into advice for an operator who edits the file by hand.
//!
//! For example, `{"a": 1,}` gives "extra comma; remove it". serde_json's errors have no codes, so their text is matched.

use crate::config::Problem;
use crate::text::cut;

/// Turns serde_json's error into advice, using the text at the error's position.
pub fn explain(text: &str, error: &serde_json::Error) -> Problem {
    let message = error.to_string();
    let line = text.lines().nth(error.line().saturating_sub(1)).unwrap_or("");
    let line_lengths_before = text.split_inclusive('\n').take(error.line().saturating_sub(1)).map(str::len);
    // Find the error's byte offset. serde_json's column counts bytes and may point into the middle of a character, so
    // `cut` moves back to that character's start.
    let at = cut(text, line_lengths_before.sum::<usize>() + error.column().saturating_sub(1)).len();
    let (before, rest) = text.split_at(at);
    let sentence = advice(&message, line, before.trim_end(), rest);
    Problem::placed((error.line().max(1), error.column().max(1)), "", sentence.into())
}

/// Chooses the advice for serde_json's `message`. `line` is the line with the error. `before` and `rest` are the file's
/// text on either side of the error.
fn advice<'a>(message: &'a str, line: &str, before: &str, rest: &str) -> &'a str {
    let is_at_comment = starts_comment(rest) || starts_comment(line.trim_start());
    let follows_digit = before.ends_with(|c: char| c.is_ascii_digit());
    if is_at_comment && !is_inside_string(message) {
        "JSON has no comments; use a key that starts with //, such as \"// note\": \"…\""
    } else if message.starts_with("EOF while parsing a string") {
        "the file ends inside a string: a \" is missing"
    } else if message.starts_with("EOF") {
        "the file ends here, but a { or [ is still open"
    } else if message.starts_with("control character") && rest.chars().nth(1) == Some('\t') {
        "a tab within a string is written \\t"
    } else if message.starts_with("control character") {
        "a string must end on the line where it begins: a \" is missing"
    } else if message.starts_with("invalid escape") {
        "a backslash within a string is written twice: \\\\"
    } else if rest.starts_with(['“', '”', '„', '«', '»', '‘', '’', '\'', '`']) {
        "wrong kind of quotes; put strings and keys in plain double quotes (\")"
    } else if rest.starts_with(is_special_space) {
        "this is a special space character, perhaps pasted from a web page; type a normal space"
    } else if rest.starts_with(['}', ']', ',']) && before.ends_with(',') {
        "extra comma; remove it"
    } else if follows_digit && rest.starts_with(|c: char| c.is_ascii_alphabetic()) {
        "a number with a unit needs double quotes, such as \"10s\""
    } else if message.starts_with("expected `,` or") {
        "expected a comma or the closing bracket; is a comma missing before this?"
    } else if message.starts_with("key must be a string") {
        "expected a key in double quotes"
    } else if message.starts_with("expected `:`") {
        "expected a colon between the key and its value"
    } else if message.starts_with("trailing characters") {
        "something follows the end of the configuration"
    } else if message.starts_with("expected value") || message.starts_with("expected ident") {
        "expected a value: a string in double quotes, a number, true, false, a list or an object"
    } else {
        // There is no advice for this error, so use serde_json's own message without its position.
        message.split(" at line ").next().unwrap_or("not JSON")
    }
}

/// Whether serde_json's `message` is about the content of a string. "key must be a string" is not, although it has the
/// word.
fn is_inside_string(message: &str) -> bool {
    (message.contains("string") && !message.starts_with("key must")) || message.starts_with("invalid escape")
}

fn starts_comment(text: &str) -> bool {
    ["//", "#", "/*"].into_iter().any(|start| text.starts_with(start))
}

/// Whether `c` is a space outside ASCII, including the zero-width space and the byte order mark.
fn is_special_space(c: char) -> bool {
    !c.is_ascii() && (c.is_whitespace() || "\u{200b}\u{feff}".contains(c))
}
