//! Chooses the addresses that a DNS name keeps when it leaves the configuration file.
//!
//! No daemon updates such a name afterwards, so the set-up runs its old handler once more. That *last run* must remove the
//! addresses that are `gone` from the cluster, and leave at least one. For example, if the name points only to par1, which
//! leaves too, it gets the address of fra1, which stays and is healthy.

use std::collections::{BTreeMap, BTreeSet};

use crate::check::AppState;
use crate::control::Instance;
use crate::membership::State;
use crate::tools::setup::facts::{CONFIG, Facts, LastRun, ManagedName, listed};

/// Plans the last run for one name. Fails if all addresses that the name could keep are `gone`.
pub fn plan(name: ManagedName, facts: &Facts, gone: &BTreeSet<String>) -> Result<LastRun, String> {
    let app = facts.status.iter().flat_map(|status| &status.apps).find(|app| app.name == name.app);
    // The instance behind each of the app's addresses.
    let mut owners = BTreeMap::new();
    for instance in app.iter().flat_map(|app| &app.instances) {
        owners.extend(instance.addrs.iter().map(|address| (address.clone(), instance)));
    }

    // The addresses that the name points to now. If DNS has not shown them, the daemon's desired set stands in.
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
    // The run needs the old configuration, because the new one may lack the handler.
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

    let staying = BTreeSet::from_iter(owners.keys().filter(|address| !gone.contains(*address)).cloned());
    let (healthy, failing): (BTreeSet<_>, _) =
        staying.iter().cloned().partition(|address| is_healthy(owners[address]));

    let remaining = current - gone;
    // Take the first of these sets that is not empty. Even a failing server is better than a gone address, which may be
    // given to a stranger.
    let choices = [
        &remaining - &failing, // The name's current addresses that stay and do not fail.
        healthy,               // All healthy addresses that stay, such as a spare's.
        remaining,             // The name's current addresses that stay, although they fail.
        staying,               // Any addresses that stay.
    ];
    choices.into_iter().find(|choice| !choice.is_empty())
}

/// Whether the instance's server is alive and its app is up. An unknown state counts as healthy too: a server that
/// already has the new file may no longer have this app, and then reports no state for it.
fn is_healthy(owner: &Instance) -> bool {
    owner.member == State::Alive && (owner.state == AppState::Up || owner.state == AppState::Unknown)
}
