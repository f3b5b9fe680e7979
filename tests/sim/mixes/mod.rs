//! The search in which features meet: load, partial failures, versions, turns and backups, with crashes and splits.
//! Each seed has one pair of them, and a third by chance.
//!
//! The faults begin, stay as they are for over half an hour, and end.

pub mod draw;
pub mod playback;
mod plot;

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use picored::safety::ranking::publish_limit::PublishLimit;

use crate::engine::load::{Losses, Traffic};
use crate::engine::node::Health;
use crate::engine::world::{Down, World};
use crate::plot::{Plot, play_stored};
use crate::promises::one_writer::Writes;
use crate::promises::ranks::Ranks;
use crate::promises::{rest, truth};
use crate::stories::admission::mark_as_new;
use crate::stories::failover::at_rest;
use crate::stories::readme;
use crate::{for_seeds, mins, sample, say, search, search_fixed, secs};
use draw::{AFTERMATH, Drawn, FEATURES, Feature, pairs};
use playback::Playback;
use plot::LISTED;
pub use plot::Mix;

/// How many percentage points visitors may lose more than with plain round-robin.
const EXCESS_MAX: f64 = 2.0;
/// A mean of fewer seeds says little.
const SEEDS_MIN: usize = 10;

/// The time for which the visitors' losses are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Period {
    Hour,
    /// See [`Playback::busy_time`].
    Faults,
    AfterDatabase,
}

/// What has happened while the faults lasted.
#[derive(Clone)]
pub struct Outcome {
    pub losses: Losses,
    /// Those of DNS.
    pub changes: usize,
    pub mails: usize,
    /// How much more the visitors have lost than with plain round-robin.
    excesses: Vec<(Period, f64)>,
}

/// A pair of features, one feature twice, or `None` for all seeds.
type Group = Option<[Feature; 2]>;

/// How much more than with plain round-robin the visitors have lost in each seed.
#[derive(Default)]
struct Excesses(Mutex<BTreeMap<(Period, Group), Vec<f64>>>);

impl Excesses {
    fn play(&self, seed: u64) {
        let drawn = draw::mix(seed, None);
        let features = &drawn.features;
        let groups = FEATURES.map(|feature| [feature; 2]).into_iter().chain(pairs());
        let groups = groups.filter(|group| group.iter().all(|one| features.contains(one)));
        let groups = Vec::from_iter(groups.map(Some).chain([None]));

        let mut losses = play_drawn(&drawn, seed).excesses;
        losses.retain(|(period, _)| is_fair(features) || *period == Period::Hour);

        for (period, excess) in losses {
            for &group in &groups {
                self.0.lock().unwrap().entry((period, group)).or_default().push(excess);
            }
        }
    }

    fn seeds(&self) -> usize {
        self.0.lock().unwrap()[&(Period::Hour, None)].len()
    }

    /// Judges all seeds together, and each feature and each pair that has enough of them. Returns those pairs.
    fn judge(self) -> Vec<[Feature; 2]> {
        let groups = self.0.into_inner().unwrap().into_iter().filter(|(_, all)| all.len() >= SEEDS_MIN);
        let mut means = Vec::from_iter(groups.map(|(key, all)| (mean(&all), key)));
        let mut judged = pairs();
        judged.retain(|pair| means.iter().any(|(_, (_, group))| *group == Some(*pair)));

        means.sort_by(|a, b| b.0.total_cmp(&a.0));
        means.truncate(5);
        say(&format!("{} of {} pairs had enough seeds to be judged", judged.len(), pairs().len()));
        say(&format!("points lost more than with round-robin, at worst: {means:.1?}"));
        assert!(means.iter().all(|(mean, _)| *mean <= EXCESS_MAX), "{means:.1?}");
        judged
    }
}

/// An old or a slow page counts as served here. picored leaves that server out until the others fail, on purpose.
fn is_fair(features: &[Feature]) -> bool {
    !features.contains(&Feature::Version) && !features.contains(&Feature::Slow)
}

#[test]
fn mixes() {
    let losses = Excesses::default();
    search(usual_seeds(), |seed| losses.play(seed));
    // In fewer seeds, one server that recovers alone decides the mean.
    if losses.seeds() >= usual_seeds() as usize {
        losses.judge();
    }
}

