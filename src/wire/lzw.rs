//! Reads and writes memberlist's *compress message*, which wraps another message. It is a type byte and a MessagePack
//! map: `Algo` is 0, and `Buf` has the inner message, compressed with LZW. To *deflate* is to compress, and to
//! *inflate* is to decompress.
//!
//! The encoder and the decoder each need up to tens of KiB, so they exist only during one call.

mod encoder;

use core::ops::Range;

use weezl::{BitOrder, LzwStatus, decode};

use super::msgpack::Reader;
use super::structs::{Value, go_struct};
use super::{COMPRESSED, Error};
pub use encoder::deflate;

/// The number of the only algorithm that memberlist has: Go's `compress/lzw`, with the least significant bit first.
const ALGO_LZW: u8 = 0;
/// The size of the pieces in which output is produced, so that a decompression bomb is noticed early, and nothing is
/// allocated by a declared size.
const PIECE: usize = 4 * 1024;

go_struct! {
    struct Compressed<'a> {
        algo as "Algo": u8,
        buf as "Buf": &'a [u8],
    }
}

/// Reads the map of a compress message (after its type byte) and returns `Buf`.
pub fn read_map<'a>(reader: &mut Reader<'a>) -> Result<&'a [u8], Error> {
    let Compressed { algo, buf } = Compressed::read(reader)?;
    if algo == ALGO_LZW { Ok(buf) } else { Err(Error::Unsupported(algo)) }
}

/// Where compressed bytes are.
#[derive(Clone)]
pub enum Input<'a> {
    /// The bytes are in a buffer of their own.
    Apart(&'a [u8]),
    /// The bytes are in this range of the output buffer, as when one compress message was inside another.
    Within(Range<usize>),
}

/// Appends the inflated `input`, up to a total of `limit` bytes in `out`. An empty result is an error. Errors leave
/// `out` unchanged.
pub fn inflate(input: Input<'_>, out: &mut Vec<u8>, limit: usize) -> Result<(), Error> {
    let start = out.len();
    let result = inflate_onto(&input, out, limit);
    if result.is_err() {
        out.truncate(start);
    } else if out.len() == start {
        return Err(Error::Malformed);
    }
    result
}

/// Does the work of [`inflate`], one [`PIECE`] at a time. After an error, `out` may have a part of the result.
fn inflate_onto(input: &Input<'_>, out: &mut Vec<u8>, limit: usize) -> Result<(), Error> {
    // The symbols of the uncompressed data have 8 bits.
    let mut decoder = decode::Decoder::new(BitOrder::Lsb, 8);
    // `consumed` counts the input bytes that were read, and `idle` the rounds in a row that have made no progress.
    let (mut consumed, mut idle) = (0, 0);
    loop {
        // Make room for one more piece, within the limit. `held` is what the buffer has so far, and `space` is the new
        // room.
        let end = out.len();
        out.resize(end.saturating_add(PIECE).min(limit).max(end), 0);
        let (held, space) = out.split_at_mut(end);
        let bytes = match input {
            Input::Apart(bytes) => bytes,
            Input::Within(range) => held.get(range.clone()).unwrap_or_default(),
        };
        // At the limit, request one more byte to distinguish a full buffer from an overflow.
        let mut beyond = [0];
        let full = space.is_empty();
        let space = if full { &mut beyond[..] } else { space };
        let step = decoder.decode_bytes(bytes.get(consumed..).unwrap_or_default(), space);
        out.truncate(if full { end } else { end + step.consumed_out });
        if full && step.consumed_out > 0 {
            return Err(Error::TooLong);
        }
        consumed += step.consumed_in;
        idle = if step.consumed_in + step.consumed_out == 0 { idle + 1 } else { 0 };
        match step.status {
            Ok(LzwStatus::Done) => return Ok(()),
            Ok(LzwStatus::NoProgress) => return Err(Error::Truncated),
            // A second idle round ends the loop, in case the decoder never reports an end.
            Ok(LzwStatus::Ok) if idle > 1 => return Err(Error::Truncated),
            Ok(LzwStatus::Ok) => {}
            Err(_) => return Err(Error::Malformed),
        }
    }
}

/// Appends the compress message (type byte and map) that holds `body`, which must not be empty: old Serf
/// agents crash on an empty one.
pub fn write(body: &[u8], out: &mut Vec<u8>) {
    Compressed { algo: ALGO_LZW, buf: &deflate(body) }.write_as(COMPRESSED, out);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn inflated(bytes: &[u8], limit: usize) -> Result<Vec<u8>, Error> {
        let mut out = Vec::new();
        inflate(Input::Apart(bytes), &mut out, limit).map(|()| out)
    }

    #[test]
    fn compression_round_trips() {
        for len in [1, 2, 300, 4_096, 5_000, 70_000] {
            let body: Vec<u8> = (0..len).map(|i: u32| (i.wrapping_mul(2_654_435_761) >> 13) as u8).collect();
            assert_eq!(inflated(&deflate(&body), 70_000).unwrap(), body);
        }
    }

    #[test]
    fn exactly_the_limit_is_accepted_and_one_byte_more_is_not() {
        for len in [100, PIECE, 3 * PIECE + 1] {
            let deflated = deflate(&vec![7; len]);
            assert_eq!(inflated(&deflated, len).map(|out| out.len()), Ok(len));
            assert_eq!(inflated(&deflated, len - 1), Err(Error::TooLong));
        }
    }

    #[test]
    fn an_error_leaves_the_output_as_it_was() {
        let mut out = b"before".to_vec();
        assert_eq!(inflate(Input::Apart(&deflate(&[7; 1_000])), &mut out, 100), Err(Error::TooLong));
        assert_eq!(inflate(Input::Apart(&[0, 3, 2]), &mut out, 100), Err(Error::Malformed));
        assert_eq!(inflate(Input::Apart(&[0]), &mut out, 100), Err(Error::Truncated));
        assert_eq!(inflate(Input::Within(3..900), &mut out, 100), Err(Error::Truncated));
        assert_eq!(out, b"before");
    }
}
