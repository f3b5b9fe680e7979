//! Measures how long all members take to detect a kill -9, compared with a cluster without picored.

use std::sync::Mutex;
use std::thread;
use std::time::{Duration, Instant};

use crate::cell;
use crate::cell::{Cluster, EVENTUALLY, SOON, Setting, seconds};
use crate::support::namespaces::peer::Kind::{self, Memberlist, Picored, Serf};
use crate::support::namespaces::peer::Options;
use crate::support::wait_for;

/// The longest suspicion of memberlist's profile lan among five, and some rounds of probes.
const LIMIT: Duration = Duration::from_secs(40);
/// The highest tolerated ratio of a median to the median without picored.
const RATIO_MAX: f64 = 1.2;
/// How many of a kind's 20 kills may take longer than [`TAIL_MAX`] times the 90th percentile without picored. About
/// one kill in 500 is that slow by chance, so three of 20 occur once in 100,000 runs. A fault that slowed every
/// third kill would almost always exceed the limit.
const SLOW_MAX: usize = 2;
const TAIL_MAX: f64 = 1.5;

const MIXED: [Kind; 5] = [Picored, Serf, Memberlist, Serf, Picored];
const REAL: [Kind; 5] = [Serf, Serf, Memberlist, Serf, Serf];
/// The numbers of parallel clusters and of rounds. They yield 20 samples of each kind and 45 without picored. With
/// samples of 5 to 9 s, chance alone exceeds `RATIO_MAX` about once in 10,000 runs.
const MIXED_CLUSTERS: u32 = 4;
const REAL_CLUSTERS: u32 = 3;
const ROUNDS: usize = 15;

type Samples = Mutex<Vec<(Kind, f64)>>;

cell!(kill, "kill -9: median time until all others detect it", super::killed);
fn killed(setting: &Setting) -> String {
    let (mixed, real) = (Samples::default(), Samples::default());
    thread::scope(|scope| {
        for i in 0..MIXED_CLUSTERS + REAL_CLUSTERS {
            let (kinds, samples) = if i < MIXED_CLUSTERS { (MIXED, &mixed) } else { (REAL, &real) };
            let options = setting.options();
            scope.spawn(move || rounds(&options, kinds, i, samples));
        }
    });
    let real: Vec<f64> = real.lock().unwrap().iter().map(|sample| sample.1).collect();
    let mixed = mixed.lock().unwrap();
    let reference = median(real.clone());
    let slow = longest_but(real.clone(), real.len() / 10);
    let slowest = longest_but(real.clone(), 0);
    let mut figures =
        vec![format!("without picored {reference:.1} s (90th percentile {slow:.1}, slowest {slowest:.1})")];
    let (mut worst, mut tail): (f64, f64) = (0.0, 0.0);
    for kind in [Picored, Serf, Memberlist] {
        let of_kind: Vec<f64> =
            mixed.iter().filter(|sample| sample.0 == kind).map(|sample| sample.1).collect();
        let middle = median(of_kind.clone());
        let slowest = longest_but(of_kind.clone(), 0);
        worst = worst.max(middle / reference);
        tail = tail.max(longest_but(of_kind, SLOW_MAX) / slow);
        figures.push(format!("{kind} {middle:.1} s (ratio {:.2}, slowest {slowest:.1})", middle / reference));
    }
    let figures = figures.join(", ");
    setting.note(&figures);
    println!("{figures}\nreal {real:.1?}\nmixed {mixed:.1?}");
    assert!(worst <= RATIO_MAX, "{figures}");
    assert!(
        tail <= TAIL_MAX,
        "more than {SLOW_MAX} of a kind took {tail:.2} times {slow:.1} s; {figures}; {mixed:?}"
    );
    figures
}

cell!(pair, "one of two is killed, comes back, leaves, comes back", super::alone);
fn alone(setting: &Setting) -> String {
    let pairs = [[Picored, Serf], [Serf, Picored], [Picored, Memberlist], [Memberlist, Picored]];
    let took = pairs.map(|kinds| {
        let mut pair = Cluster::start(&kinds, &setting.options());
        pair.wait_for_agreement(SOON);
        pair.peers[1].kill();
        let took = pair.wait_for_all("n2 failed", LIMIT, |peer| peer.is_failed("n2"));
        pair.peers[1].start();
        pair.wait_for_agreement(SOON);
        pair.peers[1].leave();
        // No pair has both a bare program and an agent, which would take the program's goodbye for a failure.
        pair.wait_for_all("n2 left", SOON, |peer| peer.is_left("n2"));
        pair.peers[1].start();
        pair.wait_for_agreement(SOON);
        format!("{} by {} {}", kinds[1], kinds[0], seconds(took))
    });
    took.join(", ")
}

/// Kills the members of one cluster in turn, waits until all others notice, and restarts each.
fn rounds(options: &Options, kinds: [Kind; 5], seed: u32, samples: &Samples) {
    let mut cluster = Cluster::start(&kinds, options);
    for round in 0..ROUNDS {
        cluster.wait_for_agreement(EVENTUALLY);
        // Health scores go back to normal meanwhile, and the probes' phases differ.
        thread::sleep(Duration::from_millis(2_000 + u64::from(seed) * 130 + (round as u64 * 370) % 1_000));
        // All three kinds equally often.
        let who = [4, 3, 2, 0, 1, 2][(round + seed as usize) % 6];
        let name = cluster.peers[who].name().to_owned();
        let marks: Vec<u64> = cluster.peers.iter().map(|peer| peer.mark()).collect();
        cluster.peers[who].kill();
        let killed = Instant::now();
        wait_for(&format!("{name} to be failed"), LIMIT, || {
            let mut others = cluster.peers.iter().zip(&marks).filter(|(peer, _)| peer.name() != name);
            others.all(|(peer, &mark)| peer.said_failed(&name, mark))
        });
        samples.lock().unwrap().push((kinds[who], killed.elapsed().as_secs_f64()));
        cluster.wait_for_all("it failed", SOON, |peer| peer.is_failed(&name));
        let other = cluster.peers[(who + 1) % 5].addr();
        cluster.peers[who].process_mut().options.join = vec![other];
        cluster.peers[who].start();
    }
}

/// Returns the largest value after dropping the `but` largest.
fn longest_but(mut values: Vec<f64>, but: usize) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() - 1 - but]
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    let middle = values.len() / 2;
    if values.len() % 2 == 1 { values[middle] } else { (values[middle - 1] + values[middle]) / 2.0 }
}
