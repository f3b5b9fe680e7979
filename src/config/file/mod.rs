//! The configuration file as a tree of JSON values, in which every key and value knows its position.
//!
//! `parser` builds the tree, and `syntax_advice` explains a syntax error. Positions are byte offsets, which
//! [`LineCounter`] converts for messages.

mod lines;
mod parser;
mod syntax_advice;

use std::borrow::Cow;

use super::units;
pub use lines::LineCounter;
pub use parser::parse;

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

/// A value of the file with its path, such as `apps.web.checks[0]`. Error messages need both.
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
        units::whole(written.trim_suffix(".0"))
    }

    pub fn text(&self) -> Option<&str> {
        if let Kind::Text(text) = &self.kind { Some(text) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Problem;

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
