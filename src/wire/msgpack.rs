//! Reads memberlist's dialect of MessagePack. `msgpack/writer.rs` writes it, and `msgpack/skip.rs` skips unknown
//! values.
//!
//! The dialect follows the old specification, in which one type, *raw*, serves for both strings and bytes. A struct is
//! a map with sorted keys, and an empty value may be nil.
//!
//! Each value begins with a *marker*, a byte that gives its type. A *fixint* or *fixstr* has a small number or length
//! in the marker itself. Only the markers come from the crate `rmp`. Its readers and writers do not know the raw type,
//! and their errors make it awkward to tell an incomplete stream from a malformed one.

mod skip;
mod writer;

use super::Error;
use rmp::Marker;
pub use writer::{write_array, write_bool, write_bytes, write_map, write_str, write_uint};

/// The marker of a fixstr of 0 bytes.
const FIXSTR_EMPTY: u8 = 0xA0;
/// The marker of a fixstr of 31 bytes.
const FIXSTR_LONGEST: u8 = 0xBF;

/// Reads values from the front of a byte slice. It borrows from the slice, never allocates, and checks every
/// length.
#[derive(Clone, Debug)]
pub struct Reader<'a> {
    /// The bytes that have not been read yet.
    rest: &'a [u8],
    /// How many more map entries and skipped values may be read. See [`Reader::with_limit`].
    values: usize,
}

