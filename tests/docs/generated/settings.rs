//! Joins the keys that `src/config/schema` declares with their prose. The README there explains the notation.

use std::ops::Deref;
use std::sync::LazyLock;

use picored::config::key::{Key, ObjectKind, Type, UNLIMITED, Unset};
use picored::config::schema::check::CheckKind;
use picored::config::schema::top::Profile;
use picored::config::schema::{self, top};
use picored::delivery::Mode;
use serde_json::{Value, json};

use super::table::{self, Row};
use crate::facts::read;

const FIELDS: [&str; 5] = ["examples", "unset", "reload", "example", "hint"];

/// The end of a range without a limit.
pub const OPEN: u64 = UNLIMITED as u64;

pub static OBJECTS: LazyLock<Vec<Object>> = LazyLock::new(|| ObjectKind::ALL.map(Object::read).into());

/// A kind of object with its keys.
pub struct Object {
    pub kind: ObjectKind,
    pub prose: Row,
    pub entries: Vec<Entry>,
}

/// A key with its prose.
pub struct Entry {
    key: &'static Key,
    pub object: ObjectKind,
    pub prose: Row,
}

pub fn object(kind: ObjectKind) -> &'static Object {
    &OBJECTS[kind as usize]
}

impl Object {
    fn read(kind: ObjectKind) -> Self {
        let path = source(kind, "md");
        let mut prose = table::rows(&path, &FIELDS).remove(0);
        let keys = schema::keys(kind);

        let declared: Vec<&str> = keys.iter().map(|key| key.name()).collect();
        let described: Vec<&str> = prose.rows.iter().map(|row| &*row.name).collect();
        assert_eq!(described, declared, "{path} must describe the KEYS, in their order");

        let pairs = keys.iter().zip(prose.rows.drain(..));
        let entries = pairs.map(|(key, prose)| Entry { key, object: kind, prose }).collect();
        Self { kind, prose, entries }
    }
}

fn source(kind: ObjectKind, extension: &str) -> String {
    let module = if kind == ObjectKind::Top { "top" } else { kind.as_str() };
    format!("src/config/schema/{module}.{extension}")
}

impl Entry {
    /// The alternatives of the key's type. Words such as `off` come first, except before a list of objects.
    pub fn types(&self) -> Vec<Type> {
        match self.of.element() {
            _ if self.words.is_empty() => vec![self.of],
            Type::Word => vec![self.of],
            Type::Object(_) => vec![self.of, Type::Word],
            _ => vec![Type::Word, self.of],
        }
    }

    pub fn default(&self) -> Option<Value> {
        let text = self.written_default(0)?;
        Some(match self.of {
            Type::Flag | Type::Number { .. } | Type::NumberOrPercentage { .. } => {
                serde_json::from_str(&text).unwrap_or(json!(text))
            }
            _ => json!(text),
        })
    }

    pub fn is_required(&self) -> bool {
        matches!(self.unset, Unset::Required)
    }

