//! Measures traffic and detection time as the cluster grows. The SWIM paper promises that neither a node's
//! load nor the detection time grows with the cluster (section 3), and that updates spread in logarithmic
//! time (4.1).
//!
//! `SIZES=10,100,1000,10000 cargo test --profile sim --test sim scale -- --nocapture` prints the table of
//! `make scale`.

use std::time::Duration;

use picored::limits::MEMBERS_MAX;

use crate::engine::settings::picored_timing;
use crate::engine::world::World;
use crate::stories::model;
use crate::stories::table::{Detection, kill_and_watch, median, suspicion_min};
use crate::{first_seed, millis, mins, say};

const KILLS: usize = 5;
/// The model is cheap to run, so it gets more kills.
const MODEL_KILLS: u64 = 25;

struct Row {
    nodes: usize,
    /// The median times from a kill until the first and the last node detect it.
    first: Duration,
    last: Duration,
    /// The value of `first` that SWIM and the suspicion time predict.
    expected: Duration,
    /// The bytes that each node sends per second, in datagrams and in streams.
    datagrams: u64,
    streams: u64,
}

/// SWIM 3.1: some node probes a dead member after 1 / (1 - (1 - 1/(n-1))^(n-1)) intervals on average. Half an
/// interval has already passed at the kill. The probe takes one interval, and then the suspicion starts.
fn expected(nodes: usize) -> Duration {
    let timing = picored_timing();
    let others = (nodes - 1) as f64;
    let chosen = 1.0 / (1.0 - (1.0 - 1.0 / others).powf(others));
    timing.probe_interval.mul_f64(chosen - 0.5 + 1.0) + suspicion_min(nodes, &timing)
}

fn measure(nodes: usize) -> Row {
    let mut world = World::new(first_seed()).nodes(nodes);
    world.inspect_every = mins(10);
    // Start ten nodes per second, because a thousand servers never start at once.
    world.start_all_within(millis(100) * nodes as u32);
    world.expect_within(mins(20), "all see all", World::all_see_all);
    world.run_for(mins(2));
    let (datagrams, streams) = (world.net.bytes, world.net.stream_bytes);
    world.run_for(mins(5));
    let of_each = |bytes: u64| bytes / (nodes as u64 * 300);
    let (datagrams, streams) =
        (of_each(world.net.bytes - datagrams), of_each(world.net.stream_bytes - streams));
    let kills: Vec<Detection> = (0..KILLS).map(|_| kill_and_watch(&mut world)).collect();
    let (first, last) = (median(&kills, |kill| kill.first), median(&kills, |kill| kill.last));
    Row { nodes, first, last, expected: expected(nodes), datagrams, streams }
}

/// Estimates the row for a cluster that is too large for the member table. The times come from the model, and
/// the traffic from a measured cluster.
fn reckon(nodes: usize, measured: &Row) -> Row {
    let kills = model::kills(nodes, MODEL_KILLS);
    let (first, last) = (median(&kills, |kill| kill.first), median(&kills, |kill| kill.last));
    // memberlist's pushPullScale: a longer table is sent less often.
    let tables = |nodes: usize| nodes as f64 / ((nodes as f64 / 32.0).log2().ceil() + 1.0).max(1.0);
    let streams = measured.streams as f64 * tables(nodes) / tables(measured.nodes);
    Row {
        nodes,
        first,
        last,
        expected: expected(nodes),
        datagrams: measured.datagrams,
        streams: streams as u64,
    }
}

/// Goal: a node's datagram traffic stays the same, and all nodes learn of a failure within seconds of the
/// first one.
#[test]
fn neither_load_nor_detection_grow_with_the_cluster() {
    let sizes = std::env::var("SIZES").unwrap_or("10,40".into());
    let sizes = sizes.split(',').map(|size| size.parse().expect("SIZES are numbers"));
    say("| members | first knows, s | SWIM expects | last knows | datagrams, B/s | push/pull, B/s |");
    say("| ---: | ---: | ---: | ---: | ---: | ---: |");
    let mut smallest = None;
    let mut measured: Option<Row> = None;
    for nodes in sizes {
        let row = match &measured {
            Some(measured) if nodes > MEMBERS_MAX => reckon(nodes, measured),
            _ => measure(nodes),
        };
        let secs = |time: Duration| format!("{:.1}", time.as_secs_f64());
        say(&format!(
            "| {} | {} | {} | {} | {} | {} |",
            row.nodes,
            secs(row.first),
            secs(row.expected),
            secs(row.last),
            row.datagrams,
            row.streams
        ));
        let least = *smallest.get_or_insert(row.datagrams);
        assert!(row.datagrams <= least * 3 / 2, "{} nodes: {} bytes a second", row.nodes, row.datagrams);
        assert!(row.last - row.first < picored_timing().probe_interval * 2, "{} nodes", row.nodes);
        assert!(row.first < row.expected * 2, "{} nodes", row.nodes);
        measured = Some(row);
    }
}
