//! Tests the file, HAProxy and webhook handlers, and `nsupdate` with Knot. Only the webhook's server is a mock.
//!
//! Each test runs with the system's `sh` and with BusyBox. If a program is missing, the test is skipped, or fails in
//! CI.

#[path = "handlers_local/files.rs"]
mod files;
#[path = "handlers_local/files_change.rs"]
mod files_change;
#[path = "handlers_local/haproxy.rs"]
mod haproxy;
#[path = "handlers_local/knot.rs"]
mod knot;
#[path = "e2e/ports.rs"]
mod ports;
#[path = "e2e/skip.rs"]
mod skip;
#[allow(dead_code)]
#[path = "handlers/support.rs"]
mod support;
#[path = "handlers_local/webhook.rs"]
mod webhook;

use std::process::Command;

/// Returns the exit code and the output.
fn run(handler: &mut Command) -> (i32, String) {
    let output = handler.output().expect("the shell starts");
    (support::code(&output), support::text(&output))
}