    /// The modes or kinds of check that use the key. Empty means all.
    pub fn only(&self) -> Vec<&'static str> {
        self.key.only(self.variants())
    }

    /// The manual's text, in Markdown.
    pub fn description(&self) -> String {
        assert!(!self.prose.text.is_empty(), "{} has no description", self.name());
        let [min, max] = ends(&self.of);
        self.prose.text.replace("{min}", &min).replace("{max}", &max)
    }

    pub fn first_sentence(&self) -> String {
        let text = self.description().replace('\n', " ").replace(['`', '*'], "");
        format!("{}.", text.split(". ").next().unwrap_or_default().trim_end_matches('.'))
    }

    /// Such as `duration, 1s to 1h; default 3s, wan 5s`.
    pub fn type_and_default(&self) -> String {
        let of = match &self.types()[..] {
            [Type::Word] => format!("one of {}", self.words.join(", ")),
            types => types.iter().map(|of| self.type_in_words(of)).collect::<Vec<_>>().join(", or "),
        };

        match self.defaults_in_words().as_deref().or(self.prose.value("unset")) {
            Some(defaults) => format!("{of}; default {defaults}"),
            None if self.is_required() => format!("{of}; required"),
            None => of,
        }
    }

    fn type_in_words(&self, of: &Type) -> String {
        let [min, max] = ends(of);
        match of {
            Type::Flag => "true or false".into(),
            Type::Percentage => "percentage".into(),
            Type::Path { .. } => "path".into(),
            Type::Duration { .. } => format!("duration, {min} to {max}"),
            Type::Number { .. } => format!("number, {min} to {max}"),
            Type::NumberOrPercentage { .. } => format!("number, {min} to {max}, or percentage"),
            Type::Size { .. } => format!("size, {min} to {max}"),
            Type::Text { .. } => format!("string, at most {max} bytes"),
            Type::Word => self.words.join(", "),
            Type::Event => "event".into(),
            Type::List { .. } | Type::Command => "list".into(),
            Type::Map { .. } | Type::Object(_) => "object".into(),
        }
    }

    /// The default of the first profile or mode, followed by those that differ from it.
    fn defaults_in_words(&self) -> Option<String> {
        let mut groups: Vec<(String, Vec<&str>)> = Vec::new();
        for (variant, name) in self.variants().iter().enumerate() {
            let default = self.written_default(variant)?;
            match groups.iter_mut().find(|(value, _)| *value == default) {
                Some((_, names)) => names.push(name),
                None => groups.push((default, vec![name])),
            }
        }

        let mut text = self.written_default(0)?;
        for (value, names) in groups.iter().skip(1) {
            text += &match self.object {
                ObjectKind::Handler => format!(", {value} in mode {}", names.join(" or ")),
                _ => format!(", {} {value}", names.join(" and ")),
            };
        }
        Some(text)
    }

    fn variants(&self) -> &'static [&'static str] {
        match self.object {
            ObjectKind::Top => Profile::NAMES,
            ObjectKind::Handler => Mode::NAMES,
            ObjectKind::Check => CheckKind::NAMES,
            _ => &[],
        }
    }
}

impl Deref for Entry {
    type Target = Key;

    fn deref(&self) -> &Key {
        self.key
    }
}

/// The ends of the range, as the manual writes them. A list of any length has those of its elements.
pub fn ends(of: &Type) -> [String; 2] {
    let range = of.range();
    match of {
        Type::List { of, .. } if range.max == OPEN => ends(of),
        _ => [of.written(range.min), of.written(range.max)],
    }
}

/// The parser would call a setting unknown that is missing from `KEYS`.
#[test]
fn every_setting_is_listed_once() {
    for Object { kind, entries, .. } in OBJECTS.iter() {
        let path = source(*kind, "rs");
        assert_eq!(read(&path).matches(": Setting<").count(), entries.len(), "{path}: KEYS must list all");

        for name in entries.iter().map(|entry| entry.name()) {
            assert_eq!(entries.iter().filter(|other| other.name() == name).count(), 1, "{name}");
        }
    }
}

#[test]
fn the_prose_says_what_applies_exactly_where_there_is_no_default() {
    for entry in OBJECTS.iter().flat_map(|object| &object.entries) {
        let name = entry.name();
        let is_kind = entry.object == ObjectKind::Check && CheckKind::parse(name).is_some();
        let needs_words = matches!(entry.unset, Unset::NoDefault) && !is_kind && name != top::SCHEMA.name();
        assert_eq!(entry.prose.value("unset").is_some(), needs_words, "{name}: default or unset");
    }
}

#[test]
fn examples_and_hints_name_only_instances_that_exist() {
    for object in OBJECTS.iter() {
        for entry in &object.entries {
            let fields = entry.prose.all("example").chain(entry.prose.all("hint"));
            for instance in fields.flat_map(|field| &field.qualifiers) {
                assert!(
                    object.prose.words("examples").contains(&&**instance),
                    "{}: {instance}",
                    entry.name()
                );
            }
        }
    }
}
