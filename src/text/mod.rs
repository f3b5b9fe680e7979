//! Escapes, measures and formats text for terminals and logs. This file has the functions that shorten a text, and the
//! submodules have the rest.

pub mod alike;
mod escape;
mod logfmt;
mod marks;
pub mod passwords;
mod spelling;
#[cfg(test)]
mod tests;
mod times;
mod width;

use std::borrow::Cow;

use crate::limits::REASON_MAX;
pub use crate::time::duration::rounded as duration;
pub use escape::{escape_controls, printable, visible};
pub use logfmt::push_field;
pub use spelling::nearest;
pub use times::{parse_duration, rfc3339};
pub use width::{columns, width};

pub const ELLIPSIS: &str = "…";

/// The text without the byte order mark with which some editors begin a file.
pub fn without_bom(text: &str) -> &str {
    text.trim_start_matches('\u{feff}')
}

/// At most `max` bytes of `text`, cut between characters.
pub fn cut(text: &str, max: usize) -> &str {
    &text[..text.floor_char_boundary(max)]
}

/// Like [`cut`], but text that was cut ends with `…`, which counts towards `max`. The result is empty if there is no
/// room for more than the `…`.
pub fn shortened(text: &str, max: usize) -> Cow<'_, str> {
    match max.checked_sub(ELLIPSIS.len()) {
        _ if text.len() <= max => text.into(),
        Some(room) if room > 0 => format!("{}{ELLIPSIS}", cut(text, room)).into(),
        _ => "".into(),
    }
}

/// Escapes and shortens the operator's input for an error message.
pub fn typed(text: &str) -> String {
    match cut(text, REASON_MAX) {
        all if all.len() == text.len() => visible(all).into_owned(),
        head => format!("{}… ({} bytes)", visible(head), text.len()),
    }
}
