//! The layers around the messages of a UDP datagram. `packet/reader.rs` takes them off, and `packet/builder.rs` adds them.
//!
//! From the outside in, they are a *label* that keeps clusters apart, encryption, a CRC, compression, and a *compound*,
//! which has several messages. All are optional. This file has their settings and the label, which TCP streams use too.

mod builder;
mod reader;
#[cfg(test)]
mod tests;

use super::crypt::KeyRing;
use super::{Error, LABEL};
pub use builder::Builder;
pub use reader::open;

/// The length of the CRC header: a type byte and the checksum.
const CRC_HEAD: usize = 1 + 4;

/// The settings of the layers around every packet and stream.
#[derive(Clone, Default)]
pub struct Envelope {
    /// The cluster's label, of at most 255 bytes. It is empty if the cluster has none.
    pub label: Box<[u8]>,
    /// The keys for encryption. If there are none, nothing is encrypted.
    pub keys: KeyRing,
    /// The size in bytes from which a packet is compressed, if that makes it shorter. `usize::MAX` turns compression
    /// off.
    pub compress_from: usize,
    /// Whether streams are compressed.
    pub compress_streams: bool,
}

impl Envelope {
    /// The label, cut to the 255 bytes that the header allows.
    pub(super) fn label(&self) -> &[u8] {
        self.label.get(..255).unwrap_or(&self.label)
    }

    /// Appends the label header, if there is a label.
    pub(super) fn write_label(&self, out: &mut Vec<u8>) {
        if !self.label.is_empty() {
            out.extend_from_slice(&[LABEL, self.label().len() as u8]);
            out.extend_from_slice(self.label());
        }
    }

    /// Checks the label header at the front of `bytes` and returns its length. The header is a type byte, a length byte and
    /// the label.
    pub(super) fn check_label(&self, bytes: &[u8]) -> Result<usize, Error> {
        let label = self.label();
        let has_header = *bytes.first().ok_or(Error::Truncated)? == LABEL;
        if label.is_empty() {
            return if has_header { Err(Error::WrongLabel) } else { Ok(0) };
        }
        if !has_header || usize::from(*bytes.get(1).ok_or(Error::Truncated)?) != label.len() {
            return Err(Error::WrongLabel);
        }
        let theirs = bytes.get(2..2 + label.len()).ok_or(Error::Truncated)?;
        if theirs == label { Ok(2 + label.len()) } else { Err(Error::WrongLabel) }
    }
}
