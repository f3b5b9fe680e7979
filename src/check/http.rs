//! One HTTP/1.1 request and its response, without I/O.
//!
//! The verdict is known after the head if the body does not matter, and otherwise at the first match or difference. The
//! rest of the answer is still read, so that the server can finish writing it, but only for [`rest_limit`]. Bodies are
//! not stored. Redirects are left to the caller.

mod body;

use core::net::SocketAddr;
use core::time::Duration;

use super::attempt::{Body, HttpTarget, Outcome, Remarks, clean};
use crate::limits::HTTP_HEAD_MAX;
use body::{Chunk, Framing, Matcher};

/// One request and the reading of its response.
pub struct Exchange {
    request: Vec<u8>,
    /// The status codes that pass. Empty means 200 to 299, and 429.
    status: Vec<u16>,
    wanted: Body,
    location: Option<Box<str>>,
    phase: ResponsePhase,
}

enum ResponsePhase {
    /// The head is arriving. `interim_len` counts the bytes of the interim responses (1xx) that were dropped before it.
    Head { buffered: Vec<u8>, interim_len: usize },
    /// The final head had the status `code`, and the body is arriving.
    Body { code: u16, framing: Framing, verdict: BodyVerdict },
    /// The outcome is final, and further input changes nothing.
    Done(Outcome),
}

enum BodyVerdict {
    /// The outcome depends on more of the body.
    Open(Matcher),
    /// The outcome is known, but a pass still becomes a failure if the body turns out to be incomplete.
    Known(Outcome),
}

/// The part of a response head that counts here.
struct Head {
    len: usize,
    code: u16,
    framing: Result<Framing, &'static str>,
    location: Option<Box<str>>,
}

impl Exchange {
    pub fn new(target: &HttpTarget) -> Self {
        Self {
            request: request(target),
            status: target.status.clone(),
            wanted: target.body.clone(),
            location: None,
            phase: ResponsePhase::Head { buffered: Vec::new(), interim_len: 0 },
        }
    }

    /// The bytes to send once connected.
    pub fn request(&self) -> &[u8] {
        &self.request
    }

    /// The outcome so far, while the rest of the body is still arriving. It counts if [`rest_limit`] is reached.
    pub fn verdict(&self) -> Option<&Outcome> {
        match &self.phase {
            ResponsePhase::Body { verdict: BodyVerdict::Known(outcome), .. } => Some(outcome),
            _ => None,
        }
    }

    /// Where the answer redirects to.
    pub fn location(&self) -> Option<&str> {
        self.location.as_deref()
    }

    /// Consumes more of the response. Once this returns an outcome, the connection can be closed.
    pub fn feed(&mut self, data: &[u8]) -> Option<Outcome> {
        if let ResponsePhase::Head { .. } = self.phase {
            return self.feed_head(data);
        }
        if let ResponsePhase::Body { code, framing, verdict } = &mut self.phase {
            self.phase = ResponsePhase::Done(read_body(*code, framing, verdict, data)?);
        }
        match &self.phase {
            ResponsePhase::Done(outcome) => Some(outcome.clone()),
            _ => None,
        }
    }

    /// Handles the close of the connection by the server, and returns the final outcome.
    pub fn end(&mut self) -> Outcome {
        let outcome = match &self.phase {
            ResponsePhase::Done(outcome) => outcome.clone(),
            ResponsePhase::Head { buffered, .. } if buffered.is_empty() => {
                Outcome::NoStatus("closed without an answer".into())
            }
            ResponsePhase::Head { .. } => Outcome::NoStatus("answer ended within its head".into()),
            ResponsePhase::Body { code, framing: Framing::UntilClose, verdict } => verdict.at_end(*code),
            ResponsePhase::Body { code, verdict, .. } => verdict.broken(*code, ", body ended early"),
        };
        self.phase = ResponsePhase::Done(outcome.clone());
        outcome
    }

