//! picored, the web server or both die or hang.

use std::time::Duration;

use crate::scenario::{BACK, DEAD_APP, DEAD_LATER, DEAD_NODE, Row, scenario};
use crate::verdict::Limits;
use crate::world::{Setup, World};

/// Seconds to watch for unwanted changes.
const AFTER: u64 = 20;

#[test]
fn picored_killed_among_three() {
    scenario("3 servers: one picored is killed, later its web server", |row| picored_killed(row, 3));
}

#[test]
fn picored_killed_among_two() {
    scenario("2 servers: one picored is killed, later its web server", |row| picored_killed(row, 2));
}

fn picored_killed(row: &Row, nodes: u8) {
    let mut world = World::start(&Setup::picored(nodes));
    let victim = world.runner();
    let others = world.others(victim);
    world.node(victim).agent.kill();
    world.wait_for_failed(others[0], victim);
    world.observe(40);
    assert_eq!(world.verdict().writes, 0, "it still serves:\n{}", world.timeline());
    if nodes > 2 {
        let told = |&other: &u8| world.log(other).contains("event=unreachable-but-serving");
        assert!(others.iter().any(told), "nobody says that it serves on");
    }
    world.node(victim).web.kill();
    let took = world.wait_for_records(&others, Duration::from_secs(DEAD_LATER) + BACK);
    row.remark(&format!("removed after {:.0} s", took.as_secs_f64()));
    world.observe(AFTER);
    row.judge(&world.verdict(), &Limits::new(Some(DEAD_LATER), 1, &others));
}

#[test]
fn all_apps_down() {
    scenario("All web servers die, then one returns", |row| {
        let mut world = World::start(&Setup::picored(3));
        for n in world.all() {
            world.node(n).web.kill();
        }
        // The first servers may be removed before the last one is found to be down.
        world.observe(15);
        let kept = world.records();
        world.observe(30);
        assert_eq!(world.records(), kept, "the last set is kept:\n{}", world.timeline());
        // Up to here, no healthy server could have been published.
        row.show(&world.verdict(), &Limits::new(None, 3, &[]));
        world.begin();
        world.start_web(2);
        let took = world.wait_for_records(&[2], BACK);
        row.remark(&format!("DNS correct after {:.0} s", took.as_secs_f64()));
        world.observe(AFTER);
        row.judge(&world.verdict(), &Limits::new(Some(DEAD_APP + 3), 1, &[2]));
    });
}

#[test]
fn web_server_down() {
    scenario("3 servers: one web server is down for 30 s", |row| {
        let mut world = World::start(&Setup::picored(3));
        world.node(2).web.kill();
        let took = world.wait_for_records(&[1, 3], BACK);
        row.remark(&format!("removed after {:.0} s", took.as_secs_f64()));
        world.observe(30);
        world.start_web(2);
        world.wait_for_records(&[1, 2, 3], BACK);
        world.observe(AFTER);
        row.judge(&world.verdict(), &Limits::new(Some(DEAD_APP), 2, &[1, 2, 3]));
        assert_eq!(world.runs().len(), 2, "one run each:\n{}", world.timeline());
    });
}

/// The kernel still accepts connections, but the check's request times out.
#[test]
fn web_server_stopped() {
    scenario("3 servers: one web server is suspended for 30 s", |row| {
        let mut world = World::start(&Setup::picored(3));
        // The harder case: the runner removes its own address.
        let sleeper = world.runner();
        let others = world.others(sleeper);
        world.node(sleeper).web.set_stopped(true);
        let took = world.wait_for_records(&others, Duration::from_secs(DEAD_APP) + BACK);
        row.remark(&format!("removed after {:.0} s", took.as_secs_f64()));
        world.observe(30);
        world.node(sleeper).web.set_stopped(false);
        let took = world.wait_for_records(&[1, 2, 3], BACK);
        row.remark(&format!("back after {:.0} s", took.as_secs_f64()));
        world.observe(AFTER);
        row.judge(&world.verdict(), &Limits::new(Some(DEAD_APP), 2, &[1, 2, 3]));
        assert_eq!(world.runs().len(), 2, "one run each:\n{}", world.timeline());
        let failed = |&n: &u8| world.log(n).contains("event=node-failed");
        assert!(!world.all().iter().any(failed), "no picored was away");
    });
}

/// Long enough to suspect all other nodes. The node must not act on that view when it wakes up.
const ASLEEP: u64 = 60;

#[test]
fn picored_stopped() {
    scenario("One picored is suspended for a minute", |row| {
        let mut world = World::start(&Setup::picored(3));
        let sleeper = world.runner();
        world.node(sleeper).agent.stop();
        world.wait_for_failed(world.others(sleeper)[0], sleeper);
        world.observe(ASLEEP);
        world.node(sleeper).agent.cont();
        world.observe(AFTER);
        row.judge(&world.verdict(), &Limits::new(None, 0, &[1, 2, 3]));
        world.assert_only_resyncs();
    });
}

/// The kernel still accepts connections, so only a request reveals the failure.
#[test]
fn server_stopped() {
    scenario("A whole server is suspended for a minute", |row| {
        let mut world = World::start(&Setup::picored(3));
        let sleeper = world.runner();
        let others = world.others(sleeper);
        world.node(sleeper).agent.stop();
        world.node(sleeper).web.set_stopped(true);
        let took = world.wait_for_records(&others, Duration::from_secs(DEAD_NODE) + BACK);
        row.remark(&format!("removed after {:.0} s", took.as_secs_f64()));
        world.observe(ASLEEP);
        world.node(sleeper).web.set_stopped(false);
        world.node(sleeper).agent.cont();
        world.wait_for_records(&[1, 2, 3], BACK);
        world.observe(AFTER);
        row.judge(&world.verdict(), &Limits::new(Some(DEAD_NODE), 2, &[1, 2, 3]));
        let rash = world.runs().into_iter().find(|run| others.iter().any(|other| !run.set.contains(other)));
        assert!(rash.is_none(), "{rash:?} takes out who was there all the time:\n{}", world.timeline());
    });
}
