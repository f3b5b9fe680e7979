//! `picored __audit CONFIG` asks the name servers whether DNS still has what the handlers have published.
//!
//! Each line of standard input is a *question* of the daemon. It has a handler's name, its published set, and the
//! addresses of all the app's servers. The child prints a *finding* for each question that the name servers have
//! answered.
//!
//! A finding describes any difference between DNS and the published set. It also names any *unmanaged* record: one that
//! the handler does not update, such as an AAAA record while `DNS_TYPES` has only A. The daemon decides in
//! `delivery/job/audit/` what to do about a finding.

use core::net::IpAddr;
use core::time::Duration;
use std::io;
use std::path::Path;

use crate::config::Config;
use crate::delivery::audit::{AuditFinding, Question};
use crate::driver::disk::files;
use crate::driver::os::console::print;
use crate::driver::os::exit;
use crate::encoding::json;
use crate::tools::lookup::compare::{Agreement, Comparison};
use crate::tools::lookup::unmanaged::{NoAnswer, Unmanaged};
use crate::tools::lookup::{self, DnsClient, Managed, providers};

/// The time for all look-ups. The daemon kills this child after a minute.
const TIME_MAX: Duration = Duration::from_secs(45);

/// Answers the questions on standard input. `path` is the configuration file. Returns the exit code.
pub fn run(path: &Path) -> u8 {
    let input = io::read_to_string(io::stdin()).unwrap_or_default();
    let Ok(config) = files::load(path) else { return exit::CONFIGURATION };
    let mut client = DnsClient::for_time(TIME_MAX);

    let mut examined = Vec::new();
    for question in input.lines().filter_map(|line| json::read::<Question>(line).ok()) {
        let comparisons = compare(&mut client, &config, &question);
        examined.push((question, comparisons));
    }

    // The search for unmanaged records comes last, and gets the time that is left.
    for (question, comparisons) in &examined {
        let Some(mut finding) = judge(question, comparisons) else { continue };
        // `is_only_look` marks a question that does not follow a run of the handler. Those come every few seconds, so
        // they skip the search.
        if !question.is_only_look
            && let Ok(unmanaged) = first_unmanaged(&mut client, question, comparisons)
        {
            finding.has_checked_unmanaged = true;
            finding.unmanaged = unmanaged.map(|unmanaged| unmanaged.to_string().into());
        }
        print(&(json::text(&finding) + "\n"));
    }
    exit::DONE
}

/// One of the DNS names that a handler updates, and how its records compare with the published set.
struct Compared<'a> {
    name: Managed<'a>,
    /// `None` if the name servers have not answered.
    comparison: Option<Comparison>,
}

/// Asks the name servers about each DNS name of the handler in the question.
fn compare<'a>(client: &mut DnsClient, config: &'a Config, question: &Question) -> Vec<Compared<'a>> {
    let mut all = Vec::new();
    for name in lookup::managed(config) {
        // The file may have changed since the daemon has read it. A handler with other settings is not the one that was
        // asked about.
        if name.handler.name == question.handler && name.handler.settings_hash() == question.settings {
            let comparison = client.compare(&name, &question.published, &question.known);
            all.push(Compared { name, comparison });
        }
    }
    all
}

/// Sums up the comparisons of a handler's names. Returns `None` if no name has an answer.
fn judge(question: &Question, names: &[Compared<'_>]) -> Option<AuditFinding> {
    let comparisons = Vec::from_iter(names.iter().filter_map(|one| one.comparison.as_ref()));
    if comparisons.is_empty() {
        return None;
    }

    // A provider such as Cloudflare can proxy a name. That name then resolves to the provider's addresses, and tells
    // nothing about ours.
    let unproxied = Vec::from_iter(comparisons.iter().copied().filter(|comparison| !comparison.is_proxied));
    let differing = comparisons.iter().find(|comparison| comparison.agreement == Agreement::Differs);
    Some(AuditFinding {
        handler: question.handler.clone(),
        difference: differing.map(|comparison| comparison.difference().into()),
        // The published set is *displaced* if no unproxied name has any of its addresses left.
        is_displaced: !unproxied.is_empty()
            && unproxied.iter().all(|comparison| comparison.lacks_all_published()),
        addresses: common_addresses(question, &unproxied),
        // How long this provider's name servers may take to show a change, if they are known to be slow.
        patience_secs: providers::patience(names.first()?.name.handler).as_secs(),
        unmanaged: None,
        has_checked_unmanaged: false,
    })
}

/// The addresses that all these names have at all their name servers.
fn common_addresses(question: &Question, names: &[&Comparison]) -> Option<Vec<IpAddr>> {
    let (first, others) = names.split_first()?;
    let addresses = first.unanimous_addresses()?;
    if others.iter().any(|other| other.unanimous_addresses().as_ref() != Some(&addresses)) {
        return None;
    }
    Some(if first.agreement == Agreement::Same { question.published.clone() } else { addresses })
}

/// The first record that picored does not manage. It is an error if none was found but some name had no answer, because
/// that name may have one.
fn first_unmanaged(
    client: &mut DnsClient,
    question: &Question,
    names: &[Compared<'_>],
) -> Result<Option<Unmanaged>, NoAnswer> {
    let mut result = Ok(None);
    for Compared { name, comparison } in names {
        // `None` means that the name had no answer in the comparison already.
        match comparison.as_ref().map(|comparison| client.unmanaged(name, comparison, &question.known)) {
            Some(Ok(Some(found))) => return Ok(Some(found)),
            Some(Ok(None)) => {}
            Some(Err(NoAnswer)) | None => result = Err(NoAnswer),
        }
    }
    result
}
