//! The first phase of a set-up: finds the *facts*, which say what is installed and running on this server. It changes
//! nothing.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use serde::de::DeserializeOwned;

use super::daemon;
use super::facts::{CONFIG, DnsAnswer, Facts, LAST_RUNS, UNPACKED, UNTESTED_ALERTS};
use super::plan::names;
use crate::config::Config;
use crate::driver::disk::files;
use crate::encoding::json;
use crate::limits::CONFIG_FILE_MAX;
use crate::tools::host::file::Files;
use crate::tools::lookup::{self, DnsClient};

/// Collects the facts. `lines` is the output of the shell function `facts` in `scripts/lib/deploy-here`, with one
/// `NAME=VALUE` on each line. `wanted` has the new configuration and secrets, as far as they are known.
pub fn take(lines: &str, wanted: &Files) -> Facts {
    let fact = |name: &str| {
        let value = lines.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('='));
        value.unwrap_or_default().to_owned()
    };

    let mut facts = Facts {
        host_name: fact("host_name"),
        program: fact("program"),
        release: fact("release"),
        user: fact("user"),
        supervisor: fact("supervisor"),
        offered: fact("offered"),
        is_unfinished: !fact("unfinished").is_empty(),
        is_package: !fact("package").is_empty(),
        has_new_program: is_new_program(&fact("program")),
        files: installed_files(wanted),
        members: daemon::members(),
        status: daemon::status(),
        answers: BTreeMap::new(),
        // The work that an interrupted set-up has left: handler runs for removed DNS names, and test alerts.
        last_runs: read_note(LAST_RUNS),
        untested_alerts: read_note(UNTESTED_ALERTS),
    };
    if let Some((old, new)) = facts.config().zip(facts.parse(wanted, &facts.host_name)) {
        facts.answers = answers_for_leaving_names(&old, &new);
    }
    facts
}

/// Reads a configuration file or a file of secrets. The error names the path.
pub fn read_text(path: &Path) -> Result<String, String> {
    let read = files::read_bounded(path, CONFIG_FILE_MAX).map(|(text, _)| text);
    read.map_err(|error| format!("{}: {}", path.display(), files::reason(&error)))
}

/// Reads a list that an earlier run has stored. It is empty if the file is missing or damaged.
pub fn read_note<T: DeserializeOwned>(path: &str) -> Vec<T> {
    json::read(&fs::read(path).unwrap_or_default()).unwrap_or_default()
}

/// Whether the file `installed` is the same as the program that this set-up brings: the one that deploy has unpacked, or
/// else this process's own.
fn is_new_program(installed: &str) -> bool {
    let brought = fs::read(format!("{UNPACKED}picored")).or_else(|_| fs::read("/proc/self/exe"));
    fs::read(installed).is_ok_and(|installed| Some(installed) == brought.ok())
}

/// Reads this server's present configuration, the files that `wanted` would replace, and the secrets that either
/// configuration names.
fn installed_files(wanted: &Files) -> Files {
    let mut paths = Vec::from_iter(wanted.keys().cloned().chain([CONFIG.into()]));
    for text in read_text(CONFIG.as_ref()).iter().chain(wanted.get(CONFIG)) {
        // The text is parsed only to learn the paths of its secrets, so the node's name and their content do not
        // matter. `Ok(())` allows keys in the text itself.
        let _ = Config::parse(text, "host", Ok(()), &mut |secret| {
            paths.push(secret.into());
            Ok(String::new())
        });
    }
    paths.into_iter().filter_map(|path| Some((path.clone(), read_text(path.as_ref()).ok()?))).collect()
}

/// Asks DNS for each name that the `old` configuration manages and the `new` one does not.
fn answers_for_leaving_names(old: &Config, new: &Config) -> BTreeMap<String, DnsAnswer> {
    let staying = names::managed(new);
    let mut client = DnsClient::default();

    let mut answers = BTreeMap::new();
    for name in lookup::managed(old).iter().filter(|name| staying.iter().all(|other| other.dns != name.name))
    {
        if let Some(answer) = client.look_up(name) {
            let addresses = if answer.is_proxied { None } else { Some(answer.addresses) };
            answers.insert(name.name.clone(), DnsAnswer { addresses, alias: answer.alias });
        }
    }
    answers
}
