//! Finds the servers that the cluster has and the new file lacks.
//!
//! Such a server is a *former* server, and the set-up *retires* it: it stops picored there if it can. If it cannot, the
//! server's name goes into `safety.retired`, which keeps it out of the cluster.
//!
//! `request.servers` has the servers of the new file that this set-up changes. Each one's `files` are the new ones, and its
//! `facts` tell what is installed and running there now. `nodes` is the new file's list of servers.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use serde_json::Value;

use super::other_cluster;
use super::request::PlanRequest;
use crate::control::Member;
use crate::encoding::json::members;
use crate::text::without_bom;
use crate::tools::setup::facts::{is_running, settings_in};

/// A server that the cluster has, and that the new file no longer lists.
#[derive(Debug, Default, PartialEq, Serialize)]
pub struct Former {
    pub name: String,
    /// The server's first published address, or else the IP address at which it gossips.
    pub address: String,
    /// The value of the server's `"ssh"` setting, or empty.
    pub login: String,
    /// Whether the new file has the same machine or address under another name. There is then nothing to stop or to
    /// keep out.
    pub is_replaced: bool,
}

/// Finds the servers that the new file retires. A file without `nodes` retires none, nor does a pool. Fails if the file belongs to another
/// cluster.
pub fn former(request: &PlanRequest) -> Result<Vec<Former>, String> {
    let file = file_of(request);
    let nodes = &file["nodes"];
    if members(nodes).next().is_none() {
        return Ok(Vec::new());
    }
    other_cluster::refuse(request, nodes)?;
    // A server that is no longer listed stays a member of a pool.
    if file["pool"] == true {
        return Ok(Vec::new());
    }

    let mut former = Vec::new();
    for (name, server) in known_servers(request, &file) {
        if !nodes[&name].is_null() {
            // The new file lists this server, so it stays.
            continue;
        }
        let is_address_reused =
            !server.address.is_empty() && members(nodes).any(|(_, new)| first_address(new) == server.address);
        let is_renamed = request.servers.iter().any(|new| new.facts.is_called(&name));
        former.push(Former { name, is_replaced: is_address_reused || is_renamed, ..server });
    }
    Ok(former)
}

/// The address and login of each server that the cluster has now, by name. They come from the installed files and from the
/// member lists. `file` is the new configuration.
fn known_servers(request: &PlanRequest, file: &Value) -> BTreeMap<String, Former> {
    let mut known = BTreeMap::new();
    for server in &request.servers {
        for (name, entry) in members(&server.facts.settings()["nodes"]) {
            let login = entry["ssh"].as_str().unwrap_or_default().into();
            known.insert(
                name.to_owned(),
                Former { address: first_address(entry), login, ..Former::default() },
            );
        }
    }

    for member in request.servers.iter().flat_map(|server| &server.facts.members) {
        if known.contains_key(&member.name) || must_be_listed(member, request, file) {
            let server = known.entry(member.name.clone()).or_default();
            if server.address.is_empty() {
                server.address = without_port(&member.address).into();
            }
        }
    }
    known
}

/// Decides about a member that is in no installed file's `nodes`. Returns true if it counts as a server of the cluster,
/// so that it is retired if the new `file` lacks it too.
fn must_be_listed(member: &Member, request: &PlanRequest, file: &Value) -> bool {
    let is_serf_agent = member.version.is_none();
    let has_join = !file["join"].is_null();
    if is_serf_agent || has_join {
        // No file lists Serf agents. And a file with the key "join" finds its peers by gossip, so it need not list
        // them.
        return false;
    }
    // A running member may be a new server, whose file has not arrived here yet. So it is retired only if this set-up brings
    // the file to the whole cluster.
    request.options.is_for_all || !is_running(member)
}

fn without_port(address: &str) -> &str {
    let (host, _port) = address.rsplit_once(':').unwrap_or_default();
    host.trim_matches(['[', ']'])
}

/// The new value of `safety.retired`: the servers that were retired while their picored could not be stopped. It keeps
/// the names that the installed files and the new one have there, except those that are in `nodes` again.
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

/// Whether picored may keep running on the former server after this run, or may come back there.
pub fn may_go_on(former: &Former, request: &PlanRequest) -> bool {
    // `leaving` has the servers on which this set-up stops picored, and `gone` those that no longer have picored.
    let is_stopped = request.leaving.iter().any(|server| server.name == former.name);
    !former.is_replaced && !is_stopped && !request.gone.contains(&former.name)
}

/// The operator's new configuration as JSON.
fn file_of(request: &PlanRequest) -> Value {
    let Some(server) = request.servers.first() else { return Value::Null };
    let files = server.files.iter().map(|(path, text)| (path.clone(), without_bom(text).into()));
    settings_in(&files.collect())
}

/// The first address of an entry of `nodes`, whose `publish` is a list or a single address.
fn first_address(entry: &Value) -> String {
    entry["publish"][0].as_str().or(entry["publish"].as_str()).unwrap_or_default().into()
}
