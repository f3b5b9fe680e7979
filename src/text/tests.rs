//! Tests of escaping, measuring and formatting.

use core::time::Duration;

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
    // Marks at both ends of the table, in Thai, around a digit, and the letter just behind a range.
    let marks = [("a\u{300}", 1), ("a\u{e01ef}", 1), ("ก\u{e34}", 1), ("1\u{20e3}", 1), ("a\u{370}", 2)];
    for (text, width) in cases.into_iter().chain(marks) {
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
    for bad in ["", "+5", "m", "5x", "-1s", "5 m", "1h-", "99999999999999999999s", "18446744073709551615d"] {
        assert_eq!(parse_duration(bad), None, "{bad}");
    }
}
