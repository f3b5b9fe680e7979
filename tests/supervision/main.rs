//! Tests picored under real supervisors: cron, systemd, runit, s6 and OpenRC.
//!
//! The cron tests mostly wait for the next minute, so `make supervision` runs many at once.

#[path = "../support/mod.rs"]
mod support;

mod cron;
mod deploy;
mod managers;
mod notify;
mod room;
