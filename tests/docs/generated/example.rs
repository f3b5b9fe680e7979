//! etc/picored.json: every key with its default or an example.

use picored::config::key::{ObjectKind, Type};
use serde_json::json;

use super::is_up_to_date;
use super::settings::{self, Entry, Object};

const INTRODUCTION: [&str; 4] = [
    "An example of the settings, for reference. Run picored init to get a file to start from.",
    "Each key's comment gives its type and default. Names, addresses, checks and handlers are examples.",
    "Keys that begin with // are comments. Durations look like 500ms, 10s, 5m, 24h or 7d, or are whole seconds.",
    "man 8 picored defines the terms, and man 5 picored.json explains every key.",
];

/// Comments are wrapped at this many characters.
const WIDTH: usize = 108;

#[test]
fn the_example_is_up_to_date() {
    let mut all = vec![comment("picored", &INTRODUCTION.map(String::from))];
    all.extend(members(settings::object(ObjectKind::Top), ""));
    is_up_to_date("etc/picored.json", &format!("{{{}}}\n", indented(&all)));
}

/// The names of an object's instances. A single instance needs no name.
fn instances(object: &Object) -> Vec<&str> {
    object.prose.value("examples").unwrap_or_default().split(' ').collect()
}

/// The keys of one instance. A key is described where it first appears.
fn members(object: &Object, instance: &str) -> Vec<String> {
    let mut members = Vec::new();
    for key in &object.entries {
        let Some(example) = example(object, key, instance) else { continue };
        let mut earlier = instances(object).into_iter().take_while(|other| *other != instance);
        let mut sentences = Vec::new();
        if earlier.all(|other| self::example(object, key, other).is_none()) {
            sentences.push(format!("{} ({})", key.first_sentence(), key.type_and_default()));
        }
        sentences.extend(field(object, key, "hint", instance).map(String::from));
        if !sentences.is_empty() {
            let gap = if members.is_empty() { "" } else { "\n" };
            members.push(format!("{gap}{}", comment(key.name(), &sentences)));
        }
        let (mark, example) = example.strip_prefix("//").map_or(("", example), |rest| ("//", rest.trim()));
        members.push(format!("\"{mark}{}\": {}", key.name(), value(key, example)));
    }
    members
}

fn example<'a>(object: &Object, key: &'a Entry, instance: &str) -> Option<&'a str> {
    match key.prose.all("example").next() {
        Some(_) => field(object, key, "example", instance),
        None => (instance == instances(object)[0]).then_some("default"),
    }
}

/// A field that names no instance is for the first.
fn field<'a>(object: &Object, key: &'a Entry, name: &str, instance: &str) -> Option<&'a str> {
    match key.prose.all(name).find(|field| field.qualifiers.iter().any(|named| named == instance)) {
        Some(field) => Some(&field.value),
        None if instance == instances(object)[0] => key.prose.value(name),
        None => None,
    }
}

fn value(key: &Entry, example: &str) -> String {
    match nested(&key.of) {
        Some(objects) => objects,
        None if example != "default" => example.into(),
        None => key.default().unwrap_or_else(|| panic!("{} needs an example", key.name())).to_string(),
    }
}

/// The value of a key that holds objects with keys of their own.
fn nested(of: &Type) -> Option<String> {
    let Type::Object(kind) = of.element() else { return None };
    let object = settings::object(*kind);
    let one = |instance| format!("{{{}}}", indented(&members(object, instance)));
    let named = |instance| format!("\"{instance}\": {}", one(instance));
    let all = instances(object).into_iter();
    Some(match of {
        Type::List { .. } => format!("[{}]", indented(&Vec::from_iter(all.map(one)))),
        Type::Map { .. } => format!("{{{}}}", indented(&Vec::from_iter(all.map(named)))),
        _ => one(""),
    })
}

fn comment(name: &str, sentences: &[String]) -> String {
    let mut lines = Vec::new();
    for mut rest in sentences.iter().map(String::as_str) {
        while let Some((line, _)) = rest.get(..=WIDTH).and_then(|head| head.rsplit_once(' ')) {
            // The type and default stay together.
            let end = line.find(". (").map_or(line.len(), |at| at + 1);
            lines.push(json!(rest[..end]).to_string());
            rest = &rest[end + 1..];
        }
        lines.push(json!(rest).to_string());
    }
    match &lines[..] {
        [line] if name.len() + line.len() < WIDTH => format!("\"// {name}\": {line}"),
        _ => format!("\"// {name}\": [{}]", indented(&lines)),
    }
}

/// What stands between the brackets of a list or an object.
fn indented(items: &[String]) -> String {
    format!("\n  {}\n", items.join(",\n").replace('\n', "\n  ").replace("  \n", "\n"))
}
