//! Turns a failed request into an error: a class, which decides what happens next, and a message for the operator.
//!
//! A *refusal* is an answer in which the API rejects the request, and its *reasons* are the messages in that answer's
//! body. A *fault* is a request that has got no usable answer at all. The class `OutOfTime` covers both timeouts and
//! rate limits.

use core::time::Duration;

use super::{Api, ApiAnswer, REASON_MAX};
use crate::dns::error::{Error, ErrorClass};
use crate::dns::http::{HttpFault, HttpReply, REPLY_MAX};
use crate::text::shortened;

/// How long to wait at a rate limit if the provider does not say.
const RETRY_AFTER_DEFAULT: Duration = Duration::from_secs(3);
/// How many of the provider's messages are shown.
const REASONS_MAX: usize = 8;

impl Api<'_> {
    /// Turns an answer that refuses the request into an error.
    pub fn refusal(&self, answer: &ApiAnswer) -> Error {
        let reply = &answer.reply;
        let reasons = self.reasons(reply);
        // `Retry-After` is believed only with the statuses that providers use for a rate limit. A gateway in front of
        // the API also sends that header with its own errors, although the next request would work at once.
        let told_wait = if matches!(reply.status, 400 | 403 | 429) { reply.retry_after() } else { None };
        let kind = kind_of(reply.status, &reasons.join(" "), told_wait.is_some());
        let retry_after = match told_wait {
            None if kind == ErrorClass::OutOfTime => Some(RETRY_AFTER_DEFAULT),
            told_wait => told_wait,
        };

        let message = self.cause(answer, &reasons) + &self.meaning(reply.status, kind, told_wait);
        let error = Error { status: Some(reply.status), reasons, retry_after, ..Error::new(kind, message) };
        if kind == ErrorClass::Unauthorized { error.with_advice(self.api.token_advice) } else { error }
    }

    /// The provider's messages, shortened and without repetitions. One that contains the token is hidden.
    fn reasons(&self, reply: &HttpReply) -> Vec<String> {
        let mut reasons = Vec::new();
        for reason in (self.api.reasons)(&reply.body).unwrap_or_default() {
            let reason = if reason.contains(&self.token) {
                "(hidden because it contains the key)".into()
            } else {
                shortened(reason.trim_end_matches('.'), REASON_MAX).into_owned()
            };
            if !reason.is_empty() && !reasons.contains(&reason) && reasons.len() < REASONS_MAX {
                reasons.push(reason);
            }
        }
        reasons
    }

    /// The beginning of a refusal's message: what the API has said, and to which request.
    fn cause(&self, answer: &ApiAnswer, reasons: &[String]) -> String {
        // `title` is the provider's name in messages.
        let ApiAnswer { reply, request, title } = answer;
        let source = format!("HTTP {} from {title} for {request}", reply.status);
        if !reasons.is_empty() {
            format!("{} ({source})", reasons.join(", "))
        } else if reply.status == 401 {
            format!("{} is refused ({source})", self.profile.token_setting)
        } else {
            source
        }
    }

    /// The end of a refusal's message, which explains a rate limit or a redirect. It is empty otherwise.
    fn meaning(&self, status: u16, kind: ErrorClass, told_wait: Option<Duration>) -> String {
        match told_wait {
            Some(wait) => format!(
                "; {} is reached, and it says to try again after {} s",
                self.account.limit_text(),
                wait.as_secs()
            ),
            None if kind == ErrorClass::OutOfTime => format!("; {} is reached", self.account.limit_text()),
            None if (300..400).contains(&status) => {
                format!(", a redirect, which is not followed; is {} the API's address?", self.url)
            }
            None => String::new(),
        }
    }

    /// Turns a fault into an error. `request` is its name in the message, such as `GET /zones`.
    pub(super) fn explain(&self, fault: HttpFault, request: &str) -> Error {
        let (title, secs) = (self.profile.title, self.settings.timeout.as_secs());
        match fault {
            HttpFault::TimedOut => Error::new(
                ErrorClass::OutOfTime,
                format!("out of time: DNS_TIMEOUT ({secs} s) expired before {title} answered {request}"),
            ),
            HttpFault::Closed => Error::new(
                ErrorClass::Unavailable,
                format!(
                    "{title} closed the connection without an answer to {request}; does it allow this server's address?"
                ),
            ),
            HttpFault::TooLarge => Error::new(
                ErrorClass::TooLarge,
                format!("the answer to {request} is larger than {} MiB", REPLY_MAX >> 20),
            ),
            HttpFault::Untrusted(why) => {
                Error::refused(format!("the certificate of {title} is not trusted: {why}"))
            }
            HttpFault::Setting(why) | HttpFault::NoTrustStore(why) => Error::setting(why),
            HttpFault::Unreachable(why) => {
                Error::new(ErrorClass::Unavailable, format!("cannot reach {title}: {why} ({request})"))
            }
        }
    }
}

/// Classifies a refusal. The status alone is not enough: a rate limit or a bad token may come as 400, and a full zone
/// as 403.
fn kind_of(status: u16, reasons: &str, has_retry_after: bool) -> ErrorClass {
    let reasons = reasons.to_ascii_lowercase();
    let mentions = |words: &[&str]| words.iter().any(|word| reasons.contains(word));

    match status {
        _ if has_retry_after || mentions(&["throttl", "rate limit", "rate_limit", "rate-limit"]) => {
            ErrorClass::OutOfTime
        }
        429 => ErrorClass::OutOfTime,
        // Conflict, Locked and Internal Server Error: one record is in trouble, and the API is up.
        409 | 423 | 500 => ErrorClass::Busy,
        // Request Timeout, Too Early, and the other server errors.
        408 | 425 | 501.. => ErrorClass::Unavailable,
        300..=399 => ErrorClass::Refused,
        _ if mentions(&["quota", "limit_exceeded"]) => ErrorClass::Refused,
        401 | 403 => ErrorClass::Unauthorized,
        _ if mentions(&["authoriz", "authentic", "token"]) => ErrorClass::Unauthorized,
        _ => ErrorClass::Refused,
    }
}
