//! The zones of the Hetzner Cloud API (docs.hetzner.cloud/reference/cloud).
//!
//! A write starts an *action*, which takes 2 to 17 seconds. All are started before the first is waited for, as Hetzner's
//! own clients do (terraform-provider-hcloud, hcloud_zone_rrset).

use core::net::IpAddr;
use core::time::Duration;
use std::collections::VecDeque;
use std::thread;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::pages::{Page, all_zones, read_names};
use crate::dns::api::Api;
use crate::dns::environment::Environment;
use crate::dns::error::{Error, ErrorClass, Result};
use crate::dns::http::Method;
use crate::dns::plan::{SetStep, WantedRecords, WritePlan, WriteStep};
use crate::dns::profile::{ExistingTtl, Lookup, Profile, TTL_MAX};
use crate::dns::records::{Family, Record, Set, Zone};
use crate::dns::settings::Settings;
use crate::dns::update::{Provider, Update};

pub const PROFILE: Profile = Profile {
    name: "hetzner",
    title: "the Hetzner API",
    reasons,
    url_setting: "HETZNER_URL",
    default_url: "https://api.hetzner.cloud/v1",
    needs_https: true,
    token_setting: "HETZNER_API_TOKEN",
    authorization: ("Authorization", "Bearer "),
    token_advice: "Check that HETZNER_API_TOKEN is a read and write token from the Hetzner Console, not the old DNS Console.",
    zone_advice: "Is the zone in the project of HETZNER_API_TOKEN?",
    default_ttl: 60,
    ttl_range: 60..=TTL_MAX,
    existing_ttl: ExistingTtl::Replaced,
    // Room for the slowest actions, within the default "timeout" of 30 s.
    timeout_secs: 27,
    lookup: Lookup::ByList,
    // A zone mostly waits for its actions.
    zones_at_once: 32,
    limits_writes_by_zone: false,
    has_proxy: false,
};

/// The most records in one set: `maxItems` of `set_records` in the API's schema.
const RECORDS_MAX: usize = 50;
/// The pause between questions about an action. Each one counts towards the rate limit.
const POLL_PAUSE: Duration = Duration::from_secs(3);
/// The last question is asked this long before the run's time ends.
const LAST_POLL: Duration = Duration::from_secs(1);

struct Hetzner<'a>(&'a Api<'a>);

/// A write that starts one action.
#[derive(Clone)]
enum Write {
    /// Changes a set's addresses. An existing set keeps its TTL.
    Records(SetStep),
    Ttl(Set, u32),
}

/// The writes of one zone.
#[derive(Default)]
struct ZoneWrites {
    /// The writes that have not been started: the zone was locked, or a deletion waits for its name to get a wanted
    /// address.
    waiting: Vec<Write>,
    /// The writes under way, with their actions' IDs, the oldest first.
    running: VecDeque<(Write, u64)>,
    /// The API has asked to repeat a write.
    is_locked: bool,
}

#[derive(Deserialize)]
struct Zones {
    zones: Vec<ApiZone>,
    meta: Option<Meta>,
}

#[derive(Deserialize)]
struct ApiZone {
    name: String,
}

#[derive(Deserialize)]
struct RecordSets {
    rrsets: Vec<RecordSet>,
    meta: Option<Meta>,
}

#[derive(Deserialize)]
struct Meta {
    pagination: Option<Pagination>,
}

#[derive(Deserialize)]
struct Pagination {
    next_page: Option<u32>,
}

#[derive(Serialize, Deserialize)]
struct RecordSet {
    name: String,
    #[serde(rename = "type")]
    kind: String,
    ttl: Option<u32>,
    records: Vec<ApiRecord>,
}

#[derive(Serialize, Deserialize)]
struct ApiRecord {
    value: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    comment: Option<String>,
}

#[derive(Serialize)]
struct NewRecords {
    records: Vec<ApiRecord>,
}

#[derive(Serialize)]
struct NewTtl {
    ttl: u32,
}

#[derive(Deserialize)]
struct WithAction {
    action: Action,
}

#[derive(Deserialize)]
struct Action {
    id: u64,
    status: ActionStatus,
    error: Option<ApiError>,
}

#[derive(Deserialize, PartialEq)]
#[serde(rename_all = "lowercase")]
enum ActionStatus {
    Running,
    Success,
    Error,
}

