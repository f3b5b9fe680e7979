//! The adapter for the zones of the Hetzner Cloud API (docs.hetzner.cloud/reference/cloud).
//!
//! The API works on *sets*, each of which is all records of one name and type. `write.rs` turns the planned changes
//! into requests. Hetzner carries each one out in the background, as an *action*, and `actions.rs` waits for the actions.

mod actions;
mod json;
mod write;

use super::pages::{Page, all_zones, read_names};
use crate::dns::api::Api;
use crate::dns::context::Context;
use crate::dns::error::{Error, Result};
use crate::dns::plan::{WantedRecords, WritePlan};
use crate::dns::profile::{ApiProfile, ExistingTtl, Lookup, Profile, TTL_MAX};
use crate::dns::records::{Family, Record, Zone};
use crate::dns::update::{Provider, Update};
use crate::tools::lookup::limits::HETZNER_RECORDS_MAX as RECORDS_MAX;
use json::{RecordSets, Zones, has_next, reasons};

/// The facts about Hetzner that the code for all providers needs.
pub const PROFILE: Profile = Profile {
    name: "hetzner",
    title: "the Hetzner API",
    server_setting: "HETZNER_URL",
    token_setting: "HETZNER_API_TOKEN",
    zone_advice: "Is the zone in the project of HETZNER_API_TOKEN?",
    default_ttl: 60,
    ttl_range: 60..=TTL_MAX,
    existing_ttl: ExistingTtl::Replaced,
    // Long enough for the slowest actions, and shorter than the handler's default "timeout" of 30 s.
    timeout_secs: 27,
    lookup: Lookup::ByList,
    // Many zones are updated in parallel, because each update spends most of its time waiting for actions.
    zones_at_once: 32,
    limits_writes_by_zone: false,
    has_proxy: false,
};

const API: ApiProfile = ApiProfile {
    reasons,
    default_url: "https://api.hetzner.cloud/v1",
    needs_https: true,
    authorization: ("Authorization", "Bearer "),
    token_advice: "Check that HETZNER_API_TOKEN is a read and write token from the Hetzner Console, not the old DNS Console.",
};

struct Hetzner<'a>(Api<'a>);

/// Creates the adapter, without sending anything.
pub fn connect(context: Context<'_>) -> Result<Box<dyn Provider + '_>> {
    let api = Api::new(&API, context)?;
    Ok(Box::new(Hetzner(api)))
}

impl Provider for Hetzner<'_> {
    fn list_zones(&self) -> Result<Vec<Zone>> {
        all_zones(|number| {
            let page: Zones = self.0.get(&format!("/zones?per_page=50&page={number}"))?;
            Ok(Page {
                items: page.zones.iter().map(|zone| Zone::named(&zone.name)).collect(),
                has_more: has_next(page.meta),
            })
        })
    }

    fn read(&self, zone: &Zone, names: &[String]) -> Result<Vec<Record>> {
        read_names(names, |name, number| {
            let filter = name.map(|name| format!("name={}&", zone.relative(name))).unwrap_or_default();
            let path = format!(
                "{}?{filter}type=A&type=AAAA&type=CNAME&type=NS&per_page=50&page={number}",
                sets_path(zone)
            );
            let page: RecordSets = self.0.get(&path).map_err(|error| PROFILE.explain_404(zone, error))?;
            Ok(Page {
                items: page.rrsets.iter().flat_map(|set| set.to_records(zone)).collect(),
                has_more: has_next(page.meta),
            })
        })
    }

    fn write(&self, update: &mut Update<'_>, plan: &WritePlan) -> Result<()> {
        let writes = write::writes(plan, update.task.wanted);
        actions::carry_out(&self.0, update, writes)
    }

    fn test_token(&self, update: &Update<'_>) -> Result<String> {
        // Deleting needs the permission to write. No such set exists, so nothing is deleted.
        self.0.test_by_deleting(&format!("{}/picored-deletes-nothing/TXT", sets_path(update.zone)))
    }

    /// Keeps at most [`RECORDS_MAX`] addresses of each type, and returns an error if any were left out. The API would
    /// refuse a larger set as a whole, so the addresses of failed servers would stay in DNS.
    fn fit(&self, wanted: &mut WantedRecords) -> Option<Error> {
        let [ipv4, ipv6] = Family::ALL.map(|family| wanted.of_family(family));
        let count = ipv4.len().max(ipv6.len());
        wanted.addresses =
            [ipv4, ipv6].into_iter().flat_map(|all| all.into_iter().take(RECORDS_MAX)).collect();

        if count <= RECORDS_MAX {
            return None;
        }
        Some(Error::refused(format!(
            "{count} records are too many: Hetzner allows {RECORDS_MAX} of a type for a name, so the rest is left \
             out. Set the app's \"publish_max\" to {RECORDS_MAX}"
        )))
    }
}

fn sets_path(zone: &Zone) -> String {
    format!("/zones/{}/rrsets", zone.id)
}
