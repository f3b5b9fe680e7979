//! Looks up the directives that apply to one of nginx's `server` blocks, and parses nginx's durations and sizes.

use core::time::Duration;

use crate::tools::web::servers::directives::Directive;

/// Whether the directive is in effect for the `server` block, with a value other than `off`.
pub fn is_on(http: &Directive, server: &Directive, name: &str) -> bool {
    in_effect(http, server, name).iter().any(|one| one.word(1) != "off")
}

/// The directives of this name that apply to the `server` block: its own, or else those of `http`.
pub fn in_effect<'a>(http: &'a Directive, server: &'a Directive, name: &str) -> Vec<&'a Directive> {
    let own = server.children(name);
    if own.is_empty() { http.children(name) } else { own }
}

/// Parses one of nginx's durations, such as `90` or `1m30s`.
pub fn time(text: &str) -> Option<Duration> {
    // Each suffix with its length in seconds. A number without a suffix is in seconds.
    let units = [("s", 1), ("m", 60), ("h", 3_600), ("d", 86_400), ("", 1)];
    let seconds = |part: &str| {
        units.iter().find_map(|(suffix, unit)| {
            Some(u64::from(part.strip_suffix(suffix)?.parse::<u32>().ok()?) * unit)
        })
    };
    text.split_inclusive(char::is_alphabetic).map(seconds).sum::<Option<u64>>().map(Duration::from_secs)
}

/// Parses a size such as `8m` into bytes. The text must be in lower case.
pub fn bytes(size: &str) -> Option<u64> {
    let units = [("k", 1 << 10), ("m", 1 << 20), ("g", 1 << 30), ("", 1)];
    units.iter().find_map(|(suffix, unit)| size.strip_suffix(suffix)?.parse::<u64>().ok()?.checked_mul(*unit))
}
