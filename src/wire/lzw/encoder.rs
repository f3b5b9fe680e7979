//! The LZW encoder. We use the `weezl` crate only to decode.
//!
//! LZW gives a number, a *code*, to each string of bytes that it has seen, and writes the code of the longest known
//! string in place of that string.
//!
//! weezl's encoder would cost memory. It grows its table through several sizes for each packet, and musl's allocator
//! then keeps up to 50 KiB resident for each of those sizes. The table here is one memory mapping, which is gone after
//! the call.

use crate::collections::{long_buffer, passing_buffer};

/// The code that resets the table. The codes below it stand for one byte each.
const CLEAR: u32 = 256;
/// The code that ends the data.
const END: u32 = 257;
/// The first code that is given to a string of several bytes.
const FIRST_FREE: u32 = 258;
/// The length of a code in bits, at the start. It grows with the table.
const WIDTH_MIN: u32 = 9;
/// The greatest length of a code, in bits.
const WIDTH_MAX: u32 = 12;
/// The number of possible codes.
const CODES_MAX: u32 = 1 << WIDTH_MAX;

/// Compresses `body`.
pub fn deflate(body: &[u8]) -> Vec<u8> {
    let mut out =
        BitWriter { bytes: passing_buffer(body.len() / 2), bits: 0, bit_count: 0, width: WIDTH_MIN };
    out.write(CLEAR);
    let Some((&first, rest)) = body.split_first() else { return out.finish() };

    let mut table = CodeTable::for_len(body.len());
    // `prefix` is the code of the bytes that were read and not yet written. It grows while the table knows the longer
    // string.
    let mut prefix = u32::from(first);
    for &byte in rest {
        if let Some(code) = table.find_or_add(prefix, byte) {
            prefix = code;
            continue;
        }

        out.write(prefix);
        out.make_room_for(table.next_code - 1);
        prefix = byte.into();

        // The table is full, so both sides start again with an empty one.
        if table.next_code > CODES_MAX {
            out.write(CLEAR);
            out.width = WIDTH_MIN;
            table.clear();
        }
    }

    out.write(prefix);
    // The decoder adds an entry to its table after the last code too, so it may expect the end code to be wider.
    out.make_room_for(table.next_code);
    out.finish()
}

/// The strings that have a code, in a hash table with linear probing.
struct CodeTable {
    /// Each slot packs three numbers, from the highest bits down: the code of the string without its last byte (12
    /// bits), that last byte (8 bits), and the string's own code (12 bits). Zero is a free slot.
    slots: Vec<u32>,
    /// The code that the next new string gets.
    next_code: u32,
}

impl CodeTable {
    /// A table for an input of `len` bytes. Each byte adds at most one string, so half of the slots stay free.
    fn for_len(len: usize) -> Self {
        let mut slots = long_buffer();
        slots.resize((2 * len.min(CODES_MAX as usize)).next_power_of_two(), 0);
        Self { slots, next_code: FIRST_FREE }
    }

    /// Returns the code of the string that consists of `prefix` and `byte`. A new string gets the next code, and the result
    /// is `None`.
    fn find_or_add(&mut self, prefix: u32, byte: u8) -> Option<u32> {
        let string = prefix << 8 | u32::from(byte);
        let mask = self.slots.len() - 1;
        // Knuth's multiplicative hash.
        let mut at = (string.wrapping_mul(2_654_435_761) >> 16) as usize & mask;

        while self.slots[at] != 0 {
            if self.slots[at] >> WIDTH_MAX == string {
                return Some(self.slots[at] % CODES_MAX);
            }
            at = (at + 1) & mask;
        }

        if self.next_code < CODES_MAX {
            self.slots[at] = string << WIDTH_MAX | self.next_code;
        }
        self.next_code += 1;
        None
    }

    fn clear(&mut self) {
        self.slots.fill(0);
        self.next_code = FIRST_FREE;
    }
}

/// Packs codes into bytes, least significant bit first.
struct BitWriter {
    bytes: Vec<u8>,
    /// The bits that do not fill a byte yet.
    bits: u32,
    /// The number of bits in `bits`.
    bit_count: u32,
    /// The current length of a code, in bits.
    width: u32,
}

impl BitWriter {
    fn write(&mut self, code: u32) {
        self.bits |= code << self.bit_count;
        self.bit_count += self.width;
        while self.bit_count >= 8 {
            self.bytes.push(self.bits as u8);
            self.bits >>= 8;
            self.bit_count -= 8;
        }
    }

    /// Widens the codes by one bit if `code` would not fit.
    fn make_room_for(&mut self, code: u32) {
        if code >= 1 << self.width && self.width < WIDTH_MAX {
            self.width += 1;
        }
    }

    /// Writes the end code, and returns all bytes.
    fn finish(mut self) -> Vec<u8> {
        self.write(END);
        if self.bit_count > 0 {
            self.bytes.push(self.bits as u8);
        }
        self.bytes
    }
}

#[cfg(test)]
mod tests {
    use weezl::BitOrder;
    use weezl::decode::Decoder;
    use weezl::encode::Encoder;

    use super::*;
    use crate::rng::Rng;

    fn random_bytes(symbols: usize) -> Vec<u8> {
        let mut rng = Rng::new(1);
        (0..200_000).map(|_| rng.below(symbols) as u8).collect()
    }

    /// Random bytes need about one code each, so the input ends at every width, and around the first full table.
    #[test]
    fn input_of_every_length_is_decoded_again() {
        let body = random_bytes(256);
        for len in (0..4_200).chain([body.len()]) {
            let decoded = Decoder::new(BitOrder::Lsb, 8).decode(&deflate(&body[..len])).unwrap();
            assert!(decoded == body[..len], "{len} bytes");
        }
    }

    /// With more than 16 symbols the outputs differ, because weezl forgets the 17th string that has the same prefix.
    #[test]
    fn the_output_is_that_of_weezl() {
        for symbols in [1, 2, 16] {
            let body = random_bytes(symbols);
            for len in (0..1_000).chain([body.len()]) {
                let expected = Encoder::new(BitOrder::Lsb, 8).encode(&body[..len]).unwrap();
                assert!(deflate(&body[..len]) == expected, "{len} bytes of {symbols} symbols");
            }
        }
    }
}
