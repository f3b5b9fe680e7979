//! How many columns a text takes on a terminal, so that tables line up.

use unicode_width::UnicodeWidthChar;

/// Returns the width of `text` on a terminal.
pub fn columns(text: &str) -> usize {
    text.chars().map(width).sum()
}

/// The columns that one character takes: 0, 1 or 2.
pub fn width(c: char) -> usize {
    c.width().unwrap_or(1)
}
