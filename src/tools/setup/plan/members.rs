//! Finds the servers that the cluster has and the new file lacks, and refuses a file that belongs to another cluster.
//!
//! Such a server is a *former* server, and the set-up *retires* it: it stops picored there if it can. If it cannot, the
//! server's name goes into `safety.retired`, which keeps it out of the cluster.
//!
//! `request.servers` has the servers of the new file that this set-up changes. Each one's `files` are the new ones, and its
//! `facts` tell what is installed and running there now. `nodes` is the new file's list of servers.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use serde_json::Value;

use super::names;
use super::request::{PlanRequest, Surveyed};
use crate::check::AppState;
use crate::config::Config;
use crate::control::{App, Instance};
use crate::encoding::json::members;
use crate::membership::State;
use crate::safety::ranking::Verdict;
use crate::tools::setup::facts::{Facts, is_running, listed, settings_in};

/// A server that the cluster has, and that the new file no longer lists.
#[derive(Debug, Default, PartialEq, Serialize)]
pub struct Former {
    pub name: String,
    pub address: String,
    /// The server's `"ssh"` setting, or empty.
    pub login: String,
    /// Whether the new file has the same machine or address under another name. There is then nothing to stop or to
    /// keep out.
    pub is_replaced: bool,
}

/// Finds the servers that the new file retires. A file without `nodes` retires none.
pub fn former(request: &PlanRequest) -> Result<Vec<Former>, String> {
    let file = file_of(request);
    let nodes = &file["nodes"];
    if members(nodes).next().is_none() {
        return Ok(Vec::new());
    }
    for server in &request.servers {
        refuse_stranger(server, request, nodes)?;
        refuse_other_sites(server, nodes)?;
    }

    let mut found = BTreeMap::new();
    for server in &request.servers {
        for (name, entry) in members(&server.facts.settings()["nodes"]) {
            let login = entry["ssh"].as_str().unwrap_or_default().into();
            found.insert(
                name.to_owned(),
                Former { address: first_address(entry), login, ..Former::default() },
            );
        }
    }
    for member in request.servers.iter().flat_map(|server| &server.facts.members) {
        // A member can be missing from `nodes` without being retired: a file with "join" need not list all members, and no
        // file lists Serf agents, which have no version.
        let should_be_listed = file["join"].is_null() && member.version.is_some();
        // A running member that no installed file lists may be a new server, whose file has not arrived here yet. So it is
        // retired only if this set-up brings the file to the whole cluster.
        if found.contains_key(&member.name)
            || (should_be_listed && (request.options.is_for_all || !is_running(member)))
        {
            let entry = found.entry(member.name.clone()).or_default();
            if entry.address.is_empty() {
                entry.address =
                    member.address.rsplit_once(':').unwrap_or_default().0.trim_matches(['[', ']']).into();
            }
        }
    }

    found.retain(|name, _| nodes[name].is_null());
    let mut former = Vec::new();
    for (name, entry) in found {
        let is_reused =
            members(nodes).any(|(_, new)| !entry.address.is_empty() && first_address(new) == entry.address);
        let is_renamed = request.servers.iter().any(|server| server.facts.is_called(&name));
        former.push(Former { name, is_replaced: is_reused || is_renamed, ..entry });
    }
    Ok(former)
}

/// The servers that were retired while their picored could not be stopped. They stay out until they are in `nodes` again.
pub fn kept_out(request: &PlanRequest, former: &[Former]) -> Vec<String> {
    let file = file_of(request);
    let installed = request.servers.iter().map(|server| server.facts.settings());

    let mut names = BTreeSet::new();
    for settings in installed.chain([file.clone()]) {
        let retired = settings["safety"]["retired"].as_array().into_iter().flatten();
        names.extend(retired.filter_map(Value::as_str).map(String::from));
    }
    names.extend(former.iter().filter(|one| may_go_on(one, request)).map(|one| one.name.clone()));
    names.into_iter().filter(|name| file["nodes"][name].is_null()).collect()
}

