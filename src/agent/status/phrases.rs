//! Two helpers for the sentences of `status`.

use core::fmt;

/// The most addresses that one problem lists.
const SHOWN_MAX: usize = 3;

/// Writes `lead` and `text`, or nothing if there is no text.
pub fn optional(f: &mut fmt::Formatter<'_>, lead: &str, text: Option<&str>) -> fmt::Result {
    text.map_or(Ok(()), |text| write!(f, "{lead}{text}"))
}

/// Joins the first few names with `between`, and puts `…` for the rest.
pub fn first_few(mut names: Vec<String>, between: &str) -> String {
    if names.len() > SHOWN_MAX {
        names.truncate(SHOWN_MAX);
        names.push("…".into());
    }
    names.join(between)
}
