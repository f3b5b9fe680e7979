//! The last lines of `status`, which are about the daemon's own process: its version, memory, delays and traffic.

use super::lines::{labelled, push_line, secs};
use crate::control::{Counters, Status};

/// Appends the daemon's version and uptime. With `verbose`, its resources and its event loop's delays follow.
pub fn append(out: &mut String, status: &Status, verbose: bool) {
    push_line(out, "");
    let uptime = secs(status.uptime_secs);
    labelled(out, "picored", &[&status.version, ", ", &status.phase, " for ", &uptime].concat());
    if !verbose {
        return;
    }
    let rss = match status.rss_kib {
        0 => "RSS not known".into(),
        rss => format!("RSS {rss} KiB"),
    };
    labelled(out, "process", &format!("{rss}, {} descriptors", status.descriptors));
    let late = &status.loop_late;
    let often = match late.count {
        0 => String::new(),
        count => format!("; {count} times more than 2 s"),
    };
    let (recent, most) = (late.recent_max_ms, late.max_ms);
    let late = format!("longest delay {recent} ms in the last minutes, {most} ms since the start{often}");
    labelled(out, "loop", &late);
    // The score says how much this node doubts its own network.
    if status.health_score > 0 {
        labelled(out, "health", &format!("{} of 7 (0 is best)", status.health_score));
    }
}

/// Appends the counters of the gossip traffic.
pub fn traffic(out: &mut String, counters: &Counters) {
    push_line(out, "");
    let Counters { packets_in, packets_out, bytes_in, bytes_out, .. } = counters;
    let packets = format!("{packets_in} in ({bytes_in} bytes), {packets_out} out ({bytes_out} bytes)");
    labelled(out, "packets", &packets);
    labelled(out, "streams", &format!("{} in, {} out", counters.streams_in, counters.streams_out));
    let bad: Vec<String> = counters.bad.iter().map(|(kind, count)| format!("{kind} {count}")).collect();
    labelled(out, "bad", &bad.join(", "));
    let refused = format!("source not allowed {}, at a limit {}", counters.not_allowed, counters.refused);
    labelled(out, "refused", &refused);
    labelled(out, "not sent", &counters.send_errors.to_string());
}
