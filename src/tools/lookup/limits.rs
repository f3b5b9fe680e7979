//! The providers' limits on requests, as they document them, and how long a failover of many sites takes within them.
//! The number of records that a name can have is limited too.

use core::fmt;
use core::net::IpAddr;
use core::ops::AddAssign;
use core::time::Duration;

use super::managed::{Managed, shared_handlers, variable};
use super::providers;
use crate::config::Config;
use crate::delivery;
use crate::text::duration;

const MINUTE: u32 = 60;
const HOUR: u32 = 60 * MINUTE;
const DAY: u32 = 24 * HOUR;
/// The time within which the project's main README promises a failover.
const PROMISED: Duration = Duration::from_secs(90);
/// The time that a failover takes apart from waiting for a rate limit. It covers the time before the first handler
/// starts, and the last run itself.
const OVERHEAD: Duration = Duration::from_secs(25);
/// How much later a failover begins in a cluster of only two servers.
const PAIR_DELAY: Duration = Duration::from_secs(10);

/// A rate limit: at most `requests` requests in any window of `secs` seconds.
#[derive(Clone, Copy, Debug)]
pub struct Limit {
    pub requests: u32,
    pub secs: u32,
    /// Whether writes count towards the limit. Reads always do.
    pub counts_writes: bool,
    /// Whether each server has the whole limit to itself.
    pub is_per_server: bool,
    /// Whether one request too many blocks the account for a whole window.
    pub locks_out: bool,
}

/// developers.cloudflare.com/fundamentals/api/reference/limits
const CLOUDFLARE: [Limit; 1] = [Limit { locks_out: true, ..Limit::of(1_200, 5 * MINUTE) }];
/// desec-stack, docs/rate-limits.rst. Writes have further limits for each domain.
const DESEC: [Limit; 3] = [Limit::of_reads(10, 1), Limit::of_reads(50, MINUTE), Limit::of(2_000, DAY)];
/// digitalocean/openapi, specification/description.yml
const DIGITALOCEAN: [Limit; 2] = [Limit::of(250, MINUTE), Limit::of(5_000, HOUR)];
/// api.gandi.net/docs/reference
const GANDI: [Limit; 1] = [Limit { is_per_server: true, ..Limit::of(1_000, MINUTE) }];
/// docs.hetzner.cloud/reference/cloud
const HETZNER: [Limit; 1] = [Limit::of(3_600, HOUR)];

/// The provider's limits. There are none for a provider that is not known.
pub fn of_provider(name: &str) -> &'static [Limit] {
    match name {
        "cloudflare" => &CLOUDFLARE,
        "desec" => &DESEC,
        "digitalocean" => &DIGITALOCEAN,
        "gandi" => &GANDI,
        "hetzner" => &HETZNER,
        _ => &[],
    }
}

impl Limit {
    /// A limit on all requests of the account.
    const fn of(requests: u32, secs: u32) -> Self {
        Self { requests, secs, counts_writes: true, is_per_server: false, locks_out: false }
    }

    /// A limit on reads only.
    const fn of_reads(requests: u32, secs: u32) -> Self {
        Self { counts_writes: false, ..Self::of(requests, secs) }
    }

    pub fn window(&self) -> Duration {
        Duration::from_secs(self.secs.into())
    }

    /// How many of these requests count towards the limit.
    pub fn counted(&self, cost: Cost) -> u32 {
        cost.reads + if self.counts_writes { cost.writes } else { 0 }
    }

    /// How long the last request of `cost` has to wait because of this limit. With 50 requests a minute, the 50th waits for
    /// nothing, the 51st for one minute, and the 101st for two.
    fn wait_for(&self, cost: Cost) -> Duration {
        self.window() * (self.counted(cost).saturating_sub(1) / self.requests)
    }
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = if self.counts_writes { "requests" } else { "reads" };
        write!(f, "{} {what} in {}", self.requests, duration(self.window()))
    }
}

/// A number of requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Cost {
    pub reads: u32,
    pub writes: u32,
}

impl AddAssign for Cost {
    fn add_assign(&mut self, other: Self) {
        self.reads += other.reads;
        self.writes += other.writes;
    }
}

/// Guesses the number of zones that the names are in, without asking DNS. A leading `*.` or `www.` is ignored, and all
/// other names count as different zones.
pub fn count_domains<'a>(names: impl Iterator<Item = &'a str>) -> u32 {
    let mut domains: Vec<&str> =
        names.map(|name| name.trim_start_matches("*.").trim_start_matches("www.")).collect();
    domains.sort_unstable();
    domains.dedup();
    domains.len() as u32
}

/// Returns a warning for each provider account whose limits would make a failover take longer than the README promises.
pub fn slow_failovers(config: &Config) -> Vec<String> {
    // For each account: its first handler, and the requests of all its handlers.
    let mut accounts: Vec<(&delivery::Config, Cost)> = Vec::new();
    for handler in shared_handlers(config) {
        let cost = failover_cost(config, handler);
        // Handlers with the same provider and the same file of secrets are taken to share an account.
        let is_same = |other: &delivery::Config| {
            providers::name(other) == providers::name(handler) && other.env_file == handler.env_file
        };
        match accounts.iter_mut().find(|(other, _)| is_same(other)) {
            Some((_, sum)) => *sum += cost,
            None => accounts.push((handler, cost)),
        }
    }

    let overhead = if config.servers.len() == 2 { OVERHEAD + PAIR_DELAY } else { OVERHEAD };
    accounts.iter().filter_map(|(handler, cost)| warning(providers::name(handler), *cost, overhead)).collect()
}

