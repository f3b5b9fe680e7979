//! Reads and checks what the handler is to publish: the addresses from the daemon, and `DNS_TYPES` and `DNS_TTL`.

use core::net::IpAddr;

use super::{number, quoted};
use crate::dns::environment::Environment;
use crate::dns::error::{Error, ErrorClass, Result};
use crate::dns::plan::{Ttl, WantedRecords};
use crate::dns::profile::{ExistingTtl, Profile};
use crate::dns::records::{Family, words};

/// The records that `names` should have. It refuses an empty set of addresses, unless `DNS_ALLOW_EMPTY` is on.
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

/// The TTL to write, and the TTLs that existing records may keep.
fn ttl(profile: &Profile, environment: &Environment) -> Result<Ttl> {
    let (low, high) = (profile.ttl_range.start(), profile.ttl_range.end());
    // Only Cloudflare has `ExistingTtl::Kept`. There, the TTL 1 is allowed too: it means "automatic", which is 300 s.
    let is_automatic = profile.existing_ttl == ExistingTtl::Kept && environment.get("DNS_TTL") == Some("1");
    let given = if is_automatic {
        Some(1)
    } else {
        number(environment, "DNS_TTL", profile.ttl_range.clone(), &format!("{low} to {high} seconds"))?
    };

    let secs = given.unwrap_or(profile.default_ttl);
    // The TTLs that an existing record may keep. Any other is changed to `secs`.
    let kept = match profile.existing_ttl {
        // With this setting, only TTLs above `secs` are changed. The TTL 1 ("automatic") is changed too, so the range
        // begins at 2.
        ExistingTtl::Kept if environment.is_on("CLOUDFLARE_LOWER_TTL") && !is_automatic => 2..=secs,
        ExistingTtl::Kept => 0..=u32::MAX,
        // `DNS_TTL` is not set, so a TTL below the provider's default may stay.
        ExistingTtl::KeptBelowDefault if given.is_none() => 0..=secs,
        ExistingTtl::KeptBelowDefault | ExistingTtl::Replaced => secs..=secs,
    };
    Ok(Ttl { secs, kept })
}

/// The types of record that the handler manages.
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

/// The addresses to publish, each once. `PICORED_UP_ADDRS` has both IPv4 and IPv6 addresses. The variables for one
/// family are read too, because an operator who runs the handler by hand may set only one of those.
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
