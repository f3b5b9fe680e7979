//! `picored __last-run FILE`: runs a DNS handler of the old configuration FILE one last time.
//!
//! When a DNS name is removed from the configuration, no daemon updates it any longer. The set-up uses this command to
//! take the addresses of removed servers out of such a name. The request is on standard input.

use core::net::IpAddr;
use std::io;
use std::path::Path;

use serde::Deserialize;

use crate::check::attempt::Exit;
use crate::delivery::runs::secrets::Secrets;
use crate::delivery::test_run;
use crate::driver::blocking;
use crate::driver::children::ChildCommand;
use crate::driver::disk::files;
use crate::encoding::json;
use crate::safety::addresses::{self, Address};

pub const LAST_RUN: &str = "__last-run";

/// The JSON on standard input. `handler` and `app` name the job to run.
#[derive(Deserialize)]
struct LastRunRequest {
    handler: String,
    app: String,
    /// The value that replaces the handler's `DNS_NAME`.
    names: String,
    /// The addresses to publish, each with the name of its server.
    addresses: Vec<(IpAddr, String)>,
}

/// Runs the handler from the configuration at `path`, and returns its output.
pub fn run(path: &Path) -> Result<String, String> {
    let request = io::read_to_string(io::stdin()).map_err(|error| error.to_string())?;
    let request: LastRunRequest = json::read(&request).map_err(|error| error.to_string())?;
    let set =
        request.addresses.iter().map(|(addr, node)| Address { addr: *addr, node: node.as_str().into() });
    let set = addresses::sorted(set.collect());
    if set.is_empty() {
        return Err("there is no address to publish".into());
    }

    // Find the handler, and restrict it to the requested names.
    let mut config = files::load(path).map_err(|error| error.text(""))?.agent;
    let handler = config.handlers.iter_mut().find(|handler| *handler.name == request.handler);
    let handler =
        handler.filter(|handler| handler.has_app(&request.app)).ok_or("the file has no such job")?;
    if let Some((_, names)) = handler.env.iter_mut().find(|(variable, _)| &**variable == "DNS_NAME") {
        *names = request.names.into();
    }

    // Run it as the daemon would, and hide its secrets in the output.
    let own = &config.membership;
    let mut run = test_run::real_without_daemon(handler, &own.node, &own.cluster, &request.app, &set);
    let (exit, output) = blocking::run(ChildCommand::run(&mut run), handler.timeout)
        .map_err(|error| blocking::why(&error, handler.timeout))?;
    let output = String::from_utf8_lossy(&Secrets::of(handler).mask(&output)).into_owned();
    if exit == Exit::Code(0) { Ok(output) } else { Err(format!("{exit}: {}", output.trim())) }
}
