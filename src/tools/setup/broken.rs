//! Which apps were broken before a set-up. They block no other change, and the set-up does not wait for them.
//!
//! Say that the shop is down on par1, and the operator deploys a change to the blog. The shop's failing check is then
//! *excused* on par1. If the shop worked with the old file and fails with the new one, it is not.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::doctor::{DoctorFinding, DoctorVerdict, Test};
use crate::control::Status;
use crate::encoding::json::objects;

objects! {
    /// What the checks of a server's daemon say with the old file.
    #[derive(Serialize)]
    pub struct CheckResults {
        /// Whether a daemon has answered. If not, both sets are empty.
        has_daemon: bool,
        /// The apps with a check whose last result was a failure.
        failing: BTreeSet<String>,
        /// The other apps with a check that has passed.
        working: BTreeSet<String>,
    }

    /// One server before the set-up. deploy has one of these for each server, and `install` only one for the server
    /// that it runs on.
    pub struct ServerBefore {
        pub name: String,
        /// Whether this set-up removes the server from the cluster.
        pub is_leaving: bool,
        pub checks: CheckResults,
        /// What `doctor` has found with the new file, if it has run.
        pub findings: Vec<DoctorFinding>,
    }
}

/// The broken apps of one server.
#[derive(Serialize)]
pub struct BrokenApps {
    /// The apps whose checks may fail with the new file.
    excused: BTreeSet<String>,
    /// The apps that `doctor` finds failing with the new file, although the daemon's last check with the old file has
    /// passed. Either the new file is at fault, or the app has just broken and the daemon has not noticed yet.
    unnoticed: BTreeSet<String>,
}

impl CheckResults {
    /// Sorts the apps by their last results. `status` must be the verbose one, and is `None` if no daemon answers.
    pub fn of(status: Option<&Status>) -> Self {
        let mut results = Self { has_daemon: status.is_some(), ..Self::default() };
        for app in status.iter().flat_map(|status| &status.apps) {
            if app.checks.iter().any(|check| check.last_passed == Some(false)) {
                results.failing.insert(app.name.clone());
            } else if app.checks.iter().any(|check| check.last_passed == Some(true)) {
                results.working.insert(app.name.clone());
            }
        }
        results
    }
}

/// The broken apps by server.
pub fn find(servers: &[ServerBefore]) -> BTreeMap<String, BrokenApps> {
    let of_server = |server| BrokenApps { excused: excused(server, servers), unnoticed: unnoticed(server) };
    servers.iter().map(|server| (server.name.clone(), of_server(server))).collect()
}

/// The apps whose checks may fail on `server`, which is one of `all`.
pub fn excused(server: &ServerBefore, all: &[ServerBefore]) -> BTreeSet<String> {
    let mut apps = BTreeSet::new();
    for app in all.iter().flat_map(|other| &other.checks.failing) {
        let working = Vec::from_iter(all.iter().filter(|other| other.checks.working.contains(app)));
        let is_excused = if server.checks.has_daemon {
            // A failing app is not excused if it works only on servers that this set-up removes. The set-up itself
            // would then break the site.
            let loses_last_server = !working.is_empty() && working.iter().all(|other| other.is_leaving);
            server.checks.failing.contains(app) && !loses_last_server
        } else {
            // A new server has no earlier results. An app may fail on it only if that app works on no server.
            working.is_empty()
        };
        if is_excused {
            apps.insert(app.clone());
        }
    }
    apps
}

/// The apps whose check has failed in `doctor`, although the daemon's last check has passed.
fn unnoticed(server: &ServerBefore) -> BTreeSet<String> {
    let failed =
        server.findings.iter().filter(|one| one.test == Test::Check && one.verdict == DoctorVerdict::Fail);
    failed.map(|finding| finding.name.clone()).filter(|app| server.checks.working.contains(app)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn running(name: &str, works: bool, is_leaving: bool) -> ServerBefore {
        let mut checks = CheckResults { has_daemon: true, ..CheckResults::default() };
        if works { &mut checks.working } else { &mut checks.failing }.insert("web".into());
        ServerBefore { name: name.into(), is_leaving, checks, findings: Vec::new() }
    }

    #[test]
    fn a_broken_site_is_excused_unless_the_set_up_makes_it_worse() {
        let excused_on = |a_works, b_works, b_leaves| {
            let new = ServerBefore { name: "new".into(), ..ServerBefore::default() };
            let all = [running("a", a_works, false), new, running("b", b_works, b_leaves)];
            let servers = all[..2].iter().filter(|server| !excused(server, &all).is_empty());
            Vec::from_iter(servers.map(|server| &*server.name)).join(" ")
        };
        assert_eq!([excused_on(false, true, false), excused_on(false, false, false)], ["a", "a new"]);
        assert_eq!([excused_on(true, false, false), excused_on(false, true, true)], ["", ""]);
    }
}
