//! picored keeps DNS records in step with the servers that are up. Start with `src/README.md`.
//!
//! The modules are in layers. Each may use only those of earlier layers, which `tests/tidy/` checks.

// layer 1
pub mod collections;
pub mod encoding;
pub mod limits;
pub mod rng;
pub mod time;
// layer 2
pub mod text;
pub mod wire;
// layer 3
pub mod history;
pub mod tags;
// layer 4
pub mod check;
pub mod membership;
// layer 5
pub mod view;
// layer 6
pub mod safety;
// layer 7
pub mod delivery;
// layer 8
pub mod control;
// layer 9
pub mod agent;
// layer 10
pub mod config;
pub mod migrations;
// layer 11
pub mod driver;
// layer 12
pub mod daemon;
// layer 13
mod tools;
// layer 14
pub mod https;
// layer 15
pub mod dns;
// layer 16
pub mod cli;

#[cfg(test)]
#[path = "../tests/support/skip.rs"]
mod skip;
