//! How one attempt of a check or a probe has ended. The rules go by the kind of outcome, and the operator sees its text.
//! For example, a closed port and a timeout both fail a check, but only the timeout may be a sign of load.

use crate::encoding::names::names;
use crate::limits::REASON_MAX;
use crate::text::{ELLIPSIS, shortened};

/// How an attempt ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The check passed. The text describes the result, such as `http 200` or a plugin's output.
    Pass(Box<str>),
    /// The check passed, and has found out more, such as when the certificate expires.
    PassWith(Box<str>, Remarks),
    /// The check failed. The text gives the reason, such as `no answer within 5s`.
    Fail(Box<str>),
    /// The check failed because nothing listens at the address.
    Closed(Box<str>),
    /// A server responded, but not as expected (`http 404`). Equal texts mean equal responses.
    Wrong(Box<str>),
    /// The server responded with an accepted 2xx status, but the body is not as expected.
    Mismatch(Box<str>, Remarks),
    /// The check failed with a status from 500 to 599.
    ServerError(Box<str>),
    /// The server accepted the connection but sent no status: it hung up, or does not speak HTTP.
    NoStatus(Box<str>),
    /// A local problem, such as a missing route, prevented the attempt. This fails a local check, but proves nothing
    /// about a remote server.
    NotTried(Box<str>),
    /// This machine lacks what the attempt needs: processes, memory, descriptors, or a program or file for HTTPS. That
    /// proves nothing about any server.
    NoResources(Box<str>),
}

impl Outcome {
    pub fn passed(&self) -> bool {
        matches!(self, Self::Pass(_) | Self::PassWith(..))
    }

    pub fn remarks(&self) -> Remarks {
        match self {
            Self::PassWith(_, remarks) | Self::Mismatch(_, remarks) => *remarks,
            _ => Remarks::default(),
        }
    }

    /// Sets the remarks of a pass or a mismatch. Other outcomes have none, and are returned unchanged.
    pub fn with_remarks(self, remarks: Remarks) -> Self {
        match self {
            Self::Pass(text) | Self::PassWith(text, _) => Self::PassWith(text, remarks),
            Self::Mismatch(text, _) => Self::Mismatch(text, remarks),
            other => other,
        }
    }

    /// How the answer differs from the expected one, if the server has answered with a status below 500.
    pub fn unexpected(&self) -> Option<Unexpected> {
        match self {
            Self::Mismatch(..) => Some(Unexpected::Text),
            Self::Wrong(_) => Some(Unexpected::Status),
            _ => self.remarks().unexpected,
        }
    }

    /// Turns an unexpected answer into a pass with that remark. Other outcomes are returned unchanged.
    pub fn accepted(self) -> Self {
        match self.unexpected() {
            None => self,
            unexpected => Self::PassWith(self.text().into(), Remarks { unexpected, ..self.remarks() }),
        }
    }

    /// Whether the attempt failed because of the response's status or body.
    pub fn is_wrong_answer(&self) -> bool {
        matches!(self, Self::Wrong(_) | Self::Mismatch(..) | Self::ServerError(_))
    }

    pub fn text(&self) -> &str {
        match self {
            Self::Pass(text)
            | Self::PassWith(text, _)
            | Self::Fail(text)
            | Self::Closed(text)
            | Self::Wrong(text)
            | Self::Mismatch(text, _)
            | Self::ServerError(text)
            | Self::NoStatus(text)
            | Self::NotTried(text)
            | Self::NoResources(text) => text,
        }
    }

    /// Whether the attempt was really made, and not prevented by a problem on this machine.
    pub fn was_tried(&self) -> bool {
        !matches!(self, Self::NotTried(_) | Self::NoResources(_))
    }
}

/// What an attempt has found out besides whether it passed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Remarks {
    /// The status was 429, so the page itself was not seen.
    pub is_rate_limited: bool,
    /// The expiry of the server's certificate. Only an HTTPS attempt has one.
    pub certificate: Option<Expiry>,
    /// A hash of the server's certificate, which shows when that is renewed.
    pub certificate_hash: u32,
    /// The answer came after a redirect from the name to its `www`, or back.
    pub was_redirected: bool,
    /// The answer was unexpected, and has passed because it is the app's usual one.
    pub unexpected: Option<Unexpected>,
}

names! {
    /// How an answer differs from the one that a check expects, from best to worst. The names are those of the tag `w.b.APP`.
    #[derive(PartialOrd, Ord)]
    pub enum Unexpected {
        /// The status is an accepted 2xx, but the body lacks the text.
        Text = "1",
        /// The status is below 500 and not an accepted one, or the response is malformed.
        Status = "status",
    }
}

/// When a server's certificate expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expiry {
    /// The time of expiry, in seconds since 1970.
    pub at: u64,
    /// Whether the certificate should have been renewed by now.
    pub is_near: bool,
}

impl Expiry {
    /// Describes a certificate that is valid from `not_before` until `at`. All three times are seconds since 1970.
    ///
    /// The expiry is near if less than a tenth of the certificate's lifetime is left, and also less than 14 days. A
    /// renewal is overdue by then: ACME clients renew when a third of the lifetime is left, and people about a month
    /// ahead.
    pub fn new(not_before: u64, at: u64, now: u64) -> Self {
        let lifetime = at.saturating_sub(not_before);
        let time_left = at.saturating_sub(now);
        Self { at, is_near: time_left < (lifetime / 10).min(14 * 86_400) }
    }
}

/// Reduces output to one line of at most [`REASON_MAX`] bytes, without control characters or repeated blanks.
pub fn clean(printed: &[u8]) -> String {
    let head = printed.get(..REASON_MAX).unwrap_or(printed);
    let text = String::from_utf8_lossy(head);
    let blank = |c: char| c.is_control() || c.is_whitespace();
    let mut line = text.split(blank).filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ");
    // If more than white space was cut off, end with an ellipsis. The cut may have split a character, whose remains
    // have become U+FFFD and are dropped.
    if printed.get(REASON_MAX..).is_some_and(|rest| !rest.trim_ascii().is_empty()) {
        line.truncate(line.trim_end_matches('\u{FFFD}').len());
        line.push_str(ELLIPSIS);
    }
    // Replacing invalid bytes with U+FFFD can have made the line longer than the limit.
    shortened(&line, REASON_MAX).into()
}
