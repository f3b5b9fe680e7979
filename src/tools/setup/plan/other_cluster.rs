//! Refuses a configuration file that belongs to another cluster than the server does.
//!
//! A set-up retires every member that the new file lacks. So if an operator deployed the file of one cluster to a server of
//! another by mistake, all of that server's peers would be retired. `nodes` is the new file's list of servers, and a server's
//! `facts` tell what is installed and running there now.

use std::collections::BTreeSet;

use serde_json::Value;

use super::names;
use super::request::{PlanRequest, Surveyed};
use crate::config::Config;
use crate::encoding::json::members;
use crate::membership::State;
use crate::tools::setup::facts::{is_running, listed};

/// Fails if one of the request's servers belongs to another cluster than the file.
pub fn refuse(request: &PlanRequest, nodes: &Value) -> Result<(), String> {
    for server in &request.servers {
        refuse_other_members(server, request, nodes)?;
        refuse_other_sites(server, nodes)?;
    }
    Ok(())
}

/// Fails if both of these hold: the server has running peers that the file lacks, and another server of the file runs
/// in a cluster that shares no member with this server's. The file would then mix two clusters.
fn refuse_other_members(server: &Surveyed, request: &PlanRequest, nodes: &Value) -> Result<(), String> {
    let running = server.facts.members.iter().filter(|member| is_running(member) && !member.is_self);
    let unlisted = Vec::from_iter(running.map(|member| &member.name).filter(|name| nodes[*name].is_null()));

    if !unlisted.is_empty() && request.servers.iter().any(|other| runs_apart_from(other, server)) {
        return Err(format!(
            "{} runs in another cluster, with {}. Retire it there first",
            server.name,
            listed(unlisted)
        ));
    }
    Ok(())
}

/// Whether `other` is in a cluster that has no member in common with that of `server`.
fn runs_apart_from(other: &Surveyed, server: &Surveyed) -> bool {
    let (theirs, ours) = (&other.facts.members, &server.facts.members);
    !theirs.is_empty() && theirs.iter().all(|member| ours.iter().all(|own| own.name != member.name))
}

/// Fails if the new file has none of the server's DNS names and also lacks some of its peers. Such a file belongs to
/// another cluster.
fn refuse_other_sites(server: &Surveyed, nodes: &Value) -> Result<(), String> {
    let facts = &server.facts;
    let (old, new) = (dns_names(facts.config()), dns_names(facts.parse(&server.files, &server.name)));

    let installed = facts.settings();
    // A member without a version is a Serf agent, which no file lists.
    let peers = facts.members.iter().filter(|member| member.version.is_some() && member.state != State::Left);
    // The server's peers, from its member list and its installed file, that the new file lacks.
    let mut missing = BTreeSet::from_iter(peers.map(|member| member.name.clone()));
    if installed["pool"] == true {
        // No file lists all members of a pool.
        missing.clear();
    }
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

/// The DNS names that the configuration's handlers write.
fn dns_names(config: Option<Config>) -> BTreeSet<String> {
    let all = config.iter().flat_map(names::managed).map(|name| name.dns);
    all.filter(|name| !name.is_empty()).collect()
}
