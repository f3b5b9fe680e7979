//! Updates the names of one zone: reads their records, plans the changes, and lets the provider write them.
//!
//! `run/` calls [`update`] once for each zone. A *plan* lists how the records differ from what is wanted. An *obstacle* is a
//! name that cannot have addresses in this zone, because it is a CNAME or belongs to a zone further down. The other names are
//! still updated. The *owners* are the names whose records are written (`owners.rs`).

mod owners;
mod provider;
mod writing;

use crate::dns::error::{Error, Result};
use crate::dns::plan::{NameObstacle, WantedRecords, WritePlan, plan};
use crate::dns::records::{Record, Zone, normal};
use crate::dns::report::RunReport;
use crate::dns::settings::Settings;
use crate::tools::lookup::parents;
pub use provider::Provider;

/// What all zones of a run have in common.
#[derive(Clone, Copy)]
pub struct Task<'a> {
    /// The adapter for the provider's API.
    pub provider: &'a dyn Provider,
    pub settings: &'a Settings,
    /// The addresses and the TTL that each name should have.
    pub wanted: &'a WantedRecords,
    pub report: &'a RunReport,
    /// Whether the records are read again after a write, to confirm it.
    pub reads_again: bool,
}

/// The update of one zone, while it is under way.
pub struct Update<'a> {
    pub task: Task<'a>,
    pub zone: &'a Zone,
    /// The owners: the names whose records are written.
    pub names: Vec<String>,
    /// The records as they were first read.
    pub original: Vec<Record>,
    /// The records as they are now, as far as this run knows.
    pub records: Vec<Record>,
    /// The refused writes that did not end the run.
    pub refused_writes: Vec<Error>,
    /// Whether an answer of the API has shown that someone else is changing the records, so `records` may be out of
    /// date.
    pub is_disturbed: bool,
}

/// Updates `names` in one zone. Returns whether the zone differed from what is wanted.
pub fn update(task: Task<'_>, zone: &Zone, names: &[String]) -> Result<bool> {
    // A flaw is a reason why the zone cannot be written, such as being a secondary.
    if let Some(flaw) = &zone.flaw {
        return Err(Error::refused(flaw));
    }
    let records = read(task.provider, zone, names)?;
    let owners = owners::owners(task.settings, zone, names, &records);
    // Usually all owners are among `names`, so their records have been read.
    let Some(target) = owners.iter().find(|owner| !names.contains(owner)) else {
        return update_owners(Update::new(task, zone, owners, records));
    };

    // Here `DNS_FOLLOW_WWW` has put an owner such as example.com in the place of www.example.com, so read its records
    // too.
    let note = format!("www.{target} is a CNAME of {target}, which DNS_FOLLOW_WWW updates in its place");
    task.report.note(&note);
    let records = read(task.provider, zone, &owners)?;
    update_owners(Update::new(task, zone, owners, records)).map_err(|mut error| {
        if error.is_refusal() {
            error.message += &format!(" ({note})");
        }
        error
    })
}

/// Makes the plan, and carries it out unless this is a dry run. Returns whether the zone differed from what is wanted.
/// An obstacle becomes an error, but only after the other names are written.
fn update_owners(mut update: Update<'_>) -> Result<bool> {
    let task = update.task;
    let plan = update.plan()?;
    if task.settings.is_dry_run {
        if !update.names.is_empty() {
            task.report.note(&task.provider.test_token(&update)?);
        }
        // Report what would change, without writing it.
        update.pretend(&plan);
    } else if !plan.changes.is_empty() {
        update.write(&plan)?;
    }

    if plan.obstacles.is_empty() {
        return Ok(!plan.changes.is_empty());
    }
    let texts: Vec<String> = plan.obstacles.iter().map(|obstacle| update.explain(obstacle)).collect();
    Err(Error::refused(texts.join("; ")))
}

/// Reads the records of `names`. It also reads the names between each name and the zone, such as `shop.example.com` for
/// `www.shop.example.com` in `example.com`. An NS record there shows that the name belongs to a separate zone.
fn read(provider: &dyn Provider, zone: &Zone, names: &[String]) -> Result<Vec<Record>> {
    let mut all = names.to_vec();
    for above in names.iter().flat_map(|name| parents(name)) {
        if above != zone.name && zone.holds(above) && !all.iter().any(|known| known == above) {
            all.push(above.into());
        }
    }

    let mut records = provider.read(zone, &all)?;
    records.retain(|record| all.contains(&record.name));
    Ok(records)
}

impl<'a> Update<'a> {
    fn new(task: Task<'a>, zone: &'a Zone, names: Vec<String>, records: Vec<Record>) -> Self {
        Self {
            task,
            zone,
            names,
            original: records.clone(),
            records,
            refused_writes: Vec::new(),
            is_disturbed: false,
        }
    }

    fn plan(&self) -> Result<WritePlan> {
        plan(&self.zone.name, &self.names, &self.records, self.task.wanted)
    }

    /// The message for the operator about an obstacle.
    fn explain(&self, obstacle: &NameObstacle) -> String {
        match obstacle {
            NameObstacle::Alias { name, target } => format!(
                "there is a CNAME at {name}; a name with a CNAME cannot have A or AAAA records, so add its target {} to \
                 DNS_NAME, or delete the CNAME",
                if target.contains('.') { normal(target) } else { self.zone.absolute(target) }
            ),
            NameObstacle::Other { name, why } => format!("{name}: {why}"),
            NameObstacle::Delegated { name, zone } => {
                let advice = match self.task.settings.zone {
                    Some(_) => "set DNS_ZONE to it, or leave DNS_ZONE out",
                    None => "the key does not reach that zone, so the name needs a handler of its own",
                };
                format!(
                    "{name} is not in the zone {} but in {zone}, a separate zone: {advice}",
                    self.zone.name
                )
            }
        }
    }
}
