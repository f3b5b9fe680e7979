//! Runs one cluster through weeks of faults to find memory leaks.
//!
//! `SOAK_HOURS=1000 cargo test --profile sim --test sim soak -- --nocapture` runs the long version with twenty nodes.

use std::time::Duration;

use crate::engine::world::World;
use crate::promises::{mailbox, rest};
use crate::swarm::{comes_to_rest, draw, faults, is_right};
use crate::{first_seed, hours, mins, number_from_environment, say};

const FAULTS_FOR: Duration = mins(20);
/// The allowed growth per node, in bytes. The texts about failures and the last runs vary in length.
const NOISE: i64 = 16 << 10;

/// Injects faults, and then waits until the records are correct and no handler runs.
fn cycle(world: &mut World, number: u64) {
    faults::play(world, &draw::mendable(10_000 * world.seed + number, world.nodes.len(), FAULTS_FOR));
    world.expect_within(mins(5), "all see all after the faults", World::all_see_all);
    comes_to_rest(world);
    rest::after_the_faults(world);
    assert!(is_right(world) && world.all_see_all(), "{}", world.full_picture());
    mailbox::judge(world);
    world.forget_history();
}

/// Goal: memory in use at quiet moments is the same in the second half as in the first.
///
/// The record of the `mail` handler takes about 12 hours to get a word for each subject, so a day is too short.
#[test]
fn weeks_of_faults_leak_no_memory() {
    let wanted = number_from_environment("SOAK_HOURS");
    let (nodes, time) = (if wanted.is_some() { 20 } else { 4 }, hours(wanted.unwrap_or(60)));
    let mut world = World::new(first_seed()).nodes(nodes).app("web");
    world.settings.handlers.push(mailbox::handler(&world, 1));
    let mut world = world.settled();
    world.inspect_every = mins(1);
    let (begin, mut now, mut in_use) = (world.now, 0, Vec::new());
    while world.now.since(begin) < time {
        now += allocation_counter::measure(|| cycle(&mut world, in_use.len() as u64)).bytes_current;
        in_use.push(now);
        if in_use.len() % 50 == 0 {
            say(&format!(
                "soak: {} h, {} cycles, {now} bytes",
                world.now.since(begin).as_secs() / 3_600,
                in_use.len()
            ));
        }
    }
    let half = in_use.len() / 2;
    let median = |half: &[i64]| {
        let mut half = half.to_vec();
        half.sort_unstable();
        half[half.len() / 2]
    };
    let (first, second) = (median(&in_use[..half]), median(&in_use[half..]));
    say(&format!(
        "soak: {nodes} nodes, {} h, {} times faults and rest; at rest {} KiB more in use than at the start in the first \
         half, {} in the second (medians)",
        time.as_secs() / 3_600,
        in_use.len(),
        first >> 10,
        second >> 10
    ));
    assert!(second <= first + NOISE * nodes as i64, "{}", world.blame(&format!("memory grows: {in_use:?}")));
}
