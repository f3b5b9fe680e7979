//! The invariant that no hold keeps the last good server out. `visitors` calls it once a second in every simulation.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::Value;

use crate::engine::node::Health;
use crate::engine::world::{Down, World};
use crate::judges::excuses::FaultClock;
use crate::stories::failover::at_rest;
use crate::{for_seeds, secs};

/// For the probe of a failed server. It is well below `hold_up`.
const HELD_MAX: Duration = secs(7);

/// For how long each app has been held on each node, by their indices.
pub type Held = BTreeMap<(usize, usize), FaultClock>;

/// `candidates` are the healthy servers that may act, each with an app of which visitors reach no address.
pub fn judge(world: &mut World, candidates: &BTreeSet<(usize, usize)>) {
    let mut before = std::mem::take(&mut world.visitors.held);
    for &(app, node) in candidates {
        let status = world.ask(node, r#"{"cmd":"status","verbose":true}"#);
        if !is_held_beside_the_dead(&status, &world.settings.apps[app]) {
            continue;
        }
        let mut clock = before.remove(&(app, node)).unwrap_or_default();
        let is_late = clock.advance(world.now, false) > HELD_MAX;
        assert!(!is_late, "{}", world.blame(&format!("a hold keeps the last good server out: {status}")));
        world.visitors.held.insert((app, node), clock);
    }

    for (key, mut clock) in before {
        if !candidates.contains(&key) && world.visitors.has_dead_address(key.0) {
            clock.advance(world.now, true);
            world.visitors.held.insert(key, clock);
        }
    }
}

/// The node's checks pass and it knows that no other instance is up, but it does not want itself published.
fn is_held_beside_the_dead(status: &Value, app: &str) -> bool {
    let all = |list: &Value| list.as_array().cloned().unwrap_or_default();
    let Some(app) = all(&status["apps"]).into_iter().find(|it| it["name"] == app) else { return false };
    let is_no_help = |instance: &Value| match instance["node"] == status["node"] {
        true => instance["published"] == false,
        false => {
            instance["state"] == "down" || (instance["member"] == "failed" && instance["published"] == false)
        }
    };
    status["waiting"].is_null()
        && app["publish"].is_array()
        && all(&app["checks"]).iter().all(|check| check["state"] == "up")
        && all(&app["instances"]).iter().all(is_no_help)
}

/// Goal: a site that is restarted on one server after the other is never left with only the one that is down.
#[test]
fn an_app_or_a_server_that_has_just_returned_is_published_when_the_last_other_stops() {
    for_seeds(8, |seed| {
        let mut world = at_rest(World::new(seed).nodes(3).app("web"));
        let is_in =
            |world: &World, node: &str| world.outside.records("web").contains(&world.node(node).addr.ip());
        world.set_health("n1", "web", Health::Down);
        match seed % 2 {
            0 => world.set_health("n2", "web", Health::Down),
            _ => world.crash("n2", Down::Machine),
        }
        world.run_for(secs(60));
        assert!(!is_in(&world, "n2"));
        world.set_health("n3", "web", Health::Down);
        world.run_for(secs(20));
        match seed % 2 {
            0 => world.set_health("n2", "web", Health::Up),
            _ => world.start("n2"),
        }
        let limit = if seed % 2 == 0 { secs(20) } else { secs(12) };
        world.expect_within(limit, "n2 replaces n3", |world| is_in(world, "n2") && !is_in(world, "n3"));
    });
}
