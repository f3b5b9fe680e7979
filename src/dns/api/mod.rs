//! Sends a provider's requests within the run's time, and parses the answers.
//!
//! The adapters in `dns/providers/` send everything through one [`Api`]. It adds the token, and counts each request towards
//! the account's rate limits. `errors.rs` words the failures.

mod access;
mod errors;

use core::time::Duration;
use std::thread;

use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};

use crate::dns::account::Account;
use crate::dns::context::{Context, Deadline};
use crate::dns::error::{Error, ErrorClass, Result};
use crate::dns::http::{HttpClient, HttpFault, HttpReply, HttpRequest, Method};
use crate::dns::profile::{ApiProfile, Profile};
use crate::dns::settings::Settings;
use crate::text::shortened;

/// The longest message from the provider that is shown in full.
const REASON_MAX: usize = 200;

/// One run's connection to the provider's API.
pub struct Api<'a> {
    pub profile: &'static Profile,
    api: &'static ApiProfile,
    /// The API's URL, without a slash at the end.
    url: String,
    token: String,
    settings: &'a Settings,
    pub account: &'a Account,
    client: HttpClient<'a>,
    deadline: &'a Deadline,
}

/// A reply together with its request. Those that [`Api`] returns have a status of 2xx.
pub struct ApiAnswer {
    pub reply: HttpReply,
    /// The request as messages name it, such as `GET /zones`.
    request: String,
    /// The provider's name in messages.
    title: &'static str,
}

impl<'a> Api<'a> {
    /// Checks the URL and the token, without sending anything.
    pub fn new(api: &'static ApiProfile, context: Context<'a>) -> Result<Self> {
        let Context { profile, environment, settings, account, deadline, .. } = context;
        let (url, token) = (access::url(profile, api, environment)?, access::token(profile, environment)?);
        let client = HttpClient::new(&url, environment);
        Ok(Self { profile, api, url, token, settings, account, client, deadline })
    }

    pub fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        self.ask(Method::Get, path)?.parse()
    }

    /// A request without a body.
    pub fn ask(&self, method: Method, path: &str) -> Result<ApiAnswer> {
        self.request(method, path, None)
    }

    /// A request with `body` as JSON.
    pub fn send(&self, method: Method, path: &str, body: &impl Serialize) -> Result<ApiAnswer> {
        let body = serde_json::to_string(body).expect("strings and numbers");
        self.request(method, path, Some(&body))
    }

    /// Tests the token by deleting something that does not exist, which needs the same permission as any write. Returns
    /// a sentence about the result.
    pub fn test_by_deleting(&self, path: &str) -> Result<String> {
        let Profile { token_setting, title, .. } = self.profile;

        match self.ask(Method::Delete, path) {
            // Any error but an ordinary refusal by the API fails the test, for example a rejected token or a timeout.
            Err(error) if error.kind != ErrorClass::Refused || error.status.is_none() => Err(error),
            // The API has refused for another reason than HTTP 404, which says nothing about the permission.
            Err(error) if !error.is_not_found() => {
                Ok(format!("could not determine whether {token_setting} may write: {}", error.message))
            }
            // Success or HTTP 404 shows that the token may write.
            _ => Ok(format!("{token_setting} may write: {title} let it delete a record that does not exist")),
        }
    }

    pub fn time_left(&self) -> Duration {
        self.deadline.time_left()
    }

    /// Sends a request. Without the setting `DNS_ZONE`, a request that hits the rate limit (HTTP 429) is repeated after
    /// the wait, if a second is still left then. The names of such a run may be in so many zones that it hits the limit
    /// every time. If it failed and started afresh, it would never finish.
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

    /// Sends a request with the token. Any status but 2xx is an error.
    fn request_once(&self, method: Method, path: &str, body: Option<&str>) -> Result<ApiAnswer> {
        let name = format!("{} {}", method.as_str(), path.split('?').next().unwrap_or(path));
        let timeout = self.time_left();
        if timeout.is_zero() {
            return Err(self.explain(HttpFault::TimedOut, &name));
        }

        self.account.handle_request(method);
        let (header, prefix) = self.api.authorization;
        let credentials = format!("{prefix}{}", self.token);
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
        // Check that the body is JSON, and not for example a proxy's login page. Only a write may have an empty body.
        if method == Method::Get || !answer.reply.body.is_empty() {
            answer.parse::<IgnoredAny>()?;
        }
        Ok(answer)
    }
}

impl ApiAnswer {
    /// Parses the JSON body. A body that lacks a required field is an error. So a missing list of records is never
    /// mistaken for an empty one.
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
