//! The rows of `src/config/settings.md`, and their types. That file explains the notation.

use std::sync::LazyLock;
use std::time::Duration;

use picored::config::units;
use picored::delivery::{EventKind, MemberEvent, Mode, Where};
use serde_json::{Value, json};

use super::table::{self, Field, Row};
use crate::man::limits;

const FIELDS: [&str; 9] =
    ["examples", "type", "default", "unset", "only", "reload", "constant", "example", "hint"];

/// Linux's length limits for paths of files and of Unix sockets.
pub const PATH_MAX: u64 = 4_095;
const SOCKET_PATH_MAX: u64 = 107;

/// The kinds of objects, each with its keys.
pub static OBJECTS: LazyLock<Vec<Row>> = LazyLock::new(|| table::rows("src/config/settings.md", &FIELDS));

pub fn object(name: &str) -> &'static Row {
    OBJECTS.iter().find(|object| object.name == name).unwrap_or_else(|| panic!("there is no object {name}"))
}

pub fn key(of: &str, name: &str) -> &'static Row {
    object(of).rows.iter().find(|key| key.name == name).unwrap_or_else(|| panic!("{of} has no key {name}"))
}

pub enum Type<'a> {
    Flag,
    Percentage,
    Path {
        max: u64,
    },
    /// In milliseconds.
    Duration(Range),
    Number(Range),
    Size(Range),
    Text {
        length: Range,
        format: &'a str,
    },
    Word(Vec<&'a str>),
    List {
        length: Range,
        is_set: bool,
        of: Box<Self>,
    },
    Map {
        length: Range,
        names: &'a str,
        of: Box<Self>,
    },
    Object(&'a str),
    Command,
}

/// Both ends are included.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Range {
    pub min: u64,
    pub max: u64,
}

/// The end of a range such as `1..`.
pub const OPEN: u64 = u64::MAX;

/// The alternatives of a key's type.
pub fn types(key: &Row) -> Vec<Type<'_>> {
    let parse = |text| Type::parse(&str::split(text, ' ').collect::<Vec<_>>());
    let types: Option<_> = key.required("type").split(" | ").map(parse).collect();
    types.unwrap_or_else(|| panic!("{}: cannot read its type", key.name))
}

/// The alternative whose limits the parser needs. A word beside it, such as `off`, is for the key's reader.
pub fn main_type(key: &Row) -> Type<'_> {
    types(key).into_iter().min_by_key(|of| matches!(of, Type::Word(_))).expect("there is a first alternative")
}

pub fn default(key: &Row) -> Option<Value> {
    let text = key.value("default")?;
    Some(match main_type(key) {
        Type::Flag | Type::Number(_) => serde_json::from_str(text).unwrap_or(json!(text)),
        _ => json!(text),
    })
}

/// The manual's text, in Markdown.
pub fn description(key: &Row) -> String {
    assert!(!key.text.is_empty(), "{} has no description", key.name);
    match main_type(key).ends() {
        Some([min, max]) => key.text.replace("{min}", &min).replace("{max}", &max),
        None => key.text.clone(),
    }
}

pub fn first_sentence(key: &Row) -> String {
    let text = description(key).replace('\n', " ").replace(['`', '*'], "");
    format!("{}.", text.split(". ").next().unwrap_or_default().trim_end_matches('.'))
}

/// Such as `duration, 1s to 1h; default 3s, wan 5s`.
pub fn type_and_default(key: &Row) -> String {
    let of = match &types(key)[..] {
        [Type::Word(words)] => format!("one of {}", words.join(", ")),
        types => types.iter().map(Type::in_words).collect::<Vec<_>>().join(", or "),
    };
    let modes = words(self::key("handler", "mode"));
    let in_words = |Field { qualifiers, value, .. }: &Field| match qualifiers.first() {
        None => value.clone(),
        Some(first) if modes.contains(&&**first) => format!("{value} in mode {}", qualifiers.join(" or ")),
        Some(_) => format!("{} {value}", qualifiers.join(" and ")),
    };
    let defaults: Vec<String> = key.all("default").chain(key.all("unset")).map(in_words).collect();
    match &*defaults.join(", ") {
        "" => of,
        "required" => format!("{of}; required"),
        defaults => format!("{of}; default {defaults}"),
    }
}

