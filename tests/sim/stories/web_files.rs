//! When the daemon has a child update picored's files for the web server. `tests/servers/` has the real child.

use std::net::IpAddr;
use std::time::Duration;

use picored::control::children::upkeep::WebFilesState;
use picored::tags::Name;
use picored::time::Instant;
use picored::view;

use crate::engine::node::Node;
use crate::engine::world::{Down, World};
use crate::stories::failover::at_rest;
use crate::stories::{changing_address, open_pool, readme};
use crate::{for_seeds, mins, secs};

/// A server's files. They outlast its daemon.
#[derive(Default)]
pub struct WebFiles {
    /// The addresses of the other running servers that are admitted.
    pub addrs: Vec<IpAddr>,
    /// When each child has ended, and when one has reloaded the web server.
    runs: Vec<Instant>,
    reloads: Vec<Instant>,
    /// The operator has edited the web server's configuration, and has not reloaded it.
    has_unloaded_edit: bool,
}

impl Node {
    /// Does what `tools/upkeep/web_files.rs` does.
    pub fn update_web_files(&mut self, now: Instant) -> WebFilesState {
        let members = self.agent.iter().flat_map(|agent| agent.membership().members());
        let others = members.filter(|member| *member.name != *self.name && member.is_known_to_run());
        let admitted = others.filter(|member| !member.tags().has(Name::Newcomer));
        let addrs = Vec::from_iter(admitted.flat_map(view::published_by));

        let files = &mut self.web_files;
        files.runs.push(now);
        if addrs == files.addrs {
            return WebFilesState::Current;
        }
        if files.has_unloaded_edit {
            return WebFilesState::Outdated("nginx has not loaded an edit".into());
        }
        files.addrs = addrs;
        files.reloads.push(now);
        WebFilesState::Updated
    }
}

fn pool(seed: u64, nodes: usize) -> World {
    let mut world = open_pool::unstarted(seed, 2, nodes);
    world.settings.hands_over = true;
    at_rest(world)
}

fn shortest_gap(times: &[Instant]) -> Duration {
    times.windows(2).map(|two| two[1].since(two[0])).min().expect("there are several")
}

fn knows(world: &World, name: &str, other: &str) -> bool {
    world.node(name).web_files.addrs.contains(&world.node(other).public_ip())
}

#[test]
fn a_burst_of_newcomers_causes_few_reloads_and_the_last_is_not_forgotten() {
    for_seeds(4, |seed| {
        let mut world = pool(seed, 6);
        world.node_mut("n1").web_files.reloads.clear();

        let mut last = String::new();
        for _ in 0..12 {
            last = open_pool::add_member(&mut world);
            world.run_for(secs(5));
        }
        world.expect_within(secs(45), "the last one is in the files", |world| knows(world, "n1", &last));

        // The pause is 10 s, and a second for each member.
        let reloads = &world.node("n1").web_files.reloads;
        assert!(shortest_gap(reloads) >= secs(10 + 7), "{reloads:?}");
    });
}

#[test]
fn a_quiet_pool_is_not_reloaded_and_a_single_change_does_not_wait() {
    for_seeds(4, |seed| {
        let mut world = pool(seed, 4);
        let count =
            |world: &World| (world.node("n1").web_files.reloads.len(), world.node("n1").web_files.runs.len());
        world.run_for(mins(10));
        let (reloads, runs) = count(&world);
        world.run_for(mins(30));
        assert!(
            count(&world).0 == reloads && count(&world).1 <= runs + 3,
            "{runs} runs, then {:?}",
            count(&world)
        );

        world.crash("n4", Down::Machine);
        world.expect_within(mins(1), "the failure", |world| {
            world.sees("n1", "n4").is_some_and(|it| !it.is_alive())
        });
        world.expect_within(secs(2), "the update", |world| !knows(world, "n1", "n4"));
    });
}

#[test]
fn an_update_that_must_wait_is_retried_at_the_same_pace_and_status_says_why() {
    for_seeds(4, |seed| {
        let mut world = pool(seed, 3);
        let says_why = |world: &mut World| {
            world.ask(0, r#"{"cmd":"status"}"#).to_string().contains("not loaded an edit")
        };
        world.node_mut("n1").web_files.has_unloaded_edit = true;
        let new = open_pool::add_member(&mut world);
        world.expect_within(mins(1), "the warning", says_why);

        world.node_mut("n1").web_files.runs.clear();
        let logged = world.node("n1").count("web-files");
        world.run_for(mins(5));
        assert!(shortest_gap(&world.node("n1").web_files.runs) >= secs(10 + 4));
        assert_eq!(world.node("n1").count("web-files"), logged, "the log repeats the warning");

        world.node_mut("n1").web_files.has_unloaded_edit = false;
        world.expect_within(secs(16), "the update", |world| knows(world, "n1", &new) && !says_why(world));
    });
}

#[test]
fn the_files_drop_a_changed_address_and_get_the_new_one() {
    for_seeds(4, |seed| {
        let mut world = changing_address::unstarted(seed, 2, "n2");
        world.settings.hands_over = true;
        let mut world = at_rest(world);

        let old = world.change_line("n2", secs(10), secs(60));
        world
            .expect_within(secs(45), "the removal", |world| !world.node("n1").web_files.addrs.contains(&old));
        world.expect_within(secs(90), "the new address", |world| knows(world, "n1", "n2"));
    });
}

#[test]
fn no_child_runs_while_the_file_fixes_all_addresses() {
    let mut world = at_rest(World::new(crate::first_seed()).nodes(3).with(|settings| {
        *settings = readme::settings(false);
        settings.hands_over = true;
    }));
    world.crash("n3", Down::Machine);
    world.run_for(mins(5));
    assert!(world.nodes.iter().all(|node| node.web_files.runs.is_empty()));
}
