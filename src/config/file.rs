//! Parses JSON and keeps the position of every key and value.
//!
//! Members whose key starts with `//` are comments and are dropped.

use core::fmt;
use std::borrow::Cow;

use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

use super::{Problem, units};
use crate::encoding::json;
use crate::text::cut;

/// The nesting limit. A configuration needs six levels.
const DEPTH_MAX: usize = 10;

/// A value and the offset of its first byte.
#[derive(Clone, Debug)]
pub struct Value<'a> {
    pub at: usize,
    pub kind: Kind<'a>,
}

/// The JSON types. Numbers keep their original text.
#[derive(Clone, Debug)]
pub enum Kind<'a> {
    Null,
    Bool(bool),
    Number(&'a str),
    Text(Cow<'a, str>),
    List(Vec<Value<'a>>),
    Object(Vec<Entry<'a>>),
}

/// A member of an object; `at` is the place of its key.
#[derive(Clone, Debug)]
pub struct Entry<'a> {
    pub at: usize,
    pub key: Cow<'a, str>,
    pub value: Value<'a>,
}

/// A value of the file with its path.
#[derive(Clone)]
pub struct Spot<'v> {
    pub path: String,
    pub value: &'v Value<'v>,
}

impl Value<'_> {
    /// The name of the value's type, such as `a list`, for "must be …, not …".
    pub fn kind_name(&self) -> &'static str {
        match self.kind {
            Kind::Null => "null",
            Kind::Bool(_) => "true or false",
            Kind::Number(_) => "a number",
            Kind::Text(_) => "a string",
            Kind::List(_) => "a list",
            Kind::Object(_) => "an object",
        }
    }

    /// The value as a whole number, if it is written as one.
    pub fn whole(&self) -> Option<u64> {
        if let Kind::Number(digits) = self.kind { units::whole(digits) } else { None }
    }

    /// The value as a whole number. Unlike [`Value::whole`], this also accepts `"1"` and `1.0`, which templates and
    /// other programs write.
    pub fn count(&self) -> Option<u64> {
        let written = if let Kind::Number(digits) = self.kind { digits } else { self.text()? };
        units::whole(written.strip_suffix(".0").unwrap_or(written))
    }

    pub fn text(&self) -> Option<&str> {
        if let Kind::Text(text) = &self.kind { Some(text) } else { None }
    }
}

pub fn parse(text: &str) -> Result<Value<'_>, Problem> {
    if text.trim_ascii().is_empty() {
        return Err(error_at(text, 0, "the file is empty"));
    }
    let raw: &RawValue = json::read(text).map_err(|e| explain(text, &e))?;
    read(text, raw.get(), 0)
}

/// Parses one value. `part` is the slice of `text` that holds it, without surrounding whitespace.
fn read<'a>(text: &'a str, part: &'a str, depth: usize) -> Result<Value<'a>, Problem> {
    let at = offset(text, part);
    if depth > DEPTH_MAX {
        return Err(error_at(text, at, "nested too deeply"));
    }
    // The syntax is already validated, so only the content of a string can fail.
    let bad = |_| error_at(text, at, "a string here is not valid (half of a surrogate pair?)");
    let kind = match part.as_bytes().first() {
        Some(b'{') => {
            let RawMembers(pairs) = json::read(part).map_err(bad)?;
            let mut entries = Vec::new();
            for (key, value) in pairs {
                let at = offset(text, key.get());
                let bad_key = |_| error_at(text, at, "this key is not a valid string");
                let key = string(key.get()).map_err(bad_key)?;
                if !json::is_comment(&key) {
                    entries.push(Entry { at, key, value: read(text, value.get(), depth + 1)? });
                }
            }
            Kind::Object(entries)
        }
        Some(b'[') => {
            let items: Vec<&'a RawValue> = json::read(part).map_err(bad)?;
            Kind::List(items.into_iter().map(|v| read(text, v.get(), depth + 1)).collect::<Result<_, _>>()?)
        }
        Some(b'"') => Kind::Text(string(part).map_err(bad)?),
        Some(b't') => Kind::Bool(true),
        Some(b'f') => Kind::Bool(false),
        Some(b'n') => Kind::Null,
        _ => Kind::Number(part),
    };
    Ok(Value { at, kind })
}

fn string(part: &str) -> Result<Cow<'_, str>, serde_json::Error> {
    if part.contains('\\') {
        return json::read::<String>(part).map(Cow::Owned);
    }
    json::read::<&str>(part).map(Cow::Borrowed)
}

