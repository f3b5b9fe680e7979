//! Judges whether visitors can reach each server's web port, before a set-up publishes a new server.
//!
//! Each server has tried the other servers' web ports. The result of such a *probe* is a finding of `Test::Verify`, with the
//! other server's name. If fra1 and par1 reach each other, but neither reaches the new lon1, the set-up fails. If no server
//! reaches any other, the firewalls may admit only a CDN, and the operator just gets a note.

use core::net::IpAddr;
use std::collections::BTreeSet;

use super::Tested;
use crate::tools::setup::doctor::{DoctorFinding, DoctorVerdict, Test};
use crate::tools::visit::Grade;

/// The advice for a new server whose web port is closed.
const OPEN_IT: &str = "Visitors would fail there. Open that port in the server's firewall, and in its provider's. If the \
                       firewall is to admit only a CDN, write \"outside\": \"off\" in the app.";
/// The note for a cluster in which no probe has succeeded.
const CLOSED_TO_ALL: &str = "no server reaches another's web port. That is fine if the firewalls admit only a CDN, but \
                             a server then leaves DNS while its picored is down.";
/// The note for a server that no other can probe.
const ALONE: &str =
    "it is unknown whether visitors reach this server's web port, because no other server can test that";
/// The advice that goes with [`ALONE`].
const TRY_IT: &str =
    "Before you go live, fetch the site from this address on your own machine, with `curl --resolve`.";

/// Adds the findings about each server's web port. It also sets `awaits_admission` for a new server that must stay out
/// of DNS until a running peer has reached that port.
pub fn judge(servers: &mut [Tested]) {
    for index in 0..servers.len() {
        servers[index].awaits_admission = must_await_probe(&servers[index], servers);
    }
    if let [only] = servers
        && cannot_be_probed(only)
    {
        only.findings.push(DoctorFinding::new(DoctorVerdict::Note, Test::Newcomer, "", ALONE, TRY_IT));
    }
    report_closed_ports(servers);
}

/// The results of this server's attempts to reach the other servers' web ports. Each has the other server's name.
fn probes(server: &Tested) -> impl Iterator<Item = &DoctorFinding> {
    server.findings.iter().filter(|finding| finding.test == Test::Verify)
}

/// Whether this server must stay out of DNS until a peer has probed it. That is so if it is new, joins a site that
/// other servers already serve, and has not been probed. A server that itself reaches no other web port is exempt: the
/// firewalls may then admit only a CDN, so no probe would ever succeed.
fn must_await_probe(server: &Tested, all: &[Tested]) -> bool {
    let joins_live_site = server.visits.iter().any(|visit| !visit.live.is_empty());
    let reaches_another =
        probes(server).any(|probe| probe.verdict == DoctorVerdict::Ok) || has_reached_unlisted(server);
    let was_probed = all.iter().flat_map(probes).any(|probe| probe.name == server.name);
    // `must_answer` is set for a new server whose web port must be reached before it is published.
    server.must_answer && joins_live_site && reaches_another && !was_probed
}

/// Whether the server has got the home page from an unlisted member of a pool. Such a member is named by its address,
/// and is not probed.
fn has_reached_unlisted(server: &Tested) -> bool {
    let mut live = server.visits.iter().flat_map(|visit| &visit.live);
    live.any(|(name, page)| name.parse::<IpAddr>().is_ok() && page.grade != Grade::Error)
}

/// Whether the only server of this set-up is about to be published, and knows no other server that could test its port.
fn cannot_be_probed(server: &Tested) -> bool {
    server.must_answer
        && probes(server).next().is_none()
        && server.visits.iter().any(|visit| !visit.is_published)
}

/// Finds the servers whose web port no other server reaches. The failed probes of such a port are removed from the
/// servers that made them, and the port's own server gets one finding instead. That finding is a failure only if the
/// server is new and some other server's port was reached. Otherwise it is a note.
fn report_closed_ports(servers: &mut [Tested]) {
    let all_probes = Vec::from_iter(servers.iter().flat_map(probes).cloned());
    let passed = all_probes.iter().filter(|probe| probe.verdict == DoctorVerdict::Ok);
    let reached = BTreeSet::from_iter(passed.map(|probe| &probe.name));

    // One failed probe for each server that none has reached.
    let unreached = servers.iter().filter(|server| !reached.contains(&server.name));
    let closed = Vec::from_iter(
        unreached.filter_map(|server| all_probes.iter().find(|probe| probe.name == server.name)),
    );
    let are_all_closed = reached.is_empty() && closed.len() > 1;

    for server in servers {
        server.findings.retain(|finding| {
            finding.test != Test::Verify || closed.iter().all(|probe| probe.name != finding.name)
        });
        let Some(probe) = closed.iter().find(|probe| probe.name == server.name) else { continue };

        let text = format!("no other server reaches it: {}", probe.text);
        // A standby that has yet to get its data need not answer yet.
        let must_answer_now = server.must_answer && server.visits.iter().all(|visit| !visit.awaits_copy);
        server.findings.push(if are_all_closed {
            DoctorFinding::new(DoctorVerdict::Note, Test::Verify, "", CLOSED_TO_ALL, "")
        } else if must_answer_now && !reached.is_empty() {
            DoctorFinding::new(DoctorVerdict::Fail, Test::Verify, "", &text, OPEN_IT)
        } else {
            DoctorFinding::new(DoctorVerdict::Note, Test::Verify, "", &text, &probe.advice)
        });
    }
}
