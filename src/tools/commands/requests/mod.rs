//! The commands that talk to the daemon. Each sends a request, prints the reply and returns an exit code.
//!
//! `tools/dispatch.rs` calls [`ask`], which leads from a request to its code. Most replies are a single line, and are printed
//! here. `streams.rs` has the longer replies, `stopping.rs` the commands that end the daemon, and `scripts.rs` those that
//! are made for scripts.

mod scripts;
mod stopping;
mod streams;

use std::path::Path;

use super::removal::Withdrawn;
use super::{plan, render, screen, why, withdraw};
use crate::control::{ForceTo, Request, Status, Switch, Synced, TestResult};
use crate::driver::os::console::{complain, has_colour, print_then};
use crate::driver::os::exit;
use crate::tools::client::{Failure, reply_to};
pub use scripts::{holds, is_primary, prometheus};
use stopping::{RESTART_TIMEOUT, restart, wait_for_exit};
use streams::{events, join, ping};

/// Runs the command and returns its exit code.
pub fn ask(socket: &Path, request: &Request, json: bool, config: &Path) -> u8 {
    finish(match request {
        Request::Status { .. } => {
            Ok(show_reply(socket, request, json).unwrap_or_else(|failure| no_status(&failure.text, json)))
        }
        Request::Why { .. } if !json => why::show(socket, request, config),
        Request::Sync { dry_run: true, .. } => plan::show(socket, request, json, config),
        Request::Maint { to: Switch::On, app, node, .. } => {
            withdraw::withdraw(socket, request, Withdrawn { app: app.as_deref(), node: node.as_deref() })
        }
        // After forcing an app down, warn if a safety rule keeps its address in DNS anyway.
        Request::App { app, to: ForceTo::Down, .. } => show_reply(socket, request, json).inspect(|_| {
            if let Some(text) = withdraw::stays_published(socket, app) {
                complain(&text);
            }
        }),
        Request::Events { follow, .. } => events(socket, request, *follow, json),
        Request::PingMembers { .. } => ping(socket, request, json),
        Request::Join { .. } => join(socket, request, config),
        Request::Release { .. } => store_release(socket, request),
        Request::Leave | Request::Stop => wait_for_exit(socket, request),
        Request::Restart => restart(socket, request, RESTART_TIMEOUT),
        _ => show_reply(socket, request, json),
    })
}

/// Prints the failure, if there is one, and returns the exit code.
pub fn finish(result: Result<u8, Failure>) -> u8 {
    result.unwrap_or_else(|failure| {
        complain(&failure.text);
        failure.code
    })
}

/// Runs a command whose reply is a single line.
fn show_reply(socket: &Path, request: &Request, json: bool) -> Result<u8, Failure> {
    let (mut reply, colour) = (reply_to(socket, request)?, has_colour());
    let (text, code) = match request {
        // Scripts take the exit codes up to 2 for a running daemon.
        Request::Status { .. } if let Some(text) = reply.too_old() => {
            (format!("PICORED WARNING - {text}\n"), 1)
        }
        Request::Status { verbose } => {
            reply = reply.require("code")?;
            let status: Status = reply.parse()?;
            (screen::status(&status, *verbose, colour), status.code)
        }
        // `sync` succeeds if this node runs at least one of the jobs.
        Request::Sync { .. } => {
            let synced: Synced = reply.parse()?;
            (render::synced(&synced, &[], colour), exit::done_if(synced.jobs.iter().any(|job| job.here)))
        }
        Request::TestHandler { .. } => {
            let result: TestResult = reply.parse()?;
            (render::test_result(&result, colour), exit::done_if(result.succeeded))
        }
        Request::Members => (screen::members(&reply.parse()?, colour), exit::DONE),
        Request::Why { .. } => (render::why(&reply.parse()?, &[], colour), exit::DONE),
        Request::Reload => (render::reloaded(&reply.parse()?), exit::DONE),
        _ => (render::done(&reply.parse()?), exit::DONE),
    };
    Ok(print_then(&if json { reply.line + "\n" } else { text }, code))
}

/// Tells the daemon the number of the release that this server has got. Prints nothing, and fails if the daemon cannot
/// write that number to its state file.
fn store_release(socket: &Path, request: &Request) -> Result<u8, Failure> {
    reply_to(socket, request)?;

    let status: Status = reply_to(socket, &Request::Status { verbose: false })?.parse()?;
    match status.state_problem {
        Some(problem) => Err(Failure::new(exit::SYSTEM, problem)),
        None => Ok(exit::DONE),
    }
}

/// Reports that `status` has failed, and returns the exit code. Without `--json`, the text goes to the first line of
/// standard output, where Nagios expects it.
pub fn no_status(text: &str, json: bool) -> u8 {
    if json {
        complain(text);
        return exit::STATUS_NO_DAEMON;
    }
    print_then(&format!("PICORED UNKNOWN - {}\n", screen::first_line(text)), exit::STATUS_NO_DAEMON)
}

#[cfg(test)]
mod tests;