/// Where `part`, a part of `text`, begins in it.
fn offset(text: &str, part: &str) -> usize {
    (part.as_ptr() as usize).saturating_sub(text.as_ptr() as usize)
}

/// Converts offsets to lines and columns. Ascending offsets need only one pass over the text.
pub struct LineCounter<'a> {
    text: &'a str,
    at: usize,
    place: (usize, usize),
}

impl<'a> LineCounter<'a> {
    pub fn new(text: &'a str) -> Self {
        Self { text, at: 0, place: (1, 1) }
    }

    /// Returns the line and the column of a byte offset. Both start at 1, and columns count characters.
    pub fn of(&mut self, at: usize) -> (usize, usize) {
        if at < self.at {
            *self = Self::new(self.text);
        }
        let passed = self.text.get(self.at..at).or(self.text.get(self.at..)).unwrap_or_default();
        self.place = passed.chars().fold(self.place, |(line, column), letter| match letter {
            '\n' => (line + 1, 1),
            _ => (line, column + 1),
        });
        self.at += passed.len();
        self.place
    }
}

fn error_at(text: &str, at: usize, what: &str) -> Problem {
    Problem::placed(LineCounter::new(text).of(at), "", what.into())
}

/// Turns serde_json's error into advice, using the text at the error's position.
fn explain(text: &str, error: &serde_json::Error) -> Problem {
    let message = error.to_string();
    let line = text.lines().nth(error.line().saturating_sub(1)).unwrap_or("");
    let lines_before = text.split_inclusive('\n').take(error.line().saturating_sub(1)).map(str::len);
    // serde_json counts bytes, so the column may point into a character.
    let at = cut(text, lines_before.sum::<usize>() + error.column().saturating_sub(1)).len();
    let (before, rest) = text.split_at(at);
    let sentence = advice(&message, line, before.trim_end(), rest);
    Problem::placed((error.line().max(1), error.column().max(1)), "", sentence.into())
}

/// Chooses the advice for serde_json's `message`. `before` and `rest` are the text on either side of the error.
fn advice<'a>(message: &'a str, line: &str, before: &str, rest: &str) -> &'a str {
    let is_in_string = message.contains("string") && !message.starts_with("key must")
        || message.starts_with("invalid escape");
    let comment = |text: &str| ["//", "#", "/*"].into_iter().any(|mark| text.starts_with(mark));
    let is_special_space = |c: char| !c.is_ascii() && (c.is_whitespace() || "\u{200b}\u{feff}".contains(c));
    let follows_digit = before.ends_with(|c: char| c.is_ascii_digit());
    if !is_in_string && (comment(rest) || comment(line.trim_start())) {
        "JSON has no comments; use a key that starts with //, such as \"// note\": \"…\""
    } else if message.starts_with("EOF while parsing a string") {
        "the file ends inside a string: a \" is missing"
    } else if message.starts_with("EOF") {
        "the file ends here, but a { or [ is still open"
    } else if message.starts_with("control character") && rest.chars().nth(1) == Some('\t') {
        "a tab within a string is written \\t"
    } else if message.starts_with("control character") {
        "a string must end on the line where it begins: a \" is missing"
    } else if message.starts_with("invalid escape") {
        "a backslash within a string is written twice: \\\\"
    } else if rest.starts_with(['“', '”', '„', '«', '»', '‘', '’', '\'', '`']) {
        "wrong kind of quotes; put strings and keys in plain double quotes (\")"
    } else if rest.starts_with(is_special_space) {
        "this is a special space character, perhaps pasted from a web page; type a normal space"
    } else if rest.starts_with(['}', ']', ',']) && before.ends_with(',') {
        "extra comma; remove it"
    } else if follows_digit && rest.starts_with(|c: char| c.is_ascii_alphabetic()) {
        "a number with a unit needs double quotes, such as \"10s\""
    } else if message.starts_with("expected `,` or") {
        "expected a comma or the closing bracket; is a comma missing before this?"
    } else if message.starts_with("key must be a string") {
        "expected a key in double quotes"
    } else if message.starts_with("expected `:`") {
        "expected a colon between the key and its value"
    } else if message.starts_with("trailing characters") {
        "something follows the end of the configuration"
    } else if message.starts_with("expected value") || message.starts_with("expected ident") {
        "expected a value: a string in double quotes, a number, true, false, a list or an object"
    } else {
        message.split(" at line ").next().unwrap_or("not JSON")
    }
}

