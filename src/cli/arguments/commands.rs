//! Builds a [`Command`] from its name, words and options.
//!
//! `init` and `maint` have files of their own. A command that only sends one request to the daemon is in `requests.rs`.

use std::path::PathBuf;

use super::raw::RawArgs;
use super::{init, maint, requests};
use crate::tools::dispatch::Command;
use crate::tools::setup::{DoctorOptions, InstallOptions, Removal};

/// Builds the command `name`. `words` are the arguments after its name that are not options.
pub fn command(name: &str, words: &[String], args: &RawArgs) -> Result<Command, String> {
    Ok(match (name, words) {
        // This is `run --cron`. A plain `run` starts the daemon, and never gets here.
        ("run", []) => Command::Cron,
        ("init", _) => Command::Init(init::options(words, args)?),
        ("install" | "uninstall", _) if args.config.is_some() || args.socket.is_some() => {
            return Err(
                "install and uninstall take no --config or --socket; write `picored install FILE`".into()
            );
        }
        ("install", [] | [_]) => Command::Install(InstallOptions {
            file: words.first().map(PathBuf::from),
            is_confirmed: args.has("yes"),
            node: args.value("node"),
            no_cron: args.has("no-cron"),
            goes_back: args.has("go-back"),
            admits_any_page: args.has("any-page"),
        }),
        ("uninstall", []) => Command::Uninstall(Removal {
            is_confirmed: args.has("yes"),
            leaves: args.has("leave"),
            purges: args.has("purge"),
        }),
        ("check-config", []) => Command::CheckConfig { show: args.has("show") },
        ("doctor", []) if args.has("listen") && args.json => {
            return Err("use either --json or --listen".into());
        }
        ("doctor", []) => Command::Doctor(DoctorOptions {
            user: args.value("user"),
            is_staged: args.has("staged"),
            listens: args.has("listen"),
        }),
        ("keygen", []) => Command::Keygen { from_raw: args.value("from-raw") },
        ("status", []) if args.has("prometheus") && args.json => {
            return Err("use either --json or --prometheus".into());
        }
        ("status", []) if args.has("prometheus") => Command::Prometheus,
        ("uptime", []) => Command::Uptime { page: args.value("page") },
        // `holds` asks whether this server is published for the app. With `--writes`, it asks whether it is the
        // primary.
        ("holds", [app]) if args.has("writes") => Command::IsPrimary { app: app.clone() },
        ("holds", [app]) => Command::Holds { app: app.clone() },
        ("copy", [] | [_]) => Command::Copy { app: words.first().cloned(), is_forced: args.has("force") },
        ("promote", [app]) => Command::Promote { app: app.clone(), is_forced: args.has("force") },
        ("maint", _) => maint::command(words, args)?,
        // Any other command is one request to the daemon. This also reports a command with the wrong number of words.
        _ => Command::Ask(requests::request(name, words, args)?),
    })
}