/// A callback that reads the value of a key, or returns false if it does not know the key. See
/// [`Reader::fields`].
pub type Field<'a, 'f> = dyn FnMut(&[u8], &mut Reader<'a>) -> Result<bool, Error> + 'f;

impl<'a> Reader<'a> {
    /// Creates a reader whose work is bounded only by the length of `bytes`.
    pub fn new(bytes: &'a [u8]) -> Self {
        Self::with_limit(bytes, usize::MAX)
    }

    /// Creates a reader that fails with [`Error::TooLong`] after `values` map entries and skipped values.
    /// This bounds the cost of re-reading a stream that arrives byte by byte.
    pub fn with_limit(bytes: &'a [u8], values: usize) -> Self {
        Self { rest: bytes, values }
    }

    /// What has not been read yet.
    pub fn rest(&self) -> &'a [u8] {
        self.rest
    }

    /// Reads a struct: a map whose keys are strings, in any order. `field` reads the value of each key it
    /// knows and returns whether it did; other values are skipped. If a key appears twice, the last value
    /// wins.
    ///
    /// A struct that is encoded as an array or as nil is refused. Go accepts both, but no peer sends them.
    pub fn fields(&mut self, field: &mut Field<'a, '_>) -> Result<(), Error> {
        for _ in 0..self.map()? {
            self.count()?;
            let key = self.raw()?;
            if !field(key, self)? {
                self.skip()?;
            }
        }
        Ok(())
    }

    /// Reads a map's header and returns the number of entries.
    pub fn map(&mut self) -> Result<u32, Error> {
        match self.marker()? {
            Marker::FixMap(n) => Ok(u32::from(n)),
            Marker::Map16 => self.big_endian(2).map(|n| n as u32),
            Marker::Map32 => self.big_endian(4).map(|n| n as u32),
            _ => Err(Error::Malformed),
        }
    }

    /// Reads an array's header and returns the number of elements. Nil counts as an empty array.
    pub fn array(&mut self) -> Result<u32, Error> {
        match self.marker()? {
            Marker::Null => Ok(0),
            Marker::FixArray(n) => Ok(u32::from(n)),
            Marker::Array16 => self.big_endian(2).map(|n| n as u32),
            Marker::Array32 => self.big_endian(4).map(|n| n as u32),
            _ => Err(Error::Malformed),
        }
    }

    /// Reads a nil if that is what comes next, and returns whether it did.
    pub fn nil(&mut self) -> bool {
        self.rest.first() == Some(&Marker::Null.to_u8()) && self.take(1).is_ok()
    }

    /// Reads a number that must fit the unsigned type `T`.
    pub fn uint<T: TryFrom<i128>>(&mut self) -> Result<T, Error> {
        T::try_from(self.int()?).map_err(|_| Error::Malformed)
    }

    /// Reads a number in any integer format; nil is 0. An `i128` can hold all of them.
    pub fn int(&mut self) -> Result<i128, Error> {
        match self.marker()? {
            Marker::Null => Ok(0),
            Marker::FixPos(n) => Ok(i128::from(n)),
            Marker::FixNeg(n) => Ok(i128::from(n)),
            Marker::U8 => self.big_endian(1).map(i128::from),
            Marker::U16 => self.big_endian(2).map(i128::from),
            Marker::U32 => self.big_endian(4).map(i128::from),
            Marker::U64 => self.big_endian(8).map(i128::from),
            Marker::I8 => self.big_endian(1).map(|n| i128::from(n as u8 as i8)),
            Marker::I16 => self.big_endian(2).map(|n| i128::from(n as u16 as i16)),
            Marker::I32 => self.big_endian(4).map(|n| i128::from(n as u32 as i32)),
            Marker::I64 => self.big_endian(8).map(|n| i128::from(n as i64)),
            _ => Err(Error::Malformed),
        }
    }

    /// Reads a boolean. It also accepts the fixints 1 and 0, and nil as false.
    pub fn bool(&mut self) -> Result<bool, Error> {
        match self.marker()? {
            Marker::True | Marker::FixPos(1) => Ok(true),
            Marker::False | Marker::FixPos(0) | Marker::Null => Ok(false),
            _ => Err(Error::Malformed),
        }
    }

    /// Reads a string from raw, `str8` or `bin`; nil is empty. Unlike Go, this requires UTF-8, because our
    /// strings end up in terminals, JSON and environments.
    pub fn str(&mut self) -> Result<&'a str, Error> {
        core::str::from_utf8(self.raw()?).map_err(|_| Error::Malformed)
    }

    /// Reads bytes from raw, `str8` or `bin`; nil is empty.
    ///
    /// An array of numbers below 128 is accepted too. Each of those is encoded as one byte with that value, so the
    /// array's content can be borrowed as it is. Other arrays are refused. Go accepts them, but no peer sends them.
    pub fn bytes(&mut self) -> Result<&'a [u8], Error> {
        if !matches!(self.clone().marker()?, Marker::FixArray(_) | Marker::Array16 | Marker::Array32) {
            return self.raw();
        }
        let n = self.array()?;
        let elements = self.take(n as usize)?;
        if elements.iter().all(|&byte| byte < 0x80) { Ok(elements) } else { Err(Error::Malformed) }
    }

    /// Like [`Reader::str`], but accepts any bytes.
    pub fn raw(&mut self) -> Result<&'a [u8], Error> {
        // A shortcut for speed. Nearly all names and values of the members' tags are fixstr, and reading them is most
        // of the work in a large cluster.
        if let [marker @ FIXSTR_EMPTY..=FIXSTR_LONGEST, rest @ ..] = self.rest {
            let len = (*marker - FIXSTR_EMPTY) as usize;
            if len <= rest.len() {
                self.rest = &rest[len..];
                return Ok(&rest[..len]);
            }
        }

        let len = match self.marker()? {
            Marker::Null => 0,
            Marker::FixStr(n) => u64::from(n),
            Marker::Str8 | Marker::Bin8 => self.big_endian(1)?,
            Marker::Str16 | Marker::Bin16 => self.big_endian(2)?,
            Marker::Str32 | Marker::Bin32 => self.big_endian(4)?,
            _ => return Err(Error::Malformed),
        };
        self.take(len as usize)
    }

    /// The next `len` bytes, raw.
    pub fn take(&mut self, len: usize) -> Result<&'a [u8], Error> {
        let (taken, rest) = self.rest.split_at_checked(len).ok_or(Error::Truncated)?;
        self.rest = rest;
        Ok(taken)
    }

    fn marker(&mut self) -> Result<Marker, Error> {
        Ok(Marker::from_u8(self.big_endian(1)? as u8))
    }

    /// A big-endian number of `width` bytes, 8 at most.
    fn big_endian(&mut self, width: usize) -> Result<u64, Error> {
        Ok(self.take(width)?.iter().fold(0, |n, &byte| n << 8 | u64::from(byte)))
    }

    /// Counts one value against the limit.
    fn count(&mut self) -> Result<(), Error> {
        self.values = self.values.checked_sub(1).ok_or(Error::TooLong)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_round_trip_in_every_width() {
        for n in [0, 127, 128, 255, 256, 65_535, 65_536, u64::from(u32::MAX), 1 << 32, u64::MAX] {
            let mut out = Vec::new();
            write_uint(&mut out, n);
            let mut reader = Reader::new(&out);
            assert_eq!(reader.uint(), Ok(n));
            assert!(reader.rest().is_empty());
        }
    }

    #[test]
    fn the_string_header_changes_at_32_and_65536_bytes() {
        for (len, head) in [(0, 0xA0), (31, 0xBF), (32, 0xDA), (65_535, 0xDA), (65_536, 0xDB)] {
            let mut out = Vec::new();
            let text = "x".repeat(len);
            write_str(&mut out, &text);
            assert_eq!(out[0], head);
            assert_eq!(Reader::new(&out).str(), Ok(&*text));
        }
    }

    #[test]
    fn nesting_is_skipped_without_recursion() {
        let mut deep = vec![0x91; 1 << 20];
        deep.push(0xC0);
        assert_eq!(Reader::new(&deep).skip(), Ok(()));
        assert_eq!(Reader::with_limit(&deep, 256).skip(), Err(Error::TooLong));
    }

    #[test]
    fn declared_sizes_are_not_trusted() {
        assert_eq!(Reader::new(&[0xDB, 0xFF, 0xFF, 0xFF, 0xFF]).bytes(), Err(Error::Truncated));
        assert_eq!(Reader::new(&[0xDD, 0xFF, 0xFF, 0xFF, 0xFF]).skip(), Err(Error::Truncated));
        assert_eq!(Reader::new(&[0xDF, 0xFF, 0xFF, 0xFF, 0xFF]).skip(), Err(Error::Truncated));
        assert_eq!(Reader::new(&[0xC9, 0xFF, 0xFF, 0xFF, 0xFF]).skip(), Err(Error::Truncated));
    }

    #[test]
    fn the_last_of_two_equal_keys_wins() {
        let bytes = [0x82, 0xA1, b'a', 1, 0xA1, b'a', 2];
        let mut a = 0;
        Reader::new(&bytes)
            .fields(&mut |key, value| {
                if key == b"a" {
                    a = value.uint()?;
                }
                Ok(key == b"a")
            })
            .unwrap();
        assert_eq!(a, 2);
    }
}
