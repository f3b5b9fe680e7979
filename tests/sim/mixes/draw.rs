//! Draws a plot in which some features meet.

use std::time::Duration;

use picored::rng::Rng;

use super::plot::{Change, HomeLine, IDLE, LISTED, Mix};
use crate::engine::node::Health;
use crate::engine::world::Down;
use crate::plot::{Plot, Server, generator, secs_below};
use crate::{mins, secs};

type Step = crate::plot::Step<Change>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Feature {
    Load,
    Flaky,
    Slow,
    Outage,
    Version,
    Turn,
    Prefer,
    Crash,
    Split,
    /// No fault, so that each of the others is also played alone.
    Calm,
    /// All servers fail within seconds, and are well again at the same moment.
    Database,
    /// A primary with read-only standbys. It is not in [`FEATURES`], because it meets each pair of those.
    Standby,
    /// All pages lose the text that the checks look for. It meets each pair too, and so does the next one.
    WrongCheck,
    /// A server's address leads to a stranger. The other servers may die a little later.
    LostAddress,
    /// A server has a host name, and its line gets a new address up to three times.
    ChangingAddress,
    /// The file lists two servers. The last server joins later, and another unlisted one may die.
    Pool,
}

pub const FEATURES: [Feature; 11] = {
    use Feature::*;
    [Load, Flaky, Slow, Outage, Version, Turn, Prefer, Crash, Split, Calm, Database]
};

/// For how long the visitors of a fault are judged after it: a hold, a TTL, and a full queue.
pub const AFTERMATH: Duration = mins(2);

/// A plot, and what it was drawn from.
pub struct Drawn {
    pub plot: Plot<Mix>,
    pub features: Vec<Feature>,
    pub database_returns_at: Option<Duration>,
}

pub fn pairs() -> Vec<[Feature; 2]> {
    let all = FEATURES.into_iter().flat_map(|first| FEATURES.map(|second| [first, second]));
    all.filter(|[first, second]| first < second).collect()
}

/// Each search is the mixes with one more feature, or with none.
pub const SEARCHES: [Option<Feature>; 6] = {
    use Feature::*;
    [None, Some(Standby), Some(WrongCheck), Some(LostAddress), Some(ChangingAddress), Some(Pool)]
};

/// Draws the seed's pair of features, a third by chance, and adds the search's own.
pub fn mix(seed: u64, own: Option<Feature>) -> Drawn {
    let mut rng = generator(seed);
    let mut features = pairs()[seed as usize % pairs().len()].to_vec();
    features.push(FEATURES[rng.below(FEATURES.len())]);
    features.extend(own);

    match own {
        Some(Feature::WrongCheck | Feature::ChangingAddress) if rng.chance(0.25) => {
            features.push(Feature::Standby);
        }
        // A pool's unlisted members cannot be standbys.
        Some(Feature::Pool) if rng.chance(0.25) => features.push(Feature::ChangingAddress),
        // The judges know only one server that is apart.
        Some(Feature::LostAddress) => features.retain(|feature| *feature != Feature::Split),
        _ => {}
    }
    draw(&mut rng, features)
}

/// The seeds go through the searches.
pub fn of_any_kind(seed: u64) -> Drawn {
    mix(seed, SEARCHES[seed as usize % SEARCHES.len()])
}

pub fn alone(seed: u64, feature: Feature) -> Drawn {
    draw(&mut generator(seed), vec![feature])
}

fn draw(rng: &mut Rng, features: Vec<Feature>) -> Drawn {
    let mut plot = Plot { cluster: settings(rng, &features), steps: Vec::new() };
    let (servers, mut database_returns_at) = (plot.cluster.servers, None);

    for feature in FEATURES.into_iter().filter(|feature| features.contains(feature)) {
        let begin = secs_below(rng, mins(4));
        let end = begin + secs(20) + secs_below(rng, mins(4));
        if feature == Feature::Database {
            plot.steps.extend(shared_outage(rng, servers, begin, end));
            database_returns_at = Some(end);
        } else {
            plot.steps.extend(faults(rng, servers, feature, begin, end));
        }
    }

    if features.contains(&Feature::WrongCheck) {
        plot.steps.extend(wrong_check(rng));
    }
    if features.contains(&Feature::LostAddress) {
        plot.steps.extend(lost_address(rng, servers));
    }
    if let Some(line) = &plot.cluster.home_line {
        plot.steps.extend(new_addresses(rng, line.server.0));
    }
    if plot.cluster.pool {
        plot.steps.extend(replacement(rng, servers));
    }

    plot.cluster.blocks_robots = features.contains(&Feature::WrongCheck) && rng.chance(0.5);
    plot.steps.sort_by_key(|step| step.at);
    Drawn { plot, features, database_returns_at }
}

fn settings(rng: &mut Rng, features: &[Feature]) -> Mix {
    let old_servers = [2, 3, 3, 4][rng.below(4)];
    let pool = features.contains(&Feature::Pool);
    Mix {
        servers: old_servers + usize::from(pool),
        backlog_secs: [1, 8, 30][rng.below(3)],
        refuse: rng.chance(0.25),
        version: features.contains(&Feature::Version),
        backup: features.contains(&Feature::Prefer),
        standbys: features.contains(&Feature::Standby),
        pool,
        home_line: features.contains(&Feature::ChangingAddress).then(|| HomeLine {
            server: Server(rng.below(old_servers)),
            has_stranger: rng.chance(0.5),
            has_hairpin: rng.chance(0.5),
            cache_secs: [0, 60][rng.below(2)],
        }),
        blocks_robots: false,
    }
}

