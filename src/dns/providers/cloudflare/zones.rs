//! Finds zones in a Cloudflare account, by listing all of them or by asking for one name.
//!
//! A token may see several zones with the same name, as when a zone moves between accounts. If it is not clear which one
//! counts, the result is a zone with a `flaw`, which fails the update of its names.

use super::json::ApiZone;
use super::{Cloudflare, is_id};
use crate::dns::error::Result;
use crate::dns::records::Zone;
use crate::dns::zones::is_international;

/// The most pages of zones that are listed. In a larger account, it is faster to ask for each name.
const ZONE_PAGES_MAX: u32 = 10;

impl Cloudflare<'_> {
    /// Lists the zones. The list is empty if they have to be asked for by name instead: the account is too large, or
    /// the token may not list them.
    pub(super) fn all_zones(&self) -> Result<Vec<Zone>> {
        let mut all = Vec::new();
        for number in 1.. {
            let list = match self.list::<ApiZone>(&format!("/zones?per_page=50&page={number}")) {
                Err(error) if error.is_refusal() && error.status == Some(403) => return Ok(Vec::new()),
                result => result?,
            };
            let pages = list.pages();
            if pages > ZONE_PAGES_MAX {
                return Ok(Vec::new());
            }
            all.extend(list.result);
            if number >= pages {
                break;
            }
        }

        // Group the zones by name, and keep one of each group.
        all.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(all
            .chunk_by(|one, other| one.name == other.name)
            .filter_map(|same| choose(&same[0].name, same))
            .collect())
    }

    /// Asks for the zone with exactly this name.
    pub(super) fn zone_named(&self, name: &str) -> Result<Option<Zone>> {
        let mut found = self.list::<ApiZone>(&format!("/zones?name={name}&per_page=50"))?.result;

        // An international name is asked for in Punycode (`xn--…`), but the answer spells it in Unicode. This code
        // cannot convert between the two. So it accepts any name that is not ASCII, provided that all zones in the
        // answer have the same name.
        if is_international(name) && found.iter().any(|zone| zone.name != found[0].name) {
            return Ok(Some(ambiguous(name)));
        }
        found.retain(|zone| {
            zone.name.eq_ignore_ascii_case(name) || (is_international(name) && !zone.name.is_ascii())
        });
        Ok(choose(name, &found))
    }
}

/// Picks one of the zones with this name. A zone that moves between accounts is in both, and only the active one
/// counts.
fn choose(name: &str, same_name: &[ApiZone]) -> Option<Zone> {
    let mut candidates: Vec<_> =
        same_name.iter().filter(|zone| zone.status.as_deref() == Some("active")).collect();
    if candidates.is_empty() {
        candidates.extend(same_name);
    }

    match candidates[..] {
        [] => None,
        [only] if is_id(&only.id) => Some(Zone { id: only.id.clone(), ..Zone::named(name) }),
        _ => Some(ambiguous(name)),
    }
}

/// A zone whose `flaw` tells the operator that its name is ambiguous.
fn ambiguous(name: &str) -> Zone {
    let advice = "limit it to one account, or set DNS_ZONE and CLOUDFLARE_ZONE_ID";
    Zone { flaw: Some(format!("the token sees more than one zone {name}: {advice}")), ..Zone::named(name) }
}
