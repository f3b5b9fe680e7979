//! Tests the shipped handlers for HTTP APIs with a real PowerDNS and a mock of the cloud APIs
//! (`handlers_http/clouds.py`), which follows their documentation and injects faults.
//!
//! Each test runs with the real curl, with the system's `sh` and, if installed, with BusyBox (`with_all` has
//! an exception). If a program is missing, the test is skipped, or fails in CI.

#[path = "handlers_http/answers.rs"]
mod answers;
#[path = "handlers_http/clouds.rs"]
mod clouds;
#[path = "handlers_http/json.rs"]
mod json;
#[path = "e2e/ports.rs"]
mod ports;
#[path = "handlers_http/powerdns.rs"]
mod powerdns;
#[path = "handlers_http/providers.rs"]
mod providers;
#[path = "handlers_http/settings.rs"]
mod settings;
#[path = "e2e/skip.rs"]
mod skip;
#[path = "handlers_http/stage.rs"]
mod stage;
#[allow(dead_code)]
#[path = "handlers/support.rs"]
mod support;
