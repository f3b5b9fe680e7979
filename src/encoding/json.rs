//! Helpers for reading and writing JSON, and the macro `objects!`. It declares the structs that the daemon reads from
//! JSON, such as requests, replies and the state file.
//!
//! `#[derive(Deserialize)]` takes about 350 bytes of the binary for each field. `objects!` implements the same trait by
//! overwriting the fields of a default value, which takes a fraction of that.

use core::fmt;

use serde::de::{Deserialize, Error, IgnoredAny, MapAccess, Visitor};
use serde::{Serialize, Serializer};
use serde_json::Value;

/// Parses JSON. Use this for all of it, because each other entry point of serde_json links a second copy of its parser.
pub fn read<'a, T: Deserialize<'a>>(text: &'a (impl AsRef<[u8]> + ?Sized)) -> serde_json::Result<T> {
    serde_json::from_slice(text.as_ref())
}

/// A value as JSON. This cannot fail, because all our map keys are strings.
pub fn text(value: &impl Serialize) -> String {
    serde_json::to_string(value).unwrap_or_default()
}

/// Like [`text`], but writes into `buffer`, which must be empty. That lets the caller choose its capacity.
pub fn text_in(mut buffer: Vec<u8>, value: &impl Serialize) -> String {
    let _ = serde_json::to_writer(&mut buffer, value);
    String::from_utf8(buffer).unwrap_or_default()
}

/// Whether a key is a comment. JSON has no comments, so the configuration file uses keys for them.
pub fn is_comment(key: &str) -> bool {
    key.starts_with("//")
}

/// The keys and values of a JSON object, without the comments. There are none if the value is not an object.
pub fn members(object: &Value) -> impl Iterator<Item = (&str, &Value)> {
    let all = object.as_object().into_iter().flatten();
    all.map(|(key, value)| (key.as_str(), value)).filter(|(key, _)| !is_comment(key))
}

/// Wraps a function that returns an iterator, and serializes the items as a list without holding them all at once.
pub struct Each<F>(pub F);

impl<F: Fn() -> I, I: Iterator<Item: Serialize>> Serialize for Each<F> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq((self.0)())
    }
}

/// Declares structs with `Default` and `Deserialize`.
///
/// Unknown keys are ignored. A field that is missing or `null` keeps its default, unless `requires` lists it.
/// `field as "key"` gives a field another name in JSON.
macro_rules! objects {
    ($(
        $(#[$meta:meta])*
        $vis:vis struct $name:ident $(requires $($required:ident),+)? {
            $($(#[$field_meta:meta])* $field_vis:vis $field:ident $(as $key:literal)?: $type:ty,)+
        }
    )+) => {$(
        $(#[$meta])*
        #[derive(Default)]
        $vis struct $name {
            $($(#[$field_meta])* $(#[serde(rename = $key)])? $field_vis $field: $type,)+
        }

        impl $crate::encoding::json::Object for $name {
            const REQUIRED: &[&str] = &[$($(stringify!($required)),+)?];

            fn read_field<'de, M: serde::de::MapAccess<'de>>(
                &mut self,
                key: &str,
                map: &mut M,
            ) -> Result<bool, M::Error> {
                // The array's first element is the name given with `as` if there is one, and otherwise the field's
                // name.
                $(if key == [$($key,)? stringify!($field)][0] {
                    return $crate::encoding::json::read_value(map, &mut self.$field);
                })+
                $crate::encoding::json::skip_value(map)
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let mut object = Self::default();
                deserializer.deserialize_map($crate::encoding::json::Fields(&mut object))?;
                Ok(object)
            }
        }
    )+};
}
pub(crate) use objects;

/// A struct that `objects!` has declared.
pub(crate) trait Object {
    const REQUIRED: &[&str];
    /// Reads the value of `key`. Returns whether that has set a field.
    fn read_field<'de, M: MapAccess<'de>>(&mut self, key: &str, map: &mut M) -> Result<bool, M::Error>;
}

/// The visitor that overwrites an object's fields with those in the JSON.
pub(crate) struct Fields<'a, T>(pub &'a mut T);

impl<'de, T: Object> Visitor<'de> for Fields<'_, T> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON object")
    }

    fn visit_map<M: MapAccess<'de>>(self, mut map: M) -> Result<(), M::Error> {
        read_fields(&mut map, T::REQUIRED, &mut |key, map| self.0.read_field(key, map))
    }
}

/// A function that does the work of [`Object::read_field`].
type ReadField<'a, M, E> = &'a mut dyn FnMut(&str, &mut M) -> Result<bool, E>;

/// Calls `read_field` for each key of a JSON object, and fails if one of the `required` fields was not set. It is not
/// generic over the struct, so all structs share its code.
fn read_fields<'de, M: MapAccess<'de>>(
    map: &mut M,
    required: &[&'static str],
    read_field: ReadField<'_, M, M::Error>,
) -> Result<(), M::Error> {
    let mut missing = required.to_vec();
    while let Some(key) = map.next_key::<String>()? {
        if read_field(&key, map)? {
            missing.retain(|name| *name != key);
        }
    }
    missing.first().map_or(Ok(()), |name| Err(Error::missing_field(name)))
}

/// Reads the next value into `field`, unless it is `null`. Returns whether it has set the field.
pub(crate) fn read_value<'de, M: MapAccess<'de>, T: Deserialize<'de>>(
    map: &mut M,
    field: &mut T,
) -> Result<bool, M::Error> {
    let Some(value) = map.next_value::<Option<T>>()? else { return Ok(false) };
    *field = value;
    Ok(true)
}

/// Skips the value of an unknown key. Returns false, because no field was set.
pub(crate) fn skip_value<'de, M: MapAccess<'de>>(map: &mut M) -> Result<bool, M::Error> {
    map.next_value().map(|IgnoredAny| false)
}

#[cfg(test)]
mod tests {
    use super::*;

    objects! {
        #[derive(Debug, PartialEq, serde::Serialize)]
        struct Sample requires name {
            name: String,
            is_self as "self": bool,
            inner: Vec<Sample>,
        }
    }

    #[test]
    fn what_was_written_reads_back() {
        let sample = Sample { name: "a".into(), is_self: true, inner: vec![Sample::default()] };
        let text = serde_json::to_string(&sample).unwrap();
        assert!(text.starts_with(r#"{"name":"a","self":true,"#), "{text}");
        assert_eq!(read::<Sample>(&text).unwrap(), sample);
    }

    #[test]
    fn unknown_missing_and_null_fields_change_nothing() {
        let found: Sample =
            read(r#"{"new": [{"self": 1}], "name": "a", "inner": null, "is_self": true}"#).unwrap();
        assert_eq!(found, Sample { name: "a".into(), ..Sample::default() });
    }

    #[test]
    fn wrong_shapes_are_errors() {
        for (text, reason) in [
            (r#"["a", true, []]"#, "expected a JSON object"),
            (r#"{"name": "a", "inner": {}}"#, "expected a sequence"),
            (r#"{"name": "a", "inner": [{}]}"#, "missing field `name`"),
            (r#"{"name": null}"#, "missing field `name`"),
        ] {
            let error = read::<Sample>(text).unwrap_err().to_string();
            assert!(error.contains(reason), "{text}: {error}");
        }
    }
}
