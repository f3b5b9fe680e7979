//! `picored __audit CONFIG` asks the name servers for the daemon's Audit rule (`delivery/job/audit.rs`).

use core::time::Duration;
use std::io;
use std::path::Path;

use crate::config::Config;
use crate::delivery::audit::{Finding, Question};
use crate::driver::disk::files;
use crate::driver::os::console::print;
use crate::driver::os::exit;
use crate::encoding::json;
use crate::tools::lookup::compare::{Agreement, Comparison};
use crate::tools::lookup::unmanaged::{NoAnswer, Unmanaged};
use crate::tools::lookup::{self, Client, Managed, providers};

/// The daemon kills this child after a minute.
const TIME_MAX: Duration = Duration::from_secs(45);

pub fn run(path: &Path) -> u8 {
    let input = io::read_to_string(io::stdin()).unwrap_or_default();
    let Ok(config) = files::load(path) else { return exit::CONFIGURATION };
    let mut client = Client::for_time(TIME_MAX);

    let mut examined = Vec::new();
    for question in input.lines().filter_map(|line| json::read::<Question>(line).ok()) {
        let comparisons = compare(&mut client, &config, &question);
        examined.push((question, comparisons));
    }

    // The other records get the time that is left.
    for (question, comparisons) in &examined {
        let Some(mut finding) = judge(question, comparisons) else { continue };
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

/// One of a handler's names. It has no comparison if its name servers have not answered.
type Compared<'a> = (Managed<'a>, Option<Comparison>);

fn compare<'a>(client: &mut Client, config: &'a Config, question: &Question) -> Vec<Compared<'a>> {
    let mut all = Vec::new();
    for name in lookup::managed(config) {
        if name.handler.name == question.handler && name.handler.settings_hash() == question.settings {
            let comparison = client.compare(&name, &question.published, &question.known);
            all.push((name, comparison));
        }
    }
    all
}

/// Finds the first of the handler's names that differs.
fn judge(question: &Question, names: &[Compared<'_>]) -> Option<Finding> {
    let comparisons = Vec::from_iter(names.iter().filter_map(|(_, comparison)| comparison.as_ref()));
    if comparisons.is_empty() {
        return None;
    }

    let telling = Vec::from_iter(comparisons.iter().filter(|comparison| !comparison.is_proxied));
    let differing = comparisons.iter().find(|comparison| comparison.agreement == Agreement::Differs);
    Some(Finding {
        handler: question.handler.clone(),
        difference: differing.map(|comparison| comparison.difference().into()),
        is_displaced: !telling.is_empty()
            && telling.iter().all(|comparison| comparison.lacks_all_published()),
        patience_secs: providers::patience(names.first()?.0.handler).as_secs(),
        unmanaged: None,
        has_checked_unmanaged: false,
    })
}

/// A name without an answer may hide a fault, but does not keep another name's from being reported.
fn first_unmanaged(
    client: &mut Client,
    question: &Question,
    names: &[Compared<'_>],
) -> Result<Option<Unmanaged>, NoAnswer> {
    let mut result = Ok(None);
    for (name, comparison) in names {
        match comparison.as_ref().map(|comparison| client.unmanaged(name, comparison, &question.known)) {
            Some(Ok(Some(found))) => return Ok(Some(found)),
            Some(Ok(None)) => {}
            Some(Err(NoAnswer)) | None => result = Err(NoAnswer),
        }
    }
    result
}
