//! etc/picored.schema.json. Only the rules that connect several keys are written here.

use std::collections::BTreeMap;
use std::fmt::Write;

use picored::config::key::{Format, ObjectKind, PATH_MAX, Range, Type};
use picored::config::schema::check::CheckKind;
use picored::delivery::{EventKind, MemberEvent};
use serde_json::{Value, json};

use super::settings::{self, Entry, OBJECTS, OPEN, Object};
use super::{UPDATE, is_up_to_date, patterns};

/// JSON whose members stay in their order.
enum Json {
    Value(Value),
    Object(Vec<(String, Json)>),
}

type Members = Vec<(String, Json)>;

fn members<const N: usize>(of: [(&str, Value); N]) -> Members {
    of.into_iter().map(|(name, value)| (name.to_owned(), Json::Value(value))).collect()
}

fn string(pattern: &str) -> Value {
    json!({ "type": "string", "pattern": pattern })
}

/// Editors offer the examples.
fn word(words: &[&str]) -> Value {
    let mut schema = is_word(words);
    schema["examples"] = json!(words);
    schema
}

fn is_word(words: &[&str]) -> Value {
    string(&format!("^{}$", patterns::word(words)))
}

/// The ranges of the durations, with their ends as text. Their patterns are long, so each is defined once.
type Durations = BTreeMap<Range, [String; 2]>;

fn of_type(key: &Entry, of: &Type, durations: &mut Durations) -> Value {
    let range = of.range();
    let integer = json!({ "type": "integer", "minimum": range.min, "maximum": range.max });
    match *of {
        Type::Flag => json!({ "type": "boolean" }),
        Type::Percentage => string(&patterns::percent()),
        Type::Path { .. } => limited(string(patterns::FILE_PATH), "Length", &range),
        Type::Duration { .. } => {
            durations.insert(range, settings::ends(of));
            json!({ "$ref": format!("#/$defs/duration_{}", settings::ends(of).join("_")) })
        }
        Type::Number { .. } => json!({ "anyOf": [integer, string(&patterns::count(range.min, range.max))] }),
        Type::NumberOrPercentage { .. } => json!({ "anyOf": [integer, string(&patterns::percent())] }),
        Type::Size { .. } => json!({ "anyOf": [integer, string(&patterns::size(range.min, range.max))] }),
        Type::Text { format, .. } => limited(string(&patterns::of(format)), "Length", &range),
        Type::Word => word(key.words),
        Type::Event => json!({ "enum": ([EventKind::NAMES, MemberEvent::NAMES].concat()) }),
        Type::List { is_set, of, .. } => {
            let list =
                json!({ "type": "array", "uniqueItems": is_set, "items": of_type(key, of, durations) });
            limited(list, "Items", &range)
        }
        // `maxProperties` would count the comments.
        Type::Map { names, of, .. } => json!({
            "type": "object",
            "patternProperties": { "^//": true, patterns::of(names): of_type(key, of, durations) },
            "additionalProperties": false,
        }),
        Type::Object(name) => json!({ "$ref": format!("#/$defs/{name}") }),
        Type::Command => json!({
            "type": "array",
            "minItems": 1,
            "prefixItems": [of_type(key, &Type::Path { max: PATH_MAX }, durations)],
            "items": string(&patterns::of(Format::WithoutNul)),
        }),
    }
}

/// Adds keywords such as `minItems` and `maxItems`.
fn limited(mut schema: Value, what: &str, length: &Range) -> Value {
    if length.min > 0 {
        schema[format!("min{what}")] = length.min.into();
    }
    if length.max != OPEN {
        schema[format!("max{what}")] = length.max.into();
    }
    schema
}

fn property(key: &Entry, durations: &mut Durations) -> (String, Json) {
    let mut schema = members([("description", json!(key.first_sentence()))]);
    schema.extend(key.default().map(|default| ("default".to_owned(), Json::Value(default))));
    let types: Vec<Value> = key.types().iter().map(|of| of_type(key, of, durations)).collect();
    match &types[..] {
        [Value::Object(one)] => {
            schema.extend(one.clone().into_iter().map(|(name, value)| (name, Json::Value(value))))
        }
        several => schema.extend(members([("anyOf", json!(several))])),
    }
    (key.name().into(), Json::Object(schema))
}

fn object(object: &Object, durations: &mut Durations) -> Members {
    let mut all = members([("type", json!("object"))]);
    let properties = object.entries.iter().map(|key| property(key, durations));
    all.push(("properties".into(), Json::Object(properties.collect())));
    let required = object.entries.iter().filter(|key| key.is_required());
    all.extend(members([
        ("patternProperties", json!({ "^//": true })),
        ("additionalProperties", json!(false)),
        ("required", required.map(|key| key.name()).collect()),
    ]));
    all.extend(together(object));
    all
}

