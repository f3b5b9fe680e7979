//! The form in which a child hands a parsed value to the daemon, so that the daemon needs no parser for it.
//!
//! It is a sequence of numbers and byte strings, without names. Only the same build can read it, so it is never stored or sent
//! to a peer. It may hold secrets, so it is never logged either.
//!
//! `packed/macros.rs` implements [`Pack`] for our own types, and `packed/standard.rs` for those of the standard library.

mod macros;
mod standard;

pub(crate) use macros::packed;

/// Every packed value starts with this text, and the reader refuses any other.
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Packs `value`, preceded by this program's version.
pub fn write(value: &impl Pack) -> Vec<u8> {
    let mut packer = Packer(Vec::new());
    packer.bytes(VERSION.as_bytes());
    value.pack(&mut packer);
    packer.0
}

/// Returns `None` unless `bytes` is exactly one value that this version has written.
pub fn read<T: Pack>(bytes: &[u8]) -> Option<T> {
    let mut unpacker = Unpacker { rest: bytes, has_failed: false };
    if unpacker.bytes() != VERSION.as_bytes() {
        return None;
    }

    let value = T::unpack(&mut unpacker);
    (!unpacker.has_failed && unpacker.rest.is_empty()).then_some(value)
}

/// Whether `value` is still the same after it was written and read. This is for tests and assertions.
pub fn reads_back<T: Pack + PartialEq>(value: &T) -> bool {
    read(&write(value)).as_ref() == Some(value)
}

/// A type with a packed form. `names!` implements it for its enums, and `packed!` for other types.
pub trait Pack: Sized {
    fn pack(&self, packer: &mut Packer);

    /// Reads a value. On bad input it calls [`Unpacker::fail`] and returns a placeholder, which [`read`] then discards.
    /// It does not return a `Result`, because an early return after each field would need code to drop the fields read
    /// so far, and make the daemon larger.
    fn unpack(unpacker: &mut Unpacker<'_>) -> Self;
}

/// The bytes that are written so far.
pub struct Packer(Vec<u8>);

impl Packer {
    /// Writes seven bits in each byte, the lowest first (LEB128).
    pub fn number(&mut self, mut number: u64) {
        while number >= 0x80 {
            self.0.push(number as u8 | 0x80);
            number >>= 7;
        }
        self.0.push(number as u8);
    }

    pub fn bytes(&mut self, bytes: &[u8]) {
        self.number(bytes.len() as u64);
        self.0.extend_from_slice(bytes);
    }

    pub fn list<T: Pack>(&mut self, items: &[T]) {
        self.number(items.len() as u64);
        for item in items {
            item.pack(self);
        }
    }
}

/// The bytes that are still to be read. After a failure, all numbers are zero and all lists are empty.
pub struct Unpacker<'a> {
    rest: &'a [u8],
    has_failed: bool,
}

impl<'a> Unpacker<'a> {
    /// Makes [`read`] return `None`.
    pub fn fail(&mut self) {
        self.rest = &[];
        self.has_failed = true;
    }

    /// Reads a number, and fails if it is greater than `max`.
    pub fn number(&mut self, max: u64) -> u64 {
        let (mut number, mut shift) = (0, 0);
        while shift < u64::BITS
            && let Some((&byte, rest)) = self.rest.split_first()
        {
            self.rest = rest;
            number |= u64::from(byte & 0x7f) << shift;
            shift += 7;

            if number > max {
                break;
            }
            if byte < 0x80 {
                return number;
            }
        }
        self.fail();
        0
    }

    /// Reads an index, and returns that item of `choices`, which must not be empty.
    pub fn one_of<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.number(choices.len() as u64 - 1) as usize]
    }

    pub fn bytes(&mut self) -> &'a [u8] {
        let length = self.length();
        let (bytes, rest) = self.rest.split_at(length);
        self.rest = rest;
        bytes
    }

    fn text(&mut self) -> &'a str {
        let text = str::from_utf8(self.bytes());
        self.or_fail(text.ok(), "")
    }

    /// Reads the length of a list or a byte string. Each item takes at least a byte, so a length beyond the remaining
    /// input is a failure. That keeps bad input from causing a huge allocation.
    fn length(&mut self) -> usize {
        let length = self.number(usize::MAX as u64) as usize;
        self.or_fail((length <= self.rest.len()).then_some(length), 0)
    }

    /// Returns the value. If there is none, records a failure and returns `placeholder`.
    fn or_fail<T>(&mut self, value: Option<T>, placeholder: T) -> T {
        if value.is_none() {
            self.fail();
        }
        value.unwrap_or(placeholder)
    }
}

#[cfg(test)]
mod tests {
    use core::net::{IpAddr, SocketAddr};
    use core::time::Duration;
    use std::rc::Rc;

    use proptest::prelude::*;

    use super::*;

    #[derive(Debug, PartialEq)]
    struct Sample {
        shapes: Vec<Shape>,
        extremes: (u8, u64, Duration),
        result: Result<Option<IpAddr>, String>,
    }

    #[derive(Debug, PartialEq)]
    enum Shape {
        Plain,
        Wrapped(SocketAddr),
        Named { name: Rc<str>, ports: [u16; 2] },
    }

    packed! {
        struct Sample { shapes, extremes, result }
        enum Shape { Plain, Wrapped(addr), Named { name, ports } }
    }

    fn sample() -> Sample {
        Sample {
            shapes: vec![
                Shape::Plain,
                Shape::Wrapped("[fe80::1%3]:7946".parse().unwrap()),
                Shape::Named { name: "zürich\0".into(), ports: [127, 128] },
            ],
            extremes: (u8::MAX, u64::MAX, Duration::MAX),
            result: Ok(Some("::ffff:192.0.2.1".parse().unwrap())),
        }
    }

    #[test]
    fn what_was_written_reads_back() {
        assert_eq!(read(&write(&sample())), Some(sample()));
    }

    #[test]
    fn a_value_that_is_cut_short_or_followed_by_more_is_refused() {
        let bytes = write(&sample());
        for length in 0..bytes.len() {
            assert_eq!(read::<Sample>(&bytes[..length]), None, "{length} bytes");
        }
        assert_eq!(read::<Sample>(&[&bytes[..], b"\0"].concat()), None);
    }

    #[test]
    fn a_value_of_another_version_is_refused() {
        let mut bytes = write(&sample());
        bytes[1] += 1;
        assert_eq!(read::<Sample>(&bytes), None);
    }

    #[test]
    fn a_number_that_does_not_fit_is_refused() {
        assert_eq!(read::<u8>(&write(&256_u16)), None);
        assert_eq!(read::<Shape>(&write(&3_u8)), None);
        assert_eq!(read::<Vec<u8>>(&write(&u64::MAX)), None);
    }

    proptest! {
        #[test]
        fn a_changed_byte_causes_no_panic(position: prop::sample::Index, byte: u8) {
            let mut bytes = write(&sample());
            *position.get_mut(&mut bytes) = byte;
            read::<Sample>(&bytes);
        }
    }
}
