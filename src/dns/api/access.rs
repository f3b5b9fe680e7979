//! Reads and checks the settings for an API's address and token.

use core::net::IpAddr;

use crate::dns::environment::Environment;
use crate::dns::error::{Error, Result};
use crate::dns::profile::{ApiProfile, Profile};
use crate::dns::settings::{consists_of, quoted};

/// The API's URL. The errors do not show a malformed URL, because it may hold a password.
pub fn url(profile: &Profile, api: &ApiProfile, environment: &Environment) -> Result<String> {
    let setting = profile.server_setting;
    let url = environment.get(setting).unwrap_or(api.default_url);
    let url = url.trim_suffix('/');

    let Some((scheme @ ("http" | "https"), rest)) = url.split_once("://") else {
        return Err(Error::setting(format!("{setting} must begin with https:// or http://")));
    };
    if rest.split('/').any(str::is_empty) || !consists_of(rest, "[]._:/~%-") {
        let text = format!("{setting} must be the API's address without user, password, query or spaces");
        return Err(Error::setting(text));
    }
    if scheme == "http" && api.needs_https && !is_loopback(crate::dns::http::host(url)) {
        let why = format!("the token would be readable on the way to {}", quoted(url));
        return Err(Error::setting(format!("{setting} must begin with https://: {why}")));
    }
    Ok(url.into())
}

fn is_loopback(host: &str) -> bool {
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

pub fn token(profile: &Profile, environment: &Environment) -> Result<String> {
    let setting = profile.token_setting;
    match environment.get(setting) {
        None => Err(Error::setting(format!("{setting} must be set; it belongs in env_file, not in env"))),
        Some(token) if token.bytes().all(|byte| byte.is_ascii_graphic()) => Ok(token.into()),
        Some(_) => {
            Err(Error::setting(format!("{setting} contains a space, a line break or a non-ASCII character")))
        }
    }
}
