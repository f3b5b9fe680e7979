//! Measures the cluster's behaviour and compares it with `table.txt`. The simulator is deterministic, so every
//! difference is a real change. `UPDATE=1 cargo test --test sim behaviour` rewrites the table.

use std::fmt::Write as _;
use std::time::Duration;

use crate::engine::node::Health;
use crate::engine::world::World;
use crate::stories::failover;
use crate::stories::table::{Detection, kill_and_watch, quantile};
use crate::{mins, secs};

const KILLS: usize = 12;

/// Formats tenths of a second, so that floating-point differences between platforms do not show.
fn tenths(time: Duration) -> String {
    let tenths = (time.as_millis() + 50) / 100;
    format!("{}.{}", tenths / 10, tenths % 10)
}

fn detection(table: &mut String, nodes: usize) {
    let mut world = World::new(1).nodes(nodes).settled();
    world.inspect_every = mins(1);
    let kills: Vec<Detection> = (0..KILLS).map(|_| kill_and_watch(&mut world)).collect();
    let row = |mut times: Vec<Duration>| {
        times.sort_unstable();
        [0, KILLS / 2, KILLS - 1].map(|at| format!("{:>7}", tenths(times[at]))).concat()
    };
    let (first, last) =
        (row(kills.iter().map(|k| k.first).collect()), row(kills.iter().map(|k| k.last).collect()));
    let _ = writeln!(table, "detection, {nodes:>2} nodes, s: first{first}  last{last}");
}

fn alarms(table: &mut String, percent: u32) {
    let mut world = World::new(1).nodes(10).settled();
    world.net.link.loss = f64::from(percent) / 100.0;
    world.run_for(mins(60));
    let (suspected, failed) = (world.count("node-suspect"), world.failures());
    let _ = writeln!(
        table,
        "{percent:>2} % loss, 10 nodes, 1 h: suspected {suspected:>4}  said failed {failed:>3}"
    );
}

fn traffic(table: &mut String, nodes: usize) {
    let mut world = World::new(1).nodes(nodes).app("web").settled();
    world.inspect_every = mins(10);
    world.run_for(mins(5));
    let before = (world.net.bytes, world.net.datagrams);
    world.run_for(mins(30));
    let per_node = |count: u64| count / (nodes as u64 * 1_800);
    let bytes = per_node(world.net.bytes - before.0);
    let _ = writeln!(table, "at rest, {nodes:>2} nodes: {bytes:>4} bytes/s sent by each");
}

fn runs(table: &mut String) {
    const CHANGES: usize = 20;
    let mut world = World::new(1).nodes(3).app("web").settled();
    world.run_for(mins(1));
    let since = world.now;
    for change in 0..CHANGES {
        // The changes are too far apart to count as flapping.
        world.set_health("n2", "web", if change % 2 == 0 { Health::Down } else { Health::Up });
        world.run_for(mins(11) + secs(7));
    }
    let runs = world.outside.starts_since(since).count();
    let _ = writeln!(table, "{CHANGES} changes of one app, 3 nodes: {runs} runs");
}

fn failover_times(table: &mut String) {
    type Measure = fn(&mut World, &str) -> Duration;
    let cases: [(&str, Measure); 6] = [
        ("app stops,", failover::app_stops),
        ("app hangs,", failover::app_hangs),
        ("server dies,", failover::server_dies),
        ("dies again,", failover::server_dies_again),
        ("shuts down,", failover::server_shuts_down),
        ("app returns,", failover::app_returns),
    ];
    table.push_str("Until the handler starts, with the defaults | with a slower timing:\n");
    for ((what, measure), nodes) in cases.iter().flat_map(|case| [3, 5, 20].map(|nodes| (case, nodes))) {
        let [now, before] = [false, true].map(|patient| {
            let times = failover::times(1..21, nodes, patient, *measure);
            [0.0, 0.5, 1.0].map(|part| format!("{:>7}", tenths(quantile(&times, part)))).concat()
        });
        let _ = writeln!(table, "{what:<12} {nodes:>2} nodes, s:{now} |{before}");
    }
    let troubles: [(&str, _, failover::Trouble); 2] =
        [("restarts", [5, 20], failover::restart), ("pauses", [8, 30], failover::stall)];
    for (what, [from, to], trouble) in troubles {
        let [now, before] = [false, true]
            .map(|patient| failover::troubles(1..201, 3, [secs(from), secs(to)], patient, trouble));
        let _ = writeln!(table, "200 {what} of {from} to {to} s, 3 nodes, removals: {now} | {before}");
    }
}

#[test]
fn the_table_of_the_behaviour_is_the_kept_one() {
    let mut table = String::from("From simulations with fixed seeds. Times: least, median, greatest.\n");
    [3, 10, 50].into_iter().for_each(|nodes| detection(&mut table, nodes));
    [10, 20, 30].into_iter().for_each(|percent| alarms(&mut table, percent));
    [3, 10, 50].into_iter().for_each(|nodes| traffic(&mut table, nodes));
    runs(&mut table);
    failover_times(&mut table);
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/sim/table.txt");
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(path, &table).expect("the table can be written");
    }
    let kept = std::fs::read_to_string(path).unwrap_or_default();
    assert_eq!(
        table, kept,
        "the behaviour changed; if that is meant: UPDATE=1 cargo test --test sim behaviour"
    );
}
