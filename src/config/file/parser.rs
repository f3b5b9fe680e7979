//! Parses JSON and keeps the position of every key and value. Members whose key starts with `//` are comments, and are
//! dropped.
//!
//! serde_json does not report the positions of values. So it is only used to split each object or list into slices of
//! the original text, one for each key and value. The distance between a slice's address in memory and that of the
//! whole text is its position. Each slice is then parsed in the same way.

use core::fmt;
use std::borrow::Cow;

use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

use super::lines::LineCounter;
use super::syntax_advice::explain;
use super::{Entry, Kind, Value};
use crate::config::Problem;
use crate::encoding::json;

/// The nesting limit. A configuration needs six levels.
const DEPTH_MAX: usize = 10;

/// Parses the whole file, and stops at the first syntax error.
pub fn parse(text: &str) -> Result<Value<'_>, Problem> {
    if text.trim_ascii().is_empty() {
        return Err(error_at(text, 0, "the file is empty"));
    }
    let raw: &RawValue = json::read(text).map_err(|e| explain(text, &e))?;
    read(text, raw.get(), 0)
}

/// Parses one value. `part` is the slice of `text` that contains it, without surrounding whitespace.
fn read<'a>(text: &'a str, part: &'a str, depth: usize) -> Result<Value<'a>, Problem> {
    let at = offset(text, part);
    if depth > DEPTH_MAX {
        return Err(error_at(text, at, "nested too deeply"));
    }
    // The syntax is already validated, so only the content of a string can fail.
    let bad = |_| error_at(text, at, "a string here is not valid (half of a surrogate pair?)");
    let kind = match part.as_bytes().first() {
        Some(b'{') => Kind::Object(read_entries(text, json::read(part).map_err(bad)?, depth)?),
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

/// Parses the members of an object at this `depth`.
fn read_entries<'a>(text: &'a str, members: RawMembers<'a>, depth: usize) -> Result<Vec<Entry<'a>>, Problem> {
    let mut entries = Vec::new();
    for (key, value) in members.0 {
        let at = offset(text, key.get());
        let key = string(key.get()).map_err(|_| error_at(text, at, "this key is not a valid string"))?;
        if !json::is_comment(&key) {
            entries.push(Entry { at, key, value: read(text, value.get(), depth + 1)? });
        }
    }
    Ok(entries)
}

/// Decodes a JSON string with its quotes. It is only copied if it has escapes.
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

fn error_at(text: &str, at: usize, what: &str) -> Problem {
    Problem::placed(LineCounter::new(text).of(at), "", what.into())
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
