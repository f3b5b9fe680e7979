//! Tests the scripts that ship in `etc/`: the handlers, the HTTPS check and the status page. It also tests
//! the HTTPS check, which needs the same kind of servers.
//!
//! Most tests run with the system's `sh` and with BusyBox's shell and tools, as on Alpine. If a program is missing, the
//! test is skipped, or fails in CI.

mod alerts;
mod api;
mod examples;
mod files;
mod files_change;
mod haproxy;
mod https;
mod knot;
mod lexicon;
mod mail;
mod nsupdate;
mod outages;
mod pager;
mod refuse;
mod shipped;
mod status_page;
#[path = "../support/mod.rs"]
mod support;
mod tls;
mod webhook;
