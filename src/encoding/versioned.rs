//! Small stored files of JSON, which name their format in the field `v`.

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::json;

#[derive(Serialize)]
struct WithFormat<'a, T> {
    v: u64,
    #[serde(flatten)]
    content: &'a T,
}

pub fn text(content: &impl Serialize, format: u64) -> String {
    json::text(&WithFormat { v: format, content })
}

/// Parses a file of the `format`, or of an earlier one that `migrate` converts. The error says what is wrong with it.
pub fn read<T: DeserializeOwned>(
    bytes: &[u8],
    format: u64,
    migrate: fn(Value) -> Value,
) -> Result<T, String> {
    let damaged = |error| format!("it is damaged: {error}");
    let file: Value = json::read(bytes).map_err(damaged)?;
    // The first releases did not write the field.
    match file["v"].as_u64() {
        Some(newer) if newer > format => {
            Err(format!("it has format {newer}, which only a newer picored reads"))
        }
        _ => json::read(&json::text(&migrate(file))).map_err(damaged),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn damage_and_a_newer_format_are_errors() {
        let parse = |text: &str| read::<BTreeMap<String, u64>>(text.as_bytes(), 2, |file| file);
        let content = BTreeMap::from([("a", 7)]);
        assert_eq!(parse(&text(&content, 2)).unwrap()["a"], 7);
        assert_eq!(parse(r#"{"a":7}"#).unwrap()["a"], 7);
        assert!(parse(&text(&content, 3)).unwrap_err().contains("format 3"));
        for damaged in ["", "\0\0", r#"{"a":"#, "[1]", r#"{"a":"x"}"#] {
            assert!(parse(damaged).unwrap_err().starts_with("it is damaged"), "{damaged:?}");
        }
    }
}
