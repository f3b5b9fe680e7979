//! One HTTP/1.1 request and its response, without I/O.
//!
//! The *verdict* here is whether the response passes the check. If the check ignores the body, the verdict is known
//! after the head. Otherwise it is known as soon as the body has matched or differed. The rest of the response is still
//! read, so that the server can finish writing it, but no longer than [`rest_limit`] allows. Bodies are not stored.
//! Redirects are left to the caller.
//!
//! `request` writes the request. `head` and `framing` parse the response, and `verdict` judges it with the `matcher`,
//! which uses `search` to find a text.

mod framing;
mod head;
mod matcher;
mod request;
mod search;
mod verdict;

use core::time::Duration;

use super::attempt::{Body, HttpTarget, Outcome};
use crate::limits::HTTP_HEAD_MAX;
use framing::Framing;
use head::parse_head;
pub use head::{HEADERS_MAX, framing, is_interim, parser};
pub use request::proxy_line;
use request::request;
pub use verdict::is_bad_gateway;
use verdict::{BodyVerdict, read_body};

/// One request and the reading of its response.
pub struct Exchange {
    request: Vec<u8>,
    /// The status codes that pass. Empty means 200 to 299, and 429.
    status: Vec<u16>,
    /// The body that the check expects.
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

    /// The outcome, if it is already known while the rest of the body is still arriving. The caller uses it if the
    /// response does not end within [`rest_limit`].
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

    /// Handles a reset of the connection by the server.
    ///
    /// A server that hangs up may cause either a close or a reset, depending on timing. So a reset is treated like a
    /// close if nothing has arrived yet, or if the verdict is already known. In any other case this returns `None`, and
    /// the caller reports the reset as the failure.
    pub fn handle_reset(&mut self) -> Option<Outcome> {
        let is_unanswered =
            matches!(&self.phase, ResponsePhase::Head { buffered, interim_len: 0 } if buffered.is_empty());
        if is_unanswered || self.verdict().is_some() { Some(self.end()) } else { None }
    }

    /// Consumes more of the head, and skips interim responses. Whatever follows the final head goes to the body.
    fn feed_head(&mut self, mut data: &[u8]) -> Option<Outcome> {
        while let ResponsePhase::Head { buffered, interim_len } = &mut self.phase {
            let room = HTTP_HEAD_MAX.saturating_sub(*interim_len + buffered.len());
            let (head, rest) = data.split_at(room.min(HEAD_STEP).min(data.len()));
            buffered.extend_from_slice(head);
            data = rest;
            match parse_head(buffered) {
                Err(reason) => self.phase = fail(reason),
                Ok(None) if *interim_len + buffered.len() >= HTTP_HEAD_MAX => {
                    self.phase = fail("answer's head too long")
                }
                Ok(None) if data.is_empty() => return None,
                Ok(None) => {}
                Ok(Some(head)) if is_interim(head.code) => {
                    buffered.drain(..head.len);
                    *interim_len += head.len;
                }
                Ok(Some(head)) => {
                    let body = buffered.split_off(head.len);
                    self.location = head.location;
                    self.phase = self.after_head(head.code, head.framing);
                    // Feed no bytes first, because a response without a body is already complete. Then feed the bytes
                    // that were buffered behind the head, and last those that were not buffered.
                    return self.feed(&[]).or_else(|| self.feed(&body)).or_else(|| self.feed(data));
                }
            }
        }
        self.feed(data)
    }

    /// The phase that follows the final head.
    fn after_head(&self, code: u16, framing: Result<Framing, &'static str>) -> ResponsePhase {
        let verdict = BodyVerdict::after_head(code, &self.status, &self.wanted, framing.err());
        ResponsePhase::Body { code, framing: framing.unwrap_or(Framing::UntilClose), verdict }
    }
}

/// How long to read on once the verdict is known. `left` is the time until the attempt's timeout.
pub fn rest_limit(left: Duration) -> Duration {
    REST_MAX.min(left / 2)
}

fn fail(reason: &str) -> ResponsePhase {
    ResponsePhase::Done(Outcome::NoStatus(reason.into()))
}

/// How many bytes are buffered at a time while the end of the head is unknown. Most heads are shorter, and the body that
/// arrives with them need not be copied.
const HEAD_STEP: usize = 1024;

/// The longest wait for the rest of an answer. An endless page must not hold up its check.
const REST_MAX: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests;
