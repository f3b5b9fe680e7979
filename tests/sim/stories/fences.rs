//! When a server closes its door, and when it opens it again. `doors.rs` judges these stories too.

use picored::safety::ranking::publish_limit::PublishLimit;

use crate::engine::node::{Behaviour, Health};
use crate::engine::settings::{Settings, second_address};
use crate::engine::world::{Down, World};
use crate::promises::doors::{self, LAPSE};
use crate::stories::runner::with;
use crate::{first_seed, for_seeds, mins, secs};

type Change = fn(&mut World);

fn cluster(seed: u64, nodes: usize, change: fn(&mut Settings)) -> World {
    with(seed, nodes, |settings| {
        settings.witnesses = 1;
        settings.handlers.push(doors::handler(settings));
        change(settings);
    })
}

fn is_closed(world: &World, node: &str) -> bool {
    world.node(node).door.is_closed(world.now)
}

/// Breaks the app on n2, and waits for its door.
fn closed(mut world: World) -> World {
    world.set_health("n2", "web", Health::Wrong);
    world.expect_within(secs(18), "the door closes", |world| is_closed(world, "n2"));
    world
}

fn said(world: &mut World, command: &str) -> String {
    world.ask(1, &format!(r#"{{"cmd":"{command}"}}"#)).to_string()
}

#[test]
fn a_door_stays_closed_until_the_first_passing_check_and_then_nothing_runs() {
    for_seeds(5, |seed| {
        let mut world = closed(cluster(seed, 2 + seed as usize % 3, |_| {}));
        assert_eq!(world.run_until(mins(5), |world| !is_closed(world, "n2")), None);
        assert!(said(&mut world, "status").contains("refuses visitors (handler refuse)"));
        assert!(world.ask(0, r#"{"cmd":"status"}"#).to_string().contains("n2 refuses visitors"));
        assert!(said(&mut world, "why").contains("http 502; it refuses visitors"));
        assert!(world.count("handler-started") < 10, "renewals are not logged");
        world.set_health("n2", "web", Health::Up);
        world.expect_within(secs(5), "it opens", |world| !is_closed(world, "n2"));
        assert!(!world.records("web").contains(&"n2".into()), "hold_up still keeps it out of DNS");
        world.run_for(mins(20));
        let mut runs: Vec<_> = world.nodes.iter().flat_map(|node| &node.door.runs).collect();
        runs.dedup_by(|a, b| a == b && *a == "renew");
        assert_eq!(runs, ["close", "renew", "open"]);
        assert!(said(&mut world, "status").contains("PICORED OK"));
    });
}

#[test]
fn only_a_wrong_answer_closes_a_door() {
    let changes: [Change; 4] = [
        |world| world.set_health("n2", "web", Health::Hang),
        |world| world.set_health("n2", "web", Health::Down),
        |world| _ = world.maint("n2", "n2", "web", true),
        |world| {
            world.maint("n1", "n2", "web", true);
            world.set_health("n2", "web", Health::Wrong);
        },
    ];
    for change in changes {
        let mut world = cluster(first_seed(), 3, |_| {});
        change(&mut world);
        world.run_for(mins(3));
        assert_eq!(world.records("web"), ["n1", "n3"]);
        assert_eq!(world.node("n2").door.runs, [""; 0]);
    }
}

#[test]
fn a_door_opens_and_stays_open_when_its_reason_or_its_picored_is_gone() {
    let changes: [(Change, u64); 8] = [
        (|world| world.crash("n2", Down::Process), LAPSE.as_secs()),
        (|world| world.freeze("n2"), LAPSE.as_secs()),
        (|world| world.partition(&["n2"]), LAPSE.as_secs()),
        (|world| world.stop("n2"), 2),
        (|world| world.leave("n2"), 2),
        (|world| _ = world.maint("n2", "n2", "web", true), 2),
        (|world| ["n1", "n3"].iter().for_each(|node| world.crash(node, Down::Machine)), LAPSE.as_secs()),
        (|world| ["n1", "n3"].iter().for_each(|node| world.set_health(node, "web", Health::Wrong)), 20),
    ];
    for_seeds(3, |seed| {
        for (nth, (change, limit)) in changes.into_iter().enumerate() {
            let mut world = closed(cluster(seed, 3, |_| {}));
            world.run_for(secs(20 + seed % 30));
            change(&mut world);
            world.expect_within(secs(limit), &format!("change {nth} opens it"), |world| {
                !is_closed(world, "n2")
            });
            assert_eq!(world.run_until(mins(2), |world| is_closed(world, "n2")), None, "{nth}");
        }
    });
}

#[test]
fn a_minority_opens_its_door_although_it_has_a_healthy_server() {
    let mut world = closed(cluster(first_seed(), 5, |_| {}));
    world.partition(&["n1", "n2"]);
    world.run_for(mins(2));
    assert!(
        !is_closed(&world, "n2")
            && said(&mut world, "why").contains("accepts visitors: this node may not act")
    );
}

/// In a large cluster, gossip needs much longer than the lapse to show that all others are gone.
#[test]
fn servers_that_break_and_lose_each_other_at_once_close_nothing() {
    let mut world = cluster(first_seed(), 16, |_| {});
    for name in world.names() {
        world.set_health(&name, "web", Health::Wrong);
        world.block_gossip(&name);
    }
    world.run_for(mins(1));
    assert!(world.nodes.iter().all(|node| node.door.runs.is_empty()));
}

#[test]
fn another_substitute_keeps_the_door_closed_when_one_dies() {
    for_seeds(5, |seed| {
        let mut world = closed(cluster(seed, 4, |_| {}));
        world.crash("n1", Down::Machine);
        assert_eq!(world.run_until(mins(2), |world| !is_closed(world, "n2")), None);
    });
}

#[test]
fn a_primary_closes_only_once_its_backup_is_published() {
    let mut world = cluster(first_seed(), 3, |it| it.backup = Some(PublishLimit::new(1, vec!["n2".into()])));
    world.nodes.iter_mut().for_each(|node| node.failing = Some("dns"));
    world.set_health("n2", "web", Health::Wrong);
    world.run_for(secs(40));
    assert!(world.nodes.iter().all(|node| node.door.runs.is_empty()));
    world.nodes.iter_mut().for_each(|node| node.failing = None);
    world.expect_within(mins(2), "the door closes", |world| is_closed(world, "n2"));
    assert_eq!(world.records("web"), ["n1"]);
}

#[test]
fn a_family_without_a_substitute_stays_open() {
    let world = closed(cluster(first_seed(), 2, |it| (it.dual_stack, it.ipv6_only) = (true, Some(0))));
    let node = world.node("n2");
    assert!(node.door.refuses(world.now, second_address(1)) && !node.door.refuses(world.now, node.addr.ip()));
}

#[test]
fn the_port_of_another_app_is_kept_unless_that_answers_wrongly_too() {
    let mut world = World::new(first_seed()).nodes(3).app("web").app("api");
    world.settings.handlers.push(doors::handler(&world.settings));
    let mut world = world.settled();
    world.run_for(mins(1));
    let mut world = closed(world);
    for (health, kept) in [(Health::Up, "444"), (Health::Wrong, ""), (Health::Hang, "444")] {
        world.set_health("n2", "api", health);
        world.run_for(mins(1));
        assert_eq!(world.node("n2").door.kept_ports, kept);
    }
}

#[test]
fn a_door_that_the_handler_fails_to_close_is_not_called_closed() {
    let mut world = cluster(first_seed(), 3, |_| {});
    world.node_mut("n2").behaviour = Behaviour::Fail(75);
    world.set_health("n2", "web", Health::Wrong);
    world.run_for(mins(1));
    let status = said(&mut world, "status");
    assert!(status.contains("handler refuse failed") && !status.contains("refuses visitors"), "{status}");
    assert!(said(&mut world, "why").contains("it accepts visitors: the handler fails"));
    world.node_mut("n2").behaviour = Behaviour::Succeed;
    world.expect_within(mins(2), "it is tried again", |world| is_closed(world, "n2"));
}
