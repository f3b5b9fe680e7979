//! The adapter for the providers of the Python library dns-lexicon. `etc/handlers/lexicon` knows their quirks.

mod library;
mod ttl;

use core::net::IpAddr;
use std::collections::BTreeMap;
use std::sync::Mutex;

use serde::Deserialize;
use serde_json::{Value, json};

use crate::dns::context::Context;
use crate::dns::error::{Error, ErrorClass, Result};
use crate::dns::parallel::lock;
use crate::dns::plan::{RecordStep, WantedRecords, WritePlan};
use crate::dns::profile::{ExistingTtl, Lookup, Profile, TTL_MAX};
use crate::dns::records::{Family, Record, RecordData, Zone};
use crate::dns::settings;
use crate::dns::update::{Provider, Update};
use library::Library;
use ttl::TtlFacts;

pub const PROFILE: Profile = Profile {
    name: "lexicon",
    title: "the provider",
    server_setting: "LEXICON_PROVIDER",
    // The script hides the credentials, whose names differ between the providers.
    token_setting: "",
    zone_advice: "The provider has no zone for the name, or refuses the credentials.",
    default_ttl: 60,
    ttl_range: 1..=TTL_MAX,
    existing_ttl: ExistingTtl::Replaced,
    timeout_secs: 20,
    lookup: Lookup::ByName,
    zones_at_once: 4,
    limits_writes_by_zone: false,
    has_proxy: false,
};

struct Lexicon<'a> {
    context: Context<'a>,
    python: Library<'a>,
    facts: Facts,
    families: Vec<Family>,
    /// Each name's records that are not addresses. A run reads them only once.
    other_records: Mutex<BTreeMap<String, Vec<Record>>>,
}

/// What the script says about the chosen provider.
#[derive(Deserialize)]
struct Facts {
    ttl: TtlFacts,
    /// Whether one transaction replaces a name's records, with their TTL. Otherwise each record is a write of its own.
    replaces_sets: bool,
}

/// One record as the script lists it.
#[derive(Deserialize)]
#[serde(untagged)]
enum Row {
    /// The TTL is `None` for the zone's default.
    Record {
        content: String,
        ttl: Option<u32>,
    },
    Obstacle {
        obstacle: String,
    },
}

/// Loads the provider's module and checks its credentials, without sending anything.
pub fn connect(context: Context<'_>) -> Result<Box<dyn Provider + '_>> {
    let Context { environment, settings, .. } = context;
    let wanted = settings::wanted(&PROFILE, environment, &settings.names)?;
    let python = Library::connect(context)
        .map_err(|_| Error::setting("only the script /etc/picored/handlers/lexicon can start this"))?;

    let ttl = environment.get("DNS_TTL").map(|_| wanted.ttl.secs);
    let facts = python.call("start", json!([ttl, settings.zone.is_some()]))?;
    Ok(Box::new(Lexicon {
        context,
        python,
        facts,
        families: wanted.families,
        other_records: Mutex::default(),
    }))
}

impl Provider for Lexicon<'_> {
    fn zone_without_lookup(&self, _name: &str) -> Option<Zone> {
        None
    }

    fn find_zone(&self, name: &str) -> Result<Option<Zone>> {
        if !name.contains('.') && self.context.settings.zone.is_none() {
            return Ok(None);
        }
        match self.python.call::<bool>("open", json!([name])) {
            Ok(is_zone) => Ok(is_zone.then(|| Zone::named(name))),
            // The library does not tell a missing zone from refused credentials.
            Err(error) if error.is_refusal() => {
                Err(Error { kind: ErrorClass::Unauthorized, status: Some(403), ..error })
            }
            Err(error) => Err(error),
        }
    }

    fn read(&self, zone: &Zone, names: &[String]) -> Result<Vec<Record>> {
        let mut records = Vec::new();
        for name in names {
            let others = self.other_records(zone, name)?;
            if others.is_empty() && self.context.settings.may_write(name) {
                records.extend(self.addresses(zone, name)?);
            }
            records.extend(others);
        }
        Ok(records)
    }

    fn write(&self, update: &mut Update<'_>, plan: &WritePlan) -> Result<()> {
        if self.facts.replaces_sets {
            self.write_sets(update, plan)
        } else {
            self.write_records(update, plan)
        }
    }

    fn test_token(&self, update: &Update<'_>) -> Result<String> {
        let mut is_proved = true;
        for name in &update.names {
            is_proved &= self
                .python
                .call::<bool>("test_write", json!([update.zone.name, name, self.families[0].as_str()]))?;
        }
        Ok(if is_proved {
            "the credentials may write these names; nothing was changed".into()
        } else {
            "the credentials may read the records; the right to write was not tested".into()
        })
    }

    fn confirms_writes(&self) -> bool {
        !self.facts.replaces_sets
    }

    fn fit(&self, wanted: &mut WantedRecords) -> Option<Error> {
        let secs = self.facts.ttl.secs;
        wanted.ttl.secs = secs;
        // Many providers ignore or round a TTL, and would be rewritten on every run.
        wanted.ttl.kept = if self.facts.replaces_sets { secs..=secs } else { 0..=u32::MAX };
        None
    }
}

