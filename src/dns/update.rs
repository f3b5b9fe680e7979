//! Updates the names of one zone: reads, plans, lets the provider write, and confirms the result.
//!
//! A *plan* lists how the records differ from what is wanted, and a *step* is one write. After writing, the plan is made
//! again, and the update has succeeded if no change is left. An *obstacle* is a name that cannot have addresses in this
//! zone, because it is a CNAME or belongs to a zone further down. The other names are still updated.
//!
//! The *owners* are the names whose records are written. They differ from the configured names only where those are CNAMEs.

use crate::tools::lookup::parents;

use crate::dns::error::{Error, ErrorClass, Result};
use crate::dns::plan::{NameObstacle, WantedRecords, WritePlan, WriteStep, alias_of, plan};
use crate::dns::records::{Record, Zone, normal, words};
use crate::dns::report::RunReport;
use crate::dns::settings::Settings;

/// An adapter for one API.
pub trait Provider: Sync {
    /// The zone with this name, without asking the API. `None` if it has to be looked up even with `DNS_ZONE`.
    fn zone_without_lookup(&self, name: &str) -> Option<Zone> {
        Some(Zone::named(name))
    }

    /// Lists the account's zones. It is not called for [`Lookup::ByName`].
    fn list_zones(&self) -> Result<Vec<Zone>> {
        Ok(Vec::new())
    }

    /// Asks for the zone with exactly this name. It is not called for [`Lookup::ByList`].
    fn find_zone(&self, _name: &str) -> Result<Option<Zone>> {
        Ok(None)
    }

    /// Reads the records of `names`. The result may have the records of other names too.
    fn read(&self, zone: &Zone, names: &[String]) -> Result<Vec<Record>>;

    /// Carries out the plan, and tells `update` of each write that has succeeded or failed.
    fn write(&self, update: &mut Update<'_>, plan: &WritePlan) -> Result<()>;

    /// Finds out whether the token may write, without changing anything. Returns a line that says so.
    fn test_token(&self, update: &Update<'_>) -> Result<String>;

    /// Whether one write changes all names of the zone, and is answered only once it is applied.
    fn is_atomic(&self) -> bool {
        false
    }

    /// Leaves out the addresses that the provider has no room for. Returns the error that the run should end with.
    fn cut_to_fit(&self, _wanted: &mut WantedRecords) -> Option<Error> {
        None
    }
}

/// What all zones of a run have in common.
#[derive(Clone, Copy)]
pub struct Task<'a> {
    pub provider: &'a dyn Provider,
    pub settings: &'a Settings,
    pub wanted: &'a WantedRecords,
    pub report: &'a RunReport,
    /// Whether the records are read again after a write, to confirm it.
    pub reads_again: bool,
}

/// The update of one zone, while it is under way.
pub struct Update<'a> {
    pub task: Task<'a>,
    pub zone: &'a Zone,
    /// The names that get addresses.
    pub names: Vec<String>,
    /// The records as they were first read.
    pub first: Vec<Record>,
    /// The records as they are now, as far as this run knows.
    pub records: Vec<Record>,
    /// The refused writes that did not end the run.
    pub troubles: Vec<Error>,
    /// An answer has shown that someone else has changed the records.
    pub is_disturbed: bool,
}

