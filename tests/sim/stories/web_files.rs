//! When the daemon has a child update the web server's marks about the other servers, or its files. `tests/servers/` has
//! the real children.

use std::net::IpAddr;
use std::time::Duration;

use picored::control::children::upkeep::UpkeepResult;
use picored::membership::State;
use picored::tags::Name;
use picored::time::Instant;
use picored::view;

use crate::engine::node::Node;
use crate::engine::world::{Down, World};
use crate::stories::failover::at_rest;
use crate::stories::{changing_address, open_pool, readme};
use crate::{for_seeds, millis, mins, secs};

/// A server's marks and files. They outlast its daemon.
#[derive(Default)]
pub struct WebFiles {
    /// The addresses of the other servers that are alive and admitted.
    pub addrs: Vec<IpAddr>,
    /// When each child has ended.
    peer_runs: Vec<Instant>,
    file_runs: Vec<Instant>,
    /// The files are new, and the operator has not reloaded the web server.
    awaits_reload: bool,
}

impl Node {
    /// Does what `tools/web/peers/` does. `is_fixed` says that the configuration has all addresses.
    pub fn update_peers(&mut self, now: Instant, is_fixed: bool) -> UpkeepResult {
        let members = self.agent.iter().flat_map(|agent| agent.membership().members());
        let others = members.filter(|member| *member.name != *self.name && member.state == State::Alive);
        let admitted = others.filter(|member| !member.tags().has(Name::Newcomer));
        let addrs = Vec::from_iter(admitted.flat_map(view::published_by));

        // A fixed address stays a peer whatever becomes of its server.
        let has_new_peer = addrs.iter().any(|addr| !self.web_files.addrs.contains(addr));
        self.web_files.peer_runs.push(now);
        self.web_files.addrs = addrs;
        if has_new_peer && !is_fixed { UpkeepResult::Updated } else { UpkeepResult::Current }
    }

    /// Does what `tools/upkeep/web_files.rs` does.
    pub fn update_web_files(&mut self, now: Instant) -> Result<UpkeepResult, String> {
        self.web_files.file_runs.push(now);
        if self.web_files.awaits_reload { Err("reload nginx".into()) } else { Ok(UpkeepResult::Current) }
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
fn a_burst_of_newcomers_is_paced_and_the_last_is_not_forgotten() {
    for_seeds(4, |seed| {
        let mut world = pool(seed, 6);
        world.node_mut("n1").web_files.peer_runs.clear();

        let mut last = String::new();
        for _ in 0..12 {
            last = open_pool::add_member(&mut world);
            world.run_for(secs(1));
        }
        world.expect_within(secs(45), "the last one is in the marks", |world| knows(world, "n1", &last));

        // The pause is 100 ms for each member.
        let runs = &world.node("n1").web_files.peer_runs;
        assert!(shortest_gap(runs) >= millis(600), "{runs:?}");
    });
}

#[test]
fn a_quiet_cluster_runs_few_children_and_a_suspect_loses_its_lease_at_once() {
    for_seeds(4, |seed| {
        let listed = at_rest(World::new(seed).nodes(4).with(|settings| {
            *settings = readme::settings(false);
            settings.hands_over = true;
        }));
        for mut world in [listed, pool(seed, 4)] {
            world.run_for(mins(10));
            world.node_mut("n1").web_files.peer_runs.clear();
            world.node_mut("n1").web_files.file_runs.clear();
            world.run_for(mins(30));
            // Each test of the hand-over, and the marks that follow it, may cause a run.
            let WebFiles { peer_runs, file_runs, .. } = &world.node("n1").web_files;
            assert!(peer_runs.len() <= 6 && file_runs.len() <= 3, "{peer_runs:?} {file_runs:?}");
            assert!(knows(&world, "n1", "n4"));

            world.crash("n4", Down::Machine);
            world.expect_within(mins(1), "the suspicion", |world| {
                world.sees("n1", "n4").is_some_and(|state| !state.is_alive())
            });
            world.expect_within(secs(2), "the update", |world| !knows(world, "n1", "n4"));
        }
    });
}

#[test]
fn status_asks_for_a_reload_until_it_is_done_and_the_marks_do_not_wait_for_it() {
    for_seeds(4, |seed| {
        let mut world = pool(seed, 3);
        let asks =
            |world: &mut World| world.ask(0, r#"{"cmd":"status"}"#).to_string().contains("reload nginx");
        world.node_mut("n1").web_files.awaits_reload = true;
        let new = open_pool::add_member(&mut world);
        world.expect_within(mins(1), "the new member, and the warning", |world| {
            knows(world, "n1", &new) && asks(world)
        });

        world.node_mut("n1").web_files.file_runs.clear();
        let logged = world.node("n1").count("web-files");
        world.run_for(mins(5));
        assert!(shortest_gap(&world.node("n1").web_files.file_runs) >= secs(15));
        assert_eq!(world.node("n1").count("web-files"), logged, "the log repeats the warning");

        world.node_mut("n1").web_files.awaits_reload = false;
        world.expect_within(secs(16), "the end of the warning", |world| !asks(world));
    });
}

#[test]
fn the_marks_drop_a_changed_address_and_get_the_new_one() {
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
