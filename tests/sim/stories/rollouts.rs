//! A file with other sites reaches the servers one at a time.

use picored::agent::reload::Reload;
use picored::membership::Changeable;

use crate::engine::disk::Memory;
use crate::engine::node::Health;
use crate::engine::settings::Settings;
use crate::engine::world::{Down, World};
use crate::{first_seed, for_seeds, mins, secs};

const ALL: [&str; 3] = ["n1", "n2", "n3"];
const ORDERS: [[usize; 3]; 6] = [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]];

fn cluster(seed: u64, change: impl FnOnce(&mut Settings)) -> World {
    let world = World::new(seed).nodes(3).app("web").app("blog").with(|settings| {
        settings.has_handler_for_each = true;
        settings.has_nodes = true;
    });
    let mut world = world.with(change).started();
    world.run_for(mins(2));
    world
}

fn without_blog(settings: &mut Settings) {
    settings.dropped = vec!["blog".into()];
}

fn edit(world: &mut World, node: &str, change: impl FnOnce(&mut Settings)) -> Settings {
    let mut settings = world.settings.clone();
    change(&mut settings);
    world.node_mut(node).settings.insert(settings).clone()
}

pub fn reload(world: &mut World, node: &str, change: impl FnOnce(&mut Settings)) {
    let (index, now) = (world.index(node), world.now);
    let settings = edit(world, node, change);
    let config = settings.config(index, &world.names(), world.node(node).advertised(), &settings.timing);
    let reload = Reload {
        membership: Changeable::of(&config.membership),
        keys: config.membership.keys,
        keys_file: None,
        tags: config.tags,
        publish: config.publish,
        apps: config.apps,
        handlers: config.handlers,
        safety: config.safety,
        status_page: None,
        changing_address: None,
        setup: config.setup,
        log_level: log::LevelFilter::Info,
        changed: Vec::new(),
        at_restart: Vec::new(),
        notes: Vec::new(),
    };

    world.nodes[index].agent.as_mut().expect("it runs").handle_reload(now, None, Ok(Box::new(reload)));
    world.disturb();
    world.drain(index);
}

fn restart(world: &mut World, node: &str, change: impl FnOnce(&mut Settings)) {
    edit(world, node, change);
    world.crash(node, Down::Process);
    world.start(node);
}

fn expect_blog(world: &mut World, servers: &[&str]) {
    world.expect_within(secs(90), "the blog has the right servers", |world| world.records("blog") == servers);
}

#[test]
fn a_site_that_leaves_keeps_its_servers_in_any_order_and_after_any_pause() {
    let files = [(true, mins(11)), (false, secs(4)), (false, secs(20))];
    for (seed, order) in (first_seed()..).zip(ORDERS) {
        for (has_nodes, pause) in files {
            let apply = if (seed + u64::from(has_nodes)).is_multiple_of(2) { reload } else { restart };
            let mut world = cluster(seed, |settings| settings.has_nodes = has_nodes);
            world.always("the blog keeps all servers", |world| world.records("blog") == ALL);
            for index in order {
                apply(&mut world, ALL[index], without_blog);
                world.run_for(pause);
            }
        }
    }
}

#[test]
fn it_keeps_them_with_long_tags_and_without_verify() {
    let changes: [fn(&mut Settings); 2] =
        [|settings| settings.long_tags_from = 0, |settings| settings.verify = false];
    for change in changes {
        let mut world = cluster(first_seed(), change);
        world.always("the blog keeps all servers", |world| world.records("blog") == ALL);
        for node in ALL {
            reload(&mut world, node, without_blog);
            world.run_for(mins(1));
        }
    }
}

#[test]
fn the_last_server_with_the_site_still_removes_one_that_fails_or_leaves() {
    let faults: [fn(&mut World, &str); 3] = [
        |world, node| world.crash(node, Down::Machine),
        |world, node| world.set_health(node, "blog", Health::Down),
        World::leave,
    ];
    for_seeds(4, |seed| {
        for (fault, node) in [(0, "n1"), (1, "n1"), (2, "n1"), (1, "n3"), (2, "n3")] {
            let mut world = cluster(seed, |_| ());
            reload(&mut world, "n1", without_blog);
            reload(&mut world, "n2", without_blog);
            world.run_for(secs(30));

            faults[fault](&mut world, node);
            expect_blog(&mut world, &Vec::from_iter(ALL.into_iter().filter(|other| *other != node)));
        }
    });
}

#[test]
fn a_server_that_returns_with_the_old_file_leaves_the_records_alone() {
    for_seeds(4, |seed| {
        for memory in [Memory::Kept, Memory::Lost] {
            let mut world = cluster(seed, |_| ());
            world.crash("n3", Down::Machine);
            expect_blog(&mut world, &["n1", "n2"]);
            reload(&mut world, "n1", without_blog);
            reload(&mut world, "n2", without_blog);
            world.run_for(mins(1));

            world.always("the blog stays as it is", |world| world.records("blog") == ["n1", "n2"]);
            world.start_with("n3", memory);
            world.run_for(mins(15));
            let status = world.ask(2, r#"{"cmd":"status"}"#).to_string();
            assert!(status.contains("does not have this app"), "{status}");
        }
    });
}

/// A renamed site is one that leaves and one that comes, and its name has records already.
#[test]
fn a_site_that_comes_is_not_published_with_only_the_first_server() {
    for (seed, order) in (first_seed()..).zip(ORDERS) {
        let mut world = cluster(seed, without_blog);
        for index in order {
            assert!(world.records("blog").is_empty(), "{}", world.picture());
            reload(&mut world, ALL[index], |settings| settings.dropped.clear());
            world.run_for(mins(1));
        }
        assert!(world.outside.writes.iter().all(|write| write.app != "blog" || write.addrs.len() == 3));
        assert_eq!(world.records("blog"), ALL);
    }
}

#[test]
fn with_separate_files_a_renamed_site_is_recognized_by_its_dns_name() {
    for (seed, order) in (first_seed()..).zip(ORDERS) {
        let mut world = cluster(seed, |settings| {
            without_blog(settings);
            settings.has_nodes = false;
            settings.handlers = settings.all_handlers();
            settings.handler = false;
            for handler in &mut settings.handlers {
                handler.env.push(("DNS_NAME".into(), "a.test".into()));
            }
        });
        for index in order {
            reload(&mut world, ALL[index], |settings| settings.dropped = vec!["web".into()]);
            world.run_for(mins(1));
        }
        assert!(world.outside.writes.iter().all(|write| write.addrs.len() == 3), "{}", world.picture());
        assert_eq!(world.records("blog"), ALL);
    }
}

#[test]
fn a_server_that_knows_the_site_and_does_not_serve_it_is_removed_at_once() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed, |_| ());
        for gone in 0..2 {
            reload(&mut world, ALL[gone], |settings| settings.unserved = vec!["blog".into()]);
            world.expect_within(secs(20), "it is out", |world| world.records("blog") == ALL[gone + 1..]);
        }
    });
}

#[test]
fn with_separate_files_a_minority_goes_after_ten_minutes_and_a_half_only_by_force() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed, |settings| settings.has_nodes = false);
        reload(&mut world, "n1", without_blog);
        world.run_for(secs(590));
        assert_eq!(world.records("blog"), ALL);
        expect_blog(&mut world, &["n2", "n3"]);

        reload(&mut world, "n2", without_blog);
        world.run_for(mins(15));
        assert_eq!(world.records("blog"), ["n2", "n3"]);
        world.force("n3");
        expect_blog(&mut world, &["n3"]);
    });
}
