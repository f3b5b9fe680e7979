//! Plans what becomes of a DNS name that the new configuration file no longer has.
//!
//! Say that one change removes both the name old.example.com and the server par1. No daemon updates that name afterwards, so
//! it would point to par1's address forever. The set-up therefore runs the name's old handler once more, with only the
//! addresses that stay. That is the name's *last run*. The planned runs are stored on a server before anything changes, so
//! that the next set-up can finish an interrupted one.
//!
//! A *former* server is one that the cluster has and the new file lacks. The *surveyed* servers are those whose state this
//! set-up has read: the ones that it changes, and the former ones that it stops.

use std::collections::BTreeSet;

use super::members::{Former, may_go_on};
use super::request::PlanRequest;
use super::{last_run, names};
use crate::config::Config;
use crate::membership::State;
use crate::tools::setup::facts::{Facts, LastRun, ManagedName};

/// What becomes of the DNS names that leave the file.
#[derive(Default)]
pub struct Departures {
    /// The plan's lines for the operator.
    pub lines: Vec<String>,
    /// The last runs that each surveyed server has to make, in the order of [`PlanRequest::surveyed`].
    pub runs: Vec<Vec<LastRun>>,
}

/// Plans the last runs. `old` has the installed configuration of each surveyed server.
pub fn find(
    request: &PlanRequest,
    old: &[Option<Config>],
    new: &Config,
    former: &[Former],
) -> Result<Departures, String> {
    let staying_addresses = names::addresses(new, None);
    let mut planner = Planner {
        request,
        former,
        staying_names: names::managed(new),
        // A server that leaves `nodes` stays a member of a pool.
        gone_addresses: if new.agent.safety.is_pool {
            BTreeSet::new()
        } else {
            gone_addresses(request, old, &staying_addresses, former)
        },
        staying_addresses,
        planned_names: Vec::new(),
        lines: Vec::new(),
    };
    // Start with the runs that an interrupted set-up has left on each server.
    let mut runs = Vec::from_iter(request.surveyed().map(|server| planner.resume_runs(&server.facts)));

    // Each name that leaves now is planned on the first server whose old file has it.
    for ((server, old), runs) in request.surveyed().zip(old).zip(&mut runs) {
        for name in old.iter().flat_map(names::managed) {
            if planner.needs_plan(&name) {
                runs.extend(planner.plan_name(name, &server.facts)?);
            }
        }
    }
    Ok(Departures { lines: planner.lines, runs })
}

struct Planner<'a> {
    request: &'a PlanRequest,
    former: &'a [Former],
    /// The DNS names of the new file.
    staying_names: Vec<ManagedName>,
    /// The servers' addresses in the new file.
    staying_addresses: BTreeSet<String>,
    /// The addresses that the cluster had, and that the new file lacks.
    gone_addresses: BTreeSet<String>,
    /// The leaving names that have been dealt with.
    planned_names: Vec<ManagedName>,
    /// The lines for the operator so far.
    lines: Vec<String>,
}

impl Planner<'_> {
    /// The runs that an interrupted set-up has left to do on this server, brought up to date with the new file.
    fn resume_runs(&mut self, facts: &Facts) -> Vec<LastRun> {
        let mut runs = facts.last_runs.clone();
        runs.retain(|run| !self.stays(&run.name.to_string()));
        for run in &mut runs {
            // `kept` has the addresses that the run leaves in the name.
            run.kept.retain(|address, _| !self.gone_addresses.contains(address));
            self.planned_names.push(run.name.clone());
            self.lines.push(run.to_string());
        }
        runs
    }

    /// Whether the new file has this DNS name.
    fn stays(&self, name: &str) -> bool {
        names::find(&self.staying_names, name).is_some()
    }

    /// Whether the name leaves the file, and has not been dealt with yet.
    fn needs_plan(&self, name: &ManagedName) -> bool {
        let name = name.to_string();
        !self.stays(&name) && names::find(&self.planned_names, &name).is_none()
    }

    /// Deals with a name that leaves the file. Returns its last run, if it needs one.
    fn plan_name(&mut self, name: ManagedName, facts: &Facts) -> Result<Option<LastRun>, String> {
        self.planned_names.push(name.clone());
        // A name that is a CNAME of a name that stays is kept up to date through that one.
        let alias = facts.answers.get(&name.dns).and_then(|answer| answer.alias.as_ref());
        if let Some(alias) = alias.filter(|alias| self.stays(alias)) {
            self.lines.push(format!("{name} leaves the file, but still follows {alias} by its CNAME"));
            return Ok(None);
        }

        // A former server keeps the old file for as long as its picored runs, and may put its address back into the name.
        // `may_go_on` is true if this set-up cannot stop that picored.
        let running = Vec::from_iter(self.former.iter().filter(|one| is_alive(facts, &one.name)));
        if let Some(Former { name: server, .. }) = running.iter().find(|one| may_go_on(one, self.request)) {
            return Err(format!(
                "{name} leaves the file together with {server}, whose picored would go on writing that name. Run \
                 `picored uninstall --leave` on {server} first"
            ));
        }

        let run = last_run::plan(name, facts, &self.gone_addresses)?;
        self.lines.push(run.to_string());
        // A former server that still runs may change the name's records before it is stopped. So if the name points to
        // a server that stays, the run is needed even if it has no address to remove now.
        let is_contested =
            !running.is_empty() && run.kept.keys().any(|kept| self.staying_addresses.contains(kept));
        let is_needed = !run.removed.is_empty() || is_contested;
        Ok(if is_needed { Some(run) } else { None })
    }
}

/// The addresses that the cluster had and that are not among the `staying` ones. A file without `nodes` lists no addresses,
/// so `staying` is empty then, and no address counts as gone.
fn gone_addresses(
    request: &PlanRequest,
    old: &[Option<Config>],
    staying: &BTreeSet<String>,
    former: &[Former],
) -> BTreeSet<String> {
    let apps = request.surveyed().flat_map(|server| &server.facts.status).flat_map(|status| &status.apps);
    // The former servers' instances, as the running daemons report them.
    let retired =
        apps.flat_map(|app| &app.instances).filter(|one| former.iter().any(|server| server.name == one.node));

    let mut gone = BTreeSet::from_iter(retired.flat_map(|instance| instance.addrs.clone()));
    gone.extend(old.iter().flatten().flat_map(|config| names::addresses(config, None)));
    gone.retain(|address| !staying.is_empty() && !staying.contains(address));
    gone
}

fn is_alive(facts: &Facts, name: &str) -> bool {
    facts.members.iter().any(|member| member.name == name && member.state == State::Alive)
}
