//! Fetches an HTTP response with its headers and its body. A health check, which uses the same code, keeps neither.

use core::time::Duration;
use std::io::{self, Read, Write};

use crate::check::attempt::{Body, HttpTarget, Outcome, Target};
use crate::check::http::{self, Exchange, HEADERS_MAX};
use crate::check::https;
use crate::driver::blocking;
use crate::driver::children::ChildCommand;
use crate::driver::net::advertise;
use crate::driver::net::request::Connection;
use crate::limits::HTTP_BODY_MAX;

/// A prefix for a request to `picored-https`, the child process that speaks TLS. That program normally prints only the
/// outcome of the request. With this prefix, a NUL and the raw response follow.
pub const WITH_ANSWER: &str = "answer=\0";
/// The most bytes of a raw response that are kept: the longest body, with room for its headers and chunk markers.
const RECORDED_MAX: usize = 2 * HTTP_BODY_MAX;

/// An HTTP response.
pub struct Page {
    pub status: u16,
    /// The names are in lower case.
    pub headers: Vec<(String, String)>,
    pub body: Vec<u8>,
}

impl Page {
    /// Reads the body to its end, or up to [`HTTP_BODY_MAX`]. It follows no redirect. The error says why there is no
    /// complete answer.
    pub fn fetch_whole(request: &HttpTarget, timeout: Duration) -> Result<Self, String> {
        Self::fetch_with(Body::Whole, request, timeout)
    }

    /// Like [`Self::fetch_whole`], but it waits only a second for the body, and returns what has arrived of it.
    pub fn fetch(request: &HttpTarget, timeout: Duration) -> Result<Self, String> {
        Self::fetch_with(Body::Any, request, timeout)
    }

    fn fetch_with(body: Body, request: &HttpTarget, timeout: Duration) -> Result<Self, String> {
        // Accept every status, so that an error page is returned too.
        let request = HttpTarget { status: (200..600).collect(), body, ..request.clone() };
        let (outcome, bytes) = ask(&request, timeout).map_err(|error| blocking::why(&error, timeout))?;

        let page = if outcome.passed() { Self::parse(&bytes) } else { None };
        page.ok_or_else(|| outcome.text().into())
    }

    /// Parses a raw response. Its body may be incomplete.
    pub fn parse(mut bytes: &[u8]) -> Option<Self> {
        loop {
            let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
            let mut head = httparse::Response::new(&mut headers);
            let httparse::Status::Complete(length) = http::parser().parse_response(&mut head, bytes).ok()?
            else {
                return None;
            };
            bytes = &bytes[length..];

            let status = head.code?;
            // Skip a response such as `100 Continue`, which the real one follows.
            if http::is_interim(status) {
                continue;
            }

            let mut page = Self { status, headers: Vec::new(), body: Vec::new() };
            for header in head.headers.iter() {
                page.headers
                    .push((header.name.to_ascii_lowercase(), String::from_utf8_lossy(header.value).into()));
            }

            // `framing` knows where the body ends, and removes the markers of a chunked one.
            let mut framing = http::framing(status, head.headers).ok()?;
            while !bytes.is_empty() {
                let part = framing.take(bytes).ok()?;
                page.body.extend(part.body);
                bytes = if part.ended { &[] } else { part.rest };
            }
            return Some(page);
        }
    }

    /// The value of the first header with this name, which must be in lower case.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }
}

/// Makes the request, through `picored-https` if it needs TLS. Returns the check's outcome and the raw response.
fn ask(request: &HttpTarget, timeout: Duration) -> io::Result<(Outcome, Vec<u8>)> {
    // Behind NAT, this server's public address may not lead back to it. The request then goes to localhost.
    let target = advertise::without_nat(Target::Http(request.clone().into()));

    // There is a command for a child only if the request needs TLS.
    if let Some(mut job) = ChildCommand::check(&target, timeout, &Default::default()) {
        job.stdin = [WITH_ANSWER.as_bytes(), &job.stdin].concat();
        let (exit, output) = blocking::run(job, timeout)?;
        let mut parts = output.splitn(2, |&byte| byte == 0);
        let outcome = https::outcome(&exit, parts.next().unwrap_or_default());
        return Ok((outcome, parts.next().unwrap_or_default().into()));
    }

    let connection = Connection::open(&target, timeout)?;
    let mut bytes = Vec::new();
    let mut stream = Recorder { stream: &connection, bytes: Some(&mut bytes) };
    let outcome = connection.exchange(&mut stream, &mut Exchange::new(request))?;
    Ok((outcome, bytes))
}

/// Wraps a stream, and keeps a copy of the first bytes that are read from it.
pub struct Recorder<'a, S> {
    pub stream: S,
    /// Where the copy goes. `None` keeps no copy.
    pub bytes: Option<&'a mut Vec<u8>>,
}

impl<S: Read> Read for Recorder<'_, S> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.stream.read(buffer)?;
        if let Some(bytes) = self.bytes.as_mut().filter(|bytes| bytes.len() < RECORDED_MAX) {
            bytes.extend(&buffer[..count]);
        }
        Ok(count)
    }
}

impl<S: Write> Write for Recorder<'_, S> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.stream.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.stream.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn early_hints_and_the_framing_are_no_part_of_a_page() {
        let answer = "HTTP/1.1 103 Early\r\nLink: a\r\n\r\nHTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n\
                      2\r\nab\r\n1\r\nc\r\n0\r\n\r\n";
        let page = Page::parse(answer.as_bytes()).unwrap();
        assert_eq!((page.status, page.header("link"), &*page.body), (200, None, &b"abc"[..]));
    }
}
