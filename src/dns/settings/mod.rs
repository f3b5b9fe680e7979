//! Reads and checks the DNS handler's settings, which are environment variables, before anything is sent.
//!
//! This file has [`Settings`], and checks the API's URL, token and timeout. `names.rs` checks the names to update, and
//! `wanted.rs` the records that they should have.

mod names;
mod wanted;

use core::net::IpAddr;
use core::ops::RangeInclusive;
use core::time::Duration;

use crate::text::shortened;

use crate::dns::environment::Environment;
use crate::dns::error::{Error, Result};
use crate::dns::profile::Profile;
pub use wanted::wanted;

/// The allowed values of `DNS_TIMEOUT`, in seconds.
const TIMEOUT_RANGE: RangeInclusive<u32> = 1..=600;
/// A wrong value is quoted up to this length.
const QUOTE_MAX: usize = 300;

/// The checked settings of one run.
pub struct Settings {
    /// The API's URL, without a slash at the end.
    pub url: String,
    /// The API token.
    pub token: String,
    /// The value of `DNS_ZONE`. Without it, the zone of each name is looked up.
    pub zone: Option<String>,
    /// The names of `DNS_NAME`, whose records are updated.
    pub names: Vec<String>,
    /// The time that the whole run may take: `DNS_TIMEOUT`.
    pub timeout: Duration,
    /// `DNS_FOLLOW_WWW`: if `www.example.com` is a CNAME of `example.com`, the latter is updated in its place.
    pub follows_www: bool,
    pub is_dry_run: bool,
}

impl Settings {
    pub fn read(profile: &Profile, environment: &Environment) -> Result<Self> {
        let zone = names::zone(environment)?;
        let timeout = number(environment, "DNS_TIMEOUT", TIMEOUT_RANGE, "1 to 600 seconds")?;

        Ok(Self {
            names: names::names(environment, zone.as_deref())?,
            zone,
            url: url(profile, environment)?,
            token: token(profile, environment)?,
            timeout: Duration::from_secs(timeout.unwrap_or(profile.timeout_secs).into()),
            follows_www: environment.is_on("DNS_FOLLOW_WWW"),
            is_dry_run: environment.is_on("PICORED_DRY_RUN"),
        })
    }

    /// Whether `target` is to be updated in place of `name`, which is a CNAME that points to it.
    pub fn follows(&self, name: &str, target: &str) -> bool {
        self.follows_www && name.strip_prefix("www.") == Some(target)
    }
}

/// Quotes a wrong value for an error message, and shortens it if it is long.
pub fn quoted(text: &str) -> String {
    format!("'{}'", shortened(text, QUOTE_MAX))
}

/// Reads the setting `name` as a number in `range`. `meaning` describes that range in the error.
fn number(
    environment: &Environment,
    name: &str,
    range: RangeInclusive<u32>,
    meaning: &str,
) -> Result<Option<u32>> {
    let Some(text) = environment.get(name) else { return Ok(None) };
    match text.parse::<u32>() {
        // The comparison with the text rejects forms such as `+5` and `05`.
        Ok(number) if range.contains(&number) && number.to_string() == text => Ok(Some(number)),
        _ => Err(Error::setting(format!("{name} must be {meaning}, not {}", quoted(text)))),
    }
}

/// Whether the text has only ASCII letters, digits and these other characters.
pub fn consists_of(text: &str, others: &str) -> bool {
    text.chars().all(|c| c.is_ascii_alphanumeric() || others.contains(c))
}

/// The API's URL. The errors do not show a malformed URL, because it may hold a password.
fn url(profile: &Profile, environment: &Environment) -> Result<String> {
    let setting = profile.url_setting;
    let url = environment.get(setting).unwrap_or(profile.default_url);
    let url = url.trim_suffix('/');

    let Some((scheme @ ("http" | "https"), rest)) = url.split_once("://") else {
        return Err(Error::setting(format!("{setting} must begin with https:// or http://")));
    };
    if rest.split('/').any(str::is_empty) || !consists_of(rest, "[]._:/~%-") {
        let text = format!("{setting} must be the API's address without user, password, query or spaces");
        return Err(Error::setting(text));
    }
    if scheme == "http" && profile.needs_https && !is_loopback(crate::dns::http::host(url)) {
        let why = format!("the token would be readable on the way to {}", quoted(url));
        return Err(Error::setting(format!("{setting} must begin with https://: {why}")));
    }
    Ok(url.into())
}

fn is_loopback(host: &str) -> bool {
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

fn token(profile: &Profile, environment: &Environment) -> Result<String> {
    let setting = profile.token_setting;
    match environment.get(setting) {
        None => Err(Error::setting(format!("{setting} must be set; it belongs in env_file, not in env"))),
        Some(token) if token.bytes().all(|byte| byte.is_ascii_graphic()) => Ok(token.into()),
        Some(_) => {
            Err(Error::setting(format!("{setting} contains a space, a line break or a non-ASCII character")))
        }
    }
}
