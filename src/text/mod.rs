//! Escapes, measures and formats text for terminals and logs.

pub mod alike;
pub mod passwords;

use core::time::Duration;
use std::borrow::Cow;

use crate::limits::REASON_MAX;
pub use crate::time::duration::rounded as duration;

/// Escapes backslashes and control, invisible and bidirectional characters.
///
/// Text from other machines must pass through this before it is logged, and through [`visible`] before it
/// reaches a terminal.
pub fn printable(text: &str) -> Cow<'_, str> {
    escaped(text, true)
}

/// Like [`printable`], but keeps backslashes. Applying it twice is harmless.
pub fn visible(text: &str) -> Cow<'_, str> {
    escaped(text, false)
}

/// Escapes and shortens the operator's input for an error message.
pub fn typed(text: &str) -> String {
    match cut(text, REASON_MAX) {
        all if all.len() == text.len() => visible(all).into_owned(),
        head => format!("{}… ({} bytes)", visible(head), text.len()),
    }
}

fn escaped(text: &str, backslash: bool) -> Cow<'_, str> {
    if text.bytes().all(|b| matches!(b, b' '..=b'~') && (b != b'\\' || !backslash)) {
        return Cow::Borrowed(text);
    }
    let mut out = String::with_capacity(text.len() + 8);
    for c in text.chars() {
        match c {
            // `escape_debug` escapes quotes too, which are harmless here.
            '"' | '\'' => out.push(c),
            '\\' if !backslash => out.push(c),
            _ if !out.is_empty() && is_mark(c) => out.push(c),
            _ => out.extend(c.escape_debug()),
        }
    }
    Cow::Owned(out)
}

/// Whether `c` is a combining mark, such as the dots of a decomposed umlaut.
fn is_mark(c: char) -> bool {
    !c.is_ascii()
        && c.escape_debug().len() > 1
        && ['x', c].iter().collect::<String>().escape_debug().count() == 2
}

/// Returns the width of `text` on a terminal.
pub fn columns(text: &str) -> usize {
    text.chars().map(width).sum()
}

pub fn width(c: char) -> usize {
    match c {
        ' '..='~' => 1,
        _ if WIDE.iter().any(|&(first, last)| (first..=last).contains(&u32::from(c))) => 2,
        _ => usize::from(!is_mark(c)),
    }
}

/// Double-width characters (Unicode East Asian Width W and F). Gaps between emoji are treated as emoji.
const WIDE: [(u32, u32); 47] = [
    (0x1100, 0x115F),
    (0x231A, 0x231B),
    (0x2329, 0x232A),
    (0x23E9, 0x23EC),
    (0x23F0, 0x23F0),
    (0x23F3, 0x23F3),
    (0x25FD, 0x25FE),
    (0x2614, 0x2615),
    (0x2648, 0x2653),
    (0x267F, 0x267F),
    (0x2693, 0x2693),
    (0x26A1, 0x26A1),
    (0x26AA, 0x26AB),
    (0x26BD, 0x26BE),
    (0x26C4, 0x26C5),
    (0x26CE, 0x26CE),
    (0x26D4, 0x26D4),
    (0x26EA, 0x26EA),
    (0x26F2, 0x26F3),
    (0x26F5, 0x26F5),
    (0x26FA, 0x26FA),
    (0x26FD, 0x26FD),
    (0x2705, 0x2705),
    (0x270A, 0x270B),
    (0x2728, 0x2728),
    (0x274C, 0x274C),
    (0x274E, 0x274E),
    (0x2753, 0x2755),
    (0x2757, 0x2757),
    (0x2795, 0x2797),
    (0x27B0, 0x27B0),
    (0x27BF, 0x27BF),
    (0x2B1B, 0x2B1C),
    (0x2B50, 0x2B50),
    (0x2B55, 0x2B55),
    (0x2E80, 0x303E),
    (0x3041, 0xA4C6),
    (0xA960, 0xA97C),
    (0xAC00, 0xD7A3),
    (0xF900, 0xFAFF),
    (0xFE10, 0xFE6B),
    (0xFF01, 0xFF60),
    (0xFFE0, 0xFFE6),
    (0x16FE0, 0x1B2FB),
    (0x1F191, 0x1F64F),
    (0x1F680, 0x1FAFF),
    (0x20000, 0x3FFFD),
];

