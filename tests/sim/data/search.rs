//! Draws crashes, snapshots, reinstalls, missing volumes, cuts, failing copies and promotions. The operator follows the alerts.
//!
//! `children.rs` judges each copy and each planned promotion, and [`judge`] the end.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Snapshot, cluster_with, copied_from, with_role_command};
use crate::engine::node::Health;
use crate::engine::world::{Down, World};
use crate::plot::{Cluster, Plot, Server, Step, generator, play_stored, secs_below};
use crate::swarm::draw::one_of;
use crate::{mins, search, secs};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct Copied {
    servers: usize,
    role_command: bool,
    /// The name servers give a proxy's addresses.
    hides_dns: bool,
    /// When everything is repaired.
    faults_secs: u64,
}

impl Cluster for Copied {
    type Change = Change;
}

/// `Start` is for a server that is off, and the others are for one that runs.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Change {
    Start(Disk),
    PowerCut,
    Snapshot,
    CutFrom(Server),
    Heal,
    CopyFails(bool),
    Health(Health),
    Prefer(Server),
    Promote,
}

/// What a server finds at its boot. Only a primary lacks a volume.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Disk {
    Kept,
    Restored,
    Reinstalled,
    WithoutDatabase,
    WithoutUploads,
}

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
    search(16, |seed| draw(seed, false).play_or_shrink(|plot| play(plot, seed)));
}

#[test]
fn data_with_a_role_command() {
    search(8, |seed| draw(seed, true).play_or_shrink(|plot| play(plot, seed)));
}

#[test]
fn stored_plots() {
    play_stored("data", play);
}

pub fn draw(seed: u64, role_command: bool) -> Plot<Copied> {
    use Disk::{Kept, Reinstalled, Restored, WithoutDatabase, WithoutUploads};
    let (mut rng, servers) = (generator(seed), 2 + seed as usize % 2);
    let (mut is_on, mut copy_fails) = (vec![true; servers], vec![false; servers]);
    let (mut at, mut steps) = (secs(0), Vec::new());

    for _ in 0..12 {
        let (server, other) = (rng.below(servers), rng.below(servers));
        let change = match rng.below(10) {
            _ if !is_on[server] && seed.is_multiple_of(3) => Change::Start(Kept),
            _ if !is_on[server] => Change::Start(one_of(
                &mut rng,
                [Kept, Restored, Reinstalled, WithoutDatabase, WithoutUploads],
            )),
            0..=2 => Change::PowerCut,
            3 => Change::Snapshot,
            4 if server != other => Change::CutFrom(Server(other)),
            4 | 5 => Change::Heal,
            6 => {
                copy_fails[server] ^= true;
                Change::CopyFails(copy_fails[server])
            }
            7 => Change::Health(one_of(&mut rng, [Health::Up, Health::Wrong])),
            8 => Change::Prefer(Server(other)),
            _ => Change::Promote,
        };
        is_on[server] = change != Change::PowerCut;
        steps.push(Step::on(at, server, change));
        at += secs(5) + secs_below(&mut rng, mins(4));
    }
    let cluster =
        Copied { servers, role_command, hides_dns: seed.is_multiple_of(5), faults_secs: at.as_secs() };
    Plot { cluster, steps }
}

fn play(plot: &Plot<Copied>, seed: u64) {
    let Copied { servers, role_command, hides_dns, faults_secs } = plot.cluster;
    let backup = if role_command { with_role_command(copied_from("n1")) } else { copied_from("n1") };
    let mut world = cluster_with(seed, servers, backup);
    world.hides_dns = hides_dns;

    // A step may take time, and so delays the later ones.
    let (mut story, mut at) = (Story::default(), secs(0));
    for step in &plot.steps {
        world.live_for(step.at - at);
        at = step.at;
        step.servers(servers).for_each(|server| story.apply(&mut world, server, step.change));
    }
    world.live_for(secs(faults_secs).saturating_sub(at));

    repair(&mut world);
    judge(&mut world, &story);
}

impl Story {
    fn apply(&mut self, world: &mut World, index: usize, change: Change) {
        let name = &world.nodes[index].name.clone();
        let is_running = world.nodes[index].is_running();
        match change {
            Change::Start(disk) if !is_running => self.start(world, name, disk),
            Change::Start(_) => {}
            _ if !is_running => {}
            Change::PowerCut => world.crash(name, Down::Machine),
            Change::Snapshot => self.snapshots.push((name.clone(), world.snapshot(name))),
            Change::CutFrom(other) => world.cut(name, &String::from(other)),
            Change::Heal => world.heal(),
            Change::CopyFails(fails) => world.nodes[index].copy_fails = fails,
            Change::Health(health) => world.set_health(name, "web", health),
            Change::Prefer(other) => world.prefer(name, &String::from(other)),
            Change::Promote => drop(world.promote(index, false)),
        }
    }

    fn start(&mut self, world: &mut World, name: &str, disk: Disk) {
        let before = everywhere(world);
        let snapshot = self.snapshots.iter().rfind(|(of, _)| of == name);
        let index = world.index(name);
        world.nodes[index].data.mount();
        match (disk, snapshot) {
            (Disk::Restored, Some((_, snapshot))) => world.restore(name, snapshot),
            (Disk::Reinstalled, _) => world.reinstall(name),
            (Disk::WithoutDatabase, _) if world.nodes[index].data.is_original() => boot_empty(world, index),
            (Disk::WithoutUploads, _) if world.nodes[index].data.is_original() => {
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
