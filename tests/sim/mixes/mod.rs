//! The search in which features meet: load, partial failures, versions, turns and backups, with crashes, splits and old
//! nodes. Each seed has one pair of them, and a third by chance.
//!
//! The faults begin, stay as they are for over half an hour, and end. `judge.rs` goes by what the world knows.

mod judge;
mod plot;

use std::collections::BTreeMap;
use std::sync::Mutex;

use picored::safety::backup::Backup;

use crate::failover::at_rest;
use crate::load::Traffic;
use crate::world::World;
use crate::{for_seeds, mins, readme, say, secs};
use judge::Judge;
use plot::{FEATURES, Feature, Plot};

/// How many percentage points visitors may lose more than with plain round-robin.
const EXCESS_MAX: f64 = 2.0;
/// A mean of fewer seeds says little about one pair.
const SEEDS_MIN: usize = 10;

#[test]
fn mixes() {
    let by_pair = Mutex::new(BTreeMap::<_, Vec<f64>>::new());
    for_seeds(180, |seed| {
        let (features, excess) = play(seed);
        for pair in pairs().into_iter().filter(|pair| pair.iter().all(|one| features.contains(one))) {
            by_pair.lock().unwrap().entry(pair).or_default().push(excess);
        }
    });

    let by_pair = by_pair.into_inner().unwrap();
    let mean = |all: &[f64]| all.iter().sum::<f64>() / all.len() as f64;
    let all = Vec::from_iter(by_pair.values().flatten().copied());
    if all.len() < SEEDS_MIN {
        return;
    }
    let mut means = vec![(mean(&all), None)];
    means.extend(
        by_pair.iter().filter(|(_, all)| all.len() >= SEEDS_MIN).map(|(pair, all)| (mean(all), Some(pair))),
    );
    means.sort_by(|a, b| b.0.total_cmp(&a.0));

    say(&format!("points lost more than with round-robin, at worst: {:.1?}", &means[..means.len().min(3)]));
    assert!(means[0].0 <= EXCESS_MAX, "{means:.1?}");
}

fn pairs() -> Vec<[Feature; 2]> {
    let all = FEATURES.into_iter().flat_map(|first| FEATURES.map(|second| [first, second]));
    all.filter(|[first, second]| first < second).collect()
}

/// Returns the features, and how much more the visitors have lost than with plain round-robin.
fn play(seed: u64) -> (Vec<Feature>, f64) {
    let mut world = World::new(seed);
    let mut features = pairs()[seed as usize % pairs().len()].to_vec();
    features.push(FEATURES[world.rng.below(FEATURES.len())]);

    let mut world = start(world, &features);
    let mut plot = Plot::draw(&mut world, &features);
    let backlog = secs([1, 8, 30][world.rng.below(3)]);
    let mut traffic = Traffic::new(&world, secs(60), backlog);
    let mut judge = Judge::new(&world);

    let mut run = |world: &mut World, plot: &mut Plot, time: std::time::Duration| {
        for _ in 0..time.as_secs() {
            plot.advance(world);
            traffic.plain = plot.chosen(world);
            traffic.run(world, plot.load, secs(1));
            judge.look(world, plot);
        }
        traffic.lost_percent() - traffic.plain_lost_percent()
    };

    run(&mut world, &mut plot, mins(40));
    let calm_since = world.now;
    // That ends before the hour after which the turn of a dead server expires.
    let excess = run(&mut world, &mut plot, mins(19));
    judge::assert_rest(&mut world, &plot, calm_since);

    plot.end_faults(&mut world);
    for minute in 1.. {
        run(&mut world, &mut plot, mins(1));
        let Some(rest) = judge::leftover(&mut world, &plot) else { break };
        assert!(minute < 20, "{}", plot.blame(&world, &format!("the faults are over, but {rest}")));
    }
    (features, excess)
}

fn start(mut world: World, features: &[Feature]) -> World {
    let servers = [2, 3, 3, 4][world.rng.below(4)];
    let refuses = world.rng.chance(0.25);

    at_rest(world.nodes(servers).with(|settings| {
        *settings = readme::settings(refuses);
        settings.hands_over = !refuses;
        settings.reads_version = features.contains(&Feature::Version);
        settings.old_nodes = usize::from(features.contains(&Feature::OldNode));
        if features.contains(&Feature::Prefer) {
            let prefer = (1..=servers).map(|number| format!("n{number}").into()).collect();
            settings.backup = Some(Backup { publish_max: servers - 1, prefer });
        }
    }))
}
