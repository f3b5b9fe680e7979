//! Writes dates, and reads the durations that an operator types.

use core::time::Duration;

/// The end of the year 9999, the last that RFC 3339 can write.
const MAX_SECS: u64 = 253_402_300_799;

/// A date as RFC 3339 in UTC with milliseconds: `2026-07-14T09:26:53.589Z`. `unix` is since 1970.
pub fn rfc3339(unix: Duration) -> String {
    let secs = unix.as_secs().min(MAX_SECS);
    let (year, month, day) = civil(secs / 86_400);
    let (hour, minute, second) = (secs / 3600 % 24, secs / 60 % 60, secs % 60);
    let millis = unix.subsec_millis();
    format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{millis:03}Z")
}

/// Year, month and day of the day that is `days` after 1970-01-01 (H. Hinnant, `civil_from_days`).
fn civil(days: u64) -> (u64, u64, u64) {
    let days = days + 719_468; // Count from 0000-03-01, so that the leap day is the last day of a year.
    // An era is 400 years, or 146,097 days, after which the calendar repeats.
    let era = days / 146_097;
    let day_of_era = days % 146_097;
    let year_of_era = (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    // The month, counted from March as 0.
    let shifted_month = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * shifted_month + 2) / 5 + 1;
    let month = if shifted_month < 10 { shifted_month + 3 } else { shifted_month - 9 };
    (era * 400 + year_of_era + u64::from(month <= 2), month, day)
}

/// Parses whole seconds or a duration with units, such as `90s`, `1d` or `1h30m`.
pub fn parse_duration(text: &str) -> Option<Duration> {
    if text.starts_with('+') {
        return None; // `parse` would accept the sign
    }
    if let Ok(secs) = text.parse::<u64>() {
        return Some(Duration::from_secs(secs));
    }
    let mut rest = text;
    let mut total = Duration::ZERO;
    while !rest.is_empty() {
        let digits = rest.len() - rest.trim_start_matches(|c: char| c.is_ascii_digit()).len();
        let number: u64 = rest.get(..digits)?.parse().ok()?;
        rest = rest.get(digits..)?;
        // The unit's length in milliseconds, and the number of its letters.
        let (unit_millis, len) = match rest.as_bytes() {
            [b'm', b's', ..] => (1, 2),
            [b's', ..] => (1_000, 1),
            [b'm', ..] => (60_000, 1),
            [b'h', ..] => (3_600_000, 1),
            [b'd', ..] => (86_400_000, 1),
            _ => return None,
        };
        total = total.checked_add(Duration::from_millis(number.checked_mul(unit_millis)?))?;
        rest = rest.get(len..)?;
    }
    (!text.is_empty()).then_some(total)
}
