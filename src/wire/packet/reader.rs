//! Unwraps the messages of a received UDP datagram.
//!
//! It first checks the cluster's label, decrypts, and checks the CRC. What remains is a message or a *wrapper*, and a
//! peer may nest wrappers. One kind is a compressed message, which is *inflated*. The other is a *compound*: its type
//! byte, the number of its *parts*, two bytes of length for each, and then the parts. The number of messages, the depth
//! and the inflated size are limited, so that a small packet cannot cause much work.

use crate::wire::msgpack::Reader;
use core::ops::Range;

use super::Envelope;
use crate::limits::{INFLATED_PARTS_MAX, MESSAGES_PER_PACKET_MAX, NESTING_MAX, PACKET_IN_MAX};
use crate::wire::crc::crc32;
use crate::wire::lzw::Input;
use crate::wire::{COMPOUND, COMPRESSED, CRC, Error, Message, lzw};

/// The capacity that the scratch buffer keeps between packets. A normal packet inflates to less.
const SCRATCH_KEPT: usize = 4 * 1024;

/// Unwraps `packet` in place, and passes each message to `each`. `envelope` has the label and the keys to expect.
///
/// An error that concerns the whole packet is returned. An error in one part of a compound goes to `each` instead.
/// `scratch` is a buffer for the inflated data, which may have at most [`PACKET_IN_MAX`] bytes.
pub fn open(
    envelope: &Envelope,
    packet: &mut [u8],
    scratch: &mut Vec<u8>,
    each: &mut dyn FnMut(Result<Message<'_>, Error>),
) -> Result<(), Error> {
    scratch.clear();
    scratch.shrink_to(SCRATCH_KEPT);
    if packet.len() > PACKET_IN_MAX {
        return Err(Error::TooLong);
    }
    let start = envelope.check_label(packet)?;
    let mut body = packet.get_mut(start..).ok_or(Error::Truncated)?;
    if !envelope.keys.is_empty() {
        body = envelope.keys.open(envelope.label(), body)?;
    }
    let body = check_crc(body)?;
    let messages_left = MESSAGES_PER_PACKET_MAX;
    let inflations_left = INFLATED_PARTS_MAX;
    let mut walk = Walk { packet: body, scratch, each, messages_left, inflations_left };
    // Begin with the whole body, which lies within no wrapper.
    walk.dispatch(&PacketPart { inflated: false, range: 0..body.len() }, 0)
}

/// Checks the CRC header if there is one, and returns what follows it. A CRC is accepted only here, and not inside a
/// wrapper.
fn check_crc(bytes: &[u8]) -> Result<&[u8], Error> {
    let Some((&CRC, rest)) = bytes.split_first() else { return Ok(bytes) };
    let (expected, body) = rest.split_first_chunk().ok_or(Error::Truncated)?;
    if crc32(body) == u32::from_be_bytes(*expected) { Ok(body) } else { Err(Error::Checksum) }
}

/// One walk through the compound and compressed wrappers of a packet.
struct Walk<'w> {
    /// The packet after decryption, without its label and CRC.
    packet: &'w [u8],
    /// The data that has been inflated so far.
    scratch: &'w mut Vec<u8>,
    /// Gets each message, and each error in a part.
    each: &'w mut dyn FnMut(Result<Message<'_>, Error>),
    /// How many more messages the packet may have. A part with an error counts too.
    messages_left: usize,
    /// How many more compressed messages the packet may have.
    inflations_left: usize,
}

/// The position of a part. A slice would not work, because the scratch buffer grows while its parts are read.
struct PacketPart {
    /// Set if `range` refers to the scratch buffer. Otherwise it refers to the packet.
    inflated: bool,
    range: Range<usize>,
}

impl PacketPart {
    /// The part's bytes, from whichever of the two buffers has them.
    fn of<'b>(&self, packet: &'b [u8], scratch: &'b [u8]) -> &'b [u8] {
        let whole = if self.inflated { scratch } else { packet };
        whole.get(self.range.clone()).unwrap_or_default()
    }
}

impl Walk<'_> {
    /// Handles one part, which lies within `depth` wrappers.
    fn dispatch(&mut self, part: &PacketPart, depth: usize) -> Result<(), Error> {
        match part.of(self.packet, self.scratch).first() {
            None => Err(Error::Truncated),
            Some(&(COMPOUND | COMPRESSED)) if depth == NESTING_MAX => Err(Error::TooDeep),
            Some(&COMPOUND) => self.compound(part, depth),
            Some(&COMPRESSED) => self.compressed(part, depth),
            Some(_) => {
                self.messages_left = self.messages_left.checked_sub(1).ok_or(Error::TooLong)?;
                let message = Message::decode(part.of(self.packet, self.scratch))?;
                (self.each)(Ok(message));
                Ok(())
            }
        }
    }

    /// Dispatches each part. If the last parts are truncated, the earlier ones still count.
    fn compound(&mut self, part: &PacketPart, depth: usize) -> Result<(), Error> {
        let bytes = part.of(self.packet, self.scratch);
        let count = usize::from(*bytes.get(1).ok_or(Error::Truncated)?);
        // The first part follows the type byte, the count and the table of lengths.
        let mut at = part.range.start + 2 + 2 * count;
        if at > part.range.end {
            return Err(Error::Truncated);
        }
        for i in 0..count {
            if self.messages_left == 0 {
                return Err(Error::TooLong);
            }
            let table = part.of(self.packet, self.scratch).get(2 + 2 * i..).unwrap_or_default();
            let len = u16::from_be_bytes(*table.first_chunk().ok_or(Error::Truncated)?);
            let range = at..at + usize::from(len);
            at = range.end;
            let is_cut_off = at > part.range.end;
            let inner = PacketPart { inflated: part.inflated, range };
            let result = if is_cut_off { Err(Error::Truncated) } else { self.dispatch(&inner, depth + 1) };
            if let Err(error) = result {
                self.messages_left = self.messages_left.saturating_sub(1);
                (self.each)(Err(error));
            }
            if is_cut_off {
                break;
            }
        }
        Ok(())
    }

    /// Inflates a compressed message, and dispatches its content. That is appended to the scratch buffer, so that one
    /// size limit covers the whole packet.
    fn compressed(&mut self, part: &PacketPart, depth: usize) -> Result<(), Error> {
        self.inflations_left = self.inflations_left.checked_sub(1).ok_or(Error::TooDeep)?;
        let start = self.scratch.len();
        let input = if part.inflated {
            let buf = read_compressed(part.of(&[], self.scratch))?;
            // The compressed bytes lie in the scratch buffer, which `inflate` must borrow mutably. So they are passed
            // as a range. If `buf` is empty, it may point anywhere, but then the range is empty too.
            let offset = (buf.as_ptr() as usize).wrapping_sub(self.scratch.as_ptr() as usize);
            Input::Within(offset..offset.saturating_add(buf.len()))
        } else {
            Input::Apart(read_compressed(part.of(self.packet, &[]))?)
        };
        lzw::inflate(input, self.scratch, PACKET_IN_MAX)?;
        let inner = PacketPart { inflated: true, range: start..self.scratch.len() };
        self.dispatch(&inner, depth + 1)
    }
}

/// Takes a compressed message that begins with its type byte, and returns the LZW data in it.
fn read_compressed(bytes: &[u8]) -> Result<&[u8], Error> {
    lzw::read_map(&mut Reader::new(bytes.get(1..).unwrap_or_default()))
}
