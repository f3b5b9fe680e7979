//! Reads and checks the environment, before anything is sent.

use core::net::IpAddr;
use core::ops::RangeInclusive;
use core::time::Duration;

use crate::text::shortened;

use crate::dns::environment::Environment;
use crate::dns::error::{Error, ErrorClass, Result};
use crate::dns::plan::{Ttl, WantedRecords};
use crate::dns::profile::{ExistingTtl, Profile};
use crate::dns::records::{Family, is_inside, normal, words};

const TIMEOUT_RANGE: RangeInclusive<u32> = 1..=600;
/// The longest name, with the dot at the end (RFC 1035, 2.3.4).
const NAME_MAX: usize = 254;
const LABEL_MAX: usize = 63;
/// A wrong value is quoted up to this length.
const QUOTE_MAX: usize = 300;

pub struct Settings {
    pub url: String,
    pub token: String,
    /// The value of `DNS_ZONE`. Without it, the zone of each name is looked up.
    pub zone: Option<String>,
    pub names: Vec<String>,
    pub timeout: Duration,
    pub follows_www: bool,
    pub is_dry_run: bool,
}

impl Settings {
    pub fn read(profile: &Profile, environment: &Environment) -> Result<Self> {
        let zone = zone(environment)?;
        let timeout = number(environment, "DNS_TIMEOUT", TIMEOUT_RANGE, "1 to 600 seconds")?;

        Ok(Self {
            names: names(environment, zone.as_deref())?,
            zone,
            url: url(profile, environment)?,
            token: token(profile, environment)?,
            timeout: Duration::from_secs(timeout.unwrap_or(profile.timeout_secs).into()),
            follows_www: environment.is_on("DNS_FOLLOW_WWW"),
            is_dry_run: environment.is_on("PICORED_DRY_RUN"),
        })
    }

    /// Whether `target` is to be updated in place of its CNAME `name`.
    pub fn follows(&self, name: &str, target: &str) -> bool {
        self.follows_www && name.strip_prefix("www.") == Some(target)
    }
}

pub fn wanted(profile: &Profile, environment: &Environment, names: &[String]) -> Result<WantedRecords> {
    let ttl = ttl(profile, environment)?;
    let families = families(environment)?;
    let mut addresses = addresses(environment)?;
    addresses.retain(|&address| families.contains(&Family::of(address)));

    if addresses.is_empty() && !environment.is_on("DNS_ALLOW_EMPTY") {
        let (names, types) = (words(names), words(&families));
        let text = format!(
            "refused: no address to publish for {names} (types {types}). DNS_ALLOW_EMPTY=1 would delete the records"
        );
        return Err(Error::new(ErrorClass::BadAddresses, text));
    }
    Ok(WantedRecords { addresses, families, ttl, allows_private: environment.is_on("DNS_PRIVATE") })
}

pub fn quoted(text: &str) -> String {
    format!("'{}'", shortened(text, QUOTE_MAX))
}

fn number(
    environment: &Environment,
    name: &str,
    range: RangeInclusive<u32>,
    meaning: &str,
) -> Result<Option<u32>> {
    let Some(text) = environment.get(name) else { return Ok(None) };
    match text.parse::<u32>() {
        Ok(number) if range.contains(&number) && number.to_string() == text => Ok(Some(number)),
        _ => Err(Error::setting(format!("{name} must be {meaning}, not {}", quoted(text)))),
    }
}

fn zone(environment: &Environment) -> Result<Option<String>> {
    // An empty `DNS_ZONE` is an error and does not count as unset. It may come from a variable that was meant to name the
    // zone.
    let Some(zone) = environment.even_if_empty("DNS_ZONE") else { return Ok(None) };

    if zone.split([' ', ',']).filter(|part| !part.is_empty()).count() > 1 {
        return Err(Error::setting(format!(
            "DNS_ZONE takes one zone, not {}. Leave DNS_ZONE out, and each name finds its own zone",
            quoted(zone)
        )));
    }
    if !is_host_name(zone) {
        return Err(Error::setting(format!(
            "DNS_ZONE must be the zone's name or be left out, not {}",
            quoted(zone)
        )));
    }
    Ok(Some(normal(zone)))
}

