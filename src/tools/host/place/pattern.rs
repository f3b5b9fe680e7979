//! Matches file names against shell patterns, such as the `*.conf` in a web server's `include`.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;

/// Whether the path has a wildcard.
pub fn is_pattern(path: &OsStr) -> bool {
    path.as_bytes().iter().any(|byte| b"*?[".contains(byte))
}

/// Whether the name matches the pattern, as in fnmatch(3), with `*`, `?` and sets such as `[^.#]`.
pub fn matches(mut pattern: &[u8], mut name: &[u8]) -> bool {
    // The pattern after the last star, and the part of the name that this star has not taken yet.
    let mut last_star = None;
    loop {
        if let [b'*', rest @ ..] = pattern {
            last_star = Some((rest, name));
            pattern = rest;
            continue;
        }
        let [byte, rest_of_name @ ..] = name else { return pattern.is_empty() };

        match (after_match(pattern, *byte), last_star) {
            // The next byte matches, so go on with both.
            (Some(rest), _) => (pattern, name) = (rest, rest_of_name),
            // It does not match. Let the last star take one more byte of the name, and try again from there.
            (None, Some((rest, [_, later @ ..]))) => {
                last_star = Some((rest, later));
                (pattern, name) = (rest, later);
            }
            (None, _) => return false,
        }
    }
}

/// The rest of the pattern, if it begins with something that matches this byte.
fn after_match(pattern: &[u8], byte: u8) -> Option<&[u8]> {
    let (&first, rest) = pattern.split_first()?;
    // `end` is the position of the `]` if the pattern begins with a set. Anything else is decided here.
    let end = match rest.iter().position(|next| *next == b']') {
        Some(end) if first == b'[' => end,
        _ if first == b'?' || first == byte => return Some(rest),
        _ => return None,
    };

    let is_negated = matches!(rest[0], b'!' | b'^');
    let set = &rest[usize::from(is_negated)..end];
    let is_in_range =
        set.array_windows().any(|&[first, dash, last]| dash == b'-' && (first..=last).contains(&byte));
    let is_in_set = set.contains(&byte) || is_in_range;
    if is_in_set == is_negated { None } else { Some(&rest[end + 1..]) }
}
