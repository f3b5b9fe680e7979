//! Writes memberlist's dialect of MessagePack. It follows the old specification, in which one type, *raw*, serves for
//! both strings and bytes. `rmp` calls its markers `FixStr`, `Str16` and `Str32`. Empty bytes are written as nil.
//!
//! Each value begins with a *marker*, a byte that gives its type. A `Fix` marker also contains the value's length.

use rmp::Marker;

/// A map or an array with fewer items than this has a `Fix` marker.
const FIXED_ITEMS_BELOW: usize = 16;
/// A raw value with fewer bytes than this has a `Fix` marker.
const FIXED_BYTES_BELOW: usize = 32;

/// Appends the head of a map of `entries` entries.
pub fn write_map(out: &mut Vec<u8>, entries: usize) {
    write_head(
        out,
        entries,
        FIXED_ITEMS_BELOW,
        [Marker::FixMap(entries as u8), Marker::Map16, Marker::Map32],
    );
}

/// Appends the head of an array of `elements` elements.
pub fn write_array(out: &mut Vec<u8>, elements: usize) {
    write_head(
        out,
        elements,
        FIXED_ITEMS_BELOW,
        [Marker::FixArray(elements as u8), Marker::Array16, Marker::Array32],
    );
}

/// Appends a text as raw. It never uses the newer `str8`, because memberlist's library, go-msgpack 0.5.5, does not
/// write that.
pub fn write_str(out: &mut Vec<u8>, text: &str) {
    write_raw(out, text.as_bytes());
}

/// Appends bytes as [`write_str`] does; nil if there are none.
pub fn write_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    if bytes.is_empty() { out.push(Marker::Null.to_u8()) } else { write_raw(out, bytes) }
}

/// Appends a number in the shortest unsigned form.
pub fn write_uint(out: &mut Vec<u8>, n: u64) {
    match n {
        0..=0x7F => out.push(n as u8),
        0x80..=0xFF => write_big_endian(out, Marker::U8, n, 1),
        0x100..=0xFFFF => write_big_endian(out, Marker::U16, n, 2),
        0x1_0000..=0xFFFF_FFFF => write_big_endian(out, Marker::U32, n, 4),
        _ => write_big_endian(out, Marker::U64, n, 8),
    }
}

/// Appends true or false.
pub fn write_bool(out: &mut Vec<u8>, value: bool) {
    out.push(if value { Marker::True } else { Marker::False }.to_u8());
}

fn write_raw(out: &mut Vec<u8>, bytes: &[u8]) {
    write_head(
        out,
        bytes.len(),
        FIXED_BYTES_BELOW,
        [Marker::FixStr(bytes.len() as u8), Marker::Str16, Marker::Str32],
    );
    out.extend_from_slice(bytes);
}

/// Appends a marker and the length `len`, in the shortest form. A length below `fixed_below` fits into the marker
/// `fixed` itself. `short` is followed by two bytes of length, and `long` by four.
fn write_head(out: &mut Vec<u8>, len: usize, fixed_below: usize, [fixed, short, long]: [Marker; 3]) {
    match len {
        _ if len < fixed_below => out.push(fixed.to_u8()),
        ..=0xFFFF => write_big_endian(out, short, len as u64, 2),
        _ => write_big_endian(out, long, len as u64, 4),
    }
}

/// Appends the marker, and then `n` in `width` bytes.
fn write_big_endian(out: &mut Vec<u8>, marker: Marker, n: u64, width: usize) {
    out.push(marker.to_u8());
    out.extend_from_slice(&n.to_be_bytes()[8 - width..]);
}
