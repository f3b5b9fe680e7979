//! Tests what happens to DNS records when links are cut and servers die, restart or are upgraded. picored, BIND,
//! nginx and the shipped handler run as real processes in network namespaces.
//!
//! `make acceptance` prints the results as a table. The scenarios need root, `named`, `nginx`, `serf`, `ip` and
//! `nft`. Without these they are skipped, or fail in CI. The top of `scripts/dev/acceptance` lists the settings.

#[path = "../support/mod.rs"]
mod support;

mod dns;
mod poller;
mod runs;
mod scenario;
mod verdict;
mod world;

mod churn;
mod cuts;
mod doors;
mod early;
mod lost;
mod outages;
mod reboots;
mod runner;
mod soak;
mod upgrades;
