//! Collects what this server's relay for certificates is made from, and adds the result of the relay's test.
//!
//! The relay passes a CA's challenge on to the site's other servers, its *peers*. `install`, deploy, `doctor` and the daemon's
//! child all use this survey.

use core::net::IpAddr;
use std::collections::BTreeSet;
use std::path::Path;

use serde::Serialize;

use super::relay_test::{self, RenewalFault};
use super::shared_names::{SharedName, relay_addresses, shared_names};
use crate::config::{Config, Server};
use crate::safety::Waiver;
use crate::tools::web::facts::learned::Renewal;
use crate::tools::web::facts::plan::answer_of;
use crate::tools::web::render::relay::{FOLDER, PEERS_MAX};
use crate::tools::web::servers::{LineAdvice, WebServers};

/// The output of `__renewals`, from which deploy makes this server's relay.
#[derive(Serialize)]
pub struct RenewalSurvey<'a> {
    /// Whether this server needs the other servers to relay its challenges.
    pub is_needed: bool,
    /// The certificates that this server renews.
    renewals: &'a [Renewal],
    /// All names that this server shares with others.
    pub names: BTreeSet<String>,
    /// The fixed addresses at which the relay asks the other servers.
    peers: Vec<IpAddr>,
    /// How many servers the relay can have to ask, whichever members come and go.
    places: usize,
    /// The name of the file with which this server tests the relay.
    token: String,
    /// What the test of the relay has found. It is empty if the relay works or is not needed.
    pub faults: Vec<RenewalFault>,
    /// For each web server, the advice on how to include the relay.
    pub includes: Vec<String>,
}

/// Collects what this server's relay is made from, and tests the relay. Returns `None` if this server shares no name.
pub fn survey<'a>(config: &Config, renewals: &'a [Renewal]) -> Option<RenewalSurvey<'a>> {
    survey_with(config, renewals, relay_test::faults)
}

/// Like [`survey`], but it sends no requests, and so finds no faults by them.
pub fn survey_without_test<'a>(config: &Config, renewals: &'a [Renewal]) -> Option<RenewalSurvey<'a>> {
    survey_with(config, renewals, |_, _, _, _| Vec::new())
}

type RelayTest = fn(&Config, &Server, &[SharedName<'_>], &[Renewal]) -> Vec<RenewalFault>;

fn survey_with<'a>(config: &Config, renewals: &'a [Renewal], test: RelayTest) -> Option<RenewalSurvey<'a>> {
    let own = config.servers.iter().find(|server| *server.name == *config.agent.membership.node)?;
    let mut shared = shared_names(config, own, renewals);
    let names = shared.iter().map(|shared| shared.name.clone()).collect();
    let others = relay_addresses(config, own)?;
    let peers = Vec::from_iter(others.iter().filter(|(server, _)| server.is_fixed()).map(|(_, addr)| *addr));
    let named = config.servers.iter().filter(|server| server.host.is_some() && server.name != own.name);
    let places = if config.agent.safety.is_pool { PEERS_MAX } else { peers.len() + named.count() };

    keep_names_that_need_relay(&mut shared, renewals);
    // The operator can turn the relay off with the setting `safety.without`.
    let is_needed = !shared.is_empty() && !config.agent.safety.without.contains(&Waiver::Relay);
    let faults = if !is_needed {
        Vec::new()
    } else if others.iter().filter(|(server, _)| !server.is_absent).count() > PEERS_MAX {
        let text =
            format!("the relay reaches only the first {} servers of a site; use DNS-01", PEERS_MAX + 1);
        vec![RenewalFault::certain(own, text)]
    } else {
        test(config, own, &shared, renewals)
    };
    let includes = WebServers::find(None).lines().into_iter().map(include_advice).collect();
    Some(RenewalSurvey {
        is_needed,
        renewals,
        names,
        peers,
        places,
        token: answer_of(&own.name),
        faults,
        includes,
    })
}

/// Keeps the names that this server renews, because only those need the relay. There is one exception: if it renews none
/// but has the relay's folder, it may be about to get its first certificate, so all names stay.
fn keep_names_that_need_relay(shared: &mut Vec<SharedName<'_>>, renewals: &[Renewal]) {
    let is_renewed = |shared: &SharedName<'_>| renewals.iter().any(|renewal| renewal.name == shared.name);
    let may_await_first_certificate = !shared.iter().any(is_renewed) && Path::new(FOLDER).exists();
    if !may_await_first_certificate {
        shared.retain(is_renewed);
    }
}

/// Words how one web server includes the relay: with picored's line, or with a line for the relay alone.
fn include_advice(line: LineAdvice) -> String {
    format!("{} (for the relay alone: {})", line.advice, line.relay_alone)
}
