//! Draws crashes, snapshots, reinstalls, missing volumes, cuts, failing copies and promotions. The operator follows the alerts.
//!
//! `children.rs` judges each copy and each planned promotion, and [`judge`] the end.

use std::collections::BTreeSet;

use picored::safety::ranking::backup::Backup;

use super::{Snapshot, cluster_with, copied_from, with_role_command};
use crate::engine::node::Health;
use crate::engine::world::{Down, World};
use crate::{mins, search, secs};

#[derive(Default)]
struct Story {
    snapshots: Vec<(String, Snapshot)>,
    /// Set once a server has lost data.
    has_loss: bool,
    /// The writes that were on a disk which was then restored or reinstalled, and on no other.
    destroyed: BTreeSet<u32>,
}

#[test]
fn data() {
    search(16, play);
}

#[test]
fn seeds_that_once_failed() {
    [5_081, 5_180, 5_209, 12_227_321, 12_227_328, 12_227_475, 12_227_486, 12_227_647, 43_000_552]
        .into_iter()
        .for_each(play);
}

fn play(seed: u64) {
    play_with(seed, copied_from("n1"));
}

#[test]
fn data_with_a_role_command() {
    search(8, |seed| play_with(seed, with_role_command(copied_from("n1"))));
}

fn play_with(seed: u64, backup: Option<Backup>) {
    let mut world = cluster_with(seed, 2 + seed as usize % 2, backup);
    world.hides_dns = seed.is_multiple_of(5);
    let (mut story, loses_disks) = (Story::default(), !seed.is_multiple_of(3));

    for _ in 0..12 {
        story.disturb(&mut world, loses_disks);
        let pause = secs(5) + world.rng.duration_below(mins(4));
        world.live_for(pause);
    }
    repair(&mut world);
    judge(&mut world, &story);
}

impl Story {
    fn disturb(&mut self, world: &mut World, loses_disks: bool) {
        let (index, other) = (world.rng.below(world.nodes.len()), world.rng.below(world.nodes.len()));
        let (name, other) = (world.nodes[index].name.clone(), world.nodes[other].name.clone());
        if !world.nodes[index].is_running() {
            return self.start(world, &name, loses_disks);
        }

        match world.rng.below(10) {
            0..=2 => world.crash(&name, Down::Machine),
            3 => self.snapshots.push((name.clone(), world.snapshot(&name))),
            4 if name != other => world.cut(&name, &other),
            4 | 5 => world.heal(),
            6 => world.nodes[index].copy_fails ^= true,
            7 => {
                let health = [Health::Up, Health::Wrong][world.rng.below(2)];
                world.set_health(&name, "web", health);
            }
            8 => world.prefer(&name, &other),
            _ => drop(world.promote(index, false)),
        }
    }

    fn start(&mut self, world: &mut World, name: &str, loses_disks: bool) {
        let before = everywhere(world);
        let snapshot = self.snapshots.iter().rfind(|(of, _)| of == name);
        let index = world.index(name);
        world.nodes[index].data.mount();
        match (world.rng.below(5), snapshot) {
            (0, Some((_, snapshot))) if loses_disks => world.restore(name, snapshot),
            (1, _) if loses_disks => world.reinstall(name),
            (2, _) if loses_disks && world.nodes[index].data.is_original() => boot_empty(world, index),
            (3, _) if loses_disks && world.nodes[index].data.is_original() => {
                world.nodes[index].data.unmount_uploads();
                world.start(name);
            }
            _ => return world.start(name),
        }
        self.has_loss = true;
        self.destroyed.extend(&before - &everywhere(world));
    }
}

/// Boots a primary without its database, and asserts that it takes no write while it can hear a standby that has the data.
fn boot_empty(world: &mut World, index: usize) {
    let (name, last_write) = (world.nodes[index].name.clone(), world.last_write);
    world.nodes[index].data.unmount_database();
    world.start(&name);

    let has_data = |other: usize| {
        let is_heard = world.nodes[other].is_awake()
            && !world.net.is_cut(index, other)
            && !world.net.is_cut(other, index);
        other != index && is_heard && world.nodes[index].data.is_lost(world.nodes[other].data.term)
    };
    if (0..world.nodes.len()).any(has_data) {
        for _ in 0..120 {
            world.live_for(secs(1));
            let is_empty = !world.nodes[index].data.writes.iter().any(|write| *write <= last_write);
            let takes_writes = is_empty && world.writer_for_visitors() == Some(index);
            assert!(!takes_writes, "{}", world.blame("an empty primary takes writes"));
        }
    }
}

/// All writes that some server has: in its data, in a save, or on a volume that is not mounted.
fn everywhere(world: &World) -> BTreeSet<u32> {
    world
        .nodes
        .iter()
        .flat_map(|node| [&node.data.writes, &node.data.saved, &node.data.unmounted])
        .flatten()
        .copied()
        .collect()
}

fn repair(world: &mut World) {
    world.heal();
    for name in world.names() {
        let node = world.node_mut(&name);
        node.copy_fails = false;
        if node.data.lacks_uploads {
            node.data.mount();
        }
        world.set_health(&name, "web", Health::Up);
    }
    world.start_all();
    world.live_for(mins(15));
}

fn judge(world: &mut World, story: &Story) {
    if world.writer_for_visitors().is_none() {
        assert!(story.has_loss, "{}", world.blame("no server takes writes, although none has lost data"));
        let status = world.status_of("n1");
        let (_, advice) = status
            .split_once("`picored promote web` on ")
            .unwrap_or_else(|| panic!("{}", world.blame(&status)));
        assert!(world.mails_with("`picored promote web` on ") > 0, "{}", world.blame("nobody is told"));

        let newest = world.index(&advice[..2]);
        world.promote(newest, false).or_else(|_| world.promote(newest, true)).expect("the advice works");
        world.live_for(mins(5));
    }

    let primary =
        world.writer_for_visitors().unwrap_or_else(|| panic!("{}", world.blame("no server takes writes")));
    let on_the_site = world.nodes[primary].data.writes.clone();
    world.live_for(mins(2));
    for node in &world.nodes {
        assert!(
            on_the_site.is_subset(&node.data.writes),
            "{}",
            world.blame(&format!("{} is not current", node.name))
        );
    }

    for node in world.nodes.iter().filter(|node| node.data.has_lost_writes) {
        let told = world.mails_with(&format!("{} has writes that the site has lost", node.name));
        assert!(told > 0, "{}", world.blame(&format!("nobody is told of the lost writes on {}", node.name)));
    }

    let written = BTreeSet::from_iter(1..=world.last_write);
    let gone = &(&written - &everywhere(world)) - &story.destroyed;
    assert!(gone.is_empty(), "{}", world.blame(&format!("the writes {gone:?} are on no server")));

    let missing = &written - &world.nodes[primary].data.writes;
    let may_miss = story.has_loss || world.has_promoted_blindly;
    assert!(
        may_miss || missing.is_empty(),
        "{}",
        world.blame(&format!("the site has lost the writes {missing:?}"))
    );
}
