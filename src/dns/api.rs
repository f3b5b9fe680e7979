//! Sends a provider's requests within the run's time, and turns its answers into values or errors.

use core::time::Duration;
use std::sync::Mutex;
use std::thread;
use std::time::Instant;

use crate::text::shortened;
use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};

use crate::dns::account::Account;
use crate::dns::environment::Environment;
use crate::dns::error::{Error, ErrorClass, Result};
use crate::dns::http::{HttpClient, HttpFault, HttpReply, HttpRequest, Method, REPLY_MAX};
use crate::dns::parallel::lock;
use crate::dns::profile::Profile;
use crate::dns::settings::Settings;

/// How long to wait at a rate limit if the provider does not say.
const RETRY_AFTER_DEFAULT: Duration = Duration::from_secs(3);
/// The longest message from the provider that is shown in full.
const REASON_MAX: usize = 200;
/// How many of the provider's messages are shown.
const REASONS_MAX: usize = 8;

pub struct Api<'a> {
    pub profile: &'static Profile,
    settings: &'a Settings,
    pub account: &'a Account,
    client: HttpClient<'a>,
    deadline: Mutex<Instant>,
}

/// A reply with a status of 2xx.
pub struct ApiAnswer {
    pub reply: HttpReply,
    /// The request as messages name it, such as `GET /zones`.
    request: String,
    title: &'static str,
}

impl<'a> Api<'a> {
    pub fn new(
        profile: &'static Profile,
        settings: &'a Settings,
        environment: &'a Environment,
        account: &'a Account,
    ) -> Self {
        let deadline = Mutex::new(Instant::now() + settings.timeout);
        Self { profile, settings, account, client: HttpClient::new(&settings.url, environment), deadline }
    }

