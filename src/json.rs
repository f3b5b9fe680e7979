//! Turns parsed JSON into types.
//!
//! serde_json also accepts a list in place of an object, so every struct gets a second reader. Nothing writes that
//! form, and those readers would be a large part of the binary.

use serde::de::value::{MapDeserializer, SeqDeserializer};
use serde::de::{Deserialize, Deserializer, Error as _, IntoDeserializer, Visitor};
use serde_json::{Error, Value};

/// Use this for all types, because each further deserializer duplicates the derived code.
pub fn read<'a, T: Deserialize<'a>>(value: &'a Value) -> Result<T, Error> {
    T::deserialize(Reader(value))
}

struct Reader<'a>(&'a Value);

/// serde_json reads the values that contain no struct.
macro_rules! forward {
    ($($method:ident($($name:ident: $type:ty),*))*) => {$(
        fn $method<V: Visitor<'a>>(self, $($name: $type,)* visitor: V) -> Result<V::Value, Error> {
            self.0.$method($($name,)* visitor)
        }
    )*};
}

impl<'a> Deserializer<'a> for Reader<'a> {
    type Error = Error;

    forward! {
        deserialize_any() deserialize_ignored_any() deserialize_identifier() deserialize_bool() deserialize_unit()
        deserialize_i8() deserialize_i16() deserialize_i32() deserialize_i64() deserialize_f32() deserialize_f64()
        deserialize_u8() deserialize_u16() deserialize_u32() deserialize_u64()
        deserialize_char() deserialize_str() deserialize_string() deserialize_bytes() deserialize_byte_buf()
        deserialize_unit_struct(name: &'static str) deserialize_tuple_struct(name: &'static str, len: usize)
        deserialize_enum(name: &'static str, variants: &'static [&'static str])
    }

    fn deserialize_option<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.0.is_null() { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_newtype_struct<V: Visitor<'a>>(self, _: &str, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Error> {
        let items = self.0.as_array().ok_or_else(|| wrong_type("a list"))?;
        SeqDeserializer::new(items.iter().map(Reader)).deserialize_any(visitor)
    }

    fn deserialize_tuple<V: Visitor<'a>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_map<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Error> {
        let fields = self.0.as_object().ok_or_else(|| wrong_type("an object"))?;
        visitor.visit_map(MapDeserializer::new(fields.iter().map(|(key, value)| (&**key, Reader(value)))))
    }

    fn deserialize_struct<V: Visitor<'a>>(self, _: &str, _: &[&str], visitor: V) -> Result<V::Value, Error> {
        self.deserialize_map(visitor)
    }
}

impl<'a> IntoDeserializer<'a, Error> for Reader<'a> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

fn wrong_type(expected: &str) -> Error {
    Error::custom(format_args!("invalid type, expected {expected}"))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde_json::json;

    use super::*;

    #[derive(Debug, PartialEq, serde::Deserialize)]
    struct Sample {
        pairs: Vec<(String, Option<u32>)>,
        inner: Option<BTreeMap<String, Sample>>,
    }

    #[test]
    fn it_reads_what_serde_json_reads() {
        let value = json!({"pairs": [["a", 1], ["b", null]], "inner": {"c": {"pairs": [], "new": [{}]}}});
        assert_eq!(read::<Sample>(&value).unwrap(), Sample::deserialize(&value).unwrap());
    }

    #[test]
    fn wrong_shapes_are_errors() {
        let error = |value: Value| read::<Sample>(&value).unwrap_err().to_string();
        assert_eq!(error(json!([[], null])), "invalid type, expected an object");
        assert_eq!(error(json!({"pairs": {}})), "invalid type, expected a list");
        assert_eq!(error(json!({})), "missing field `pairs`");
        assert!(error(json!({"pairs": [["a", 1, 2]]})).starts_with("invalid length 3"));
    }
}
