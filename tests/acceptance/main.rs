//! Tests what happens to DNS records when links are cut and servers die, restart or are upgraded. picored, BIND,
//! nginx and the shipped handler run as real processes in network namespaces.
//!
//! `make acceptance` prints the results as a table. The scenarios need root, `named`, `nginx`, `serf`, `ip` and
//! `nft`. Without these they are skipped, or fail in CI. The top of `scripts/dev/acceptance` lists the settings.

#[allow(dead_code)]
#[path = "../interop/bare.rs"]
mod bare;
#[allow(dead_code)]
#[path = "../e2e/daemon.rs"]
mod daemon;
#[allow(dead_code)]
#[path = "../interop/net.rs"]
mod net;
#[allow(dead_code)]
#[path = "../interop/peer.rs"]
mod peer;
#[allow(dead_code)]
#[path = "../interop/picored.rs"]
mod picored;
#[path = "../interop/results.rs"]
mod results;
#[allow(dead_code)]
#[path = "../interop/serf.rs"]
mod serf;

mod dns;
mod poller;
mod runs;
mod scenario;
mod verdict;
mod world;

mod churn;
mod cuts;
mod early;
mod lost;
mod outages;
mod reboots;
mod runner;
mod soak;
mod upgrades;
