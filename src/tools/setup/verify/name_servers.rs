//! Asks the name servers for each name that a handler manages, and compares the answer with the daemon's desired set.
//!
//! This is the last test of a set-up. A *retired* address is one that has left the configuration file.

use std::collections::BTreeSet;

use super::{Outlook, was_never_served};
use crate::config::Config;
use crate::control::{App, Status};
use crate::text::alike;
use crate::tools::lookup::{self, DnsClient, Managed, NameAnswer, providers};
use crate::tools::setup::facts::listed;

/// Looks up all managed names. The result has a fault for each wrong answer, and lines about the answers for the
/// operator.
pub fn compare(config: &Config, status: &Status, retired: &[String]) -> Outlook {
    let mut outlook = Outlook::default();
    // An app's `publish` is its desired set.
    let published = status.apps.iter().flat_map(|app| app.publish.iter().flatten());
    for address in published.filter(|address| retired.contains(address)) {
        outlook.faults.push(format!("{address} is retired, but stays published"));
    }

    let mut client = DnsClient::default();
    // The names with the same answer share one line for the operator.
    let mut groups = Vec::new();
    for name in lookup::managed(config) {
        let answer = client.look_up(&name);
        if let Some(answer) = &answer {
            outlook.faults.extend(answer_fault(&name, answer, status, retired));
        }
        // The caller must wait as long as the slowest provider may need to show a change.
        outlook.patience_secs = outlook.patience_secs.max(providers::patience(name.handler).as_secs());
        // The sentence about the answer is the group's `key`. The last argument is a text that is not needed here.
        alike::add(&mut groups, &describe(answer.as_ref()), &name.name, "");
    }

    outlook.answers =
        groups.iter().map(|group| group.key.replace("NAMES", &group.names.join(", "))).collect();
    if groups.is_empty() {
        outlook.answers.push("DNS is not confirmed: the file has no DNS_NAME to look up.".into());
    }
    outlook
}

/// Says how the name's answer differs from the desired set, if it does.
pub fn answer_fault(
    name: &Managed<'_>,
    answer: &NameAnswer,
    status: &Status,
    retired: &[String],
) -> Option<String> {
    let apps = Vec::from_iter(status.apps.iter().filter(|app| name.handler.has_app(&app.name)));
    let sets = Vec::from_iter(apps.iter().map(|app| desired_set(app, name)));
    let answered = BTreeSet::from_iter(&answer.addresses);

    let instances = status.apps.iter().flat_map(|app| &app.instances);
    // Whether the answer has the address of any of our servers, present or retired.
    let has_ours =
        instances.flat_map(|one| &one.addrs).chain(retired).any(|address| answered.contains(address));
    // Cloudflare's proxy answers with its own addresses, so an answer without any of ours is no fault there.
    let may_be_proxied = providers::name(name.handler) == "cloudflare" && !answered.is_empty() && !has_ours;

    let is_desired = sets.contains(&answered);
    let has_nothing_to_publish = apps.iter().all(|app| was_never_served(app));

    if is_desired || may_be_proxied || has_nothing_to_publish {
        return None;
    }
    Some(format!(
        "DNS answers {} for {}, instead of {}",
        listed(answered),
        name.name,
        listed(sets[0].iter().copied())
    ))
}

/// The app's desired addresses, without those whose record type the handler does not manage for this name.
fn desired_set<'a>(app: &'a App, name: &Managed<'_>) -> BTreeSet<&'a String> {
    let addresses = app.publish.iter().flatten();
    addresses.filter(|address| address.parse().is_ok_and(|addr| name.has_type_of(addr))).collect()
}

/// A sentence about the answer, with `NAMES` in place of the names that have it.
pub fn describe(answer: Option<&NameAnswer>) -> String {
    match answer {
        None => {
            "DNS is not confirmed: no name server answered for NAMES. Check where the domain is delegated to."
                .into()
        }
        Some(answer) if answer.is_proxied => {
            "Cloudflare's proxy answers for NAMES, so only its API has confirmed the servers behind it."
                .into()
        }
        Some(answer) => format!("DNS answers {} for NAMES.", listed(&answer.addresses)),
    }
}
