//! Writes the fields of a log line in logfmt, such as `node=nyc1 why="no answer"`.

use super::escape::printable;

/// Appends ` key=value` in logfmt; the value is quoted where it must be.
pub fn push_field(out: &mut String, key: &str, value: &str) {
    if !out.is_empty() {
        out.push(' ');
    }
    out.push_str(key);
    out.push('=');
    let value = printable(value);
    let is_plain_word = !value.is_empty() && !value.contains([' ', '"', '=', ':']);
    if is_plain_word || is_address(&value) {
        out.push_str(&value);
        return;
    }
    out.push('"');
    out.push_str(&value.replace('"', "\\\""));
    out.push('"');
}

/// Whether the value looks like an address or a list of them. Such a value is written without quotes although it may
/// have colons, because it is easier to read that way.
fn is_address(value: &str) -> bool {
    !value.is_empty()
        && value.bytes().all(|b| b.is_ascii_hexdigit() || matches!(b, b'.' | b':' | b'[' | b']' | b','))
}