impl<'a> Type<'a> {
    fn parse(words: &[&'a str]) -> Option<Self> {
        let numbers = |text| Range::parse(text, number);
        Some(match *words {
            ["flag"] => Self::Flag,
            ["percentage"] => Self::Percentage,
            ["path"] => Self::Path { max: PATH_MAX },
            ["socket", "path"] => Self::Path { max: SOCKET_PATH_MAX },
            ["duration", range] => Self::Duration(Range::parse(range, millis)?),
            ["number", range] => Self::Number(numbers(range)?),
            ["size", range] => Self::Size(Range::parse(range, units::size)?),
            ["string", length] => Self::Text { length: numbers(length)?, format: "printable" },
            ["string", length, format] => Self::Text { length: numbers(length)?, format },
            ["word", ref words @ ..] => Self::Word(words.to_vec()),
            ["enum", ref enums @ ..] => {
                Self::Word(enums.iter().flat_map(|name| names_of(name)).copied().collect())
            }
            [kind @ ("list" | "set"), length, "of", ref of @ ..] => {
                Self::List { length: numbers(length)?, is_set: kind == "set", of: Self::parse(of)?.into() }
            }
            ["map", length, "from", names, "to", ref of @ ..] => {
                Self::Map { length: numbers(length)?, names, of: Self::parse(of)?.into() }
            }
            ["object", name] => Self::Object(name),
            ["command"] => Self::Command,
            _ => return None,
        })
    }

    /// The ends of the range, as the manual writes them. A list of any length has those of its elements.
    pub fn ends(&self) -> Option<[String; 2]> {
        Some(match self {
            Self::Duration(range) => {
                [range.min, range.max].map(Duration::from_millis).map(units::show_duration)
            }
            Self::Size(range) => [range.min, range.max].map(units::show_size),
            Self::List { length: Range { max: OPEN, .. }, of, .. } => of.ends()?,
            Self::Number(length)
            | Self::Text { length, .. }
            | Self::List { length, .. }
            | Self::Map { length, .. } => [length.min, length.max].map(|end| end.to_string()),
            _ => return None,
        })
    }

    fn in_words(&self) -> String {
        let [min, max] = self.ends().unwrap_or_default();
        match self {
            Self::Flag => "true or false".into(),
            Self::Percentage => "percentage".into(),
            Self::Path { .. } => "path".into(),
            Self::Duration(_) => format!("duration, {min} to {max}"),
            Self::Number(_) => format!("number, {min} to {max}"),
            Self::Size(_) => format!("size, {min} to {max}"),
            Self::Text { .. } => format!("string, at most {max} bytes"),
            Self::Word(words) => words.join(", "),
            Self::List { .. } | Self::Command => "list".into(),
            Self::Map { .. } | Self::Object(_) => "object".into(),
        }
    }
}

impl Range {
    fn parse(text: &str, end: fn(&str) -> Option<u64>) -> Option<Self> {
        let (min, max) = text.split_once("..")?;
        Some(Self { min: end(min)?, max: if max.is_empty() { OPEN } else { end(max)? } })
    }
}

fn millis(text: &str) -> Option<u64> {
    units::duration(text)?.as_millis().try_into().ok()
}

/// Digits, or one of the limits that the manual lists.
fn number(text: &str) -> Option<u64> {
    units::whole(text)
        .or_else(|| limits().iter().find(|(name, ..)| *name == text).map(|(_, value, _)| *value))
}

fn names_of(name: &str) -> &'static [&'static str] {
    match name {
        "Mode" => Mode::NAMES,
        "Where" => Where::NAMES,
        "EventKind" => EventKind::NAMES,
        "MemberEvent" => MemberEvent::NAMES,
        _ => panic!("add the enum {name} here"),
    }
}

/// The words that a key accepts.
pub fn words(key: &Row) -> Vec<&str> {
    let Type::Word(words) = main_type(key) else { panic!("{} is not a word", key.name) };
    words
}

/// The keys of which a check needs exactly one.
pub fn kinds_of_check() -> Vec<&'static str> {
    let kinds =
        object("check").rows.iter().filter(|key| key.value("default").or(key.value("unset")).is_none());
    kinds.map(|key| &*key.name).collect()
}

#[test]
fn every_key_is_declared_once_and_names_only_variants_and_instances_that_exist() {
    assert_eq!(
        kinds_of_check(),
        ["http", "https", "tcp", "unix", "exec"],
        "other keys need default or unset"
    );
    for object in OBJECTS.iter() {
        let variants = match &*object.name {
            "file" => words(key("file", "profile")),
            "handler" => words(key("handler", "mode")),
            "check" => kinds_of_check(),
            _ => Vec::new(),
        };
        for key in &object.rows {
            let name = &key.name;
            assert_eq!(object.rows.iter().filter(|other| other.name == *name).count(), 1, "{name}");
            let needs_none = name == "$schema" || object.name == "check";
            assert!(
                needs_none || key.value("default").xor(key.value("unset")).is_some(),
                "{name}: default or unset"
            );
            let qualifiers = |field| key.all(field).flat_map(|field| &field.qualifiers).map(String::as_str);
            for variant in qualifiers("default").chain(key.words("only")) {
                assert!(variants.contains(&variant), "{name}: {variant}");
            }
            for instance in qualifiers("example").chain(qualifiers("hint")) {
                assert!(object.words("examples").contains(&instance), "{name}: {instance}");
            }
        }
    }
}

#[test]
fn every_default_is_of_its_type_and_in_its_range() {
    let within = |range: &Range, value: Option<u64>| {
        value.is_some_and(|value| (range.min..=range.max).contains(&value))
    };
    for key in OBJECTS.iter().flat_map(|object| &object.rows) {
        for default in key.all("default").map(|field| &*field.value) {
            let fits = |of: &Type<'_>| match of {
                Type::Flag => matches!(default, "true" | "false"),
                Type::Percentage => units::percent(default).is_some(),
                Type::Path { max } => default.starts_with('/') && default.len() as u64 <= *max,
                Type::Duration(range) => within(range, millis(default)),
                Type::Number(range) => within(range, units::whole(default)),
                Type::Size(range) => within(range, units::size(default)),
                Type::Text { length, .. } => within(length, Some(default.len() as u64)),
                Type::Word(words) => words.contains(&default),
                _ => false,
            };
            assert!(types(key).iter().any(fits), "{}: {default}", key.name);
        }
    }
}
