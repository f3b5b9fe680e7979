//! CRC-32/IEEE (zlib's), for the CRC header of packets.

/// The IEEE polynomial, with its bits reversed.
const POLYNOMIAL: u32 = 0xEDB8_8320;

/// The checksum of `bytes`. Packets are short, so this is fast enough without a table.
pub fn crc32(bytes: &[u8]) -> u32 {
    // One step of the division, which is done for each bit. The sum starts with all bits set, and is inverted at the
    // end.
    let shift = |crc: u32, _| if crc & 1 == 1 { (crc >> 1) ^ POLYNOMIAL } else { crc >> 1 };
    !bytes.iter().fold(!0, |crc, &byte| (0..u8::BITS).fold(crc ^ u32::from(byte), shift))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_standard_check_value_matches() {
        assert_eq!(crc32(b"123456789"), 0xCBF4_3926);
        assert_eq!(crc32(b""), 0);
    }
}