#[derive(Deserialize)]
struct WithError {
    error: ApiError,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ApiError {
    code: String,
    message: String,
    /// Further information, whose form depends on the code.
    details: Value,
}

pub fn connect<'a>(api: &'a Api<'a>, _: &Settings, _: &Environment) -> Result<Box<dyn Provider + 'a>> {
    Ok(Box::new(Hetzner(api)))
}

fn reasons(body: &[u8]) -> serde_json::Result<Vec<String>> {
    let error = serde_json::from_slice::<WithError>(body)?.error;
    Ok([vec![error.message, error.code], texts_in(&error.details)].concat())
}

fn texts_in(value: &Value) -> Vec<String> {
    match value {
        Value::String(text) => vec![text.clone()],
        Value::Array(items) => items.iter().flat_map(texts_in).collect(),
        Value::Object(fields) => fields.values().flat_map(texts_in).collect(),
        _ => Vec::new(),
    }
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
                items: page.rrsets.iter().flat_map(|set| set.ours(zone)).collect(),
                has_more: has_next(page.meta),
            })
        })
    }

    fn write(&self, update: &mut Update<'_>, plan: &WritePlan) -> Result<()> {
        let mut progress = ZoneWrites { waiting: writes(plan, update.task.wanted), ..ZoneWrites::default() };
        self.start_writes(update, &mut progress)?;

        while progress.is_locked || !progress.running.is_empty() {
            let pause = POLL_PAUSE.min(self.0.time_left().saturating_sub(LAST_POLL));
            if pause < LAST_POLL {
                return Err(unfinished(update));
            }
            thread::sleep(pause);

            let running = progress.running.len();
            self.poll(update, &mut progress)?;
            // An action that has ended may have released the lock, or made a waiting deletion safe.
            if progress.running.is_empty() || progress.running.len() < running {
                self.start_writes(update, &mut progress)?;
            }
        }
        Ok(())
    }

    fn test_token(&self, update: &Update<'_>) -> Result<String> {
        self.0.test_by_deleting(&format!("{}/picored-deletes-nothing/TXT", sets_path(update.zone)))
    }

    /// Keeps at most [`RECORDS_MAX`] addresses of each type. The API would refuse a larger set, and dead addresses
    /// would stay.
    fn cut_to_fit(&self, wanted: &mut WantedRecords) -> Option<Error> {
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

impl Hetzner<'_> {
    fn start_writes(&self, update: &mut Update<'_>, progress: &mut ZoneWrites) -> Result<()> {
        progress.is_locked = false;

        for write in core::mem::take(&mut progress.waiting) {
            if !update.allows(&write) {
                progress.waiting.push(write);
                continue;
            }
            match self.send(update, &write) {
                Ok(action) if action.status == ActionStatus::Running => {
                    progress.running.push_back((write, action.id))
                }
                Ok(action) => handle_end(update, &write, action),
                Err(error) if is_locked(&error) && self.0.time_left() > POLL_PAUSE => {
                    progress.waiting.push(write);
                    progress.is_locked = true;
                }
                Err(error) => update.handle_failure(error)?,
            }
        }
        Ok(())
    }

    fn send(&self, update: &Update<'_>, write: &Write) -> Result<Action> {
        let (zone, set) = (update.zone, write.set());
        let path = format!("{}/{}/{}", sets_path(zone), zone.relative(&set.name), set.family);

        let answer = match write {
            Write::Records(SetStep::Create { addresses, ttl, .. }) => {
                let (name, kind) = (zone.relative(&set.name).into(), set.family.to_string());
                let body =
                    RecordSet { name, kind, ttl: Some(*ttl), records: with_comments(update, set, addresses) };
                self.0.send(Method::Post, &sets_path(zone), &body)
            }
            Write::Records(SetStep::Replace { addresses, .. }) => {
                let body = NewRecords { records: with_comments(update, set, addresses) };
                self.0.send(Method::Post, &format!("{path}/actions/set_records"), &body)
            }
            Write::Records(SetStep::Delete(_)) => self.0.ask(Method::Delete, &path),
            Write::Ttl(_, ttl) => {
                self.0.send(Method::Post, &format!("{path}/actions/change_ttl"), &NewTtl { ttl: *ttl })
            }
        };
        Ok(answer?.parse::<WithAction>()?.action)
    }

    /// Asks about the oldest actions only, up to the first that still runs.
    fn poll(&self, update: &mut Update<'_>, progress: &mut ZoneWrites) -> Result<()> {
        while let Some((write, id)) = progress.running.front() {
            let action = self.0.get::<WithAction>(&format!("/actions/{id}"))?.action;
            if action.status == ActionStatus::Running {
                break;
            }
            handle_end(update, write, action);
            progress.running.pop_front();
        }
        Ok(())
    }
}

