//! Decodes and matches a response body as it streams in.

use super::super::attempt::{Body, clean};
use crate::check::version::Digest;
use crate::limits::HTTP_BODY_MAX;

/// How the body is delimited (RFC 9112, section 6).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Framing {
    UntilClose,
    /// The number of bytes that remain.
    Length(u64),
    Chunked(Chunk),
}

/// Where in a chunked body we are (RFC 9112, section 7.1). LF alone ends a line, too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Chunk {
    /// The hexadecimal size that begins a chunk, as far as it has been read.
    Size { value: u64, digits: u8 },
    /// The rest of the size line, which is ignored.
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
                *self = next.map_or(Self::Length(0), Self::Chunked);
                Ok(BodyPiece { body: &[], rest, ended: next.is_none() })
            }
        }
    }
}

impl Chunk {
    pub const START: Self = Self::Size { value: 0, digits: 0 };
    /// Limits a chunk to 2^60 bytes, so that sums cannot overflow.
    const DIGITS_MAX: u8 = 15;

    /// Returns the state after one more byte outside a chunk's data, or `None` after the size line of the last chunk.
    fn after(self, byte: u8) -> Result<Option<Self>, BadChunk> {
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

/// Compares a body with the expected one as it arrives, without storing it. Only the first [`HTTP_BODY_MAX`] bytes
/// count.
pub struct Matcher {
    wanted: Expectation,
    seen: usize,
}

enum Expectation {
    /// Any body passes once it has ended.
    End,
    Contains(Search),
    Version(Digest),
    /// An exact match. `matched` counts the bytes that have matched so far.
    Equals {
        text: Box<str>,
        matched: usize,
    },
}

impl Matcher {
    pub fn new(wanted: &Body) -> Self {
        let wanted = match wanted {
            Body::Any | Body::Whole => Expectation::End,
            Body::Version => Expectation::Version(Digest::default()),
            Body::Contains(text) => Expectation::Contains(Search::new(text)),
            Body::Equals(text) => Expectation::Equals { text: text.clone(), matched: 0 },
        };
        Self { wanted, seen: 0 }
    }

    /// Consumes more of the body. Returns the result once it is known.
    pub fn look(&mut self, data: &[u8]) -> Option<Result<(), String>> {
        let room = HTTP_BODY_MAX.saturating_sub(self.seen);
        let data = data.get(..room).unwrap_or(data);
        self.seen += data.len();
        let full = self.seen >= HTTP_BODY_MAX;
        match &mut self.wanted {
            Expectation::End => full.then_some(Ok(())),
            Expectation::Version(digest) => {
                digest.write(data);
                full.then_some(Ok(()))
            }
            Expectation::Equals { text, matched } => {
                let end = matched.saturating_add(data.len());
                if text.as_bytes().get(*matched..end) != Some(data) {
                    return Some(Err(differs(text)));
                }
                *matched = end;
                full.then(|| self.end())
            }
            Expectation::Contains(search) => match search.feed(data) {
                true => Some(Ok(())),
                false => full.then(|| self.end()),
            },
        }
    }

    pub fn digest(&self) -> Option<&Digest> {
        if let Expectation::Version(digest) = &self.wanted { Some(digest) } else { None }
    }

    /// Returns the result at the end of the body or at the size limit.
    pub fn end(&self) -> Result<(), String> {
        match &self.wanted {
            Expectation::End | Expectation::Version(_) => Ok(()),
            Expectation::Contains(search) if search.found() => Ok(()),
            Expectation::Contains(search) if self.seen >= HTTP_BODY_MAX => Err(format!(
                "{} is not in the first {} MiB; check a smaller page",
                quoted(&search.needle),
                HTTP_BODY_MAX >> 20
            )),
            Expectation::Contains(search) => Err(format!("body does not contain {}", quoted(&search.needle))),
            Expectation::Equals { text, matched } if *matched == text.len() => Ok(()),
            Expectation::Equals { text, .. } => Err(differs(text)),
        }
    }
}

fn differs(text: &str) -> String {
    format!("body is not {}", quoted(text))
}

/// Quotes a text for an error message, shortened to one line.
fn quoted(text: &str) -> String {
    let line = clean(text.as_bytes());
    match line.char_indices().nth(QUOTED_MAX) {
        Some((at, _)) => format!("\"{}…\"", &line[..at]),
        None => format!("\"{line}\""),
    }
}

const QUOTED_MAX: usize = 40;

/// Finds a text in pieces of a body without keeping them (Knuth, Morris, Pratt 1977).
struct Search {
    needle: Box<str>,
    /// For each prefix of the needle, the length of its longest proper prefix that is also a suffix.
    fallback: Box<[u32]>,
    matched: usize,
}

impl Search {
    fn new(needle: &str) -> Self {
        let bytes = needle.as_bytes();
        let mut search = Self { needle: needle.into(), fallback: vec![0; bytes.len()].into(), matched: 0 };
        for (i, &byte) in bytes.iter().enumerate().skip(1) {
            search.step(byte);
            // The size limit of the configuration keeps this within `u32`.
            search.fallback[i] = search.matched as u32;
        }
        search.matched = 0;
        search
    }

    fn found(&self) -> bool {
        self.matched == self.needle.len()
    }

    /// Returns true once the needle has been found.
    fn feed(&mut self, data: &[u8]) -> bool {
        for &byte in data {
            if self.found() {
                break;
            }
            self.step(byte);
        }
        self.found()
    }

    /// Consumes one byte. The needle must not have been found yet.
    fn step(&mut self, byte: u8) {
        let bytes = self.needle.as_bytes();
        while self.matched > 0 && bytes.get(self.matched) != Some(&byte) {
            self.matched = self.fallback.get(self.matched - 1).map_or(0, |&len| len as usize);
        }
        if bytes.get(self.matched) == Some(&byte) {
            self.matched += 1;
        }
    }
}

/// Splits off at most `left` bytes, and subtracts their number from `left`.
fn split<'d>(data: &'d [u8], left: &mut u64) -> (&'d [u8], &'d [u8]) {
    let taken = usize::try_from(*left).unwrap_or(usize::MAX).min(data.len());
    *left -= taken as u64;
    data.split_at(taken)
}
