//! Compares the wanted addresses with what the zone's name servers answer, which costs no request at the provider.
//!
//! They may lag behind the API. So their answer is only trusted for a *resync*, a periodic run that has no change to
//! make and only compares. A resync normally uses the API too, and only asks the name servers if the provider's rate
//! limit leaves it no requests.

use core::net::IpAddr;

use crate::tools::lookup::providers::PROXY_TTL;
use crate::tools::lookup::{DnsClient, Kinds};

use crate::dns::account;
use crate::dns::plan::{WantedRecords, WritePlan, WriteStep, plan};
use crate::dns::profile::Profile;
use crate::dns::records::{Family, Record, normal};
use crate::dns::report::RunReport;
use crate::dns::settings::Settings;

/// How the name servers' answers compare with the wanted addresses.
#[derive(Default)]
pub struct NameServerSurvey {
    /// The names of the setting `DNS_NAME` that are still in question: their records are wrong, or the name servers
    /// gave no usable answer.
    pub open: Vec<String>,
    /// The records of the names that are known to be wrong.
    records: Vec<Record>,
    /// The changes that would correct those records.
    plan: WritePlan,
}

/// What the name servers say about one name.
enum NameAnswer {
    /// The name that has the addresses, and its records.
    Records(String, Vec<Record>),
    /// The name is a CNAME of another name in `DNS_NAME`, so it is right whenever that one is.
    Follows,
    /// There is no answer, or it says nothing about the records that the handler manages.
    Unknown,
}

impl NameServerSurvey {
    /// Asks for all of the handler's names, within a fifth of the run's time.
    pub fn new(profile: &Profile, settings: &Settings, wanted: &WantedRecords) -> Self {
        let mut client = DnsClient::for_time(settings.timeout / 5);
        let mut survey = Self::default();

        for name in &settings.names {
            match ask(&mut client, profile, settings, wanted, name) {
                NameAnswer::Records(owner, records) => survey.compare(name, owner, records, wanted),
                NameAnswer::Follows => {}
                NameAnswer::Unknown => survey.open.push(name.into()),
            }
        }
        survey
    }

    /// Notes whether `name` is right. `owner` has the `records`: it is `name`, or the target of its CNAME.
    fn compare(&mut self, name: &str, owner: String, records: Vec<Record>, wanted: &WantedRecords) {
        // The real zone is unknown here, so `owner` is passed both as the zone and as its only name.
        match plan(&owner, core::slice::from_ref(&owner), &records, wanted) {
            Ok(plan) if plan.changes.is_empty() => {}
            Ok(plan) => {
                self.plan.changes.extend(plan.changes);
                self.records.extend(records);
                self.open.push(name.into());
            }
            Err(_) => self.open.push(name.into()),
        }
    }

    /// A hash of what is wrong, if anything is.
    pub fn difference(&self) -> Option<u64> {
        let changes = self.plan.changes.iter();
        let wrong: Vec<_> =
            changes.map(|change| (change.set.to_string(), change.current_addresses())).collect();
        if wrong.is_empty() { None } else { Some(account::hash(wrong)) }
    }

    /// For a dry run: reports what a real run would change.
    pub fn pretend(&self, wanted: &WantedRecords, report: &RunReport) {
        let mut records = self.records.clone();
        for step in self.plan.set_steps(&wanted.ttl) {
            step.apply(&mut records);
            report.handle_records(&step.set().name, &self.records, &records);
        }
    }
}

/// Asks the name servers for the addresses of `name`. A CNAME is only followed from `www.NAME` to `NAME`, and only with
/// the setting `DNS_FOLLOW_WWW`.
fn ask(
    client: &mut DnsClient,
    profile: &Profile,
    settings: &Settings,
    wanted: &WantedRecords,
    name: &str,
) -> NameAnswer {
    let kinds =
        Kinds { a: wanted.families.contains(&Family::A), aaaa: wanted.families.contains(&Family::Aaaa) };
    let Some(answer) = client.public_records(name, kinds) else { return NameAnswer::Unknown };

    if let Some(target) = answer.alias.as_deref().map(normal) {
        return if settings.names.contains(&target) {
            NameAnswer::Follows
        } else if settings.follows(name, &target) {
            ask(client, profile, settings, wanted, &target)
        } else {
            NameAnswer::Unknown
        };
    }

    let mut addresses: Vec<IpAddr> = answer.addresses.iter().filter_map(|text| text.parse().ok()).collect();
    addresses.sort();
    let has_ours = addresses.iter().any(|address| wanted.addresses.contains(address));
    // For a proxied name, as at Cloudflare, the name servers give the proxy's addresses with a fixed TTL. Such an answer
    // says nothing about the records behind the proxy.
    if profile.has_proxy && answer.ttl == PROXY_TTL && !has_ours {
        return NameAnswer::Unknown;
    }

    let record = |&address| Record::of_address(name, address, answer.ttl.try_into().ok());
    NameAnswer::Records(name.into(), addresses.iter().map(record).collect())
}
