//! Reads and writes the structs of memberlist and Serf, which are Go programs. On the wire, a struct is a MessagePack
//! map from the fields' Go names to their values. `go_struct!` declares such a struct, and [`Value`] is what its
//! fields' types implement.

use super::Error;
use super::msgpack::{self, Reader};

/// A struct, or the value of one of its fields.
pub trait Value<'a>: Sized {
    fn read(reader: &mut Reader<'a>) -> Result<Self, Error>;
    fn write(&self, out: &mut Vec<u8>);

    /// Whether a struct leaves out the field that has this value.
    fn is_omitted(&self) -> bool {
        false
    }

    /// Appends the type byte `kind` and this value.
    fn write_as(&self, kind: u8, out: &mut Vec<u8>) {
        out.push(kind);
        self.write(out);
    }
}

/// Declares a struct that is a [`Value`]. List the fields in the order of their keys, because Go writes them so.
///
/// A field is written as `pub seq as "SeqNo": u32,`, with its key on the wire in quotes. A field that is missing on the wire keeps
/// its default.
///
/// A field may end with `where FUNCTION`. Its value is then passed through that function, both when it is read and when it is
/// written. If the function fails, a read fails too, and a write uses the type's default instead.
macro_rules! go_struct {
    (
        $(#[$meta:meta])*
        $vis:vis struct $name:ident<'a> {
            $($(#[$doc:meta])* $field_vis:vis $field:ident as $key:literal: $type:ty $(where $check:ident)?,)+
        }
    ) => {
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        $vis struct $name<'a> { $($(#[$doc])* $field_vis $field: $type,)+ }

        impl<'a> Value<'a> for $name<'a> {
            fn read(reader: &mut Reader<'a>) -> Result<Self, Error> {
                let mut this = Self::default();
                reader.fields(&mut |key, value| {
                    $(if key == $key.as_bytes() {
                        this.$field = Value::read(value)?;
                        $(this.$field = $check(this.$field)?;)?
                        return Ok(true);
                    })+
                    Ok(false)
                })?;
                Ok(this)
            }

            fn write(&self, out: &mut Vec<u8>) {
                $crate::wire::msgpack::write_map(out, 0 $(+ usize::from(!self.$field.is_omitted()))+);
                $(
                    let value = self.$field;
                    $(let value = $check(value).unwrap_or_default();)?
                    if !value.is_omitted() {
                        $crate::wire::structs::field(out, $key, value);
                    }
                )+
            }
        }
    };
}
pub(super) use go_struct;

/// Appends one entry of a struct's map.
pub fn field<'a>(out: &mut Vec<u8>, key: &str, value: impl Value<'a>) {
    msgpack::write_str(out, key);
    value.write(out);
}

/// Reads a struct, and returns only its field `name`, which `read` reads. If the field is missing, the result is the
/// default.
pub fn read_field<'a, T: Default>(
    reader: &mut Reader<'a>,
    name: &str,
    read: fn(&mut Reader<'a>) -> Result<T, Error>,
) -> Result<T, Error> {
    let mut found = T::default();
    reader.fields(&mut |key, value| {
        let is_wanted = key == name.as_bytes();
        if is_wanted {
            found = read(value)?;
        }
        Ok(is_wanted)
    })?;
    Ok(found)
}

// An optional field of bytes. `None` leaves the field out of the map.
impl<'a> Value<'a> for Option<&'a [u8]> {
    fn read(reader: &mut Reader<'a>) -> Result<Self, Error> {
        reader.bytes().map(Some)
    }

    fn write(&self, out: &mut Vec<u8>) {
        msgpack::write_bytes(out, self.unwrap_or_default());
    }

    fn is_omitted(&self) -> bool {
        self.is_none()
    }
}

/// Implements [`Value`] for plain types. Each line names a type, the method of [`Reader`] that reads it, and the
/// function of [`msgpack`] that writes it.
macro_rules! values {
    ($($type:ty: $read:ident, $write:ident;)+) => {$(
        impl<'a> Value<'a> for $type {
            fn read(reader: &mut Reader<'a>) -> Result<Self, Error> {
                reader.$read()
            }

            fn write(&self, out: &mut Vec<u8>) {
                msgpack::$write(out, (*self).into());
            }
        }
    )+};
}

values! {
    bool: bool, write_bool;
    u8: uint, write_uint;
    u16: uint, write_uint;
    u32: uint, write_uint;
    u64: uint, write_uint;
    &'a str: str, write_str;
    &'a [u8]: bytes, write_bytes;
}