/// The feature's fault on one server or on all, and perhaps its repair.
fn faults(rng: &mut Rng, servers: usize, feature: Feature, begin: Duration, end: Duration) -> Vec<Step> {
    let is_passing = feature == Feature::Turn || rng.chance(0.5);
    let may_be_shared = matches!(feature, Feature::Flaky | Feature::Slow | Feature::Outage);
    let one = rng.below(servers);
    let affected = if may_be_shared && rng.chance(0.4) { 0..servers } else { one..one + 1 };
    let gap = secs([0, 30][rng.below(2)]);

    let mut changes = Vec::new();
    for (place, server) in (0..).zip(affected) {
        let Some((fault, repair)) = fault_of(rng, feature) else { continue };
        changes.push(Step::on(begin + gap * place, server, fault));
        if feature == Feature::Turn {
            changes.push(Step::on(end + mins(5), server, Change::MaintOff));
        }
        changes
            .extend(repair.filter(|_| is_passing).map(|repair| Step::on(end + gap * place, server, repair)));
    }
    changes
}

/// The site is busy, so that it needs all its servers afterwards.
fn shared_outage(rng: &mut Rng, servers: usize, begin: Duration, end: Duration) -> Vec<Step> {
    let health = [Health::Wrong, Health::Hang][rng.below(2)];
    let mut changes = vec![
        Step::on_all(begin, Change::Load(0.7)),
        Step::on_all(end, recovery(rng)),
        Step::on_all(end + AFTERMATH, Change::Load(IDLE)),
    ];

    for server in 0..servers {
        changes.push(Step::on(begin + secs_below(rng, secs(10)), server, Change::Health(health)));
    }
    changes
}

fn wrong_check(rng: &mut Rng) -> Vec<Step> {
    let begin = secs_below(rng, mins(6));
    let end = rng.chance(0.25).then(|| begin + secs(20) + secs_below(rng, mins(6)));

    let mut changes = vec![Step::on_all(begin, Change::LacksText(true))];
    changes.extend(end.map(|end| Step::on_all(end, Change::LacksText(false))));
    changes
}

fn lost_address(rng: &mut Rng, servers: usize) -> Vec<Step> {
    let begin = secs_below(rng, mins(4));
    let lost = rng.below(servers);
    let mut changes = vec![Step::on(begin, lost, Change::LoseAddress)];

    // After the other features' faults, so that no repair of theirs follows.
    let mut at = mins(10);
    if rng.chance(0.5) {
        for other in (0..servers).filter(|&server| server != lost) {
            changes.push(Step::on(at, other, Change::Crash(Down::Machine)));
            at += mins(2);
        }
    }
    if rng.chance(0.3) {
        changes.extend([
            Step::on(at, lost, Change::Crash(Down::Machine)),
            Step::on(at + secs(20), lost, Change::Start),
        ]);
    }
    changes
}

fn new_addresses(rng: &mut Rng, home: usize) -> Vec<Step> {
    let mut at = Duration::ZERO;
    let mut changes = Vec::new();
    for _ in 0..=rng.below(3) {
        at += secs_below(rng, mins(4));
        let outage_secs = [0, 0, 10, 40][rng.below(4)];
        let lag_secs = rng.below(120) as u64;
        changes.push(Step::on(at, home, Change::NewAddress { outage_secs, lag_secs }));
        at += secs(outage_secs);
    }
    changes
}

fn replacement(rng: &mut Rng, servers: usize) -> Vec<Step> {
    let new = servers - 1;
    let mut changes = vec![Step::on(secs_below(rng, mins(6)), new, Change::Start)];
    if new > LISTED && rng.chance(0.7) {
        changes.push(Step::on(secs_below(rng, mins(6)), LISTED, Change::Crash(Down::Machine)));
    }
    changes
}

/// A fault and its repair. The other features are settings.
fn fault_of(rng: &mut Rng, feature: Feature) -> Option<(Change, Option<Change>)> {
    let choice = rng.below(3);
    let (fault, repair) = match feature {
        Feature::Load => (Change::Load([0.6, 0.85, 1.3][choice]), Change::Load(0.6)),
        Feature::Flaky => (Change::Failures([0.25, 0.35, 0.5][choice]), Change::Failures(0.0)),
        Feature::Slow => (Change::SlowSecs([7, 12, 20][choice]), Change::SlowSecs(0)),
        Feature::Outage => {
            (Change::Health([Health::Wrong, Health::Hang, Health::Down][choice]), recovery(rng))
        }
        Feature::Turn => (Change::TakeTurn, Change::EndTurn),
        Feature::Crash => {
            (Change::Crash([Down::Machine, Down::Machine, Down::Process][choice]), Change::Start)
        }
        Feature::Split => ([Change::Cut, Change::Cut, Change::BlockGossip][choice], Change::Heal),
        Feature::Version => return Some((Change::MissRelease, None)),
        Feature::Prefer
        | Feature::Calm
        | Feature::Database
        | Feature::Standby
        | Feature::WrongCheck
        | Feature::LostAddress
        | Feature::ChangingAddress
        | Feature::Pool => return None,
    };
    Some((fault, Some(repair)))
}

fn recovery(rng: &mut Rng) -> Change {
    if rng.chance(0.5) { Change::Resume } else { Change::Health(Health::Up) }
}

#[test]
fn a_seed_always_draws_the_same_plot() {
    let plot = "backlog-secs 30
refuse
servers 3
40s n1 slow-secs 20
40s n2 slow-secs 12
40s n3 slow-secs 12
112s n1 load 0.6
187s all load 0.7
189s n3 health hang
191s n2 health hang
195s n1 health hang
281s all health up
401s all load 0.1
";
    assert_eq!(mix(1, None).plot.to_string(), plot);
}