/// Returns the constraints between the keys of one object.
fn together(object: &Object) -> Members {
    match object.kind {
        ObjectKind::Top => members([("not", json!({ "required": ["keys", "keys_file"] }))]),
        ObjectKind::App => members([
            ("dependentRequired", json!({ "prefer": ["publish_max"] })),
            ("if", json!({ "properties": { "standby": is_word(&["read-only"]) }, "required": ["standby"] })),
            (
                "then",
                json!({ "properties": { "publish_max": { "const": 1 }, "prefer": { "minItems": 1 } }, "required": ["prefer"] }),
            ),
            ("else", json!({ "properties": { "copy": { "maxItems": 0 }, "role_command": false } })),
        ]),
        ObjectKind::Check => {
            let each =
                |kinds: Vec<&str>| Value::from_iter(kinds.iter().map(|kind| json!({ "required": [kind] })));
            let options = object.entries.iter().filter(|key| !key.only().is_empty());
            let options = options.map(|key| (key.name(), json!({ "anyOf": each(key.only()) })));
            members([
                ("oneOf", each(CheckKind::NAMES.to_vec())),
                ("dependentSchemas", options.collect()),
                ("not", json!({ "required": ["body_contains", "body_equals"] })),
            ])
        }
        ObjectKind::Handler => {
            let mode = |of: Value| json!({ "properties": { "mode": of }, "required": ["mode"] });
            let or_none = |of: Value| json!({ "properties": { "mode": of } });
            let events = |of: &[&str]| json!({ "properties": { "events": { "items": { "enum": of } } } });
            members([(
                "allOf",
                json!([
                    { "if": mode(is_word(&["event"])), "then": events(EventKind::NAMES) },
                    { "if": mode(is_word(&["serf"])), "then": events(MemberEvent::NAMES) },
                    { "if": or_none(is_word(&["sync", "picored1"])), "then": { "properties": { "events": false, "quorum": false, "apps": { "minItems": 1 } } } },
                    { "if": mode(is_word(&["fence"])), "then": { "properties": { "events": false, "quorum": false, "where": is_word(&["self"]), "apps": { "minItems": 1, "maxItems": 1 } } } },
                    { "if": or_none(is_word(&["sync"])), "then": { "properties": { "where": is_word(&["one", "all"]) } } },
                ]),
            )])
        }
        _ => Members::new(),
    }
}

fn duration((range, [from, to]): (Range, [String; 2])) -> (String, Json) {
    let seconds =
        json!({ "type": "integer", "minimum": range.min.div_ceil(1_000), "maximum": range.max / 1_000 });
    let message = format!(
        r#"must be a duration from {from} to {to}, such as "500ms", "10s", "5m", "24h", or whole seconds"#
    );
    let schema = members([
        ("anyOf", json!([seconds, string(&patterns::duration(range.min, range.max))])),
        ("errorMessage", json!(message)),
    ]);
    (format!("duration_{from}_{to}"), Json::Object(schema))
}

fn generated() -> String {
    let mut durations = Durations::new();
    let mut all = members([
        ("$schema", json!("https://json-schema.org/draft/2020-12/schema")),
        ("title", json!("picored.json, the configuration of picored")),
        ("$comment", json!(format!("Generated from src/config/schema by: {UPDATE}"))),
    ]);
    let mut objects: Vec<_> =
        OBJECTS.iter().map(|table| (table.kind.to_string(), object(table, &mut durations))).collect();
    all.extend(objects.remove(0).1);
    let mut defs: Members = objects.into_iter().map(|(name, schema)| (name, Json::Object(schema))).collect();
    defs.extend(durations.into_iter().map(duration));
    all.push(("$defs".into(), Json::Object(defs)));
    let mut text = String::new();
    write(&mut text, &Json::Object(all), 0);
    text.push('\n');
    text
}

/// Writes ordered objects on several lines and other values on one.
fn write(out: &mut String, json: &Json, depth: usize) {
    match json {
        Json::Value(value) => out.push_str(&value.to_string()),
        Json::Object(all) => {
            out.push('{');
            for (i, (name, value)) in all.iter().enumerate() {
                let comma = if i > 0 { "," } else { "" };
                let _ = write!(out, "{comma}\n{}{}: ", "  ".repeat(depth + 1), json!(name));
                write(out, value, depth + 1);
            }
            let _ = write!(out, "\n{}}}", "  ".repeat(depth));
        }
    }
}

#[test]
fn the_schema_is_up_to_date() {
    is_up_to_date("etc/picored.schema.json", &generated());
}
