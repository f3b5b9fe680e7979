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
use crate::tools::lookup::compare::Agreement;
use crate::tools::lookup::{self, Client, providers};

/// The daemon kills this child after a minute.
const TIME_MAX: Duration = Duration::from_secs(45);

pub fn run(path: &Path) -> u8 {
    let input = io::read_to_string(io::stdin()).unwrap_or_default();
    let Ok(config) = files::load(path) else { return exit::CONFIGURATION };
    let mut client = Client::for_time(TIME_MAX);

    for question in input.lines().filter_map(|line| json::read::<Question>(line).ok()) {
        if let Some(finding) = examine(&mut client, &config, &question) {
            print(&(json::text(&finding) + "\n"));
        }
    }
    exit::DONE
}

/// Finds the first of the handler's names that differs.
fn examine(client: &mut Client, config: &Config, question: &Question) -> Option<Finding> {
    let mut names = lookup::managed(config);
    names.retain(|name| {
        name.handler.name == question.handler && name.handler.settings_hash() == question.settings
    });

    let patience_secs = providers::patience(names.first()?.handler).as_secs();
    let mut comparisons = Vec::new();
    for name in &names {
        comparisons.extend(client.compare(name, &question.published, &question.known));
    }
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
        patience_secs,
    })
}