#[test]
#[ignore = "make test-long"]
fn each_pair_of_features_is_judged() {
    let losses = Excesses::default();
    search_fixed(&seeds_for_each_pair(), "mixes::mixes", |seed| losses.play(seed));
    assert_eq!(losses.judge(), pairs());
}

fn usual_seeds() -> u64 {
    4 * pairs().len() as u64
}

/// The usual seeds, and then those that have a pair with too few. A fair pair counts only the fair seeds, so that its
/// shorter periods are judged too.
fn seeds_for_each_pair() -> Vec<u64> {
    let mut missing = BTreeMap::from_iter(pairs().into_iter().map(|pair| (pair, SEEDS_MIN)));
    let mut seeds = Vec::new();

    for seed in 1.. {
        let features = draw::mix(seed, None).features;
        let counts = |pair: &[Feature; 2]| {
            pair.iter().all(|one| features.contains(one)) && is_fair(pair) == is_fair(&features)
        };
        if seed <= usual_seeds() || missing.keys().any(counts) {
            seeds.push(seed);
        } else if missing.is_empty() {
            break;
        }

        for (_, count) in missing.iter_mut().filter(|(pair, _)| counts(pair)) {
            *count -= 1;
        }
        missing.retain(|_, count| *count > 0);
    }
    seeds
}

#[test]
fn mixes_with_standbys() {
    search_with(Feature::Standby);
}

#[test]
fn mixes_with_a_wrong_check() {
    search_with(Feature::WrongCheck);
}

#[test]
fn mixes_with_a_lost_address() {
    search_with(Feature::LostAddress);
}

#[test]
fn mixes_with_a_changing_address() {
    search_with(Feature::ChangingAddress);
}

#[test]
fn mixes_with_a_pool() {
    search_with(Feature::Pool);
}

fn search_with(feature: Feature) {
    search(pairs().len() as u64, |seed| _ = play_drawn(&draw::mix(seed, Some(feature)), seed));
}

#[test]
fn stored_plots() {
    play_stored("mixes", |plot, seed| play(plot, seed, None));
}

/// Each backup looks well until it gets the visitors. Two rounds and the 15 minutes between them are over after 40.
#[test]
fn a_lasting_overload_does_not_keep_going_round_the_backups() {
    for_seeds(12, |seed| {
        let mut world = at_rest(World::new(seed).nodes(3 + seed as usize % 2).with(|settings| {
            *settings = readme::settings(false);
            settings.hands_over = true;
            settings.backup = match seed % 4 {
                0 | 1 => crate::stories::standby::read_only("n1"),
                _ => Some(PublishLimit::new(1, vec!["n1".into()])),
            };
        }));
        let load = 1.3 / world.nodes.len() as f64;
        let mut traffic = Traffic::new(&world, secs(60), secs([1, 8, 30][seed as usize % 3]));
        traffic.run(&mut world, load, mins(40));

        let since = world.now;
        traffic.run(&mut world, load, mins(30));
        assert_eq!(world.outside.changes_since(since), 0, "{}", world.blame("DNS still changes"));
    });
}

/// CI has only this part of the search, because it leaves the yardstick out.
#[test]
fn every_ninth_pair() {
    for_seeds(24, |seed| {
        let seed = 9 * seed + 10_000;
        play_drawn(&draw::mix(seed, None), seed);
    });
}

/// A little is lost after a short outage, because DNS has shrunk before the last server has noticed it.
#[test]
fn a_shared_outage_alone_costs_almost_nothing_afterwards() {
    let losses = sample(12).flat_map(|seed| play_drawn(&draw::alone(seed, Feature::Database), seed).excesses);
    let losses = Vec::from_iter(
        losses.filter(|(period, _)| *period == Period::AfterDatabase).map(|(_, excess)| excess),
    );
    assert!(mean(&losses) <= EXCESS_MAX / 4.0, "{losses:.1?}");
}

