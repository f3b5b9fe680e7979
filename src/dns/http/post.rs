//! `picored post` sends the request of `etc/handlers/webhook`.
//!
//! It reads `POST_URL`, `POST_HEADERS` (one on each line) and `POST_TIMEOUT` (seconds), and the body from standard
//! input. It prints the reply's body or an error, and then three lines: the header Retry-After, the server to which the
//! reply redirects, and the HTTP status.

use core::time::Duration;
use std::collections::BTreeMap;
use std::io::{self, Write};

use ureq::http::{HeaderName, Uri};

use super::{HttpClient, HttpFault, HttpReply, HttpRequest, Method, REPLY_MAX};
use crate::config::url::credentials;
use crate::dns::environment::Environment;
use crate::driver::os::exit;

/// The exit codes, which are those of curl(1).
enum CurlCode {
    BadUrl = 3,
    BadProxy = 5,
    NoAnswer = 7,
    BadArgument = 43,
    Untrusted = 60,
    NoTrustStore = 77,
}

/// The exit code and the message of a failure.
struct PostError(CurlCode, String);

/// Runs `picored post`, and returns its exit code.
pub fn main() -> u8 {
    let (text, code) = match post(&Environment::of_process()) {
        Ok(reply) => (reply.as_ref().map(describe).unwrap_or_default(), exit::DONE),
        // The status is 000 if there is no reply.
        Err(PostError(code, why)) => (format!("{why}\n\n\n000"), code as u8),
    };
    let _ = io::stdout().write_all(text.as_bytes());
    code
}

/// Sends the request. A dry run only checks the settings and the trust store, and returns no reply.
fn post(environment: &Environment) -> Result<Option<HttpReply>, PostError> {
    let setting = |name| environment.get(name).unwrap_or_default();
    let url = Url::parse(setting("POST_URL"))
        .ok_or_else(|| PostError(CurlCode::BadUrl, "it is not a valid URL".into()))?;
    let headers = headers(&url, setting("POST_HEADERS"))?;
    let secs: u16 =
        setting("POST_TIMEOUT").parse().map_err(|_| bad_argument("POST_TIMEOUT is not a number"))?;

    let client = HttpClient::new(&url.origin, environment);
    // This chooses the proxy and reads the trust store, so that a dry run checks both.
    client.agent().map_err(explain)?;
    if environment.is_on("PICORED_DRY_RUN") {
        return Ok(None);
    }

    let body = io::read_to_string(io::stdin()).map_err(|_| bad_argument("the message is not UTF-8"))?;
    let request = HttpRequest {
        method: Method::Post,
        path: &url.path,
        headers: headers.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect(),
        body: Some(&body),
        timeout: Duration::from_secs(secs.into()),
    };
    client.send(&request).map(Some).map_err(explain)
}

/// The request's headers: the URL's login, and then `lines`. A header replaces an earlier one of the same name. As in
/// curl, an empty one is not sent.
fn headers(url: &Url<'_>, lines: &str) -> Result<BTreeMap<String, String>, PostError> {
    let mut headers = BTreeMap::new();
    if let Some(login) = url.login {
        headers.insert("authorization".into(), format!("Basic {}", credentials(login)));
    }
    for (name, value) in lines.lines().filter_map(|line| line.split_once(':')) {
        let name: HeaderName =
            // The operator knows `POST_HEADERS` by the script's setting, so the message names that.
            name.parse().map_err(|_| bad_argument("WEBHOOK_HEADER has an invalid name"))?;
        headers.insert(name.to_string(), value.trim().into());
    }
    headers.retain(|_, value| !value.is_empty());
    Ok(headers)
}

/// The output for a reply: its body and the three lines.
fn describe(reply: &HttpReply) -> String {
    let body = String::from_utf8_lossy(&reply.body);
    let wait = reply.header("Retry-After").unwrap_or_default();
    let moved = reply.header("Location").and_then(Url::parse).map(|url| url.origin).unwrap_or_default();
    format!("{body}\n{wait}\n{moved}\n{}", reply.status)
}

fn bad_argument(why: &str) -> PostError {
    PostError(CurlCode::BadArgument, why.into())
}

fn explain(fault: HttpFault) -> PostError {
    let no_answer = |why| PostError(CurlCode::NoAnswer, why);
    match fault {
        HttpFault::NoTrustStore(why) => PostError(CurlCode::NoTrustStore, why),
        // The URL and the headers have been checked already, so the only setting that can be wrong here is the proxy.
        HttpFault::Setting(why) => PostError(CurlCode::BadProxy, why),
        HttpFault::Untrusted(why) => PostError(CurlCode::Untrusted, why),
        HttpFault::Unreachable(why) => no_answer(why),
        HttpFault::TimedOut => no_answer("the request timed out".into()),
        HttpFault::Closed => no_answer("the server closed the connection".into()),
        HttpFault::TooLarge => no_answer(format!("the reply is larger than {} MiB", REPLY_MAX >> 20)),
    }
}

struct Url<'a> {
    /// The scheme, host and port. Only this part may be shown, because the rest of a webhook's URL is often a secret.
    origin: String,
    /// The `user:password` before the host, if there is one.
    login: Option<&'a str>,
    /// The path, with the query.
    path: String,
}

impl<'a> Url<'a> {
    fn parse(text: &'a str) -> Option<Self> {
        let (scheme, rest) =
            text.split_once("://").filter(|(scheme, _)| ["http", "https"].contains(scheme))?;
        let (authority, path) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
        let (login, server) =
            authority.rsplit_once('@').map_or((None, authority), |(login, server)| (Some(login), server));
        let origin = format!("{scheme}://{server}");
        let path = format!("/{}", path.trim_prefix('/'));

        let uri: Uri = format!("{origin}{path}").parse().ok()?;
        // If no port was recognized, `server` must be just the host. Otherwise it has an invalid port, which the HTTP
        // client would silently replace by the default.
        let has_valid_port = uri.port().is_some() || uri.host() == Some(server);
        if has_valid_port { Some(Self { origin, login, path }) } else { None }
    }
}
