//! The second phase of a set-up: turns the operator's new configuration file and the *facts* into steps, or into a refusal.
//! The facts are what the first phase, the survey, has found installed and running on each server. This phase does no I/O.

pub mod admission;
mod alerts;
pub mod changes;
mod departures;
pub mod excuses;
pub mod json_edit;
mod last_run;
mod last_server;
pub mod members;
pub mod names;
mod other_cluster;
pub mod program;
mod request;
pub mod second_site;
#[cfg(test)]
mod tests;
pub mod work;

use serde::Serialize;

use super::copy_lists;
use super::facts::{CONFIG, last_release};
use crate::config::Config;
use crate::encoding::json;
use crate::text::without_bom;
use crate::tools::host::file::Files;
use json_edit::{member, with_member};
use members::Former;
pub use request::{PlanOptions, PlanRequest, Surveyed};
use work::Work;

#[derive(Serialize)]
pub struct Plan {
    /// The servers that the cluster has and the new file lacks.
    pub former: Vec<Former>,
    /// The value of `safety.retired`: the removed servers whose picored could not be stopped, and must not come back.
    pub kept_out: Vec<String>,
    /// What becomes of the sites and their DNS names, for the operator.
    pub sites: Vec<String>,
    /// The work for each server: first the request's servers in their order, and then those that leave.
    pub work: Vec<Work>,
}

/// Makes the plan for all servers of the request. Fails with the reason if the new file must be refused.
pub fn make(request: &PlanRequest) -> Result<Plan, String> {
    let former = members::former(request)?;
    let kept_out = members::kept_out(request, &former);
    // The number of the sites' latest release that any member announces. A new server starts with that number.
    let release = request.servers.iter().map(|server| last_release(&server.facts.members)).max().unwrap_or(0);

    // Plan the work on each server: first those of the new file, and then those that leave the cluster.
    let (mut work, mut configs) = (Vec::new(), Vec::new());
    for server in &request.servers {
        let files = files_for(server, &kept_out)?;
        let config = parse(server, &files)?;
        work.push(Work::of(server, files, &config, &request.options, release));
        configs.push(config);
    }
    work.extend(request.leaving.iter().map(Work::of_leaving));

    // Refuse a file that removes a site's only working servers, or that makes two apps copy the same data.
    let new = configs.first().ok_or("there is no server to set up")?;
    last_server::refuse_loss(request, new, &former)?;
    let old = Vec::from_iter(request.surveyed().map(|server| server.facts.config()));
    let installed = Vec::from_iter(old.iter().flatten());
    for config in &configs {
        copy_lists::refuse_new_overlap(config, &installed)?;
    }
    let mut sites = names::changes(&installed, new);

    // A DNS name that leaves the file may need one last run of its handler, to take removed servers out of it.
    let found = departures::find(request, &old, new, &former)?;
    sites.extend(found.lines);
    for (work, runs) in work.iter_mut().zip(found.runs) {
        work.last_runs = runs;
    }
    Ok(Plan { former, kept_out, sites, work })
}

/// The files for one server. They are the operator's, with the settings that the set-up adds: the templates for further
/// sites, the retired servers, and this server's name.
fn files_for(server: &Surveyed, kept_out: &[String]) -> Result<Files, String> {
    let mut files = server.files.clone();
    for text in files.values_mut() {
        *text = without_bom(text).into();
    }
    let text = files.entry(CONFIG.into()).or_default();
    *text = second_site::with_templates(text)?;

    // Set `safety.retired` to `kept_out`, unless it has those names already.
    let safety = member(text, "safety").unwrap_or("{}");
    let mut written: Vec<String> = json::read(member(safety, "retired").unwrap_or("[]")).unwrap_or_default();
    written.sort();
    if written != kept_out {
        *text = with_member(text, "safety", &with_member(safety, "retired", &json::text(&kept_out)));
    }

    // Set `node` to this server's name, unless the file or the host name gives that name already.
    let node = member(text, "node").and_then(|node| json::read::<String>(node).ok());
    if *node.as_ref().unwrap_or(&server.facts.host_name) != server.name {
        *text = with_member(text, "node", &json::text(&server.name));
    }
    Ok(files)
}

fn parse(server: &Surveyed, files: &Files) -> Result<Config, String> {
    let config = server.facts.parse(files, &server.name);
    config.ok_or_else(|| format!("the file is not valid for {}; see `picored check-config`", server.name))
}
