//! Formats durations in the notation of the configuration file.

use core::time::Duration;

/// Each unit with its length in milliseconds.
const UNITS: [(&str, u64); 5] = [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1_000), ("ms", 1)];

/// Formats a measured time, rounded down to at most two units: `2d4h`, `3m12s`, `12s`, `350ms`.
pub fn rounded(duration: Duration) -> String {
    let millis = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let mut units = UNITS.into_iter();
    let Some((unit, length)) = units.find(|&(_, length)| millis >= length) else { return "0s".into() };
    let (count, rest) = (millis / length, millis % length);
    // The rest is added in the next smaller unit, unless that is milliseconds or the rest is less than one of it.
    match units.next().filter(|&(next, length)| next != "ms" && rest >= length) {
        Some((next, length)) => format!("{count}{unit}{}{next}", rest / length),
        None => format!("{count}{unit}"),
    }
}

/// Formats a setting so that it parses to the same value: `1500ms`, `90s`, `72h`.
pub fn exact(duration: Duration) -> String {
    let millis = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    // Take the largest unit that leaves no remainder. Days are skipped, because the manual and `check-config --show`
    // write them as hours.
    let unit = UNITS[1..].iter().find(|&&(_, length)| millis > 0 && millis.is_multiple_of(length));
    unit.map_or("0s".into(), |(unit, length)| format!("{}{unit}", millis / length))
}
