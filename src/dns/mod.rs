//! `picored-dns PROVIDER` is the handler for the DNS providers. The scripts in `etc/handlers`
//! start it, and list its settings. `README.md` in this folder follows one run through the files. A second command,
//! `picored post`, sends the webhook handler's request.

mod account;
mod api;
mod context;
mod environment;
mod error;
mod http;
mod name_servers;
mod parallel;
mod plan;
mod profile;
mod providers;
mod records;
mod report;
mod run;
mod settings;
mod update;
mod zones;

use std::io::{self, Write};

use crate::driver::disk::files::DNS_PROGRAM;
use crate::driver::os::exit;

use environment::Environment;
use report::RunReport;

/// Runs the command that the first argument names, and returns the exit code.
pub fn main() -> u8 {
    let word = std::env::args_os().nth(1).unwrap_or_default();
    // `profile` has the facts about a provider, and `connect` creates the adapter for its API.
    if let Some((profile, connect)) = providers::ALL.into_iter().find(|(profile, _)| word == profile.name) {
        let environment = Environment::of_process();
        let report = RunReport::new(profile, &environment);
        return report.finish(run::run(profile, connect, &environment, &report));
    }

    if word == "post" {
        return http::post::main();
    }

    let (text, code) = if word == "--version" {
        (format!("{DNS_PROGRAM} {}", env!("CARGO_PKG_VERSION")), exit::DONE)
    } else {
        (usage(), if word == "--help" { exit::DONE } else { exit::USAGE })
    };
    let _ = writeln!(io::stdout(), "{text}");
    code
}

fn usage() -> String {
    let names = providers::ALL.map(|(profile, _)| profile.name).join("|");
    format!(
        "Usage: {DNS_PROGRAM} {names}\n\
         The handlers of these names in /etc/picored/handlers run this program. Each lists its settings at its top."
    )
}
