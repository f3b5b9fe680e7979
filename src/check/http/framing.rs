//! Finds the end of an HTTP body while it streams in, and removes the chunked encoding. The caller passes whatever bytes
//! have arrived to [`Framing::take`], and gets the body piece by piece. Nothing is stored.

/// How the body is delimited (RFC 9112, section 6).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Framing {
    /// The body ends when the server closes the connection.
    UntilClose,
    /// The number of bytes that remain.
    Length(u64),
    Chunked(Chunk),
}

/// The position within a chunked body (RFC 9112, section 7.1). LF alone ends a line, too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Chunk {
    /// The hexadecimal size that begins a chunk, as far as it has been read.
    Size { value: u64, digits: u8 },
    /// The rest of the size line, which is ignored. `value` is the chunk's size.
    Extension { value: u64 },
    /// The chunk's data, of which `left` bytes are still to come.
    Data { left: u64 },
    /// The end of line behind the data.
    DataEnd,
}

/// A piece of the body, with the framing removed.
pub struct BodyPiece<'d> {
    pub body: &'d [u8],
    /// The input that was not consumed yet.
    pub rest: &'d [u8],
    /// The body is complete. Trailers are not waited for.
    pub ended: bool,
}

/// The bytes are not a chunked body.
#[derive(Debug)]
pub struct BadChunk;

impl Framing {
    /// Takes the next piece of the body from `data`. It consumes at least one byte, unless `data` is empty or the body
    /// has ended.
    pub fn take<'d>(&mut self, data: &'d [u8]) -> Result<BodyPiece<'d>, BadChunk> {
        match self {
            Self::UntilClose => Ok(BodyPiece { body: data, rest: &[], ended: false }),
            Self::Length(left) => {
                let (body, rest) = split(data, left);
                Ok(BodyPiece { body, rest, ended: *left == 0 })
            }
            Self::Chunked(Chunk::Data { left }) => {
                let (body, rest) = split(data, left);
                if *left == 0 {
                    *self = Self::Chunked(Chunk::DataEnd);
                }
                Ok(BodyPiece { body, rest, ended: false })
            }
            Self::Chunked(chunk) => {
                let Some((&byte, rest)) = data.split_first() else {
                    return Ok(BodyPiece { body: &[], rest: &[], ended: false });
                };
                let next = chunk.after(byte)?;
                // After the last chunk, no bytes remain.
                *self = next.map_or(Self::Length(0), Self::Chunked);
                Ok(BodyPiece { body: &[], rest, ended: next.is_none() })
            }
        }
    }
}

impl Chunk {
    /// The position at the beginning of a chunk.
    pub const START: Self = Self::Size { value: 0, digits: 0 };
    /// Limits a chunk to 2^60 bytes, so that sums cannot overflow.
    const DIGITS_MAX: u8 = 15;

    /// Returns the state after one more byte outside a chunk's data, or `None` after the size line of the last chunk.
    fn after(self, byte: u8) -> Result<Option<Self>, BadChunk> {
        // After the size line comes the data. A size of 0 marks the last chunk, and gives `None`.
        let line_ended = |left| (left > 0).then_some(Self::Data { left });
        match (self, byte) {
            (Self::Size { value, digits }, _) if byte.is_ascii_hexdigit() && digits < Self::DIGITS_MAX => {
                let digit = char::from(byte).to_digit(16).unwrap_or(0);
                Ok(Some(Self::Size { value: value * 16 + u64::from(digit), digits: digits + 1 }))
            }
            (Self::Size { digits: 0, .. }, _) => Err(BadChunk),
            (Self::Size { value, .. }, b'\n') => Ok(line_ended(value)),
            (Self::Size { value, .. }, b'\r' | b';' | b' ' | b'\t') => Ok(Some(Self::Extension { value })),
            (Self::Extension { value }, b'\n') => Ok(line_ended(value)),
            (Self::Extension { .. }, _) | (Self::DataEnd, b'\r') => Ok(Some(self)),
            (Self::DataEnd, b'\n') => Ok(Some(Self::START)),
            (Self::Size { .. } | Self::DataEnd | Self::Data { .. }, _) => Err(BadChunk),
        }
    }
}

/// Splits off at most `left` bytes, and subtracts their number from `left`.
fn split<'d>(data: &'d [u8], left: &mut u64) -> (&'d [u8], &'d [u8]) {
    let taken = usize::try_from(*left).unwrap_or(usize::MAX).min(data.len());
    *left -= taken as u64;
    data.split_at(taken)
}
