//! A month in which each server is off for 10 or 30 % of the time. The promises must hold, and it prints picored's lost
//! requests beside those of the yardstick's ideal watcher.
//!
//! Outages last two hours on average, and both they and the pauses between them are exponentially distributed. If servers
//! share a provider, its outages cause half of their time off. Only the first ten minutes after each change are simulated,
//! and the rest counts like the last second of those.

use std::collections::VecDeque;
use std::sync::Mutex;

use picored::rng::Rng;

use crate::engine::world::{Down, World};
use crate::stories::failover::at_rest;
use crate::stories::readme;
use crate::{mins, say, search_fixed, secs};

const MONTH_SECS: u64 = 30 * 24 * 3_600;
const OUTAGE_SECS: f64 = 2.0 * 3_600.0;
const SIMULATED_SECS: u64 = 600;
const TTL_SECS: usize = 60;
const IDEAL_DELAY_SECS: usize = 10;

/// The number of servers, and the sizes of the groups that share a provider.
const CLUSTERS: [(usize, &[usize]); 6] =
    [(2, &[]), (2, &[2]), (3, &[]), (3, &[2, 1]), (5, &[]), (5, &[3, 2])];
const PERCENTS_OFF: [u32; 2] = [10, 30];

/// A set of servers, one bit for each.
type Servers = u8;

#[test]
#[ignore = "make month"]
fn month() {
    let rows = Mutex::new(Vec::new());
    search_fixed(&Vec::from_iter(0..(CLUSTERS.len() * PERCENTS_OFF.len()) as u64), "month::month", |row| {
        let (servers, groups) = CLUSTERS[row as usize / PERCENTS_OFF.len()];
        let percent = PERCENTS_OFF[row as usize % PERCENTS_OFF.len()];
        let [picored, ideal] = play(row, servers, &draw(row, servers, groups, percent));
        let name = format!("{servers} servers, {percent} % off, providers {groups:?}:");
        rows.lock()
            .unwrap()
            .push((row, format!("{name:<42} {picored:>8.4} {ideal:>8.4} {:>6.2}\n", picored / ideal)));
    });

    let mut rows = rows.into_inner().unwrap();
    rows.sort_unstable();
    let mut table = format!("{:<42}  picored    ideal  ratio\n", "lost requests in percent");
    table.extend(rows.into_iter().map(|(_, line)| line));
    say(&table);
}

/// Each time at which the servers that are on change, with those servers. The last entry is the end of the month.
fn draw(seed: u64, servers: usize, groups: &[usize], percent: u32) -> Vec<(u64, Servers)> {
    let mut causes = Vec::from_iter((0..servers).map(|server| 1 << server));
    let mut first = 0;
    for size in groups {
        causes.push(((1 << size) - 1) << first);
        first += size;
    }
    let on = 1.0 - f64::from(percent) / 100.0;
    let on = if groups.is_empty() { on } else { on.sqrt() };

    let mut rng = Rng::new(seed);
    let mut exponential = |mean: f64| (-mean * ((1 + rng.below(1_000_000)) as f64 / 1e6).ln()) as u64 + 1;
    let mut outages: Vec<(u64, u64, Servers)> = Vec::new();
    for cause in causes {
        let mut at = 0;
        while at < MONTH_SECS {
            let from = at + exponential(OUTAGE_SECS * on / (1.0 - on));
            at = from + exponential(OUTAGE_SECS);
            outages.push((from, at, cause));
        }
    }

    let mut times = Vec::from_iter(outages.iter().flat_map(|&(from, to, _)| [from, to]).chain([0]));
    times.retain(|&at| at < MONTH_SECS);
    times.sort_unstable();
    let on_at = |at: u64| {
        let current = outages.iter().filter(|(from, to, _)| (*from..*to).contains(&at));
        current.fold((1 << servers) - 1, |on: Servers, (.., cause)| on & !cause)
    };
    let mut changes = Vec::from_iter(times.into_iter().map(|at| (at, on_at(at))));
    changes.dedup_by_key(|(_, on)| *on);
    changes.push((MONTH_SECS, 0));
    changes
}

/// The percentages of the requests that picored and the ideal watcher lose.
fn play(seed: u64, servers: usize, changes: &[(u64, Servers)]) -> [f64; 2] {
    let mut world =
        at_rest(World::new(seed).nodes(servers).with(|settings| *settings = readme::settings(false)));
    world.inspect_every = mins(10);
    let (names, all) = (world.names(), changes[0].1);
    // The answers that resolvers have cached, and for the ideal watcher also those that it is about to give.
    let mut answers = [TTL_SECS, TTL_SECS + IDEAL_DELAY_SECS].map(|length| VecDeque::from(vec![all; length]));
    let mut lost = [0.0; 2];

    for &[(from, on), (to, _)] in changes.array_windows() {
        for (index, name) in names.iter().enumerate() {
            match (world.nodes[index].powered, on & (1 << index) != 0) {
                (true, false) => world.crash(name, Down::Machine),
                (false, true) => world.start(name),
                _ => {}
            }
        }

        let simulated = (to - from).min(SIMULATED_SECS);
        for second in 1..=simulated {
            world.run_for(secs(1));
            let records = world.outside.records("web");
            let published = world.nodes.iter().filter(|node| records.contains(&node.public_ip()));
            let ideal = if on == 0 { *answers[1].back().unwrap() } else { on };
            let newest = [published.map(|node| 1 << node.index).sum(), ideal];

            let weight = if second == simulated { 1 + to - from - simulated } else { 1 };
            for ((answers, newest), lost) in answers.iter_mut().zip(newest).zip(&mut lost) {
                answers.pop_front();
                answers.push_back(newest);
                let dead_share = |answer: &Servers| {
                    f64::from((answer & !on).count_ones()) / f64::from(answer.count_ones())
                };
                *lost +=
                    weight as f64 * answers.range(..TTL_SECS).map(dead_share).sum::<f64>() / TTL_SECS as f64;
            }
        }
        world.forget_history();
    }
    lost.map(|seconds| 100.0 * seconds / MONTH_SECS as f64)
}

#[test]
fn each_server_is_off_for_about_its_share_of_the_month() {
    for (servers, groups) in CLUSTERS {
        let changes = draw(1, servers, groups, 30);
        let off = changes
            .array_windows()
            .map(|[(from, on), (to, _)]| (to - from) * u64::from(servers as u32 - on.count_ones()));
        let percent = 100 * off.sum::<u64>() / MONTH_SECS / servers as u64;
        assert!((25..=35).contains(&percent), "{servers} {groups:?}: {percent}");
    }
}