/// A server that recovers alone gets all visitors, because the others give only errors. When they recover too, the first
/// does not wait for `hold_up`. The caches still overload the early server for a TTL, which round-robin never does.
#[test]
fn a_server_that_recovers_alone_is_relieved_at_once_and_costs_one_ttl() {
    const EXCESS_AFTERWARDS_MAX: f64 = 22.0;

    let losses = sample(36).map(|seed| {
        let mut world = at_rest(World::new(seed).nodes(4).with(|settings| {
            *settings = readme::settings(false);
            settings.hands_over = true;
        }));
        let mut traffic = Traffic::new(&world, secs(60), secs([8, 30][seed as usize % 2]));
        let set_all =
            |world: &mut World, health| world.nodes.iter_mut().for_each(|node| node.health[0] = health);

        set_all(&mut world, Health::Wrong);
        traffic.run(&mut world, 0.7, secs(90));
        world.set_health("n1", "web", Health::Up);
        traffic.run(&mut world, 0.7, secs(180 + seed % 10));
        assert_eq!(world.records("web"), ["n1"], "{}", world.blame("a server that gives errors stays"));

        set_all(&mut world, Health::Up);
        let returned_at = world.now;
        traffic.run(&mut world, 0.7, secs(20));
        assert!(world.records("web").len() > 1, "{}", world.blame("all recovered servers wait"));
        traffic.run(&mut world, 0.7, AFTERMATH);
        traffic.excess(&(returned_at..returned_at + AFTERMATH))
    });

    let loss = mean(&Vec::from_iter(losses));
    say(&format!("  after a server has recovered alone: {loss:.1} points more than with round-robin"));
    assert!(loss <= EXCESS_AFTERWARDS_MAX);
}

#[test]
fn dns_does_not_shrink_to_a_last_server_that_has_begun_to_fail() {
    for_seeds(12, |seed| {
        let mut world = crate::stories::hand_over::cluster(seed);
        world.set_health("n1", "web", Health::Wrong);
        world.run_for(secs(30));
        world.always("two addresses stay", |world| world.outside.records("web").len() >= 2);

        // A hang takes longer to prove than errors do.
        world.set_health("n3", "web", Health::Hang);
        world.expect_within(secs(16), "a failed check", |world| world.node("n3").marks.passes);
        world.set_health("n2", "web", Health::Wrong);
        world.run_for(mins(1));
    });
}

#[test]
fn a_last_server_that_is_slow_after_a_long_hang_replaces_the_dead_ones() {
    for_seeds(4, |seed| {
        let mut world = crate::stories::hand_over::cluster(seed);
        for name in world.names() {
            world.set_health(&name, "web", Health::Hang);
        }
        world.run_for(mins(3 + seed % 4));

        world.node_mut("n1").slowness = secs(20);
        world.set_health("n1", "web", Health::Up);
        world.set_health("n2", "web", Health::Down);
        world.crash("n3", Down::Machine);
        world.expect_within(mins(11), "n1 alone", |world| world.records("web") == ["n1"]);
    });
}

#[test]
fn dns_keeps_hanging_servers_beside_one_that_gives_errors_but_no_stopped_one() {
    for_seeds(12, |seed| {
        let mut world = crate::stories::hand_over::cluster(seed);
        for name in ["n1", "n2", "n3"] {
            world.set_health(name, "web", Health::Hang);
        }
        world.run_for(mins(2));

        world.set_health("n1", "web", Health::Wrong);
        world.run_for(mins(2));
        assert_eq!(world.records("web"), ["n1", "n2", "n3"]);

        world.set_health("n2", "web", Health::Down);
        world.expect_within(secs(90), "n2 leaves", |world| world.records("web") == ["n1", "n3"]);
    });
}

#[test]
fn a_server_without_its_picored_does_not_get_all_visitors_in_a_shared_hang() {
    for_seeds(12, |seed| {
        let mut world = crate::stories::hand_over::cluster(seed);
        world.crash("n3", Down::Process);
        world.run_for(secs(60 + 20 * (seed % 12)));

        for name in world.names() {
            world.set_health(&name, "web", Health::Hang);
        }
        world.always("two addresses stay", |world| world.outside.records("web").len() >= 2);
        world.run_for(secs(90));

        assert_eq!(world.records("web"), ["n1", "n2", "n3"]);
        assert!(crate::promises::mailbox::list(&world.outside.mails).contains("SITE DOWN"));
    });
}

