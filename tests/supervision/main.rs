//! Tests picored under real supervisors: cron, systemd, runit, s6 and OpenRC.
//!
//! The cron tests mostly wait for the next minute, so `make supervision` runs many at once.

mod cron;
#[path = "../e2e/daemon.rs"]
#[allow(dead_code)] // shared with the end-to-end tests
mod daemon;
mod managers;
mod notify;
mod room;
