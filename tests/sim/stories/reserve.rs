//! Clusters with more nodes than the first few in line: who offers to run a handler, who steps in, and what the nodes in
//! reserve cost. The limits are counts, so they hold on any machine. `NODES=256` changes the size of the large cluster.

use std::collections::BTreeSet;
use std::time::Duration;

use picored::delivery::inputs::line::FIRST_FEW;
use picored::safety::ranking::publish_limit::PublishLimit;

use crate::engine::node::{Behaviour, Health, Node};
use crate::engine::settings::Settings;
use crate::engine::world::{Down, World};
use crate::promises::mailbox;
use crate::stories::readme;
use crate::{first_seed, for_seeds, hours, millis, mins, number_from_environment, say, secs};

/// Servers with the set-up that `init` writes, of which three are published.
fn cluster(seed: u64, nodes: usize) -> World {
    cluster_with(readme::settings(false), seed, nodes)
}

fn cluster_with(settings: Settings, seed: u64, nodes: usize) -> World {
    let mut world = World::new(seed).nodes(nodes);
    world.settings = settings;
    world.settings.backup = Some(PublishLimit::new(3, Vec::new()));
    // The periodic run would fall into some counts and not into others.
    world.settings.resync = hours(1);
    // An inspection asks for `status`, which ends a rest.
    world.inspect_every = hours(1);
    world.start_all_within(millis(20) * nodes as u32);
    world.expect_within(mins(10), "three are published", |world| world.records("web").len() == 3);
    world.run_for(mins(4));
    world
}

fn large_size() -> usize {
    number_from_environment("NODES").unwrap_or(96) as usize
}

fn large_cluster() -> World {
    cluster(first_seed(), large_size())
}

fn names(world: &World, fits: impl Fn(&Node) -> bool) -> Vec<String> {
    world.nodes.iter().filter(|node| fits(node)).map(|node| node.name.clone()).collect()
}

fn offering(world: &World) -> Vec<String> {
    names(world, |node| node.offers_to_run("dns.web"))
}

/// The nodes that are not published, and stand at least `places` behind the first few for each handler.
fn far_behind(world: &World, places: usize) -> Vec<String> {
    let published = world.records("web");
    names(world, |node| {
        let behind = node.agent.as_ref().and_then(|agent| agent.delivery().places_behind());
        behind >= Some(places) && !published.contains(&node.name)
    })
}

/// What all nodes together have done since their start.
#[derive(Clone, Copy, Debug)]
struct Work {
    passes: u64,
    datagrams: u64,
    /// Each change of a node's tags raises its incarnation.
    tag_changes: u64,
}

impl Work {
    fn so_far(world: &World) -> Self {
        let agents = world.nodes.iter().filter_map(|node| node.agent.as_ref());
        Self {
            passes: agents.map(|agent| agent.passes()).sum(),
            datagrams: world.net.datagrams,
            tag_changes: world.nodes.iter().filter_map(Node::own_incarnation).sum(),
        }
    }

    /// The work while `world` runs for `time`.
    fn during(world: &mut World, time: Duration) -> Self {
        let before = Self::so_far(world);
        world.run_for(time);
        let after = Self::so_far(world);
        Self {
            passes: after.passes - before.passes,
            datagrams: after.datagrams - before.datagrams,
            tag_changes: after.tag_changes - before.tag_changes,
        }
    }
}