fn mean(all: &[f64]) -> f64 {
    all.iter().sum::<f64>() / all.len() as f64
}

pub fn play_drawn(drawn: &Drawn, seed: u64) -> Outcome {
    drawn.plot.play_or_shrink(|plot| play(plot, seed, drawn.database_returns_at))
}

pub fn play(written: &Plot<Mix>, seed: u64, database_returns_at: Option<Duration>) -> Outcome {
    let mut world = start(&written.cluster, seed);
    world.nodes.iter_mut().for_each(|node| node.blocks_robots = written.cluster.blocks_robots);
    let began = world.now;
    let mut plot = Playback::starting_now(&world, written);
    let periods = [
        (Period::Hour, Some(world.now..world.now + mins(59))),
        (Period::Faults, plot.busy_time()),
        (Period::AfterDatabase, database_returns_at.map(|at| world.now + at..world.now + at + AFTERMATH)),
    ];
    let mut traffic = Traffic::new(&world, secs(60), secs(written.cluster.backlog_secs));
    let mut ranks = Ranks::new(&world);
    let mut writes = written.cluster.standbys.then(Writes::default);

    let mut run = |world: &mut World, plot: &mut Playback, traffic: &mut Traffic, time: Duration| {
        for _ in 0..time.as_secs() {
            plot.advance(world);
            traffic.plain = plot.chosen(world);
            traffic.in_turn = plot.in_turn;
            traffic.run(world, plot.load, secs(1));
            ranks.look(world, plot);
            if let Some(writes) = &mut writes {
                writes.count(world, plot);
            }
        }
    };

    run(&mut world, &mut plot, &mut traffic, mins(40));
    // An overload goes round the backups for up to 40 minutes from its own start.
    let overloaded_at = plot.overloaded_at().filter(|_| world.settings.backup.is_some());
    let calm_since = overloaded_at.map_or(world.now, |at| at + mins(40));
    // That ends before the hour after which the turn of a dead server expires.
    run(&mut world, &mut plot, &mut traffic, mins(19));
    rest::under_steady_faults(&mut world, &plot, calm_since);

    let losses = traffic.losses;
    if std::env::var_os("TRACE").is_some() {
        let percent = 100.0 * losses.picored / losses.requests;
        println!("{}", world.blame(&format!("visitors have lost {percent:.2} % of their requests")));
    }
    let changes = world.outside.changes_since(began);
    let mails = world.outside.mails.iter().filter(|mail| mail.at > began).count();

    plot.end_faults(&mut world);
    for minute in 1.. {
        run(&mut world, &mut plot, &mut traffic, mins(1));
        let Some(leftover) = truth::leftover(&mut world, &plot) else { break };
        assert!(minute < 20, "{}", world.blame(&format!("the faults are over, but {leftover}")));
    }
    let excesses = periods.into_iter().filter_map(|(period, time)| Some((period, traffic.excess(&time?))));
    Outcome { losses, changes, mails, excesses: excesses.collect() }
}

fn start(mix: &Mix, seed: u64) -> World {
    // The last server of a pool joins later.
    let mut world = World::new(seed).nodes(mix.servers - usize::from(mix.pool)).with(|settings| {
        *settings = readme::settings(mix.refuse);
        settings.listed = mix.pool.then_some(LISTED);
        settings.hands_over = !mix.refuse;
        settings.reads_version = mix.version;
        if mix.backup {
            let prefer = (1..=mix.servers).map(|number| format!("n{number}").into()).collect();
            settings.backup = Some(PublishLimit::new(mix.servers - 1, prefer));
        }
        if mix.standbys {
            settings.hands_over = true;
            settings.backup = crate::stories::standby::read_only("n1");
        }
    });
    if let Some(home) = &mix.home_line {
        let name = world.nodes[home.server.0].name.clone();
        let line = world.give_host_name(&name, false);
        line.has_stranger = home.has_stranger;
        line.has_hairpin = home.has_hairpin;
        line.cache_time = secs(home.cache_secs);
    }

    let mut world = at_rest(world);
    if mix.pool {
        let new = world.add_node();
        mark_as_new(&mut world, &new);
    }
    world
}
