//! Reads the timing of the gossip. The setting `profile` chooses a preset, and single keys can override most of its
//! values.

use core::time::Duration;

use super::report::Report;
use super::schema::top::{self, Profile, Top};
use super::section::Section;
use crate::membership::Timing;

/// Returns a profile without overrides, for tests.
pub fn timing(name: &str) -> Timing {
    let mut file = Section::<Top>::empty();
    file.use_defaults_of(Profile::parse(name).expect("the test names a profile"));
    read(&mut Report::default(), &file)
}

/// Reads the timing of the file's profile. The values that a key can override are declared in `schema::top`, with a
/// default for each profile.
///
/// `lan`, `wan` and `local` come from memberlist's config.go. `picored` is for distant servers. It is based on `wan`,
/// but detects a dead server sooner.
///
/// `reclaim_after` is how long a failed member must wait before it may return at a new address. Here 0 means at once,
/// whereas in memberlist it means never.
pub(super) fn read(report: &mut Report, file: &Section<'_, Top>) -> Timing {
    // No key overrides these three: the factor for how often gossip repeats a message, how long a failed member still
    // gets gossip, and the timeout of a TCP exchange.
    let (retransmit_mult, to_the_dead_secs, tcp_timeout_secs) = match file.profile() {
        Profile::Lan => (4, 30, 10),
        Profile::Wan => (4, 60, 30),
        Profile::Local => (2, 15, 1),
        Profile::Picored => (4, 60, 10),
    };
    let timing = Timing {
        probe_interval: file.get(&top::PROBE_INTERVAL, report),
        probe_timeout: file.get(&top::PROBE_TIMEOUT, report),
        gossip_interval: file.get(&top::GOSSIP_INTERVAL, report),
        push_pull_interval: file.get(&top::PUSH_PULL_INTERVAL, report),
        reclaim_after: file.get(&top::RECLAIM_AFTER, report),
        gossip_nodes: file.get(&top::GOSSIP_NODES, report) as usize,
        suspicion_mult: file.get(&top::SUSPICION_MULT, report) as u32,
        indirect_checks: file.get(&top::INDIRECT_CHECKS, report) as usize,
        retransmit_mult,
        gossip_to_the_dead: Duration::from_secs(to_the_dead_secs),
        tcp_timeout: Duration::from_secs(tcp_timeout_secs),
    };
    // When a ping has timed out, other members are asked to ping in the rest of the interval. So some of the interval
    // must be left (SWIM 3.1).
    if timing.probe_timeout >= timing.probe_interval
        && let Some(spot) = file.spot(&top::PROBE_TIMEOUT).or_else(|| file.spot(&top::PROBE_INTERVAL))
    {
        report.at(spot, "probe_timeout must be shorter than probe_interval");
    }
    timing
}
