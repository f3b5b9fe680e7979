//! Skips a MessagePack value of any type, such as a field that a newer peer has added.

use super::Reader;
use crate::wire::Error;
use rmp::Marker;

/// What follows the marker and the length of a value.
enum Contents {
    /// This many bytes of data.
    Bytes(u64),
    /// This many further values: the elements of an array, or the keys and values of a map.
    Values(u64),
}

impl Reader<'_> {
    /// Skips one value and all that it contains. It does not recurse: an array or map only raises the count
    /// of values left to skip.
    pub fn skip(&mut self) -> Result<(), Error> {
        let mut left: u64 = 1;
        while left > 0 {
            left -= 1;
            // Each value counts against the reader's limit.
            self.count()?;
            match self.contents()? {
                Contents::Bytes(len) => {
                    self.take(usize::try_from(len).unwrap_or(usize::MAX))?;
                }
                Contents::Values(count) => left = left.saturating_add(count),
            }
        }
        Ok(())
    }

    /// Reads a marker, and the length if the marker has one.
    fn contents(&mut self) -> Result<Contents, Error> {
        use Contents::{Bytes, Values};
        Ok(match self.marker()? {
            Marker::FixPos(_) | Marker::FixNeg(_) | Marker::Null | Marker::True | Marker::False => Bytes(0),
            Marker::U8 | Marker::I8 => Bytes(1),
            Marker::U16 | Marker::I16 => Bytes(2),
            Marker::U32 | Marker::I32 | Marker::F32 => Bytes(4),
            Marker::U64 | Marker::I64 | Marker::F64 => Bytes(8),
            Marker::FixStr(n) => Bytes(u64::from(n)),
            Marker::Str8 | Marker::Bin8 => Bytes(self.big_endian(1)?),
            Marker::Str16 | Marker::Bin16 => Bytes(self.big_endian(2)?),
            Marker::Str32 | Marker::Bin32 => Bytes(self.big_endian(4)?),
            // An extension has a type byte before its data, so each of these is one byte longer than its marker or its
            // length says.
            Marker::FixExt1 => Bytes(2),
            Marker::FixExt2 => Bytes(3),
            Marker::FixExt4 => Bytes(5),
            Marker::FixExt8 => Bytes(9),
            Marker::FixExt16 => Bytes(17),
            Marker::Ext8 => Bytes(self.big_endian(1)? + 1),
            Marker::Ext16 => Bytes(self.big_endian(2)? + 1),
            Marker::Ext32 => Bytes(self.big_endian(4)? + 1),
            Marker::FixArray(n) => Values(u64::from(n)),
            Marker::Array16 => Values(self.big_endian(2)?),
            Marker::Array32 => Values(self.big_endian(4)?),
            Marker::FixMap(n) => Values(2 * u64::from(n)),
            Marker::Map16 => Values(2 * self.big_endian(2)?),
            Marker::Map32 => Values(2 * self.big_endian(4)?),
            Marker::Reserved => return Err(Error::Malformed),
        })
    }
}
