//! Tests whether an HTTP body is as a check expects, for example whether it contains `</html>`. The body may be large and
//! arrives in pieces, so each piece is looked at once and then dropped.

use super::search::Search;
use crate::check::attempt::{Body, clean};
use crate::check::version::Digest;
use crate::limits::HTTP_BODY_MAX;

/// Compares a body with the expected one as it arrives, without storing it. Only the first [`HTTP_BODY_MAX`] bytes
/// count.
pub struct Matcher {
    wanted: Expectation,
    /// How many bytes of the body have been consumed.
    seen: usize,
}

/// What the body must be like, with the progress of the comparison.
enum Expectation {
    /// Any body passes once it has ended.
    End,
    /// The body must contain a text.
    Contains(Search),
    /// Any body passes. It is hashed, because it tells which release of the site the server has.
    Version(Digest),
    /// An exact match. `matched` counts the bytes that have matched so far.
    Equals { text: Box<str>, matched: usize },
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

    /// Consumes more of the body. Returns `None` while the result is open, and then `Ok` or the reason for the failure.
    pub fn look(&mut self, data: &[u8]) -> Option<Result<(), String>> {
        let room = HTTP_BODY_MAX.saturating_sub(self.seen);
        let data = data.get(..room).unwrap_or(data);
        self.seen += data.len();
        let is_at_limit = self.seen >= HTTP_BODY_MAX;
        match &mut self.wanted {
            Expectation::End => is_at_limit.then_some(Ok(())),
            Expectation::Version(digest) => {
                digest.write(data);
                is_at_limit.then_some(Ok(()))
            }
            Expectation::Equals { text, matched } => {
                let end = matched.saturating_add(data.len());
                if text.as_bytes().get(*matched..end) != Some(data) {
                    return Some(Err(differs(text)));
                }
                *matched = end;
                is_at_limit.then(|| self.end())
            }
            Expectation::Contains(search) => match search.feed(data) {
                true => Some(Ok(())),
                false => is_at_limit.then(|| self.end()),
            },
        }
    }

    /// The hash of the body so far, if the check asks for one.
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
                quoted(search.needle()),
                HTTP_BODY_MAX >> 20
            )),
            Expectation::Contains(search) => {
                Err(format!("body does not contain {}", quoted(search.needle())))
            }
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

/// The most characters of the expected text that an error message quotes.
const QUOTED_MAX: usize = 40;