    pub fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        self.ask(Method::Get, path)?.parse()
    }

    /// A request without a body.
    pub fn ask(&self, method: Method, path: &str) -> Result<ApiAnswer> {
        self.request(method, path, None)
    }

    pub fn send(&self, method: Method, path: &str, body: &impl Serialize) -> Result<ApiAnswer> {
        let body = serde_json::to_string(body).expect("strings and numbers");
        self.request(method, path, Some(&body))
    }

    /// Tests the token by deleting something that does not exist, which needs the same permission as any write.
    pub fn test_by_deleting(&self, path: &str) -> Result<String> {
        let Profile { token_setting, title, .. } = self.profile;

        match self.ask(Method::Delete, path) {
            // Success or HTTP 404 shows that the token may write. Another plain refusal leaves that open. Any other error,
            // such as a refused token, fails the test.
            Err(error) if error.kind != ErrorClass::Refused || error.status.is_none() => Err(error),
            Err(error) if !error.is_not_found() => {
                Ok(format!("could not determine whether {token_setting} may write: {}", error.message))
            }
            _ => Ok(format!("{token_setting} may write: {title} let it delete a record that does not exist")),
        }
    }

    pub fn time_left(&self) -> Duration {
        lock(&self.deadline).saturating_duration_since(Instant::now())
    }

    /// The requests of `work` get half of the time that is left.
    pub fn in_half_the_time<R>(&self, work: impl FnOnce() -> R) -> R {
        let half = self.time_left() / 2;
        *lock(&self.deadline) -= half;
        let result = work();
        *lock(&self.deadline) += half;
        result
    }

    /// Sends a request. Without `DNS_ZONE`, it repeats the request after HTTP 429 while there is time. Such a run may have
    /// so many zones that it reaches the rate limit every time, so failing and repeating the whole run would never succeed.
    fn request(&self, method: Method, path: &str, body: Option<&str>) -> Result<ApiAnswer> {
        loop {
            match self.request_once(method, path, body) {
                Err(Error { status: Some(429), retry_after: Some(wait), .. })
                    if self.settings.zone.is_none() && wait + Duration::from_secs(1) < self.time_left() =>
                {
                    thread::sleep(wait);
                }
                result => return result,
            }
        }
    }

    fn request_once(&self, method: Method, path: &str, body: Option<&str>) -> Result<ApiAnswer> {
        let name = format!("{} {}", method.as_str(), path.split('?').next().unwrap_or(path));
        let timeout = self.time_left();
        if timeout.is_zero() {
            return Err(self.explain(HttpFault::TimedOut, &name));
        }

        self.account.handle_request(method);
        let (header, prefix) = self.profile.authorization;
        let credentials = format!("{prefix}{}", self.settings.token);
        let mut headers =
            vec![(header, credentials.as_str()), ("Accept", "application/json"), ("User-Agent", "picored")];
        if body.is_some() {
            headers.push(("Content-Type", "application/json"));
        }
        let request = HttpRequest { method, path, headers, body, timeout };
        let reply = self.client.send(&request).map_err(|fault| self.explain(fault, &name))?;

        let answer = ApiAnswer { reply, request: name, title: self.profile.title };
        if !(200..300).contains(&answer.reply.status) {
            let error = self.refusal(&answer);
            self.account.handle_refusal(method, &error);
            return Err(error);
        }
        if method == Method::Get || !answer.reply.body.is_empty() {
            answer.parse::<IgnoredAny>()?;
        }
        Ok(answer)
    }

    /// Turns an answer that refuses the request into an error.
    pub fn refusal(&self, answer: &ApiAnswer) -> Error {
        let ApiAnswer { reply, request, title } = answer;
        let reasons = self.reasons(reply);
        // `Retry-After` is believed only with the statuses that providers use for a rate limit. A gateway also puts it on
        // its own errors, although the next request would work.
        let told_wait = if matches!(reply.status, 400 | 403 | 429) { reply.retry_after() } else { None };
        let kind = kind_of(reply.status, &reasons.join(" "), told_wait.is_some());
        let retry_after = match told_wait {
            None if kind == ErrorClass::OutOfTime => Some(RETRY_AFTER_DEFAULT),
            told_wait => told_wait,
        };

        let source = format!("HTTP {} from {title} for {request}", reply.status);
        let cause = if !reasons.is_empty() {
            format!("{} ({source})", reasons.join(", "))
        } else if reply.status == 401 {
            format!("{} is refused ({source})", self.profile.token_setting)
        } else {
            source
        };
        let meaning = match told_wait {
            Some(wait) => format!(
                "; {} is reached, and it says to try again after {} s",
                self.account.limit_text(),
                wait.as_secs()
            ),
            None if kind == ErrorClass::OutOfTime => format!("; {} is reached", self.account.limit_text()),
            None if (300..400).contains(&reply.status) => {
                format!(", a redirect, which is not followed; is {} the API's address?", self.settings.url)
            }
            None => String::new(),
        };

        let error =
            Error { status: Some(reply.status), reasons, retry_after, ..Error::new(kind, cause + &meaning) };
        if kind == ErrorClass::Unauthorized { error.with_advice(self.profile.token_advice) } else { error }
    }

    fn reasons(&self, reply: &HttpReply) -> Vec<String> {
        let mut reasons = Vec::new();
        for reason in (self.profile.reasons)(&reply.body).unwrap_or_default() {
            let reason = if reason.contains(&self.settings.token) {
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

    fn explain(&self, fault: HttpFault, request: &str) -> Error {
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
            HttpFault::Untrusted(why) => Error::refused(format!(
                "the certificate of {title} is not trusted ({why}): are ca-certificates installed and is the clock right?"
            )),
            HttpFault::Setting(why) => Error::setting(why),
            HttpFault::Unreachable(why) => {
                Error::new(ErrorClass::Unavailable, format!("cannot reach {title}: {why} ({request})"))
            }
        }
    }
}

impl ApiAnswer {
    /// Parses the JSON body. A missing list is an error, so that it is never mistaken for an empty one.
    pub fn parse<T: DeserializeOwned>(&self) -> Result<T> {
        serde_json::from_slice(&self.reply.body).map_err(|error| {
            let flaw = if error.is_data() {
                format!("but not as it is documented ({})", shortened(&error.to_string(), REASON_MAX))
            } else {
                "but not with JSON; is a proxy or a login page in the way?".into()
            };
            let Self { reply, request, title } = self;
            Error::new(
                ErrorClass::Unavailable,
                format!("{title} answers with HTTP {}, {flaw} ({request})", reply.status),
            )
        })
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
        409 | 423 | 500 => ErrorClass::Busy,
        408 | 425 | 501.. => ErrorClass::Unavailable,
        300..=399 => ErrorClass::Refused,
        _ if mentions(&["quota", "limit_exceeded"]) => ErrorClass::Refused,
        401 | 403 => ErrorClass::Unauthorized,
        _ if mentions(&["authoriz", "authentic", "token"]) => ErrorClass::Unauthorized,
        _ => ErrorClass::Refused,
    }
}