    /// The server reset the connection. Before any answer and after the verdict, that counts as an ordinary close,
    /// because only timing decides between the two. Otherwise this returns `None`, and the reset is the failure.
    pub fn handle_reset(&mut self) -> Option<Outcome> {
        let is_unanswered =
            matches!(&self.phase, ResponsePhase::Head { buffered, interim_len: 0 } if buffered.is_empty());
        if is_unanswered || self.verdict().is_some() { Some(self.end()) } else { None }
    }

    fn feed_head(&mut self, mut data: &[u8]) -> Option<Outcome> {
        while let ResponsePhase::Head { buffered, interim_len } = &mut self.phase {
            let room = HTTP_HEAD_MAX.saturating_sub(*interim_len + buffered.len());
            let (head, rest) = data.split_at(room.min(data.len()));
            buffered.extend_from_slice(head);
            data = rest;
            match parse_head(buffered) {
                Err(reason) => self.phase = fail(reason),
                Ok(None) if *interim_len + buffered.len() >= HTTP_HEAD_MAX => {
                    self.phase = fail("answer's head too long")
                }
                Ok(None) => return None,
                Ok(Some(head)) if is_interim(head.code) => {
                    buffered.drain(..head.len);
                    *interim_len += head.len;
                }
                Ok(Some(head)) => {
                    let body = buffered.split_off(head.len);
                    self.location = head.location;
                    self.phase = self.after_head(head.code, head.framing);
                    // Try the empty body first, because it may already decide the outcome.
                    return self.feed(&[]).or_else(|| self.feed(&body)).or_else(|| self.feed(data));
                }
            }
        }
        self.feed(data)
    }

    fn after_head(&self, code: u16, framing: Result<Framing, &'static str>) -> ResponsePhase {
        let passes = match self.status.is_empty() {
            true => (200..=299).contains(&code),
            false => self.status.contains(&code),
        };
        let verdict = match framing {
            // A per-client rate limit can refuse the checks while visitors still get their pages.
            _ if code == 429 && self.status.is_empty() => BodyVerdict::Known(Outcome::PassWith(
                "http 429: the site answers, but its rate limit counts the checks".into(),
                Remarks { is_rate_limited: true, ..Remarks::default() },
            )),
            _ if !passes => BodyVerdict::Known(wrong(code, "")),
            _ if self.wanted == Body::Any => BodyVerdict::Known(judged(code, Ok(()))),
            Err(reason) => BodyVerdict::Known(wrong(code, &format!(", {reason}"))),
            Ok(_) => BodyVerdict::Open(Matcher::new(&self.wanted)),
        };
        ResponsePhase::Body { code, framing: framing.unwrap_or(Framing::UntilClose), verdict }
    }
}

/// How long to read on once the verdict is known. `left` is the time until the attempt's timeout.
pub fn rest_limit(left: Duration) -> Duration {
    REST_MAX.min(left / 2)
}

impl BodyVerdict {
    /// The outcome of a complete body.
    fn at_end(&self, code: u16) -> Outcome {
        match self {
            Self::Open(matcher) => matched(code, matcher, matcher.end()),
            Self::Known(outcome) => outcome.clone(),
        }
    }

    /// The outcome of a body that is cut off or malformed. An earlier failure stays the reason.
    fn broken(&self, code: u16, detail: &str) -> Outcome {
        match self {
            Self::Known(outcome) if !outcome.passed() => outcome.clone(),
            _ => wrong(code, detail),
        }
    }
}

/// Consumes more of the body, and returns the outcome at its end. Returns `None` if more data is needed.
fn read_body(
    code: u16,
    framing: &mut Framing,
    verdict: &mut BodyVerdict,
    mut data: &[u8],
) -> Option<Outcome> {
    loop {
        let Ok(part) = framing.take(data) else {
            return Some(verdict.broken(code, ", bad chunked body"));
        };
        if let BodyVerdict::Open(matcher) = verdict
            && let Some(result) = matcher.look(part.body)
        {
            *verdict = BodyVerdict::Known(matched(code, matcher, result));
        }
        if part.ended {
            return Some(verdict.at_end(code));
        }
        if part.rest.is_empty() {
            return None;
        }
        data = part.rest;
    }
}

