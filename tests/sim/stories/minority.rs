//! A node without a quorum repairs DNS, if DNS shows that no other side does.

use std::time::Duration;

use picored::safety::ranking::publish_limit::PublishLimit;

use crate::engine::disk::Memory;
use crate::engine::node::{Behaviour, Health};
use crate::engine::settings::Settings;
use crate::engine::world::{Down, World};
use crate::stories::failover::at_rest;
use crate::stories::{open_pool, readme, standby};
use crate::{for_seeds, hours, mins, secs};

fn cluster(seed: u64, nodes: usize, change: impl FnOnce(&mut Settings)) -> World {
    let mut world = at_rest(World::new(seed).nodes(nodes).with(|settings| {
        *settings = readme::settings(false);
        change(settings);
    }));
    world.always("the name is never empty", |world| !world.records("web").is_empty());
    world
}

/// Switches off all servers but the `survivors`.
fn leave_only(world: &mut World, survivors: &[&str]) {
    for name in world.names().iter().filter(|name| !survivors.contains(&name.as_str())) {
        world.crash(name, Down::Machine);
    }
}

fn expect_dns(world: &mut World, limit: Duration, servers: &[&str]) {
    world.expect_within(limit, &format!("DNS has {servers:?}"), |world| world.records("web") == servers);
}

/// The sets with which this server has changed DNS since the first `skipped` writes.
fn changes_by(world: &World, name: &str, skipped: usize) -> Vec<usize> {
    let writes = world.outside.writes[skipped - 1..].array_windows();
    let changes = writes.filter(|[before, write]| write.by == name && before.addrs != write.addrs);
    changes.map(|[_, write]| write.addrs.len()).collect()
}

