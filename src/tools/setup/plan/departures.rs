//! Plans what becomes of a DNS name that the new configuration file no longer has.
//!
//! Say that one change removes both the name old.example.com and the server par1. No daemon updates that name afterwards, so
//! it would point to par1's address forever. The set-up therefore runs the name's old handler once more, with only the
//! addresses that stay. That is the name's *last run*. The planned runs are stored on a server before anything changes, so
//! that the next set-up can finish an interrupted one.
//!
//! A *former* server is one that the cluster has and the new file lacks. The *surveyed* servers are those whose state this
//! set-up has read: the ones that it changes, and the former ones that it stops.

use std::collections::{BTreeMap, BTreeSet};

use super::members::{Former, may_go_on};
use super::names;
use super::request::PlanRequest;
use crate::check::AppState;
use crate::config::Config;
use crate::control::Instance;
use crate::membership::State;
use crate::tools::setup::facts::{CONFIG, Facts, LastRun, ManagedName, listed};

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
    let (staying, addresses) = (names::managed(new), names::addresses(new, None));
    let gone = gone_addresses(request, old, &addresses, former);
    // The names that need no further plan: those that stay, and those that are dealt with below.
    let mut known = staying.clone();
    let mut found = Departures::default();

    // First come the runs that an interrupted change has left to do.
    for server in request.surveyed() {
        let mut runs = server.facts.last_runs.clone();
        runs.retain(|run| names::find(&staying, &run.name.to_string()).is_none());
        for run in &mut runs {
            run.kept.retain(|address, _| !gone.contains(address));
            known.push(run.name.clone());
            found.lines.push(run.to_string());
        }
        found.runs.push(runs);
    }

    // Each name that leaves now is planned on the first server whose old file has it.
    for ((server, old), runs) in request.surveyed().zip(old).zip(&mut found.runs) {
        let facts = &server.facts;
        for name in old.iter().flat_map(names::managed) {
            if names::find(&known, &name.to_string()).is_some() {
                continue;
            }
            known.push(name.clone());

            let alias = facts.answers.get(&name.dns).and_then(|answer| answer.alias.as_ref());
            if let Some(alias) = alias.filter(|alias| names::find(&staying, alias).is_some()) {
                found.lines.push(format!("{name} leaves the file, but still follows {alias} by its CNAME"));
                continue;
            }

            // A former server keeps the old file for as long as its picored runs, and may put its address back into the
            // name. `may_go_on` is true if this set-up cannot stop that picored.
            let running = Vec::from_iter(former.iter().filter(|one| is_alive(facts, &one.name)));
            if let Some(Former { name: server, .. }) = running.iter().find(|one| may_go_on(one, request)) {
                return Err(format!(
                    "{name} leaves the file together with {server}, whose picored would go on writing that name. Run \
                     `picored uninstall --leave` on {server} first"
                ));
            }

            let run = last_run(name, facts, &gone)?;
            found.lines.push(run.to_string());
            // A former server that still runs may change the name before it stops, so the run is needed even if it removes
            // nothing now.
            let is_contested = !running.is_empty() && run.kept.keys().any(|kept| addresses.contains(kept));
            if !run.removed.is_empty() || is_contested {
                runs.push(run);
            }
        }
    }
    Ok(found)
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
    let retired =
        apps.flat_map(|app| &app.instances).filter(|one| former.iter().any(|it| it.name == one.node));

    let mut gone = BTreeSet::from_iter(retired.flat_map(|instance| instance.addrs.clone()));
    gone.extend(old.iter().flatten().flat_map(|config| names::addresses(config, None)));
    gone.retain(|address| !staying.is_empty() && !staying.contains(address));
    gone
}

fn is_alive(facts: &Facts, name: &str) -> bool {
    facts.members.iter().any(|member| member.name == name && member.state == State::Alive)
}

/// Plans the last run for one name. Fails if all addresses that the name could keep are `gone`.
pub(super) fn last_run(name: ManagedName, facts: &Facts, gone: &BTreeSet<String>) -> Result<LastRun, String> {
    let app = facts.status.iter().flat_map(|status| &status.apps).find(|app| app.name == name.app);
    let mut owners = BTreeMap::new();
    for instance in app.iter().flat_map(|app| &app.instances) {
        owners.extend(instance.addrs.iter().map(|address| (address.clone(), instance)));
    }

    let answered = facts.answers.get(&name.dns).and_then(|answer| answer.addresses.clone());
    let current = BTreeSet::from_iter(answered.or_else(|| app?.publish.clone()).unwrap_or_default());
    let Some(kept) = addresses_to_keep(&current, &owners, gone) else {
        return Err(format!(
            "{name} leaves the file, and would keep only {}, which leaves too. Change the servers and the sites in two \
             steps, or delete that record first",
            listed(&current)
        ));
    };

    let removed = current.difference(&kept).cloned().collect();
    let with_server = |address: String| {
        let server = owners.get(&address).map_or(address.clone(), |owner| owner.node.clone());
        (address, server)
    };
    let config = facts.files.get(CONFIG).cloned().unwrap_or_default();
    Ok(LastRun { name, kept: kept.into_iter().map(with_server).collect(), removed, config })
}

/// Chooses the addresses that a name keeps. `current` has those that it points to now, and `owners` has the instance behind
/// each of the app's addresses. Returns `None` if only addresses that are `gone` are left.
fn addresses_to_keep(
    current: &BTreeSet<String>,
    owners: &BTreeMap<String, &Instance>,
    gone: &BTreeSet<String>,
) -> Option<BTreeSet<String>> {
    if current.is_disjoint(gone) {
        return Some(current.clone());
    }

    // The state is unknown on a server that has the new file already.
    let is_healthy = |owner: &Instance| {
        owner.member == State::Alive && (owner.state == AppState::Up || owner.state == AppState::Unknown)
    };
    let staying = BTreeSet::from_iter(owners.keys().filter(|address| !gone.contains(*address)).cloned());
    let (healthy, failing): (BTreeSet<_>, _) =
        staying.iter().cloned().partition(|address| is_healthy(owners[address]));

    let remaining = current - gone;
    // In order of preference: the current addresses that stay and do not fail, all healthy ones (such as a backup's), the
    // current ones that stay, and any that stay. Even a failing server is better than a retired address, which may go to a
    // stranger.
    [&remaining - &failing, healthy, remaining, staying].into_iter().find(|choice| !choice.is_empty())
}