fn names(environment: &Environment, zone: Option<&str>) -> Result<Vec<String>> {
    let text = environment.get("DNS_NAME").unwrap_or_default();
    if text.contains([',', ';']) {
        let advice = "separate the names with spaces, not with commas or semicolons";
        return Err(Error::setting(format!("DNS_NAME: {advice}: {}", quoted(text))));
    }

    let mut names = Vec::new();
    for given in text.split_ascii_whitespace() {
        let name = normal(given);
        if let Some(flaw) = flaw_of_name(given, &name, zone) {
            return Err(Error::setting(format!("DNS_NAME: {} {flaw}", quoted(given))));
        }
        if !names.contains(&name) {
            names.push(name);
        }
    }

    if names.is_empty() {
        return Err(Error::setting("DNS_NAME must list one or more host names"));
    }
    Ok(names)
}

fn flaw_of_name(given: &str, name: &str, zone: Option<&str>) -> Option<String> {
    if !is_host_name(given) {
        return Some("is not a host name (write international names as xn--...)".into());
    }
    match zone {
        None if name.contains('.') => None,
        None => Some(format!("is not a full name, such as {name}.example.com")),
        Some(zone) if is_inside(name, zone) => None,
        Some(zone) if name.contains('.') => Some(format!(
            "is not inside DNS_ZONE '{zone}'. Write full names. For names in several zones, leave DNS_ZONE out"
        )),
        Some(zone) => Some(format!("is not inside DNS_ZONE '{zone}'; did you mean {name}.{zone}?")),
    }
}

fn is_host_name(text: &str) -> bool {
    let is_label = |label: &str| (1..=LABEL_MAX).contains(&label.len()) && consists_of(label, "_*-");
    text.len() <= NAME_MAX && !text.starts_with('-') && normal(text).split('.').all(is_label)
}

/// Whether the text has only ASCII letters, digits and these other characters.
pub fn consists_of(text: &str, others: &str) -> bool {
    text.chars().all(|c| c.is_ascii_alphanumeric() || others.contains(c))
}

/// The API's URL. The errors do not show a malformed URL, because it may hold a password.
fn url(profile: &Profile, environment: &Environment) -> Result<String> {
    let setting = profile.url_setting;
    let url = environment.get(setting).unwrap_or(profile.default_url);
    let url = url.strip_suffix('/').unwrap_or(url);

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

fn ttl(profile: &Profile, environment: &Environment) -> Result<Ttl> {
    let (low, high) = (profile.ttl_range.start(), profile.ttl_range.end());
    // `ExistingTtl::Kept` is Cloudflare, where the TTL 1 means "automatic", which is 300 s.
    let is_automatic = profile.existing_ttl == ExistingTtl::Kept && environment.get("DNS_TTL") == Some("1");
    let given = if is_automatic {
        Some(1)
    } else {
        number(environment, "DNS_TTL", profile.ttl_range.clone(), &format!("{low} to {high} seconds"))?
    };

    let secs = given.unwrap_or(profile.default_ttl);
    // The TTLs that an existing record may keep. Any other is changed to `secs`.
    let kept = match profile.existing_ttl {
        // Only TTLs that are too high are changed. "Automatic" counts as too high, so the range begins at 2.
        ExistingTtl::Kept if environment.is_on("CLOUDFLARE_LOWER_TTL") && !is_automatic => 2..=secs,
        ExistingTtl::Kept => 0..=u32::MAX,
        ExistingTtl::KeptBelowDefault if given.is_none() => 0..=secs,
        ExistingTtl::KeptBelowDefault | ExistingTtl::Replaced => secs..=secs,
    };
    Ok(Ttl { secs, kept })
}

fn families(environment: &Environment) -> Result<Vec<Family>> {
    let mut families = Vec::new();
    for word in environment.get("DNS_TYPES").unwrap_or("A AAAA").split_ascii_whitespace() {
        let wrong = || Error::setting(format!("DNS_TYPES: {} is neither A nor AAAA", quoted(word)));
        families.push(Family::parse(word).ok_or_else(wrong)?);
    }
    families.sort();
    families.dedup();
    Ok(families)
}

/// The addresses to publish. The first variable has both families. A run by hand may set only one of the others.
fn addresses(environment: &Environment) -> Result<Vec<IpAddr>> {
    let mut addresses = Vec::new();
    for variable in ["PICORED_UP_ADDRS", "PICORED_UP_ADDRS4", "PICORED_UP_ADDRS6"] {
        for word in environment.list(variable) {
            let Some(address) = word.parse::<IpAddr>().ok().filter(|address| !address.is_unspecified())
            else {
                let text = format!("refused, nothing was sent: not an address: {}", quoted(word));
                return Err(Error::new(ErrorClass::BadAddresses, text));
            };
            addresses.push(address);
        }
    }
    addresses.sort();
    addresses.dedup();
    Ok(addresses)
}