/// The warning if the provider's strictest limit makes a failover with this cost take longer than [`PROMISED`].
fn warning(provider: &str, cost: Cost, overhead: Duration) -> Option<String> {
    let limit = of_provider(provider).iter().max_by_key(|limit| limit.wait_for(cost))?;
    let time = overhead + limit.wait_for(cost);

    (time > PROMISED).then(|| {
        format!(
            "A failover of all sites takes about {} requests, and {provider} allows {} in {} s. The last site can keep \
             a dead server for about {} s, not {} s.",
            limit.counted(cost),
            limit.requests,
            limit.secs,
            time.as_secs(),
            PROMISED.as_secs()
        )
    })
}

/// Estimates how many requests this handler sends to the provider to remove one server, as `picored-dns` would do it.
fn failover_cost(config: &Config, handler: &delivery::Config) -> Cost {
    let names = || variable(handler, "DNS_NAME").split_ascii_whitespace();
    let domains = count_domains(names());
    let has_both_families = config.servers.iter().any(|server| {
        server.addrs.iter().any(|addr| addr.is_ipv4()) && server.addrs.iter().any(|addr| addr.is_ipv6())
    });
    let families =
        if has_both_families && !matches!(variable(handler, "DNS_TYPES"), "A" | "AAAA") { 2 } else { 1 };
    // The number of record sets to write: one for each name and type of address.
    let sets = names().count() as u32 * families;
    // Each zone is read once. With only two servers, the one that survives reads the records a second time.
    let reads = if config.servers.len() == 2 { 2 * domains } else { domains };

    match providers::name(handler) {
        // All of a zone's changes go into one request.
        "desec" => Cost { reads: domains, writes: domains },
        // The handler also looks up each name's zone.
        "gandi" => Cost { reads: reads + names().count() as u32, writes: sets },
        // The handler polls each write until it has ended.
        "hetzner" => Cost { reads: reads + sets + 2 * domains, writes: sets },
        _ => Cost { reads, writes: sets },
    }
}

/// The largest DNS answer that crosses any network in one UDP packet, in bytes. Name servers and resolvers default to it.
const ANSWER_BYTES_MAX: usize = 1_232;
/// Hetzner's limit on the records in one set: `maxItems` of `set_records` in the API's schema.
pub const HETZNER_RECORDS_MAX: usize = 50;

/// A type of address record. Each type has its own set and its own answer.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum RecordType {
    A,
    Aaaa,
}

/// The most records of one type that a name should have, and the reason.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum RecordLimit<'a> {
    /// More do not fit into [`ANSWER_BYTES_MAX`].
    Answer { records: usize },
    /// The provider refuses more.
    Provider { name: &'a str, records: usize },
}

/// The stricter of the two limits on a record set. Hetzner is the only provider that is known to accept fewer records
/// than an answer holds.
pub fn of_record_set<'a>(name: &Managed<'a>, kind: RecordType) -> RecordLimit<'a> {
    let records = records_in_answer(&name.name, kind);
    match providers::name(name.handler) {
        name @ "hetzner" if HETZNER_RECORDS_MAX < records => {
            RecordLimit::Provider { name, records: HETZNER_RECORDS_MAX }
        }
        _ => RecordLimit::Answer { records },
    }
}

/// How many records fit into an answer for `name` that has nothing else but the question and an OPT record.
fn records_in_answer(name: &str, kind: RecordType) -> usize {
    // RFC 1035, 4.1. In the question, the name takes two bytes more than its text. Each record points to it.
    const HEADER: usize = 12;
    const RECORD_WITHOUT_ADDRESS: usize = 12;
    // RFC 6891, 6.1.2, without options.
    const OPT: usize = 11;

    let question = name.len() + 2 + 4;
    let address = if kind == RecordType::A { 4 } else { 16 };
    ANSWER_BYTES_MAX.saturating_sub(HEADER + question + OPT) / (RECORD_WITHOUT_ADDRESS + address)
}

impl RecordType {
    pub const ALL: [Self; 2] = [Self::A, Self::Aaaa];

    /// How many of these addresses need a record of this type.
    pub fn count(self, addrs: &[IpAddr]) -> usize {
        addrs.iter().filter(|addr| addr.is_ipv4() == (self == Self::A)).count()
    }

    /// Whether the name's handler writes records of this type.
    pub fn is_written_for(self, name: &Managed<'_>) -> bool {
        if self == Self::A { name.kinds().a } else { name.kinds().aaaa }
    }
}

impl fmt::Display for RecordType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == Self::A { "A" } else { "AAAA" })
    }
}

impl RecordLimit<'_> {
    pub fn records(self) -> usize {
        match self {
            Self::Answer { records } | Self::Provider { records, .. } => records,
        }
    }
}

impl fmt::Display for RecordLimit<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Answer { records } => {
                write!(f, "only {records} fit into a DNS answer of {ANSWER_BYTES_MAX} bytes")
            }
            Self::Provider { name, records } => write!(f, "{name} allows only {records}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_failover_that_a_limit_makes_too_slow_gets_a_warning() {
        assert_eq!(warning("digitalocean", Cost { reads: 64, writes: 372 }, OVERHEAD), None);
        assert_eq!(warning("nsupdate", Cost { reads: 9_000, writes: 9_000 }, OVERHEAD), None);

        let said = warning("digitalocean", Cost { reads: 128, writes: 384 }, OVERHEAD).unwrap();
        assert!(
            said.contains("512 requests") && said.contains("250 in 60 s") && said.contains("145 s"),
            "{said}"
        );
        assert!(
            warning("desec", Cost { reads: 64, writes: 64 }, OVERHEAD + PAIR_DELAY).unwrap().contains("95 s")
        );
    }
}
