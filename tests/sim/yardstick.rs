//! Measures 1,000 fixed plots of the mixes, and compares them with `yardstick.txt`. `UPDATE=1` records them anew.
//!
//! The same visitors go to picored, to plain round-robin, and to an ideal watcher. That one never fails, notices each fault in
//! 10 s and has the same TTL, but only changes DNS. So the hand-over can beat it.

use std::collections::BTreeMap;
use std::sync::Mutex;

use crate::engine::load::Losses;
use crate::mixes::draw::{self, Feature, SEARCHES};
use crate::mixes::{Outcome, play_drawn};
use crate::{say, search_fixed};

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/sim/yardstick.txt");
const PLOTS: u64 = 1_000;
const ALL: &str = "all";
/// By how many points a group's lost requests may grow.
const LOSS_GROWTH_MAX: f64 = 0.2;
/// By which factor the changes of DNS, and the mails, may grow.
const NOISE_GROWTH_MAX: f64 = 1.05;
/// By how many points an obstacle's share may grow. Any change to picored gives the same plots other delays.
const SHARE_GROWTH_MAX: f64 = 0.5;

#[test]
#[ignore = "make yardstick"]
fn yardstick() {
    let groups = Mutex::new(BTreeMap::<String, Vec<Outcome>>::new());
    let tally = search_fixed(&Vec::from_iter(1..=PLOTS), "yardstick::one_plot", |seed| {
        let drawn = draw::of_any_kind(seed);
        let outcome = play_drawn(&drawn, seed);
        for group in groups_of(seed) {
            groups.lock().unwrap().entry(group).or_default().push(outcome.clone());
        }
    });

    let mut table =
        format!("{:<60} picored  ideal  plain changes  mails\n", "lost requests in percent, and counts");
    table.extend(groups.into_inner().unwrap().iter().map(|(group, outcomes)| row(group, outcomes)));
    table += &format!("\n{:<60} percent\n", "obstacles");
    for (kind, obstacle, share) in tally.shares() {
        table += &format!("{:<60} {share:>7.2}\n", format!("{kind}, {obstacle:?}:"));
    }

    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(FILE, &table).unwrap();
    }
    say(table.lines().find(|line| line.starts_with("all:")).unwrap());
    let worse = worse_rows(&std::fs::read_to_string(FILE).unwrap(), &table);
    assert!(worse.is_empty(), "these are worse than in yardstick.txt: {worse:?}\n{table}");
}

/// `SEED` repeats one plot of the yardstick. With `--nocapture`, this prints the plot and its row.
#[test]
fn one_plot() {
    let seed = crate::first_seed();
    let drawn = draw::of_any_kind(seed);
    let outcome = play_drawn(&drawn, seed);
    assert!(outcome.losses.picored < outcome.losses.requests);
    print!("{}{}", drawn.plot, row(&groups_of(seed)[2], &[outcome]));
}

fn groups_of(seed: u64) -> [String; 3] {
    let pairs = draw::pairs();
    let [first, second] = pairs[seed as usize % pairs.len()];
    let search = SEARCHES[seed as usize % SEARCHES.len()].unwrap_or(Feature::Calm);
    [ALL.into(), format!("all with {search:?}"), format!("pair {first:?} and {second:?}")]
}

/// Each plot has the same weight, whatever its load.
fn row(group: &str, outcomes: &[Outcome]) -> String {
    let percent = |lost: fn(&Losses) -> f64| {
        let shares = outcomes.iter().map(|outcome| lost(&outcome.losses) / outcome.losses.requests);
        100.0 * shares.sum::<f64>() / outcomes.len() as f64
    };
    format!(
        "{:<60} {:>7.2} {:>6.2} {:>6.2} {:>7} {:>6}\n",
        format!("{group}:"),
        percent(|lost| lost.picored),
        percent(|lost| lost.ideal),
        percent(|lost| lost.plain),
        outcomes.iter().map(|outcome| outcome.changes).sum::<usize>(),
        outcomes.iter().map(|outcome| outcome.mails).sum::<usize>(),
    )
}

fn rows(table: &str) -> BTreeMap<&str, Vec<f64>> {
    let numbers = |text: &str| Vec::from_iter(text.split_whitespace().map(|number| number.parse().unwrap()));
    table.lines().filter_map(|line| line.split_once(':')).map(|(name, text)| (name, numbers(text))).collect()
}

/// Returns the names of the rows that have grown too much. An obstacle without a recorded row had no share.
fn worse_rows<'a>(recorded: &str, table: &'a str) -> Vec<&'a str> {
    let before = rows(recorded);
    let is_worse = |(name, now): &(&str, Vec<f64>)| {
        let before = |column: usize| before.get(name).map_or(0.0, |numbers| numbers[column]);
        let is_noisier = |column: usize| *name == ALL && now[column] > before(column) * NOISE_GROWTH_MAX;
        match now[..] {
            [share] => share > before(0) + SHARE_GROWTH_MAX,
            _ => now[0] > before(0) + LOSS_GROWTH_MAX || is_noisier(3) || is_noisier(4),
        }
    };
    rows(table).into_iter().filter(is_worse).map(|(name, _)| name).collect()
}

#[test]
fn more_losses_noise_or_obstacles_are_found() {
    let recorded = "all: 5 4 9 100 100\npair: 5 4 9 10 10\nseconds, Grace: 2";
    assert!(worse_rows(recorded, "all: 5.1 4 9 104 90\npair: 4 4 9 20 20\nseconds, Grace: 2.4").is_empty());
    for (row, name) in [
        ("pair: 5.3 4 9 10 10", "pair"),
        ("all: 5 4 9 106 100", "all"),
        ("all: 5 4 9 100 106", "all"),
        ("seconds, Grace: 2.6", "seconds, Grace"),
        ("seconds, Stranger: 0.6", "seconds, Stranger"),
    ] {
        assert_eq!(worse_rows(recorded, row), [name]);
    }
}

#[test]
fn the_ideal_watcher_loses_a_dead_servers_share_for_10_s_and_half_a_ttl() {
    let plot = "servers 2\nbacklog-secs 8\n60s n2 crash machine".parse().unwrap();
    let Losses { requests, ideal, plain, .. } = crate::mixes::play(&plot, crate::first_seed(), None).losses;

    let seconds = |lost: f64| 2.0 * lost / requests * 59.0 * 60.0;
    assert!((seconds(ideal) - 40.0).abs() < 1.0, "{}", seconds(ideal));
    assert_eq!(seconds(plain).round(), 58.0 * 60.0);
}