/// Updates `names` in one zone. Returns whether the zone differed from what is wanted.
pub fn update(task: Task<'_>, zone: &Zone, names: &[String]) -> Result<bool> {
    if let Some(flaw) = &zone.flaw {
        return Err(Error::refused(flaw));
    }
    let records = read(task.provider, zone, names)?;
    let owners = owners(task.settings, zone, names, &records);
    // An owner that is not among `names` is a bare domain that stands in for its www. Its records may not have been read
    // yet.
    let Some(target) = owners.iter().find(|owner| !names.contains(owner)) else {
        return update_owners(Update::new(task, zone, owners, records));
    };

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

fn update_owners(mut update: Update<'_>) -> Result<bool> {
    let task = update.task;
    let plan = update.plan()?;
    if task.settings.is_dry_run {
        if !update.names.is_empty() {
            task.report.note(&task.provider.test_token(&update)?);
        }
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

/// Reads the records of `names`. It also reads the names between each name and the zone, because a separate zone may
/// begin at any of them.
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

/// The names whose records are written. A CNAME of another managed name is left out. With `DNS_FOLLOW_WWW`, a bare
/// domain takes the place of its CNAME.
fn owners(settings: &Settings, zone: &Zone, names: &[String], records: &[Record]) -> Vec<String> {
    let mut owners = Vec::new();

    for name in names {
        match alias_of(name, records).map(|target| full_target(settings, zone, target)) {
            Some(target) if settings.names.contains(&target) => {}
            Some(target) if settings.follows(name, &target) && zone.holds(&target) => owners.push(target),
            _ => owners.push(name.clone()),
        }
    }
    owners
}

/// The full name of a CNAME's target. Some APIs give it relative to the zone, and others without the dot at its end.
fn full_target(settings: &Settings, zone: &Zone, target: &str) -> String {
    if let Some(full) = target.strip_suffix('.') {
        full.into()
    } else if zone.holds(target) || settings.names.iter().any(|name| name == target) {
        target.into()
    } else {
        zone.absolute(target)
    }
}

impl<'a> Update<'a> {
    fn new(task: Task<'a>, zone: &'a Zone, names: Vec<String>, records: Vec<Record>) -> Self {
        Self { task, zone, names, first: records.clone(), records, troubles: Vec::new(), is_disturbed: false }
    }

    /// Sends the steps that are allowed, one after the other.
    pub fn send_each<S: WriteStep>(
        &mut self,
        steps: &[S],
        send: impl Fn(&mut Self, &S) -> Result<()>,
    ) -> Result<()> {
        for step in steps {
            if self.allows(step) {
                match send(self, step) {
                    Ok(()) => self.handle_done(step),
                    Err(error) => self.handle_failure(error)?,
                }
            }
        }
        Ok(())
    }

    /// Whether the step is safe now. A removal is not, until the name has a wanted address.
    pub fn allows(&self, step: &impl WriteStep) -> bool {
        step.is_allowed(&self.records, self.task.wanted)
    }

    pub fn handle_done(&mut self, step: &impl WriteStep) {
        step.apply(&mut self.records);
        self.report_changes();
    }

    /// Keeps an error that affects only one write, so that the run goes on. Any other error is returned.
    pub fn handle_failure(&mut self, error: Error) -> Result<()> {
        if !error.affects_one_write() {
            return Err(error);
        }
        self.troubles.push(error);
        Ok(())
    }

    /// Takes the result of a DELETE. It is no error if someone else has already deleted the record.
    pub fn handle_deletion(&mut self, result: Result<()>) -> Result<()> {
        if result.as_ref().is_err_and(Error::is_not_found) {
            self.is_disturbed = true;
            return Ok(());
        }
        result
    }

    fn plan(&self) -> Result<WritePlan> {
        plan(&self.zone.name, &self.names, &self.records, self.task.wanted)
    }

    /// For a dry run: applies the plan to our copy of the records only, so that the report says what would change.
    fn pretend(&mut self, plan: &WritePlan) {
        for step in plan.set_steps(&self.task.wanted.ttl) {
            self.handle_done(&step);
        }
    }

    fn write(&mut self, plan: &WritePlan) -> Result<()> {
        let mut rest = self.write_once(plan)?;
        // In a network split, both sides can write at once, and each deletes the records that the other kept. The name is
        // then left without an address. Resolvers would cache that empty answer, so it is repaired now and not in the
        // daemon's next attempt.
        if self.has_empty_name(&rest) {
            rest = self.write_once(&rest)?;
        }

        if rest.changes.is_empty() { Ok(()) } else { Err(self.failure(&rest)) }
    }

    /// Carries out the plan once. Returns what is left to do.
    fn write_once(&mut self, plan: &WritePlan) -> Result<WritePlan> {
        let provider = self.task.provider;
        provider.write(self, plan)?;

        let confirms = self.task.reads_again && !provider.is_atomic();
        if confirms || self.is_disturbed || !self.troubles.is_empty() {
            self.records = read(provider, self.zone, &self.names)?;
            self.report_changes();
        }
        self.plan()
    }

    fn has_empty_name(&self, rest: &WritePlan) -> bool {
        let has_address =
            |name: &str| self.records.iter().any(|record| record.name == name && record.family().is_some());
        rest.changes.iter().any(|change| !has_address(&change.set.name))
    }

    fn failure(&self, rest: &WritePlan) -> Error {
        if !self.troubles.is_empty() {
            let is_temporary = self.troubles.iter().any(|trouble| trouble.kind == ErrorClass::Busy);
            let texts: Vec<&str> = self.troubles.iter().map(|trouble| trouble.message.as_str()).collect();
            return Error::new(
                if is_temporary { ErrorClass::Busy } else { ErrorClass::Refused },
                texts.join("; "),
            );
        }

        let mut text = "the API accepted the changes, but these records still differ".to_owned();
        for change in &rest.changes {
            let current =
                if change.current.is_empty() { "none".into() } else { words(change.current_addresses()) };
            text += &format!(", {}: {current}", change.set);
        }
        Error::new(ErrorClass::Unavailable, text)
    }

    fn report_changes(&self) {
        for name in &self.names {
            self.task.report.handle_records(name, &self.first, &self.records);
        }
    }

    fn explain(&self, obstacle: &NameObstacle) -> String {
        match obstacle {
            NameObstacle::Alias { name, target } => format!(
                "there is a CNAME at {name}; a name with a CNAME cannot have A or AAAA records, so add its target {} to \
                 DNS_NAME, or delete the CNAME",
                if target.contains('.') { normal(target) } else { self.zone.absolute(target) }
            ),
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
