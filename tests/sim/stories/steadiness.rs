//! Among backups, the one that has gone longest without a failure comes first.

use crate::engine::node::Health;
use crate::engine::world::{Down, World};
use crate::stories::backup::one_of;
use crate::stories::failover::at_rest;
use crate::{for_seeds, mins};

/// Something happens to a server, and is over.
type Incident = fn(&mut World, &str);

fn app_fails(world: &mut World, node: &str) {
    world.set_health(node, "web", Health::Down);
    world.run_for(mins(1));
    world.set_health(node, "web", Health::Up);
}

fn reboots(world: &mut World, node: &str) {
    world.crash(node, Down::Machine);
    world.run_for(mins(1));
    world.start(node);
}

fn is_cut_off(world: &mut World, node: &str) {
    world.partition(&[node]);
    world.run_for(mins(3));
    world.heal();
}

fn picored_restarts(world: &mut World, node: &str) {
    world.crash(node, Down::Process);
    world.run_for(mins(1));
    world.start(node);
}

fn reboots_as_planned(world: &mut World, node: &str) {
    world.maint(node, node, "web", true);
    world.run_for(mins(1));
    reboots(world, node);
    world.run_for(mins(1));
    world.maint(node, node, "web", false);
}

/// The primary n1 fails after these incidents.
fn after(seed: u64, prefer: &[&str], incidents: &[(&str, Incident)]) -> World {
    let mut world = at_rest(one_of(World::new(seed).nodes(3), prefer));
    for (node, incident) in incidents {
        incident(&mut world, node);
        world.run_for(mins(3));
    }
    assert_eq!(world.records("web"), ["n1"]);
    world.set_health("n1", "web", Health::Down);
    world.run_for(mins(1));
    world
}

#[test]
fn only_an_unplanned_outage_costs_a_backup_its_place() {
    let incidents: [(Incident, &str); 5] = [
        (app_fails, "n3"),
        (reboots, "n3"),
        (is_cut_off, "n3"),
        (picored_restarts, "n2"),
        (reboots_as_planned, "n2"),
    ];
    for_seeds(4, |seed| {
        for (index, (incident, successor)) in incidents.into_iter().enumerate() {
            assert_eq!(
                after(seed, &["n1"], &[("n2", incident)]).records("web"),
                [successor],
                "incident {index}"
            );
        }
    });
}

#[test]
fn the_earlier_failure_comes_first_also_after_a_restart_and_prefer_still_wins() {
    for_seeds(4, |seed| {
        let incidents: [(&str, Incident); 4] =
            [("n3", app_fails), ("n2", app_fails), ("n2", picored_restarts), ("n3", picored_restarts)];
        let mut world = after(seed, &["n1"], &incidents);
        assert_eq!(world.records("web"), ["n3"]);
        let why = world.ask(0, r#"{"cmd":"why"}"#).to_string();
        assert!(why.contains("n3 comes first; this server has failed more recently"), "{why}");
        assert_eq!(after(seed, &["n1", "n2"], &incidents).records("web"), ["n2"]);
    });
}

#[test]
fn a_published_server_is_not_swapped_for_a_steadier_one() {
    for_seeds(4, |seed| {
        let goes_out: Incident = |world, node| _ = world.maint(node, node, "web", true);
        let mut world = after(seed, &["n1"], &[("n3", app_fails), ("n2", goes_out)]);
        world.maint("n2", "n2", "web", false);
        world.run_for(mins(15));
        assert_eq!(world.records("web"), ["n3"]);
    });
}
