//! Reads and checks the DNS handler's settings, which are environment variables, before anything is sent.
//!
//! This file has [`Settings`]. `names.rs` checks the names to update, and
//! `wanted.rs` the records that they should have.

mod names;
mod wanted;

use core::ops::RangeInclusive;
use core::time::Duration;

use crate::text::shortened;

use crate::dns::environment::Environment;
use crate::dns::error::{Error, Result};
use crate::dns::profile::Profile;
pub use names::is_host_name;
pub use wanted::wanted;

/// The allowed values of `DNS_TIMEOUT`, in seconds.
const TIMEOUT_RANGE: RangeInclusive<u32> = 1..=600;
/// A wrong value is quoted up to this length.
const QUOTE_MAX: usize = 300;

/// The checked settings of one run.
pub struct Settings {
    /// The value of `DNS_ZONE`. Without it, the zone of each name is looked up.
    pub zone: Option<String>,
    /// The names of `DNS_NAME`, whose records are updated.
    pub names: Vec<String>,
    /// `DNS_TIMEOUT`: the time for the whole run, or for each request to a name server.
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
            timeout: Duration::from_secs(timeout.unwrap_or(profile.timeout_secs).into()),
            follows_www: environment.is_on("DNS_FOLLOW_WWW"),
            is_dry_run: environment.is_on("PICORED_DRY_RUN"),
        })
    }

    /// Whether a run may write the records of `name`: it is listed, or takes the place of a listed `www` name.
    pub fn may_write(&self, name: &str) -> bool {
        self.names.iter().any(|listed| listed == name || self.follows(listed, name))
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
pub fn number(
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
