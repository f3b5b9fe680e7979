//! Makes the steps of a plot happen.

use std::time::Duration;

use super::plot::{Change, Peer, Swarm};
use crate::engine::net::{INTERNET, Link};
use crate::engine::node::{Behaviour, Health};
use crate::engine::world::{Down, World};
use crate::plot::{Plot, Server};
use crate::{millis, secs};

/// Plays the plot's faults, and then ends them.
pub fn play(world: &mut World, plot: &Plot<Swarm>) {
    for node in world.nodes.iter_mut().filter(|_| plot.cluster.busy) {
        node.lateness = millis(300);
    }

    let began = world.now;
    for step in &plot.steps {
        world.run_to(began + step.at);
        for server in step.servers(world.nodes.len()) {
            apply(world, server, step.change);
        }
    }
    world.run_to(began + secs(plot.cluster.faults_secs));
    stop_faults(world, &plot.cluster.stay_down);
}

fn apply(world: &mut World, server: usize, change: Change) {
    let (names, apps) = (world.names(), world.settings.apps.clone());
    let (name, node) = (&names[server], &mut world.nodes[server]);
    let (is_running, is_awake) = (node.is_running(), node.is_awake());

    match change {
        Change::Crash(how) if is_running => world.crash(name, how),
        Change::CrashRunner(how) if node.offers_to_run("dns.web") => world.crash(name, how),
        Change::GoForGood => {
            node.gone_for_good = true;
            world.crash(name, Down::Machine);
        }
        Change::Start(memory) if !is_running && !node.gone_for_good => world.start_with(name, memory),
        Change::Freeze if is_awake => world.freeze(name),
        Change::Suspend if is_awake => world.suspend(name),
        Change::Thaw => world.thaw(name),
        Change::Leave if is_awake => world.leave(name),
        Change::Stop if is_awake => world.stop(name),
        Change::Restart if is_awake => _ = world.say(server, r#"{"cmd":"restart"}"#),

        Change::CutTo(peer) => world.net.cut_one_way(server, peer.index()),
        Change::CutFrom(peer) => world.net.cut_one_way(peer.index(), server),
        Change::HealTo(peer) => world.net.heal_one_way(server, peer.index()),
        Change::HealFrom(peer) => world.net.heal_one_way(peer.index(), server),
        Change::Split => world.partition(&Vec::from_iter(names[..=server].iter().map(String::as_str))),
        Change::BlockGossip => world.block_gossip(name),
        Change::Heal => world.heal(),
        Change::Firewall(None) => world.block_apps(name),
        Change::Firewall(Some(Server(from))) => _ = world.net.firewalls.insert((from, server)),
        Change::OpenFirewalls => world.net.firewalls.clear(),
        Change::Links { loss, duplicates, reordered, delay, jitter } => {
            let [loss, duplicates, reordered] =
                [loss, duplicates, reordered].map(|share| share as f64 / 1_000.0);
            let (delay, jitter) = (millis(delay), millis(jitter));
            world.net.link = Link { loss, duplicates, reordered, delay, jitter, ..Link::default() };
        }
        Change::Witness(witness, true) => _ = world.witness_off.remove(&witness),
        Change::Witness(witness, false) => _ = world.witness_off.insert(witness),

        Change::Health(app, health) => node.health[app] = health,
        Change::Resume(app) => world.resume_app(server, app),
        Change::Handlers(behaviour) => node.behaviour = behaviour,
        Change::ClockOffSecs(off) => world.set_clock(name, off),
        Change::DiskFull(is_full) => node.disk.broken = is_full,

        Change::MaintOn(Server(about), app) if is_awake => {
            _ = world.maint(name, &names[about], &apps[app], true)
        }
        Change::MaintOff(Server(about), app) if is_awake => {
            _ = world.maint(name, &names[about], &apps[app], false)
        }
        Change::Sync if is_awake => world.sync(name),
        // The server is not in the state for it.
        _ => return,
    }

    use Change::{CutFrom, CutTo, HealFrom, HealTo, Links, Thaw};
    if matches!(change, CutTo(_) | CutFrom(_) | HealTo(_) | HealFrom(_) | Links { .. } | Thaw) {
        world.disturb();
    }
}

impl Peer {
    fn index(self) -> usize {
        match self {
            Self::Internet => INTERNET,
            Self::Server(Server(index)) => index,
        }
    }
}

/// Repairs the network, handlers and disks, starts the remaining nodes and ends all maintenance.
fn stop_faults(world: &mut World, stay_down: &[(Server, usize)]) {
    world.heal();
    world.net.link = Default::default();
    world.witness_off.clear();
    for index in 0..world.nodes.len() {
        world.thaw_index(index);
        let node = &mut world.nodes[index];
        node.behaviour = Behaviour::Succeed;
        node.script.clear();
        node.lateness = Duration::ZERO;
        node.disk.broken = false;
    }
    for node in world.nodes.iter_mut().filter(|node| !node.gone_for_good) {
        for (app, health) in node.health.iter_mut().enumerate() {
            *health = if stay_down.contains(&(Server(node.index), app)) { Health::Down } else { Health::Up };
        }
    }
    // Let leaving nodes exit first.
    world.run_for(secs(90));
    world.start_all();
    // Exit code 78 disables a handler until a reload or restart.
    for index in 0..world.nodes.len() {
        if world.nodes[index].is_running() && world.nodes[index].has_said_never {
            world.crash_index(index, Down::Process);
            world.run_for(secs(1));
            world.start_index(index);
        }
    }
    end_maintenance(world);
}

/// Ends all maintenance on every node, because a restored state file may have brought some back.
fn end_maintenance(world: &mut World) {
    let (names, apps) = (world.names(), world.settings.apps.clone());
    for by in names.iter().filter(|by| world.node(by).is_running()).cloned().collect::<Vec<_>>() {
        for (node, app) in names.iter().flat_map(|node| apps.iter().map(move |app| (node, app))) {
            world.maint(&by, node, app, false);
        }
    }
    // Maintenance that a permanently removed node set on itself cannot be ended.
    let gone: Vec<String> = world.nodes.iter().filter(|n| n.gone_for_good).map(|n| n.name.clone()).collect();
    world.maint.retain(|(node, _, by)| node == by && gone.contains(by));
}
