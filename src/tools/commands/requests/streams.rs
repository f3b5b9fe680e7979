//! The commands whose reply has many lines, which arrive over time: `events`, `ping` and `join`.
//!
//! The first line says how many follow. Each function prints them and returns the exit code.

use core::time::Duration;
use std::io::{self, IsTerminal, Write};
use std::path::Path;

use crate::control::{Joined, Pinged, Request, Trying};
use crate::driver::os::console::{has_colour, print, write_failed};
use crate::driver::os::exit;
use crate::limits::{JOIN_TIME_MAX, PING_TIME_MAX, TRYING_CLIENTS_MAX};
use crate::text::visible;
use crate::tools::client::{Connection, Failure, Reply, TIMEOUT};
use crate::tools::commands::screen;

/// The wait for each line of `join`. It allows for two joins, because another client's may run first.
const JOIN_TIMEOUT: Duration = Duration::from_secs(2 * JOIN_TIME_MAX.as_secs() + TIMEOUT.as_secs());
/// The wait for each line of `ping`. It allows for the pings of all other clients that the daemon may serve first.
const PING_TIMEOUT: Duration =
    Duration::from_secs(TRYING_CLIENTS_MAX as u64 * PING_TIME_MAX.as_secs() + TIMEOUT.as_secs());

/// Prints the daemon's recent events. With `follow`, it goes on until the daemon or the output closes.
pub fn events(socket: &Path, request: &Request, follow: bool, json: bool) -> Result<u8, Failure> {
    // The count in the first line is not needed.
    let (mut connection, _) = Connection::begin(socket, request)?;
    if follow {
        connection.set_timeout(None)?;
    }
    let colour = has_colour();
    let mut out = io::stdout().lock();
    while !follow || connection.wait_for_line() {
        let Some(line) = connection.line()? else {
            // With `follow`, the lines end only when the daemon goes away.
            return Ok(if follow { exit::NO_DAEMON } else { exit::DONE });
        };
        let text = match json {
            true => line + "\n",
            false => screen::event(&Reply::new(line)?.parse()?, out.is_terminal(), colour),
        };
        if let Err(error) = out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
            return Ok(write_failed(&error));
        }
    }
    Ok(exit::DONE)
}

/// Has the daemon ping the members. With `json`, each result is printed as it arrives. Otherwise one table is printed
/// at the end, even if the reply broke off.
pub fn ping(socket: &Path, request: &Request, json: bool) -> Result<u8, Failure> {
    let mut all: Vec<Pinged> = Vec::new();
    let result = each_line(socket, request, PING_TIMEOUT, &mut |reply| {
        all.push(reply.parse()?);
        if json {
            print(&format!("{}\n", reply.line));
        }
        Ok(())
    });
    if !json && (result.is_ok() || !all.is_empty()) {
        all.sort_unstable_by(|a, b| a.node.cmp(&b.node));
        print(&screen::pinged(&all, has_colour()));
    }
    result?;
    Ok(exit::done_if(all.iter().all(|pinged| pinged.problem.is_none())))
}

/// Prints the result for each address. It succeeds if one of them could be joined.
pub fn join(socket: &Path, request: &Request, config: &Path) -> Result<u8, Failure> {
    let mut joined = 0;
    each_line(socket, request, JOIN_TIMEOUT, &mut |reply| {
        let tried: Joined = reply.parse()?;
        joined += u32::from(tried.joined);
        print(&screen::joined(&tried));
        Ok(())
    })?;
    if joined == 0 {
        return Ok(exit::REFUSED);
    }
    let file = config.to_string_lossy();
    Ok(print(&format!("To keep an address after a restart, add it to \"join\" in {}\n", visible(&file))))
}

/// Reads a reply whose first line says how many lines follow, and passes each of those to `take`. Stops at a refusal.
fn each_line(
    socket: &Path,
    request: &Request,
    timeout: Duration,
    take: &mut dyn FnMut(Reply) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let (mut connection, reply) = Connection::begin(socket, request)?;
    let Trying { count } = reply.parse()?;
    connection.set_timeout(Some(timeout))?;
    for _ in 0..count {
        take(connection.reply()?)?;
    }
    Ok(())
}
