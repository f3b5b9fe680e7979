//! Parses the head of an HTTP/1.1 response: its status, where a redirect leads, and how the end of the body is recognized.

use super::framing::{Chunk, Framing};
use crate::check::attempt::clean;

/// The most headers that a response may have. This is about ten times the typical number.
pub const HEADERS_MAX: usize = 100;

/// The part of a response head that counts here.
pub(super) struct Head {
    /// The head's size in bytes, including the empty line that ends it.
    pub(super) len: usize,
    /// The status code.
    pub(super) code: u16,
    /// How the body is delimited, or why the headers do not tell.
    pub(super) framing: Result<Framing, &'static str>,
    /// Where a redirect leads. It is only set for a 3xx status.
    pub(super) location: Option<Box<str>>,
}

/// Parses a response's head. Returns `None` if more data is needed.
pub(super) fn parse_head(bytes: &[u8]) -> Result<Option<Head>, &'static str> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut response = httparse::Response::new(&mut headers);
    match parser().parse_response(&mut response, bytes) {
        Ok(httparse::Status::Partial) => Ok(None),
        Ok(httparse::Status::Complete(len)) => {
            let code = response.code.unwrap_or(0);
            let location = if code / 100 == 3 { location(response.headers) } else { None };
            Ok(Some(Head { len, code, framing: framing(code, response.headers), location }))
        }
        Err(httparse::Error::TooManyHeaders) => Err("answer has too many headers"),
        Err(_) => Err("answer is not http/1"),
    }
}

/// Whether a response with this status is followed by another one. That holds for all 1xx codes except 101, after which
/// the connection switches to another protocol (RFC 9110, 15.2.2).
pub fn is_interim(code: u16) -> bool {
    (100..=199).contains(&code) && code != 101
}

/// Returns a parser that tolerates the same malformed headers as curl.
pub fn parser() -> httparse::ParserConfig {
    let mut parser = httparse::ParserConfig::default();
    parser
        .allow_spaces_after_header_name_in_responses(true)
        .allow_obsolete_multiline_headers_in_responses(true)
        .ignore_invalid_headers_in_responses(true);
    parser
}

/// Returns the value of the Location header, fit for display.
fn location(headers: &[httparse::Header<'_>]) -> Option<Box<str>> {
    let header = headers.iter().find(|header| header.name.eq_ignore_ascii_case("location"))?;
    Some(clean(header.value).into())
}

/// Determines how the body is delimited (RFC 9112, 6.3).
pub fn framing(code: u16, headers: &[httparse::Header<'_>]) -> Result<Framing, &'static str> {
    let values = |name: &'static str| {
        headers.iter().filter(move |header| header.name.eq_ignore_ascii_case(name)).map(|header| header.value)
    };
    // These responses never have a body.
    if matches!(code, 101 | 204 | 304) {
        return Ok(Framing::Length(0));
    }
    // Transfer-Encoding overrides Content-Length. Only the last coding of the last such header matters.
    if let Some(codings) = values("transfer-encoding").next_back() {
        let coding = codings.rsplit(|&b| b == b',').next().unwrap_or(codings);
        let is_chunked = coding.trim_ascii().eq_ignore_ascii_case(b"chunked");
        return Ok(if is_chunked { Framing::Chunked(Chunk::START) } else { Framing::UntilClose });
    }
    // Content-Length may be repeated, but all its values must agree.
    let mut length = None;
    for value in values("content-length").flat_map(|value| value.split(|&b| b == b',')) {
        let value = decimal(value.trim_ascii()).ok_or("bad content-length")?;
        if length.is_some_and(|length| length != value) {
            return Err("two content-lengths");
        }
        length = Some(value);
    }
    Ok(length.map_or(Framing::UntilClose, Framing::Length))
}

/// Parses digits only. `str::parse` would also accept a sign.
fn decimal(digits: &[u8]) -> Option<u64> {
    let number = core::str::from_utf8(digits).ok()?.parse().ok()?;
    digits.iter().all(u8::is_ascii_digit).then_some(number)
}
