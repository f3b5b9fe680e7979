//! src/config/schema.rs: what the parser needs to know about each key.

use super::settings::{OBJECTS, OPEN, PATH_MAX, Range, Type, main_type};
use super::table::Row;
use super::{UPDATE, is_up_to_date};

#[test]
fn the_tables_of_the_parser_are_up_to_date() {
    let mut code = format!(
        "//! The keys of each kind of object. Do not edit: this is generated from `settings.md` by\n//! `{UPDATE}`.\n\n\
         use super::key::Type::*;\nuse super::key::{{Key, key}};\n\n"
    );
    for key in OBJECTS.iter().flat_map(|object| &object.rows) {
        if let Some(constant) = key.value("constant") {
            code += &format!("pub const {constant}: &str = {:?};\n", key.required("default"));
        }
    }
    for object in OBJECTS.iter() {
        let rows: String = object.rows.iter().map(row).collect();
        code += &format!("\npub const {}: &[Key] = &[\n{rows}];\n", object.name.to_uppercase());
    }
    is_up_to_date("src/config/schema.rs", &code);
}

fn row(key: &Row) -> String {
    let mut defaults = key.value("default").unwrap_or_default().to_owned();
    assert!(!defaults.contains(';'), "{}: a semicolon separates defaults", key.name);
    for field in key.all("default") {
        defaults.extend(field.qualifiers.iter().map(|variant| format!(";{variant}={}", field.value)));
    }
    let only = key.value("only").map_or(String::new(), |_| format!(".only(&{:?})", key.words("only")));
    format!("key({:?}, {}, {defaults:?}){only},\n", key.name, in_rust(&main_type(key)))
}

fn in_rust(of: &Type<'_>) -> String {
    let most = |length: &Range| if length.max == OPEN { "usize::MAX".into() } else { length.max.to_string() };
    match of {
        Type::Flag => "Flag".into(),
        Type::Path { max } => format!("Path({max})"),
        Type::Duration(Range { min, max }) => format!("Duration({min}, {max})"),
        Type::Number(Range { min, max }) => format!("Whole({min}, {max})"),
        Type::Size(Range { min, max }) => format!("Size({min}, {max})"),
        Type::Text { length, .. } => format!("Text({})", most(length)),
        Type::Word(words) => format!("Word(&{words:?})"),
        // The reader chooses the words, as for the events of each mode.
        Type::List { length, of, .. } if matches!(**of, Type::Word(_)) => {
            format!("List({}, &Other)", most(length))
        }
        Type::List { length, of, .. } => format!("List({}, &{})", most(length), in_rust(of)),
        Type::Map { length, .. } => format!("Map({})", most(length)),
        Type::Command => format!("List(usize::MAX, &Path({PATH_MAX}))"),
        Type::Percentage | Type::Object(_) => "Other".into(),
    }
}