#[test]
fn only_the_first_few_offer_to_run_and_status_calls_the_others_a_reserve() {
    for nodes in [FIRST_FEW, FIRST_FEW + 1, 20] {
        let mut world = cluster(first_seed(), nodes);
        let first_few = offering(&world);
        assert_eq!(first_few.len(), FIRST_FEW);

        let status = world.ask(nodes - 1, r#"{"cmd":"status"}"#);
        let servers = status["servers"].as_array().expect("a list");
        assert_eq!(servers.len(), nodes);
        for server in servers {
            let offers = first_few.iter().any(|name| server["node"] == **name);
            assert_eq!(server["in_reserve"], !offers, "{server}");
            assert_eq!(server["takes_over"].as_bool(), offers.then_some(true), "{server}");
            assert!(server["obstacle"].is_null(), "{server}");
        }
    }
}

/// The first few die together with a published server. Returns the time until that one is out of DNS.
fn kill_the_first_few(world: &mut World) -> Duration {
    let published = world.records("web")[0].clone();
    let mut victims = offering(world);
    victims.retain(|name| *name != published);
    for name in victims.iter().chain([&published]) {
        world.crash(name, Down::Machine);
    }
    // Gossip can take 40 s to suspect the last of eight, and that one may be the runner. The manual promises 90 s.
    let took = world.expect_within(secs(90), "it is out", |world| !world.records("web").contains(&published));
    world.run_for(mins(5));
    assert!(world.records_are_right(), "{}", world.picture());
    assert_eq!(offering(world).len(), FIRST_FEW);
    mailbox::judge(world);
    took
}

#[test]
fn the_next_in_line_step_in_when_the_first_few_die_together() {
    for_seeds(8, |seed| {
        kill_the_first_few(&mut cluster(seed, 20));
    });
    let took = kill_the_first_few(&mut large_cluster());
    say(&format!("the first few and a published server died: it was out of DNS after {took:?}"));
}

#[test]
fn a_node_in_reserve_steps_in_when_the_handler_gives_up_on_the_first_few() {
    for_seeds(8, |seed| {
        let mut world = cluster(seed, 12);
        for name in offering(&world) {
            world.node_mut(&name).behaviour = Behaviour::Fail(78);
        }
        let published = world.records("web")[0].clone();
        world.set_health(&published, "web", Health::Down);
        world.expect_within(mins(2), "it is out", |world| !world.records("web").contains(&published));
    });
}

#[test]
fn no_node_hangs_twice_before_the_others_have_tried() {
    for_seeds(4, |seed| {
        for hanging in [3, FIRST_FEW] {
            let mut world = cluster(seed, 12);
            let published = world.records("web")[0].clone();
            world.nodes.iter_mut().for_each(|node| node.behaviour = Behaviour::Hang);
            let since = world.now;
            world.set_health(&published, "web", Health::Down);

            let tried = |world: &World| {
                let runs = world.outside.starts_since(since).filter(|start| start.told.is_sync());
                Vec::from_iter(runs.filter(|start| !start.told.is_dry).map(|start| start.by.clone()))
            };
            world.expect_within(mins(6), "they have tried", |world| tried(world).len() == hanging);
            let broken = tried(&world);
            for node in world.nodes.iter_mut().filter(|node| !broken.contains(&node.name)) {
                node.behaviour = Behaviour::Succeed;
            }

            world.expect_within(mins(1), "it is out", |world| !world.records("web").contains(&published));
            assert_eq!(BTreeSet::from_iter(tried(&world)).len(), hanging + 1, "{:?}", tried(&world));
        }
    });
}

#[test]
fn status_is_current_on_a_resting_node() {
    let mut world = large_cluster();
    let resting = world.index(&far_behind(&world, 20)[0]);
    let published = world.records("web")[0].clone();
    world.set_health(&published, "web", Health::Down);
    world.expect_within(mins(1), "it is out", |world| !world.records("web").contains(&published));
    world.run_for(secs(2));

    let status = world.ask(resting, r#"{"cmd":"status"}"#);
    let servers = status["servers"].as_array().expect("a list");
    let shown = servers.iter().filter(|server| server["published"][0] == "web");
    let mut shown = Vec::from_iter(shown.map(|server| server["node"].as_str().expect("a name")));
    let mut records = world.records("web");
    shown.sort_unstable();
    records.sort_unstable();
    assert_eq!(shown, records);

    // News that causes no run waits for the end of the rest, or for a command.
    let spare = far_behind(&world, 20).pop().expect("a spare server");
    world.maint(&spare, &spare, "web", true);
    world.run_for(secs(1));
    let status = world.ask(resting, r#"{"cmd":"status"}"#);
    let row = status["servers"].as_array().expect("a list").iter().find(|server| server["node"] == *spare);
    assert!(row.expect("its row")["apps"][0].as_str().expect("a text").contains("maint"), "{row:?}");
}

#[test]
fn a_resting_node_shows_why_the_handler_fails() {
    let mut world = large_cluster();
    let resting = world.index(&far_behind(&world, 20)[0]);
    for name in offering(&world) {
        let node = world.node_mut(&name);
        (node.behaviour, node.says) = (Behaviour::Fail(78), "the key is wrong");
    }

    let published = world.records("web")[0].clone();
    world.set_health(&published, "web", Health::Down);
    world.expect_within(mins(1), "a run has failed", |world| {
        world.nodes.iter().any(|node| node.failed_runs.is_some())
    });
    world.run_for(secs(2));

    let status = world.ask(resting, r#"{"cmd":"status"}"#);
    let said = status["handlers"][0]["said"].as_str().expect("a text");
    assert!(said.ends_with(": the key is wrong"), "{said}");
}

#[test]
fn news_about_other_servers_costs_a_node_in_reserve_few_passes_and_writes() {
    // No handler sends alerts, because it could not keep up with so many.
    let settings = Settings { handlers: Vec::new(), ..readme::settings(false) };
    let mut world = cluster_with(settings, first_seed(), large_size());
    let members = world.nodes.len() as u64;
    let mut spares = far_behind(&world, 30);
    let watched = spares.pop().expect("a node in reserve");
    let counts = |world: &World| {
        let node = world.node(&watched);
        (node.agent.as_ref().expect("it runs").passes(), node.disk.writes)
    };

    // Two changes a second, for five minutes.
    let (passes_before, writes_before) = counts(&world);
    let incarnation_before = world.node(&watched).own_incarnation().expect("it runs");
    for step in 0..600 {
        let spare = spares[step % spares.len()].clone();
        world.maint(&spare, &spare, "web", (step / spares.len()).is_multiple_of(2));
        world.run_for(millis(500));
    }
    let (passes, writes) = counts(&world);
    let (passes, writes) = (passes - passes_before, writes - writes_before);
    say(&format!("600 changes among {members}: a node in reserve made {passes} passes and {writes} writes"));

    // It rests for 60 ms and waits with a write for 300 ms, for each member.
    assert!(passes <= 300_000 / (60 * (members - FIRST_FEW as u64)) + 5, "{passes} passes");
    // A change of its own tags is saved at once. As an observer it has some, when its neighbours go out of service.
    let own_changes = world.node(&watched).own_incarnation().expect("it runs") - incarnation_before;
    assert!(
        writes <= 300_000 / (300 * members) + 2 + own_changes,
        "{writes} writes, {own_changes} own changes"
    );
}

#[test]
fn a_stall_of_all_nodes_ends_by_itself() {
    let mut world = large_cluster();
    let members = world.nodes.len() as u64;
    let normal = Work::during(&mut world, mins(2));
    let published = world.records("web");

    world.names().iter().for_each(|name| world.freeze(name));
    world.run_for(mins(1));
    let before = Work::so_far(&world);
    world.names().iter().for_each(|name| world.thaw(name));
    world.run_for(secs(3));
    let at_once = Work::so_far(&world).tag_changes - before.tag_changes;
    world.run_for(mins(3) - secs(3));
    let in_all = Work::so_far(&world).tag_changes - before.tag_changes;

    let afterwards = Work::during(&mut world, mins(2));
    say(&format!("a stall of {members}: {at_once} tags changed at once, and {in_all} in three minutes"));
    say(&format!("two minutes before: {normal:?}; afterwards: {afterwards:?}"));
    // The first few of both handlers and the published servers announce it at once, and the spare servers later.
    assert!(at_once <= 2 * (2 * FIRST_FEW as u64 + 3) + 12, "{at_once}");
    assert!(in_all <= 2 * members + 6 * FIRST_FEW as u64, "{in_all}");
    assert_eq!(afterwards.tag_changes, 0);
    assert!(afterwards.passes <= normal.passes * 5 / 4 && afterwards.datagrams <= normal.datagrams * 5 / 4);
    assert!(world.records_are_right(), "was {published:?}: {}", world.picture());
}

#[test]
fn a_single_failed_check_on_each_spare_server_changes_few_tags() {
    let mut world = large_cluster();
    let spares = far_behind(&world, 1);
    let before = Work::so_far(&world);
    // A check's outcome is fixed when it begins. So each app is repaired as soon as a check of it is under way.
    spares.iter().for_each(|name| world.set_health(name, "web", Health::Wrong));
    let deadline = world.now + secs(30);
    while world.nodes.iter().any(|node| node.health[0] != Health::Up) {
        assert!(world.now < deadline, "some were never checked");
        world.run_for(millis(1));
        for node in &mut world.nodes {
            if node.attempts.values().any(|attempt| attempt.public.is_none()) {
                node.health[0] = Health::Up;
            }
        }
    }
    world.run_for(mins(2));

    let changes = Work::so_far(&world).tag_changes - before.tag_changes;
    say(&format!("one failed check on each of {} spare servers: {changes} changed tags", spares.len()));
    assert!(changes <= spares.len() as u64 / 2, "{changes}");
}