/// The outcome for the matcher's result. If it has computed a digest, that is the text.
fn matched(code: u16, matcher: &Matcher, result: Result<(), String>) -> Outcome {
    match matcher.digest() {
        Some(digest) => Outcome::Pass(digest.text().into()),
        None => judged(code, result),
    }
}

/// The outcome for an accepted status. `body` says why the body is wrong, if it is.
fn judged(code: u16, body: Result<(), String>) -> Outcome {
    match body {
        Ok(()) => Outcome::Pass(format!("http {code}").into()),
        Err(reason) if (200..=299).contains(&code) => {
            Outcome::Mismatch(format!("http {code}, {reason}").into(), Remarks::default())
        }
        Err(reason) => wrong(code, &format!(", {reason}")),
    }
}

/// Whether a proxy has said that it got no answer from the application.
pub fn is_bad_gateway(outcome: &Outcome) -> bool {
    *outcome == wrong(502, "")
}

/// The outcome for a response that fails. `detail` is appended to its status.
fn wrong(code: u16, detail: &str) -> Outcome {
    let text = format!("http {code}{detail}").into();
    if (500..=599).contains(&code) { Outcome::ServerError(text) } else { Outcome::Wrong(text) }
}

fn fail(reason: &str) -> ResponsePhase {
    ResponsePhase::Done(Outcome::NoStatus(reason.into()))
}

/// Whether another response follows one with this status. 101 is final (RFC 9110, 15.2.2), because nothing in HTTP
/// follows it.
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

/// Parses a response's head. Returns `None` if more data is needed.
fn parse_head(bytes: &[u8]) -> Result<Option<Head>, &'static str> {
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
    if matches!(code, 101 | 204 | 304) {
        return Ok(Framing::Length(0));
    }
    if let Some(codings) = values("transfer-encoding").next_back() {
        let coding = codings.rsplit(|&b| b == b',').next().unwrap_or(codings);
        let is_chunked = coding.trim_ascii().eq_ignore_ascii_case(b"chunked");
        return Ok(if is_chunked { Framing::Chunked(Chunk::START) } else { Framing::UntilClose });
    }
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

fn request(target: &HttpTarget) -> Vec<u8> {
    let mut out = Vec::with_capacity(160);
    out.extend_from_slice(if target.extras.is_post { b"POST " } else { b"GET " });
    for &byte in target.path.as_bytes() {
        // Escape non-ASCII bytes and those that would end the request line.
        match byte.is_ascii_graphic() {
            true => out.push(byte),
            false => out.extend_from_slice(format!("%{byte:02X}").as_bytes()),
        }
    }
    out.extend_from_slice(b" HTTP/1.1\r\nHost: ");
    out.extend(target.host.bytes().filter(u8::is_ascii_graphic));
    out.extend_from_slice(b"\r\n");
    let headers = &target.extras.headers;
    let mut add = |name: &str, value: &str| {
        let mut names = headers.lines().filter_map(|line| line.split_once(':'));
        if !names.any(|(own, _)| own.eq_ignore_ascii_case(name)) {
            out.extend_from_slice(format!("{name}: {value}\r\n").as_bytes());
        }
    };
    if let Some(credentials) = target.tls.as_ref().and_then(|tls| tls.credentials.as_deref()) {
        add("Authorization", &format!("Basic {credentials}"));
    }
    add("User-Agent", concat!("picored/", env!("CARGO_PKG_VERSION")));
    add("Accept", "*/*");
    out.extend_from_slice(headers.as_bytes());
    out.extend_from_slice(b"Connection: close\r\n\r\n");
    out
}

/// The line that begins a connection in version 1 of HAProxy's PROXY protocol (proxy-protocol.txt, 2.1).
pub fn proxy_line(from: SocketAddr, to: SocketAddr) -> String {
    let family = if to.is_ipv4() { 4 } else { 6 };
    format!("PROXY TCP{family} {} {} {} {}\r\n", from.ip(), to.ip(), from.port(), to.port())
}

/// The longest wait for the rest of an answer. An endless page must not hold up its check.
const REST_MAX: Duration = Duration::from_secs(1);
/// The most headers that a response may have. This is about ten times the typical number.
pub const HEADERS_MAX: usize = 100;

#[cfg(test)]
mod tests;
