//! The gossip timing profiles and their overrides.

use core::time::Duration;

use super::report::Report;
use super::section::Section;
use crate::membership::Timing;

/// Returns a profile. `lan`, `wan` and `local` come from memberlist's config.go.
///
/// `picored` is for distant servers. It is based on `wan`, but detects a dead server sooner.
///
/// A `reclaim_after` of 0 lets a failed member return at a new address immediately. In memberlist, 0 means
/// never.
pub fn timing(name: &str) -> Timing {
    let millis = Duration::from_millis;
    let wan = Timing {
        probe_interval: millis(5_000),
        probe_timeout: millis(3_000),
        gossip_interval: millis(500),
        gossip_nodes: 4,
        suspicion_mult: 6,
        indirect_checks: 3,
        retransmit_mult: 4,
        push_pull_interval: millis(60_000),
        gossip_to_the_dead: millis(60_000),
        tcp_timeout: millis(30_000),
        reclaim_after: Duration::ZERO,
    };
    match name {
        "wan" => wan,
        "lan" => Timing {
            probe_interval: millis(1_000),
            probe_timeout: millis(500),
            gossip_interval: millis(200),
            gossip_nodes: 3,
            suspicion_mult: 4,
            push_pull_interval: millis(30_000),
            gossip_to_the_dead: millis(30_000),
            tcp_timeout: millis(10_000),
            ..wan
        },
        "local" => Timing {
            probe_interval: millis(1_000),
            probe_timeout: millis(200),
            gossip_interval: millis(100),
            gossip_nodes: 3,
            suspicion_mult: 3,
            indirect_checks: 1,
            retransmit_mult: 2,
            push_pull_interval: millis(15_000),
            gossip_to_the_dead: millis(15_000),
            tcp_timeout: millis(1_000),
            ..wan
        },
        _ => Timing {
            probe_interval: millis(3_000),
            probe_timeout: millis(1_500),
            gossip_interval: millis(400),
            suspicion_mult: 4,
            tcp_timeout: millis(10_000),
            ..wan
        },
    }
}

/// Reads the profile and applies the overrides.
pub(super) fn read(report: &mut Report, file: &Section<'_>) -> Timing {
    let mut timing = timing(file.word(report, "profile"));
    let durations = [
        ("probe_interval", &mut timing.probe_interval),
        ("probe_timeout", &mut timing.probe_timeout),
        ("gossip_interval", &mut timing.gossip_interval),
        ("push_pull_interval", &mut timing.push_pull_interval),
        ("reclaim_after", &mut timing.reclaim_after),
    ];
    for (name, value) in durations {
        *value = file.duration_or(report, name, *value);
    }
    let counts =
        [("gossip_nodes", &mut timing.gossip_nodes), ("indirect_checks", &mut timing.indirect_checks)];
    for (name, value) in counts {
        *value = usize::try_from(file.whole_or(report, name, *value as u64)).unwrap_or(*value);
    }
    if let Ok(mult) = u32::try_from(file.whole_or(report, "suspicion_mult", timing.suspicion_mult.into())) {
        timing.suspicion_mult = mult;
    }
    // Indirect pings need what is left of the interval after the timeout (SWIM 3.1).
    if timing.probe_timeout >= timing.probe_interval
        && let Some(spot) = file.spot("probe_timeout").or_else(|| file.spot("probe_interval"))
    {
        report.at(&spot, "probe_timeout must be shorter than probe_interval");
    }
    timing
}
