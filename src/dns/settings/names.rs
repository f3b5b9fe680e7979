//! Reads and checks the handler's settings `DNS_ZONE` and `DNS_NAME`. The results are in lower case, without a dot at the end.

use super::{consists_of, quoted};
use crate::dns::environment::Environment;
use crate::dns::error::{Error, Result};
use crate::dns::records::{is_inside, normal};

/// The longest name, with the dot at the end (RFC 1035, 2.3.4).
const NAME_MAX: usize = 254;
/// The longest part of a name between two dots.
const LABEL_MAX: usize = 63;

/// The zone in `DNS_ZONE`, or `None` if that is not set.
pub fn zone(environment: &Environment) -> Result<Option<String>> {
    // An empty `DNS_ZONE` is an error and does not count as unset. The operator may have written `DNS_ZONE=$ZONE` and
    // forgotten to set `ZONE`.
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

/// The names in `DNS_NAME`, each once. They must be inside `zone`, if one is given.
pub fn names(environment: &Environment, zone: Option<&str>) -> Result<Vec<String>> {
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

/// Says what is wrong with a name. `given` is how the operator has written it, and `name` its normal form.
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

/// Whether `text` can be the name of a record. Underscores and the `*` of a wildcard are allowed.
pub fn is_host_name(text: &str) -> bool {
    let is_label = |label: &str| (1..=LABEL_MAX).contains(&label.len()) && consists_of(label, "_*-");
    text.len() <= NAME_MAX && !text.starts_with('-') && normal(text).split('.').all(is_label)
}