/// An object's unparsed keys and values in their order, including duplicate keys.
struct RawMembers<'a>(Vec<(&'a RawValue, &'a RawValue)>);

impl<'de: 'a, 'a> Deserialize<'de> for RawMembers<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self(Vec::new()))
    }
}

impl<'de: 'a, 'a> Visitor<'de> for RawMembers<'a> {
    type Value = RawMembers<'a>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<RawMembers<'a>, A::Error> {
        while let Some(pair) = map.next_entry()? {
            self.0.push(pair);
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place(text: &str, at: usize) -> (usize, usize) {
        LineCounter::new(text).of(at)
    }

    #[test]
    fn keys_and_values_know_their_places_and_comments_are_left_out() {
        let text = "{\n  \"ä\": [1, \"x\"],\n  \"// no\": {\"b\": 1}, \"b\\u0063\": true\n}";
        let Kind::Object(entries) = parse(text).unwrap().kind else { panic!() };
        let keys = entries.iter().map(|e| (e.key.as_ref(), place(text, e.at), place(text, e.value.at)));
        assert_eq!(keys.collect::<Vec<_>>(), [("ä", (2, 3), (2, 8)), ("bc", (3, 22), (3, 33))]);
        let Kind::List(items) = &entries[0].value.kind else { panic!() };
        assert_eq!(place(text, items[1].at), (2, 12));
    }

    #[test]
    fn a_syntax_error_has_a_place_and_a_sentence() {
        let table = [
            ("", 1, 1, "the file is empty"),
            ("{\"a\": 1,}", 1, 9, "extra comma; remove it"),
            (
                "{\"a\": 1\n\"b\": 2}",
                2,
                1,
                "expected a comma or the closing bracket; is a comma missing before this?",
            ),
            ("{\"a\" 1}", 1, 6, "expected a colon between the key and its value"),
            ("{a: 1}", 1, 2, "expected a key in double quotes"),
            ("{\"a\": 1", 1, 7, "the file ends here, but a { or [ is still open"),
            ("{\"a\": \"x", 1, 8, "the file ends inside a string: a \" is missing"),
            ("{\"a\": [1,\n\n]}", 3, 1, "extra comma; remove it"),
            (
                "{\"a\": }",
                1,
                7,
                "expected a value: a string in double quotes, a number, true, false, a list or an object",
            ),
            ("{\"a\" }", 1, 6, "expected a colon between the key and its value"),
            ("{\"a\": [1}", 1, 9, "expected a comma or the closing bracket; is a comma missing before this?"),
            ("{} x", 1, 4, "something follows the end of the configuration"),
            ("{\"a\": \"\\ud800\"}", 1, 7, "a string here is not valid (half of a surrogate pair?)"),
        ];
        for (text, line, column, sentence) in table {
            let want = Problem::placed((line, column), "", sentence.into());
            assert_eq!(parse(text).unwrap_err(), want, "{text}");
        }
        let comment = parse("{\n  // hello\n  \"a\": 1}").unwrap_err();
        assert_eq!((comment.line, &comment.text[..19]), (2, "JSON has no comment"));
    }

    #[test]
    fn common_syntax_mistakes_get_specific_advice() {
        for (text, told) in [
            ("{\"a\": 1, // one\n\"b\": 2}", "no comments"),
            ("{\"a\": 1 # one\n}", "no comments"),
            ("{\"a\": /* one */ 1}", "no comments"),
            ("{“a”: 1}", "wrong kind of quotes"),
            ("{\"ä\": „a“}", "wrong kind of quotes"),
            ("{'a': 1}", "wrong kind of quotes"),
            ("{\"a\": '#'}", "wrong kind of quotes"),
            ("{\u{a0}\"a\": 1}", "a special space"),
            ("{\"a\": 1,, \"b\": 2}", "extra comma"),
            ("{\"a\": 10s}", "a unit"),
            ("{\"a\": \"ü\tb\"}", "a tab"),
            ("{\"a\": \"b\n\"}", "on the line where it begins"),
            ("{\"a\": \"C:\\dir\"}", "written twice"),
            ("{\"a\": \"#\\d\"}", "written twice"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.text.contains(told), "{text}: {}", error.text);
        }
    }

    #[test]
    fn deep_nesting_is_refused_unless_it_is_a_comment() {
        let deep = "[".repeat(100_000) + &"]".repeat(100_000);
        assert_eq!(parse(&deep).unwrap_err().text, "nested too deeply");
        assert!(parse(&format!("{{\"//\": {deep}}}")).is_ok());
    }
}