#[test]
fn the_last_of_three_or_five_has_dns_to_itself_within_150_s_after_one_change() {
    for_seeds(20, |seed| {
        for nodes in [3, 5] {
            let mut world = cluster(seed, nodes, |_| {});
            let (last, writes) = (format!("n{}", 1 + seed as usize % nodes), world.outside.writes.len());
            leave_only(&mut world, &[&last]);
            expect_dns(&mut world, secs(150), &[&last]);

            world.run_for(mins(20));
            assert_eq!(changes_by(&world, &last, writes), [1]);
            let why = world.ask(world.index(&last), r#"{"cmd":"why"}"#);
            assert_eq!(why["apps"][0]["holds"], false, "{why}");

            world.start_all();
            world.expect_within(mins(2), "all are back", |world| world.records("web").len() == nodes);
        }
    });
}

#[test]
fn two_of_five_go_on_with_failovers() {
    for_seeds(10, |seed| {
        let mut world = cluster(seed, 5, |_| {});
        leave_only(&mut world, &["n2", "n4"]);
        expect_dns(&mut world, mins(3), &["n2", "n4"]);

        world.run_for(mins(5));
        world.set_health("n2", "web", Health::Down);
        expect_dns(&mut world, secs(90), &["n4"]);
        world.set_health("n2", "web", Health::Up);
        expect_dns(&mut world, mins(3), &["n2", "n4"]);
        world.crash("n4", Down::Machine);
        expect_dns(&mut world, mins(4), &["n2"]);
    });
}

#[test]
fn a_server_that_boots_alone_first_only_adds_itself() {
    for_seeds(10, |seed| {
        let mut world = cluster(seed, 3, |_| {});
        leave_only(&mut world, &["n1"]);
        expect_dns(&mut world, secs(150), &["n1"]);
        world.crash("n1", Down::Machine);

        world.start("n2");
        expect_dns(&mut world, mins(2), &["n1", "n2"]);
        let added_at = world.now;
        expect_dns(&mut world, mins(2), &["n2"]);
        assert!(world.now.since(added_at) >= mins(1));
    });
}

#[test]
fn a_server_whose_line_returns_after_the_others_have_died_takes_over() {
    for_seeds(10, |seed| {
        let mut world = cluster(seed, 3, |_| {});
        world.partition(&["n1"]);
        world.cut_from_internet("n1");
        world.run_for(mins(5));
        leave_only(&mut world, &["n1"]);
        world.heal();
        expect_dns(&mut world, mins(4), &["n1"]);
    });
}

#[test]
fn a_published_node_that_is_cut_off_leaves_dns_alone() {
    for_seeds(10, |seed| {
        let mut world = cluster(seed, 3 + seed as usize % 2 * 2, |_| {});
        let writes = world.outside.writes.len();
        for other in &world.names()[1..] {
            match seed % 3 {
                0 => world.cut("n1", other),
                1 => world.cut_one_way("n1", other),
                _ => world.cut_one_way(other, "n1"),
            }
        }
        world.run_for(mins(40));
        assert_eq!(changes_by(&world, "n1", writes).len(), 0, "{:#?}", world.outside.history("web"));
        assert_eq!(world.records("web"), world.names()[1..]);
    });
}

/// The spare's picored restarts when the majority's resyncs are ten minutes apart.
#[test]
fn a_spare_that_is_cut_off_adds_itself_once_and_the_majority_undoes_that() {
    for_seeds(6, |seed| {
        let mut world = open_pool::unstarted(seed, 2, [4, 24][seed as usize % 2]);
        world.settings.backup = Some(PublishLimit::new(2, Vec::new()));
        let mut world = at_rest(world);
        world.inspect_every = mins(10);
        let published = world.records("web");
        let spare = world.names().into_iter().rfind(|name| !published.contains(name)).unwrap();
        let staying = published.clone();
        world.always("the healthy servers stay", move |world| {
            staying.iter().all(|name| world.records("web").contains(name))
        });
        world.partition(&[&spare]);

        for _ in 0..2 {
            let writes = world.outside.writes.len();
            world.run_for(mins(45));
            assert_eq!(changes_by(&world, &spare, writes), [3]);
            assert_eq!(world.records("web"), published);
            world.crash(&spare, Down::Machine);
            world.start_with(&spare, Memory::Kept);
        }
    });
}

#[test]
fn the_last_server_undoes_the_trial_of_one_that_boots_without_contact() {
    for_seeds(10, |seed| {
        let mut world = cluster(seed, 5, |_| {});
        leave_only(&mut world, &["n1"]);
        world.run_for(mins(30));
        world.always("n1 stays", |world| world.records("web").contains(&"n1".into()));

        let writes = world.outside.writes.len();
        world.partition(&["n2"]);
        world.start("n2");
        world.run_for(mins(20));
        assert_eq!(changes_by(&world, "n2", writes), [2]);
        assert_eq!(world.records("web"), ["n1"]);
    });
}

#[test]
fn servers_that_boot_with_a_quorum_do_not_add_one_that_a_minority_has_removed() {
    for_seeds(10, |seed| {
        let mut world = cluster(seed, 5, |_| {});
        world.crash("n5", Down::Machine);
        world.run_for(mins(5));
        leave_only(&mut world, &["n4"]);
        expect_dns(&mut world, secs(150), &["n4"]);
        world.crash("n4", Down::Machine);
        world.run_for(mins(5));

        world.always("n3 stays out", |world| !world.records("web").contains(&"n3".into()));
        world.start("n1");
        world.start("n2");
        expect_dns(&mut world, mins(3), &["n1", "n2"]);
    });
}

#[test]
fn each_of_three_lone_servers_changes_dns_at_most_once() {
    for_seeds(20, |seed| {
        let mut world = cluster(seed, 3, |_| {});
        let writes = world.outside.writes.len();
        world.partition(&["n1"]);
        world.partition(&["n2"]);
        world.run_for(mins(30));

        for name in world.names() {
            assert!(changes_by(&world, &name, writes).len() <= 1, "{:#?}", world.outside.history("web"));
        }
        let mut steps = world.outside.writes[writes..].array_windows();
        assert!(steps.all(|[first, second]| first.at < second.began), "{:#?}", world.outside.history("web"));
        assert_eq!(world.records("web").len(), 1);
    });
}

#[test]
fn a_name_that_two_steps_have_emptied_is_filled_at_once() {
    for_seeds(5, |seed| {
        let mut world = World::new(seed).nodes(3).with(|settings| *settings = readme::settings(false));
        world = at_rest(world);
        leave_only(&mut world, &["n1"]);
        expect_dns(&mut world, secs(150), &["n1"]);
        world.outside.records.insert("web".into(), Vec::new());
        expect_dns(&mut world, secs(70), &["n1"]);
    });
}

#[test]
fn a_failing_server_leaves_dns_while_its_partner_serves_without_picored() {
    for_seeds(10, |seed| {
        let mut world = cluster(seed, 2, |_| {});
        world.crash("n2", Down::Process);
        world.run_for(mins(5));
        world.set_health("n1", "web", Health::Down);
        expect_dns(&mut world, secs(60), &["n2"]);

        world.set_health("n1", "web", Health::Up);
        world.run_for(mins(5));
        world.crash("n2", Down::Machine);
        expect_dns(&mut world, secs(90), &["n1"]);
    });
}

#[test]
fn a_failed_step_is_repeated() {
    for_seeds(5, |seed| {
        let mut world = cluster(seed, 3, |settings| settings.handlers.clear());
        world.script("n1", [Behaviour::Fail(1); 4]);
        leave_only(&mut world, &["n1"]);
        expect_dns(&mut world, mins(6), &["n1"]);
    });
}

#[test]
fn a_read_only_standby_takes_over_but_a_writable_one_does_not() {
    for_seeds(5, |seed| {
        let mut world = cluster(seed, 3, |settings| {
            settings.hands_over = true;
            settings.backup = standby::read_only("n1");
        });
        leave_only(&mut world, &["n3"]);
        expect_dns(&mut world, mins(4), &["n3"]);
        assert_eq!(world.storing_for(world.node("n3")), None);

        let mut world =
            cluster(seed, 3, |settings| settings.backup = Some(PublishLimit::new(1, vec!["n1".into()])));
        leave_only(&mut world, &["n3"]);
        world.run_for(mins(20));
        assert_eq!(world.records("web"), ["n1"]);
    });
}

#[test]
fn a_minority_needs_a_witness_a_readable_name_and_the_default_setting() {
    let obstacles: [fn(&mut World); 4] = [
        |world| world.witness_off.extend([0, 1]),
        |world| world.outside.is_hidden = true,
        |world| world.settings.minority_never_acts = true,
        |world| world.settings.resync = Duration::ZERO,
    ];
    for_seeds(2, |seed| {
        for obstacle in obstacles {
            let mut world = World::new(seed).nodes(3).with(|settings| *settings = readme::settings(false));
            obstacle(&mut world);
            let mut world = at_rest(world);
            leave_only(&mut world, &["n1"]);
            world.run_for(hours(1));
            assert_eq!(world.records("web"), ["n1", "n2", "n3"]);
        }
    });
}

/// Each old server dies before the others have taken the vote from the one before it.
#[test]
fn a_pool_whose_servers_were_replaced_without_a_quorum_gets_its_new_ones_published() {
    for_seeds(5, |seed| {
        let mut world = at_rest(open_pool::unstarted(seed, 1, 5));
        leave_only(&mut world, &["n1"]);
        world.set_health("n1", "web", Health::Down);
        world.run_for(mins(5));

        let new = [open_pool::add_member(&mut world), open_pool::add_member(&mut world)];
        world.run_for(mins(1));
        world.crash("n1", Down::Machine);
        expect_dns(&mut world, mins(8), &[&new[0], &new[1]]);
    });
}
