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

use std::fs;
use std::path::Path;
use std::process::Command;

/// A handler must work when it is copied alone, so shared functions are duplicated in each.
#[test]
fn duplicated_functions_are_identical() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("etc/handlers");
    let between = |name: &str, start: &str, end: &str| {
        let script = fs::read_to_string(folder.join(name)).expect("a handler");
        let from = script.find(start).unwrap_or_else(|| panic!("{name} has no {start}"));
        let len = script[from..].find(end).unwrap_or_else(|| panic!("{start} of {name} does not end"));
        script[from..from + len].to_owned()
    };
    let typed = |name: &str| between(name, "typed() {", "\n}\n");
    for name in ["haproxy", "hosts", "records-file"] {
        assert_eq!(typed(name), typed("nsupdate"), "typed() of {name} and nsupdate");
    }
    let place = |name: &str| between(name, "# --- the file's place", "\n# --- ");
    assert_eq!(place("hosts"), place("records-file"), "how hosts and records-file replace their file");
}

/// Returns the exit code and the output.
fn run(handler: &mut Command) -> (i32, String) {
    let output = handler.output().expect("the shell starts");
    (support::code(&output), support::text(&output))
}
