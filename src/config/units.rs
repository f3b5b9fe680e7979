//! Parses and formats durations, sizes and percentages.

use core::time::Duration;

pub(super) const KIB: usize = 1 << 10;
pub(super) const MIB: usize = 1 << 20;
pub(super) const GIB: usize = 1 << 30;
/// The units of a size, with their numbers of bytes. The three binary ones come first, in ascending order.
const SIZE_UNITS: [(&str, u64); 6] = [
    ("KiB", KIB as u64),
    ("MiB", MIB as u64),
    ("GiB", GIB as u64),
    ("kB", 1_000),
    ("MB", 1_000_000),
    ("B", 1),
];

pub use crate::text::{nearest, parse_duration as duration};
pub use crate::time::duration::exact as show_duration;

/// Parses a size such as `1MiB` or `64KiB`, or a number of bytes.
pub fn size(text: &str) -> Option<u64> {
    let with_unit = |(unit, factor): &(&str, u64)| whole(text.strip_suffix(unit)?)?.checked_mul(*factor);
    whole(text).or_else(|| SIZE_UNITS.iter().find_map(with_unit))
}

/// Parses a percentage from `1%` to `100%`.
pub fn percent(text: &str) -> Option<u8> {
    let number = whole(text.strip_suffix('%')?)?;
    u8::try_from(number).ok().filter(|n| (1..=100).contains(n))
}

/// Parses digits only. `str::parse` would also accept a sign.
pub fn whole(text: &str) -> Option<u64> {
    if text.starts_with('+') { None } else { text.parse().ok() }
}

/// Formats a size with the largest binary unit that divides it exactly, or else as a plain number of bytes.
pub fn show_size(bytes: u64) -> String {
    let exact = SIZE_UNITS[..3].iter().rev().find(|(_, factor)| bytes > 0 && bytes.is_multiple_of(*factor));
    exact.map_or_else(|| bytes.to_string(), |(unit, factor)| format!("{}{unit}", bytes / factor))
}

pub(super) const fn millis(count: u64) -> Duration {
    Duration::from_millis(count)
}

pub(super) const fn secs(count: u64) -> Duration {
    Duration::from_secs(count)
}

pub(super) const fn mins(count: u64) -> Duration {
    secs(count * 60)
}

pub(super) const fn hours(count: u64) -> Duration {
    mins(count * 60)
}

pub(super) const fn days(count: u64) -> Duration {
    hours(count * 24)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_and_sizes_are_read_and_shown() {
        let table =
            [("500ms", 500), ("10s", 10_000), ("5m", 300_000), ("24h", 86_400_000), ("1500ms", 1_500)];
        for (text, millis) in table {
            assert_eq!(duration(text), Some(Duration::from_millis(millis)), "{text}");
            assert_eq!(show_duration(Duration::from_millis(millis)), text);
        }
        assert_eq!(duration("7d"), Some(Duration::from_hours(7 * 24)));
        assert_eq!(duration("15"), Some(Duration::from_secs(15)));
        for wrong in
            ["", "s", "-1s", "1.5s", "10 s", "10S", "1e3", "99999999999999999999s", "18446744073709551615d"]
        {
            assert_eq!(duration(wrong), None, "{wrong}");
        }
        assert_eq!((size("1MiB"), size("64KiB"), size("512")), (Some(1 << 20), Some(65_536), Some(512)));
        assert_eq!((size("1mib"), size("MiB")), (None, None));
        assert_eq!((show_size(1 << 20), show_size(1_000)), ("1MiB".into(), "1000".into()));
        assert_eq!(
            (percent("50%"), percent("0%"), percent("101%"), percent("50")),
            (Some(50), None, None, None)
        );
    }

    #[test]
    fn only_similar_names_are_suggested() {
        let names = ["interval", "timeout", "rise", "fall"];
        let near = |wrong| nearest(wrong, names.into_iter());
        assert_eq!(near("inteval"), Some("interval"));
        assert_eq!(near("tiemout"), Some("timeout"));
        assert_eq!(near("Interval"), Some("interval"));
        assert_eq!(near("fal"), Some("fall"));
        assert_eq!(near("colour"), None);
        assert_eq!(near(""), None);
        assert_eq!(near(&"x".repeat(1_000)), None);
    }
}