/// Escapes DEL, C1 controls and bidirectional characters, which JSON allows but terminals interpret. The JSON
/// value stays the same.
pub fn escape_controls(json: &mut String) {
    let is_harmless = |c: char| matches!(c, ' '..='~') || c.escape_debug().len() == 1 || is_mark(c);
    if json.chars().all(is_harmless) {
        return;
    }
    let mut escaped = String::with_capacity(json.len() + 64);
    for c in json.chars() {
        match is_harmless(c) {
            true => escaped.push(c),
            false => escaped.extend(c.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04x}"))),
        }
    }
    *json = escaped;
}

/// Appends ` key=value` in logfmt; the value is quoted where it must be.
pub fn push_field(out: &mut String, key: &str, value: &str) {
    if !out.is_empty() {
        out.push(' ');
    }
    out.push_str(key);
    out.push('=');
    let value = printable(value);
    if !value.is_empty() && !value.contains([' ', '"', '=', ':']) || is_address(&value) {
        out.push_str(&value);
        return;
    }
    out.push('"');
    out.push_str(&value.replace('"', "\\\""));
    out.push('"');
}

/// Whether the value looks like addresses. Those with ports, and lists of them, are full of colons, and easier to read without
/// quotes.
fn is_address(value: &str) -> bool {
    !value.is_empty()
        && value.bytes().all(|b| b.is_ascii_hexdigit() || matches!(b, b'.' | b':' | b'[' | b']' | b','))
}

/// At most `max` bytes of `text`, cut between characters.
pub fn cut(text: &str, max: usize) -> &str {
    let mut end = text.len().min(max);
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    &text[..end]
}

/// Like [`cut`], but text that was cut ends with `…`.
pub fn shortened(text: &str, max: usize) -> Cow<'_, str> {
    match max.checked_sub(ELLIPSIS.len()) {
        _ if text.len() <= max => text.into(),
        Some(room) if room > 0 => format!("{}{ELLIPSIS}", cut(text, room)).into(),
        _ => "".into(),
    }
}

pub const ELLIPSIS: &str = "…";

/// A date as RFC 3339 in UTC with milliseconds: `2026-07-14T09:26:53.589Z`. `unix` is since 1970.
pub fn rfc3339(unix: Duration) -> String {
    let secs = unix.as_secs().min(MAX_SECS);
    let (year, month, day) = civil(secs / 86_400);
    let (hour, minute, second) = (secs / 3600 % 24, secs / 60 % 60, secs % 60);
    let millis = unix.subsec_millis();
    format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{millis:03}Z")
}

/// The end of the year 9999, the last that RFC 3339 can write.
const MAX_SECS: u64 = 253_402_300_799;

/// Year, month and day of the day that is `days` after 1970-01-01 (H. Hinnant, `civil_from_days`).
fn civil(days: u64) -> (u64, u64, u64) {
    let days = days + 719_468; // from 0000-03-01: years that begin in March end with the leap day
    let era = days / 146_097;
    let day_of_era = days % 146_097;
    let year_of_era = (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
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

/// The name that was probably meant: at most a third of its letters are wrong.
pub fn nearest<'n>(wrong: &str, names: impl Iterator<Item = &'n str>) -> Option<&'n str> {
    if wrong.len() > 64 {
        return None;
    }
    let near = names.map(|name| (distance(wrong, name), name)).min_by_key(|(distance, _)| *distance)?;
    let allowed = (near.1.len().max(wrong.len()) / 3).max(1);
    (near.0 <= allowed && near.0 < near.1.len()).then_some(near.1)
}

