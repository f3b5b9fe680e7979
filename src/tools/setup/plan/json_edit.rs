//! Changes one member of a JSON object. The rest of the operator's text keeps its layout.

use std::collections::BTreeMap;

use serde_json::value::RawValue;

use crate::encoding::json;

/// The text of a member's value.
pub fn member<'a>(object: &'a str, key: &str) -> Option<&'a str> {
    members(object).get(key).map(|value| value.get())
}

/// The keys in the order of the text. Keys that only serve as comments are left out.
pub fn keys(object: &str) -> Vec<String> {
    let mut all = Vec::from_iter(members(object));
    // Each value is a slice of `object`, so its address gives its position in the text.
    all.sort_by_key(|(_, value)| value.get().as_ptr());
    all.into_iter().map(|(key, _)| key).filter(|key| !json::is_comment(key)).collect()
}

/// Sets a member to the JSON text `value`. A new key goes on the line of the opening brace. That adds no line, so the
/// line numbers in error messages still match the operator's file.
pub fn with_member(object: &str, key: &str, value: &str) -> String {
    if let Some(old) = member(object, key) {
        // `old` is a slice of `object`, so the difference of their addresses is its offset.
        let start = old.as_ptr().addr() - object.as_ptr().addr();
        return [&object[..start], value, &object[start + old.len()..]].concat();
    }
    let comma = if members(object).is_empty() { "" } else { "," };
    object.replacen('{', &format!("{{ {}: {value}{comma}", json::text(&key)), 1)
}

/// Removes a member, and so undoes [`with_member`] for a new key.
pub fn without_member(object: &str, key: &str) -> String {
    let Some(value) = member(object, key) else { return object.into() };
    let end = end_in(object, value);
    let ends = members(object).into_values().map(|other| end_in(object, other.get()));

    if let Some(previous_end) = ends.filter(|&other| other < end).max() {
        return [&object[..previous_end], &object[end..]].concat();
    }
    let (before, after) = (object.split_inclusive('{').next().unwrap_or_default(), &object[end..]);
    [before, after.trim_start().strip_prefix(',').unwrap_or(after)].concat()
}

/// The offset at which `slice`, a part of `object`, ends.
fn end_in(object: &str, slice: &str) -> usize {
    slice.as_ptr().addr() - object.as_ptr().addr() + slice.len()
}

/// Adds a key at the end of an object that has others.
pub fn with_last_member(object: &str, key: &str, value: &str) -> String {
    // The position right after the last member's value.
    let end = object.trim_end().strip_suffix('}').unwrap_or(object).trim_end().len();
    format!("{}, {}: {value}{}", &object[..end], json::text(&key), &object[end..])
}

fn members(object: &str) -> BTreeMap<String, &RawValue> {
    json::read(object).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_outermost_key_changes() {
        let text = "{\n \"z\": { \"node\": \"é\" },\n \"node\" : \"b\"\n}";
        assert_eq!(with_member(text, "node", "1"), text.replace("\"b\"", "1"));
        assert_eq!(keys(&with_last_member(&with_member(text, "x", "1"), "a", "2")), ["x", "z", "node", "a"]);
        assert_eq!(with_member("{}", "a", "1"), "{ \"a\": 1}");
    }

    #[test]
    fn a_member_is_removed_from_any_place() {
        let text = "{\n \"a\": 1,\n \"b\": { \"x\": 2 }\n}";
        assert_eq!(without_member(&with_member(text, "x", "[3]"), "x"), text);
        assert_eq!(without_member(text, "b"), "{\n \"a\": 1\n}");
        assert_eq!(without_member(&without_member(text, "a"), "b"), "{\n}");
    }
}
