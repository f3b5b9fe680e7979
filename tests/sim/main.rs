//! The deterministic simulator: it runs whole clusters of [`picored::agent::Agent`], which is the program
//! without its I/O. It feeds them bytes through the public API, in virtual time.
//!
//! All randomness, each agent's included, comes from one seed. `SEED=7 cargo test --test sim NAME`
//! repeats one run exactly, `SEEDS=1000 cargo test --test sim swarm` tries many. This file holds what
//! the tests share: seeds, units, printing.

mod behaviour;
mod data;
mod engine;
mod mixes;
mod month;
mod plot;
mod promises;
mod soak;
mod splits;
mod stories;
mod swarm;
mod yardstick;

use std::io::Write as _;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use promises::obstacles::Tally;

pub const fn millis(n: u64) -> Duration {
    Duration::from_millis(n)
}

pub const fn secs(n: u64) -> Duration {
    Duration::from_secs(n)
}

pub const fn mins(n: u64) -> Duration {
    Duration::from_secs(60 * n)
}

pub const fn hours(n: u64) -> Duration {
    Duration::from_secs(3_600 * n)
}

/// Prints a line that the test harness does not capture. These tests exist for their numbers, so a passing
/// test must show them too.
pub fn say(line: &str) {
    // If the terminal is gone, there is nowhere to report the error.
    let _ = writeln!(std::io::stdout(), "{line}");
}

/// Progress is printed after this many seeds, so that an interrupted search shows how far it got.
const PROGRESS_EVERY: usize = 1_000;

pub fn number_from_environment(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name}={text} is not a number")))
}

/// `SEED`, or else `FIRST`, or else 1. A story that runs only once uses this seed.
///
/// Every test must pass from any first seed. Only `table.txt` and the replays of old failures have fixed seeds.
pub fn first_seed() -> u64 {
    number_from_environment("SEED").or_else(|| number_from_environment("FIRST")).unwrap_or(1)
}

/// The seeds for a percentile or a count. `SEEDS` and `SEEDS_PERCENT` do not apply, because a smaller sample would
/// miss its limit by chance.
pub fn sample(size: u64) -> Range<u64> {
    let first = first_seed();
    first..first + size
}

/// Runs `story` with each of the seeds `1..=count`. `SEEDS` overrides the count and uses all cores, `FIRST`
/// sets the first seed, and `SEED` selects a single one. A failing seed prints the command that repeats it,
/// and does not stop the others unless `STOP=1`. All failed seeds are listed at the end.
/// `SEEDS_PERCENT` runs that share of `count`.
pub fn for_seeds(count: u64, story: impl Fn(u64) + Sync) {
    run_chosen_seeds(count, story);
}

/// Like [`for_seeds`], and prints which obstacles the judges have met.
pub fn search(count: u64, story: impl Fn(u64) + Sync) {
    say_obstacles(&run_chosen_seeds(count, story));
}

/// Like [`search`], with exactly these seeds and on all cores. The test `repeated_by` runs a single one of them.
pub fn search_fixed(seeds: &[u64], repeated_by: &str, story: impl Fn(u64) + Sync) -> Tally {
    say(&format!("sim {}: {} fixed seeds", test_name(), seeds.len()));
    let tally = run_seeds(seeds, repeated_by, true, story);
    say_obstacles(&tally);
    tally
}

fn test_name() -> String {
    std::thread::current().name().unwrap_or("").to_string()
}

fn say_obstacles(tally: &Tally) {
    say(&format!("sim {}: the judges have met these obstacles\n{}", test_name(), tally.lines().join("\n")));
}

fn run_chosen_seeds(count: u64, story: impl Fn(u64) + Sync) -> Tally {
    let wanted = number_from_environment("SEEDS");
    let seeds = match number_from_environment("SEED") {
        Some(seed) => seed..seed + 1,
        None => {
            let first = first_seed();
            let percent = number_from_environment("SEEDS_PERCENT").unwrap_or(100);
            first..first + wanted.unwrap_or((count * percent).div_ceil(100))
        }
    };
    let test = test_name();
    say(&format!("sim {test}: seeds {}..={}", seeds.start, seeds.end - 1));

    // Without `SEEDS` one thread is enough, because the tests already run in parallel on all cores.
    run_seeds(&Vec::from_iter(seeds), &test, wanted.is_some(), story)
}

fn run_seeds(seeds: &[u64], test: &str, uses_all_cores: bool, story: impl Fn(u64) + Sync) -> Tally {
    let (next, done) = (AtomicUsize::new(0), AtomicUsize::new(0));
    let (failed, tally) = (Mutex::new(Vec::new()), Mutex::new(Tally::default()));
    let run = || {
        while let Some(&seed) = seeds.get(next.fetch_add(1, Ordering::Relaxed)) {
            if catch_unwind(AssertUnwindSafe(|| story(seed))).is_err() {
                say(&format!("FAILED, repeat with: SEED={seed} cargo test --test sim {test} -- --exact"));
                failed.lock().expect("nothing panics with it").push(seed);
                if number_from_environment("STOP").is_some() {
                    next.store(seeds.len(), Ordering::Relaxed);
                }
            }
            tally.lock().expect("nothing panics with it").collect();
            let done = done.fetch_add(1, Ordering::Relaxed) + 1;
            if done.is_multiple_of(PROGRESS_EVERY) {
                let failed = failed.lock().expect("nothing panics with it").len();
                say(&format!("sim {test}: {done} seeds done, {failed} failed"));
            }
        }
    };

    let cores = std::thread::available_parallelism().map_or(1, |cores| cores.get());
    match uses_all_cores {
        true => std::thread::scope(|scope| (0..cores).for_each(|_| drop(scope.spawn(run)))),
        false => run(),
    }
    let mut failed = failed.into_inner().expect("nothing panicked with it");
    failed.sort_unstable();
    assert!(failed.is_empty(), "{test} failed with the seeds {failed:?}; SEED=N repeats one of them");
    tally.into_inner().expect("nothing panicked with it")
}
