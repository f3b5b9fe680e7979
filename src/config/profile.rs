//! The gossip timing profiles and their overrides.

use core::time::Duration;

use super::report::Report;
use super::schema::FILE;
use super::section::Section;
use crate::membership::Timing;

/// Returns a profile without overrides.
pub fn timing(name: &'static str) -> Timing {
    let mut file = Section::empty("", 0, FILE);
    file.variant = name;
    read(&mut Report::default(), &file)
}

/// Reads the timing of the file's profile. `settings.md` has the values that a key can override.
///
/// `lan`, `wan` and `local` come from memberlist's config.go. `picored` is for distant servers. It is based on `wan`,
/// but detects a dead server sooner.
///
/// A `reclaim_after` of 0 lets a failed member return at a new address immediately. In memberlist, 0 means
/// never.
pub(super) fn read(report: &mut Report, file: &Section<'_>) -> Timing {
    let (retransmit_mult, to_the_dead_secs, tcp_timeout_secs) = match file.variant {
        "lan" => (4, 30, 10),
        "wan" => (4, 60, 30),
        "local" => (2, 15, 1),
        _ => (4, 60, 10),
    };
    let timing = Timing {
        probe_interval: file.duration(report, "probe_interval"),
        probe_timeout: file.duration(report, "probe_timeout"),
        gossip_interval: file.duration(report, "gossip_interval"),
        push_pull_interval: file.duration(report, "push_pull_interval"),
        reclaim_after: file.duration(report, "reclaim_after"),
        gossip_nodes: file.whole(report, "gossip_nodes") as usize,
        suspicion_mult: file.whole(report, "suspicion_mult") as u32,
        indirect_checks: file.whole(report, "indirect_checks") as usize,
        retransmit_mult,
        gossip_to_the_dead: Duration::from_secs(to_the_dead_secs),
        tcp_timeout: Duration::from_secs(tcp_timeout_secs),
    };
    // Indirect pings need what is left of the interval after the timeout (SWIM 3.1).
    if timing.probe_timeout >= timing.probe_interval
        && let Some(spot) = file.spot("probe_timeout").or_else(|| file.spot("probe_interval"))
    {
        report.at(&spot, "probe_timeout must be shorter than probe_interval");
    }
    timing
}
