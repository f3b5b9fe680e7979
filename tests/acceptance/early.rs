//! The rules that do not wait for the next check or for a failure: the listener lookup, `deadtime` and `outside`.

use serde_json::json;

use crate::scenario::{BACK, DEAD_APP, DEAD_NODE, scenario};
use crate::support::namespaces::net::rule;
use crate::verdict::Limits;
use crate::world::{Setup, World};

/// Only the lookup of the listener can start these checks.
#[test]
fn web_server_stops_between_checks() {
    scenario("3 servers with hourly checks: one web server stops and returns", |row| {
        let mut world = World::start(&Setup::picored(3).with(|config| {
            config["apps"]["web"]["interval"] = json!("1h");
            config["apps"]["web"]["fastinter"] = json!("1s");
        }));
        world.node(2).web.kill();
        let took = world.wait_for_records(&[1, 3], BACK);
        row.remark(&format!("removed after {:.0} s", took.as_secs_f64()));
        world.start_web(2);
        world.wait_for_records(&[1, 2, 3], BACK);
        world.observe(10);
        row.judge(&world.verdict(), &Limits::new(Some(DEAD_APP), 2, &[1, 2, 3]));
    });
}

/// The suspicion lasts a minute here, so only `deadtime` can remove the server.
#[test]
fn runner_goes_silent() {
    scenario("3 servers with `deadtime`: the runner goes offline", |row| {
        let world = World::start(&Setup::picored(3).with(|config| {
            config["suspicion_mult"] = json!(60);
            config["safety"]["deadtime"] = json!("8s");
        }));
        let victim = world.runner();
        let others = world.others(victim);
        world.isolate(victim);
        let took = world.wait_for_records(&others, BACK);
        row.remark(&format!("removed after {:.0} s", took.as_secs_f64()));
        world.observe(5);
        assert!(others.iter().all(|&other| world.state(other, victim) == "suspect"), "{}", world.timeline());
        world.heal();
        world.wait_for_records(&[1, 2, 3], BACK);
        world.observe(10);
        row.judge(&world.verdict(), &Limits::new(Some(DEAD_NODE), 2, &[1, 2, 3]));
    });
}

#[test]
fn firewall_blocks_a_web_server() {
    scenario("3 servers with `outside`: a firewall bans one observer, then both", |row| {
        let world =
            World::start(&Setup::picored(3).with(|config| config["apps"]["web"]["outside"] = json!("3s")));
        let says = |text: &str| world.output(2, &["status"]).contains(text);
        rule("cuts iifname n1 oifname n2 tcp dport 80 drop");
        world.wait("the warning", BACK, || says("n1 cannot reach http://"));
        world.observe(10);
        assert_eq!(world.verdict().writes, 0, "one observer still reaches it:\n{}", world.timeline());
        rule("cuts iifname n3 oifname n2 tcp dport 80 drop");
        let took = world.wait_for_records(&[1, 3], BACK);
        row.remark(&format!("removed after {:.0} s", took.as_secs_f64()));
        assert!(says("the others cannot reach http://") && world.log(2).contains("event=app-unreachable"));
        world.heal();
        world.wait_for_records(&[1, 2, 3], BACK);
        world.observe(10);
        row.judge(&world.verdict(), &Limits::new(None, 2, &[1, 2, 3]));
    });
}