/// Fails if a site would lose its only working servers. That is allowed if the site also gets a new server, because
/// that one is tested before the change.
pub fn refuse_last_server(request: &PlanRequest, new: &Config, former: &[Former]) -> Result<(), String> {
    let apps = request.surveyed().flat_map(|server| &server.facts.status).flat_map(|status| &status.apps);

    for app in apps {
        let working = Vec::from_iter(app.instances.iter().filter(|instance| works(instance)));
        let Some(last) = working.first().map(|instance| &instance.node) else { continue };

        let site_stays = new.servers.iter().any(|server| serves(new, &server.name, &app.name));
        let all_leave = working.iter().all(|instance| leaves(instance, former));
        let gets_new_server = request.servers.iter().any(|server| is_new_to_site(server, new, app));
        if site_stays && all_leave && !gets_new_server {
            return Err(format!(
                "{last} leaves the file, but no server that stays has a working {}. Repair or add one first; see `picored why`",
                app.name
            ));
        }
    }
    Ok(())
}

fn works(instance: &Instance) -> bool {
    instance.member == State::Alive
        && instance.state == AppState::Up
        && instance.verdict != Verdict::Unreachable
}

/// Whether the instance's server leaves the cluster, and does not just get another name.
fn leaves(instance: &Instance, former: &[Former]) -> bool {
    former.iter().any(|server| server.name == instance.node && !server.is_replaced)
}

/// Whether `config` gives the server `node` an address for the app.
fn serves(config: &Config, node: &str, app: &str) -> bool {
    config.servers.iter().any(|server| *server.name == *node && !server.addresses(app).is_empty())
}

/// Whether the server will serve the app with the `new` file, and does not do so yet.
fn is_new_to_site(server: &Surveyed, new: &Config, app: &App) -> bool {
    let is_known = server.facts.status.is_some() && app.instances.iter().any(|one| one.node == server.name);
    serves(new, &server.name, &app.name) && !is_known
}

/// Whether picored may keep running on the former server after this run, or may come back there.
pub fn may_go_on(former: &Former, request: &PlanRequest) -> bool {
    let is_stopped = request.leaving.iter().any(|server| server.name == former.name);
    !former.is_replaced && !is_stopped && !request.gone.contains(&former.name)
}

/// The operator's new configuration as JSON.
fn file_of(request: &PlanRequest) -> Value {
    let Some(server) = request.servers.first() else { return Value::Null };
    let files =
        server.files.iter().map(|(path, text)| (path.clone(), text.trim_start_matches('\u{feff}').into()));
    settings_in(&files.collect())
}

fn first_address(entry: &Value) -> String {
    entry["publish"][0].as_str().or(entry["publish"].as_str()).unwrap_or_default().into()
}

/// Fails if the server still runs in another cluster. Otherwise all members of that cluster would be retired.
fn refuse_stranger(server: &Surveyed, request: &PlanRequest, nodes: &Value) -> Result<(), String> {
    let Facts { members, .. } = &server.facts;
    let running = members.iter().filter(|member| is_running(member) && !member.is_self);
    let outside = Vec::from_iter(running.map(|member| &member.name).filter(|name| nodes[*name].is_null()));

    // Whether `other` is in a cluster that has no member in common with this server's.
    let is_apart = |other: &Surveyed| {
        let others = &other.facts.members;
        !others.is_empty() && others.iter().all(|other| members.iter().all(|own| own.name != other.name))
    };
    if outside.is_empty() || !request.servers.iter().any(is_apart) {
        return Ok(());
    }
    Err(format!("{} runs in another cluster, with {}. Retire it there first", server.name, listed(outside)))
}

/// Fails if the new file has none of the server's DNS names and also lacks some of its peers. Such a file belongs to
/// another cluster.
fn refuse_other_sites(server: &Surveyed, nodes: &Value) -> Result<(), String> {
    let facts = &server.facts;
    let dns_names = |config: Option<Config>| {
        let all = config.iter().flat_map(names::managed).map(|name| name.dns);
        BTreeSet::from_iter(all.filter(|name| !name.is_empty()))
    };
    let (old, new) = (dns_names(facts.config()), dns_names(facts.parse(&server.files, &server.name)));

    let installed = facts.settings();
    let peers = facts.members.iter().filter(|member| member.version.is_some() && member.state != State::Left);
    let mut missing = BTreeSet::from_iter(peers.map(|member| member.name.clone()));
    missing.extend(members(&installed["nodes"]).map(|(name, _)| name.to_owned()));
    missing.retain(|name| nodes[name].is_null() && !facts.is_called(name));

    match old.first() {
        Some(name) if old.is_disjoint(&new) && !missing.is_empty() => Err(format!(
            "{} belongs to another cluster, which has {} and serves {name}. Retire it there first, or run `picored \
             uninstall --leave --purge` on it. To change both the servers and all sites of one cluster, take two steps",
            server.name,
            listed(&missing)
        )),
        _ => Ok(()),
    }
}