impl Lexicon<'_> {
    fn list(&self, zone: &Zone, name: &str, kind: &str) -> Result<Vec<Row>> {
        self.python.call("records", json!([zone.name, name, kind]))
    }

    fn addresses(&self, zone: &Zone, name: &str) -> Result<Vec<Record>> {
        let mut records = Vec::new();
        for family in &self.families {
            let rows = self.list(zone, name, family.as_str())?;
            records.extend(rows.into_iter().filter_map(|row| row.into_record(name, family.as_str())));
        }

        if !self.facts.replaces_sets {
            let warning = self.facts.ttl.warning(&records, self.context.settings.is_dry_run);
            self.context.report.handle_slow_ttl(name, warning);
        }
        // The planner would replace the zone's default TTL.
        records.iter_mut().for_each(|record| _ = record.ttl.get_or_insert(0));
        Ok(records)
    }

    /// What keeps the name from having addresses in this zone.
    fn other_records(&self, zone: &Zone, name: &str) -> Result<Vec<Record>> {
        if let Some(known) = lock(&self.other_records).get(name) {
            return Ok(known.clone());
        }
        let mut records = Vec::new();
        let has_cname = self.context.settings.may_write(name);
        let has_name_servers = name != zone.name && !name.starts_with('*');

        for (kind, is_asked) in [("CNAME", has_cname), ("NS", has_name_servers)] {
            match is_asked.then(|| self.list(zone, name, kind)) {
                None => {}
                // Some providers cannot list NS records.
                Some(Err(error)) if kind == "NS" && error.is_refusal() => {}
                Some(rows) => records.extend(rows?.into_iter().filter_map(|row| row.into_record(name, kind))),
            }
        }
        lock(&self.other_records).insert(name.into(), records.clone());
        Ok(records)
    }

    fn write_sets(&self, update: &mut Update<'_>, plan: &WritePlan) -> Result<()> {
        let (zone, steps) = (update.zone, plan.set_steps(&update.task.wanted.ttl));
        for name in update.names.clone() {
            let steps = Vec::from_iter(steps.iter().filter(|step| step.set().name == name).cloned());
            let sets = Value::from_iter(
                steps.iter().map(|step| (step.set().family.as_str(), json!(step.addresses()))),
            );
            let send = || {
                self.python
                    .call("replace", json!([zone.name, name, sets]))
                    .map_err(|error| about(&name, error))
            };

            if !steps.is_empty()
                && let Err(error) = update.send_together(&steps, send)
            {
                update.handle_failure(error)?;
            }
        }
        Ok(())
    }

    /// Removes first where that is safe, because a dead address does more harm than a missing one. The records are read after
    /// each turn, so that the last old address goes only once the provider lists a new one.
    fn write_records(&self, update: &mut Update<'_>, plan: &WritePlan) -> Result<()> {
        let (zone, ttl) = (update.zone, &update.task.wanted.ttl);
        let mut steps = plan.record_steps(ttl);
        let exception = Mutex::new(None);

        for removes in [true, false, true] {
            let turn = steps
                .iter()
                .filter(|step| matches!(step, RecordStep::Remove(_)) == removes && update.allows(*step));
            let turn = Vec::from_iter(turn.cloned());
            if !turn.is_empty() {
                update.send_each(&turn, |_, step| match self.send(zone, step) {
                    Ok(None) => Ok(()),
                    // Some providers decline after a write that has worked, so the next reading decides.
                    Ok(Some(declined)) => Err(declined),
                    Err(error) => Err(lock(&exception).get_or_insert(error).clone()),
                })?;
                steps = update.read_again()?.record_steps(ttl);
            }
        }
        // An exception may come from a step that the list does not show, such as publishing the zone.
        lock(&exception).take().map_or(Ok(()), Err)
    }

    /// Returns the library's reason if it has declined the write without an exception.
    fn send(&self, zone: &Zone, step: &RecordStep) -> Result<Option<Error>> {
        let (method, verb, name, address): (_, _, _, Option<IpAddr>) = match step {
            RecordStep::Add { name, address, .. } => ("create", "add", name, Some(*address)),
            RecordStep::Remove(record) => ("delete", "remove", &record.name, record.address()),
            RecordStep::SetTtl(..) => return Ok(None),
        };
        let Some(address) = address else { return Ok(None) };

        let family = Family::of(address).as_str();
        let what = format!("cannot {verb} {family} {address} at {name}");
        match self.python.call::<Option<String>>(method, json!([zone.name, name, family, address])) {
            Ok(reason) => Ok(reason.map(|reason| about(&what, Error::refused(reason)))),
            Err(error) => Err(about(&what, error)),
        }
    }
}

impl Row {
    fn into_record(self, name: &str, kind: &str) -> Option<Record> {
        let obstacle = |why| Some(Record::new(name, RecordData::Obstacle(why), None));
        match self {
            Self::Obstacle { obstacle: why } => obstacle(why),
            Self::Record { content, ttl } => match Record::parse(name, kind, &content, ttl)? {
                Record { data: RecordData::Address(_, None), .. } => {
                    obstacle(format!("its {kind} record is not an address; delete it if it is an alias"))
                }
                record => Some(record),
            },
        }
    }
}

/// Adds `context` after the cause, and lets the run go on with its other writes if the provider has answered.
fn about(context: &str, error: Error) -> Error {
    let message = format!("{} ({context})", error.message);
    match error.kind {
        ErrorClass::Refused => Error { message, status: Some(403), ..error },
        ErrorClass::Unavailable => Error { kind: ErrorClass::Busy, message, status: Some(503), ..error },
        _ => Error { message, ..error },
    }
}
