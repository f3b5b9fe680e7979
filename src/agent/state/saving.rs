//! Builds the text of the state file from the agent's current state. `saved.rs` explains the fields, and reads them back.

use std::rc::Rc;

use serde::Serialize;

use super::saved::FORMAT;
use crate::agent::addresses::admission::Admission;
use crate::agent::overrides::Saved as SavedOverrides;
use crate::agent::{Agent, OwnApp};
use crate::collections::long_buffer;
use crate::encoding::json;
use crate::safety::role::SavedRole;
use crate::safety::versions::Lead;
use crate::time::Instant;
use crate::wire::crypt::Key;
use crate::{delivery, membership, safety};

pub fn state_text(agent: &Agent, now: Instant) -> String {
    let facts = &agent.facts;
    let date = facts.wall.date(now);
    let is_restarting = agent.overrides.is_restarting;
    // `is_restarting` means that picored is about to execute itself again, so the next process follows at once.
    let acts_since = if is_restarting { facts.rules.acts_since } else { None };
    let out_since = agent.out_since.iter();
    let apps = || agent.apps.iter();

    let saving = Saving {
        v: FORMAT,
        node: &facts.identity.node,
        keys: facts.membership.keys().keys.iter().map(Key::fingerprint).collect(),
        membership: facts.membership.saved(now, date),
        delivery: &facts.delivery,
        safety: facts.rules.voters.saved(),
        overrides: agent.overrides.saved(date),
        check_results: agent.transitions.check_results(&facts.identity.node).collect(),
        boot: &agent.state_file.boot,
        acts_since: acts_since.map(|at| date.unix(at).as_secs()),
        started_apps: apps_without_grace(&agent.apps, now, is_restarting),
        out_since: out_since.map(|(node, at)| (node.clone(), date.unix(*at).as_secs())).collect(),
        last_failures: apps()
            .filter_map(|own| Some((own.name().into(), own.last_failure.0?.into())))
            .collect(),
        terms: apps().filter_map(|own| Some((own.name().into(), own.role.term?))).collect(),
        roles: apps().filter(|own| own.has_role()).map(|own| (own.name(), &own.role.saved)).collect(),
        strains: apps().filter_map(|own| Some((own.name(), own.strain_to_save()?.as_str()))).collect(),
        packet_loss: facts.membership.packet_loss().tag(),
        own_addresses: facts.identity.addresses.saved(),
        release: Some(facts.identity.release).filter(|&number| number > 0),
        copies: apps().filter_map(saved_site_version).collect(),
        leads: apps().filter_map(|own| Some((own.name(), own.site_version.known_lead?))).collect(),
        is_newcomer: facts.identity.admission != Admission::Granted,
        changing_address: facts.identity.changing_address.map(|addr| addr.to_string()),
    };
    json::text_in(long_buffer(), &saving)
}

/// The apps that need no `grace`, the time to come up, in the next process. If that process follows at once, they
/// are all that have come up. Otherwise they are those whose usual answer is unexpected,
/// because no check would pass and end their `grace`. `None` leaves the field out of the file.
fn apps_without_grace(own_apps: &[OwnApp], now: Instant, is_restarting: bool) -> Option<Vec<Box<str>>> {
    let mut apps = Vec::new();
    for own in own_apps.iter().filter(|own| own.standing.local.has_started(now, &own.checks)) {
        if is_restarting || own.findings().unexpected.is_some() {
            apps.push(own.name().into());
        }
    }
    if is_restarting || !apps.is_empty() { Some(apps) } else { None }
}

/// The app's name, and which version of the site this server has.
fn saved_site_version(own: &OwnApp) -> Option<(&str, String)> {
    let serves_despite_old_copy = own.standing.despite_copy.is_in();
    Some((own.name(), own.site_version.saved(serves_despite_old_copy)?))
}

/// Serializes like `Saved`, but borrows what it can from the agent.
#[derive(Serialize)]
struct Saving<'a> {
    v: u32,
    node: &'a str,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    keys: Vec<String>,
    membership: membership::Saving<'a>,
    delivery: &'a delivery::Delivery,
    safety: safety::Saved,
    overrides: SavedOverrides,
    #[serde(rename = "verdicts")]
    check_results: Vec<(&'a str, &'static str)>,
    #[serde(skip_serializing_if = "str::is_empty")]
    boot: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    acts_since: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    started_apps: Option<Vec<Box<str>>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    out_since: Vec<(Rc<str>, u64)>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    last_failures: Vec<(Rc<str>, u64)>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    terms: Vec<(Rc<str>, u64)>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    roles: Vec<(&'a str, &'a SavedRole)>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    strains: Vec<(&'a str, &'static str)>,
    #[serde(skip_serializing_if = "Option::is_none")]
    packet_loss: Option<&'a str>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    own_addresses: Vec<(String, &'static str)>,
    #[serde(skip_serializing_if = "Option::is_none")]
    release: Option<u64>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    copies: Vec<(&'a str, String)>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    leads: Vec<(&'a str, Lead)>,
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    is_newcomer: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    changing_address: Option<String>,
}