/// Edit distance where swapping two neighbours is one step (optimal string alignment).
fn distance(a: &str, b: &str) -> usize {
    let (a, b): (Vec<char>, Vec<char>) = (a.chars().collect(), b.chars().collect());
    let mut before: Vec<usize> = Vec::new();
    let mut last: Vec<usize> = (0..=b.len()).collect();
    for i in 0..a.len() {
        let mut row = vec![i + 1];
        for j in 0..b.len() {
            let changed = usize::from(!a[i].eq_ignore_ascii_case(&b[j]));
            let mut best = (last[j] + changed).min(last[j + 1] + 1).min(row[j] + 1);
            if i > 0 && j > 0 && a[i] == b[j - 1] && a[i - 1] == b[j] {
                best = best.min(before[j - 1] + 1);
            }
            row.push(best);
        }
        before = core::mem::replace(&mut last, row);
    }
    last[b.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escaping_json_for_a_terminal_keeps_its_value() {
        let said = "\u{7f}\u{9b}2J \u{1b}ä\n\u{202e}\u{e0001}u\u{308}";
        let mut json = serde_json::to_string(said).expect("a string");
        assert!(json.chars().any(char::is_control), "serde_json escapes them by now");
        escape_controls(&mut json);
        assert_eq!(json, "\"\\u007f\\u009b2J \\u001bä\\n\\u202e\\udb40\\udc01u\u{308}\"");
        assert_eq!(serde_json::from_str::<String>(&json).expect("still JSON"), said);
    }

    #[test]
    fn terminal_control_characters_are_escaped() {
        assert_eq!(printable("fra1 (ok) \"x\""), "fra1 (ok) \"x\"");
        assert_eq!(printable("a\x1b[2Jb\n"), r"a\u{1b}[2Jb\n");
        assert_eq!(printable("x\u{202e}y\u{200b}z\u{9b}"), r"x\u{202e}y\u{200b}z\u{9b}");
        assert_eq!(printable(r"\n"), r"\\n");
        assert_eq!(printable("zürich"), "zürich");
        assert_eq!(visible("a\x1b[2Jb\n\u{202e}"), r"a\u{1b}[2Jb\n\u{202e}");
    }

    #[test]
    fn ordinary_input_is_shown_unchanged() {
        for typed in [r#"C:\new "disk" | 50 % of $HOME's"#, "zürich", "zu\u{308}rich", "❤\u{fe0f}🔥 東京"]
        {
            assert_eq!(visible(typed), typed);
        }
        assert_eq!(visible("\u{308}x"), r"\u{308}x", "a mark without its letter");
        assert_eq!(typed("a\nb"), r"a\nb");
        assert_eq!(typed(&"ü".repeat(2_500)), format!("{}… (5000 bytes)", "ü".repeat(REASON_MAX / 2)));
        let once = visible("a\\b\r").into_owned();
        assert_eq!(visible(&once), once);
    }

    #[test]
    fn wide_and_combining_characters_are_measured_correctly() {
        let cases = [("fra1", 4), ("zürich", 6), ("zu\u{308}rich", 6), ("東京", 4), ("🔥", 2), ("→☀", 2)];
        for (text, width) in cases {
            assert_eq!(columns(text), width, "{text}");
        }
    }

    #[test]
    fn a_field_is_quoted_where_a_reader_could_be_misled() {
        let mut line = String::new();
        push_field(&mut line, "node", "nyc1");
        push_field(&mut line, "addr", "[2001:db8::1]:7946");
        push_field(&mut line, "why", "it's \"gone\" event=x");
        push_field(&mut line, "none", "");
        assert_eq!(line, r#"node=nyc1 addr=[2001:db8::1]:7946 why="it's \"gone\" event=x" none="""#);
        line.clear();
        push_field(&mut line, "node", "a: b\nevent=forged");
        assert_eq!(line, r#"node="a: b\nevent=forged""#);
    }

    #[test]
    fn text_is_cut_between_characters() {
        assert_eq!(cut("zürich", 2), "z");
        assert_eq!(cut("zürich", 3), "zü");
        assert_eq!(cut("abc", 9), "abc");
    }

    #[test]
    fn dates_are_those_of_the_calendar() {
        let date = |secs| rfc3339(Duration::from_secs(secs));
        assert_eq!(date(0), "1970-01-01T00:00:00.000Z");
        assert_eq!(date(951_782_400), "2000-02-29T00:00:00.000Z");
        assert_eq!(date(1_709_251_199), "2024-02-29T23:59:59.000Z");
        assert_eq!(date(4_107_542_400), "2100-03-01T00:00:00.000Z");
        assert_eq!(rfc3339(Duration::from_millis(1_795_395_000_042)), "2026-11-23T00:50:00.042Z");
        assert_eq!(date(u64::MAX), "9999-12-31T23:59:59.000Z");
    }

    #[test]
    fn durations_show_their_two_greatest_units() {
        let cases = [(0, "0s"), (12, "12s"), (60, "1m"), (192, "3m12s"), (7_260, "2h1m"), (187_200, "2d4h")];
        for (secs, shown) in cases {
            assert_eq!(duration(Duration::from_secs(secs)), shown);
            assert_eq!(parse_duration(shown), Some(Duration::from_secs(secs)), "{shown}");
        }
        assert_eq!(duration(Duration::from_millis(350)), "350ms");
    }

    #[test]
    fn invalid_durations_are_rejected() {
        assert_eq!(parse_duration("90"), Some(Duration::from_secs(90)));
        assert_eq!(parse_duration("500ms"), Some(Duration::from_millis(500)));
        for bad in
            ["", "+5", "m", "5x", "-1s", "5 m", "1h-", "99999999999999999999s", "18446744073709551615d"]
        {
            assert_eq!(parse_duration(bad), None, "{bad}");
        }
    }
}