/// The plan's writes. The addresses come before the TTLs, because the run may end at any time.
fn writes(plan: &WritePlan, wanted: &WantedRecords) -> Vec<Write> {
    let (mut records, mut ttls) = (Vec::new(), Vec::new());

    for step in plan.set_steps(&wanted.ttl) {
        let SetStep::Replace { set, addresses, ttl } = step else {
            records.push(Write::Records(step));
            continue;
        };
        if let Some(ttl) = ttl {
            ttls.push(Write::Ttl(set.clone(), ttl));
        }
        if plan.changes.iter().any(|change| change.set == set && change.moves_addresses()) {
            records.push(Write::Records(SetStep::Replace { set, addresses, ttl: None }));
        }
    }

    // New sets come first.
    records.sort_by_key(|write| !matches!(write, Write::Records(SetStep::Create { .. })));
    [records, ttls].concat()
}

/// The records to write for `addresses`. An address that was in the set before keeps its comment.
fn with_comments(update: &Update<'_>, set: &Set, addresses: &[IpAddr]) -> Vec<ApiRecord> {
    addresses
        .iter()
        .map(|&address| ApiRecord { value: address.to_string(), comment: old_comment(update, set, address) })
        .collect()
}

fn old_comment(update: &Update<'_>, set: &Set, address: IpAddr) -> Option<String> {
    let old = update.first.iter().find(|record| record.is_in(set) && record.address() == Some(address))?;
    if old.comment.is_empty() { None } else { Some(old.comment.clone()) }
}

fn handle_end(update: &mut Update<'_>, write: &Write, action: Action) {
    if action.status == ActionStatus::Success {
        return update.handle_done(write);
    }
    let ApiError { code, message, .. } = action.error.unwrap_or_default();
    update.troubles.push(Error::refused(format!(
        "{message} ({code}), so the Hetzner API could not write {}",
        write.set()
    )));
}

/// Whether a write was refused because another action is running, or because the set has changed during the request.
fn is_locked(error: &Error) -> bool {
    error.has_reason("locked") || error.has_reason("conflict")
}

fn unfinished(update: &Update<'_>) -> Error {
    let mut text = format!(
        "out of time: Hetzner has not finished after DNS_TIMEOUT ({} s), but goes on with what it has started. If this \
         repeats, raise DNS_TIMEOUT and the handler's \"timeout\"",
        update.task.settings.timeout.as_secs()
    );
    for trouble in &update.troubles {
        text += &format!(". {}", trouble.message);
    }
    Error::new(ErrorClass::Unavailable, text)
}

impl Write {
    fn set(&self) -> &Set {
        match self {
            Self::Records(step) => step.set(),
            Self::Ttl(set, _) => set,
        }
    }
}

impl WriteStep for Write {
    fn is_allowed(&self, records: &[Record], wanted: &WantedRecords) -> bool {
        let Self::Records(step) = self else { return true };
        step.is_allowed(records, wanted)
    }

    fn apply(&self, records: &mut Vec<Record>) {
        match self {
            Self::Records(step) => step.apply(records),
            Self::Ttl(set, ttl) => {
                for record in records.iter_mut().filter(|record| record.is_in(set)) {
                    record.ttl = Some(*ttl);
                }
            }
        }
    }
}

impl RecordSet {
    fn ours(&self, zone: &Zone) -> Vec<Record> {
        let record = |record: &ApiRecord| {
            let ours = Record::parse(&zone.absolute(&self.name), &self.kind, &record.value, self.ttl)?;
            Some(Record { comment: record.comment.clone().unwrap_or_default(), ..ours })
        };
        self.records.iter().filter_map(record).collect()
    }
}

fn has_next(meta: Option<Meta>) -> bool {
    meta.and_then(|meta| meta.pagination?.next_page).is_some()
}

fn sets_path(zone: &Zone) -> String {
    format!("/zones/{}/rrsets", zone.id)
}
