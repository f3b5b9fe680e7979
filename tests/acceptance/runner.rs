//! The runner dies while its handler runs.

use std::time::Duration;

use crate::scenario::{BACK, scenario};
use crate::verdict::Limits;
use crate::world::{Setup, World};

/// The others wait for the handler's timeout plus 10 s before they take over. The rest is a margin for a busy
/// machine.
const TAKEOVER: Duration = Duration::from_secs(20 + 10 + 15);
/// The run is 2 s old at the kill, and a busy machine may add to that. Without the wait, a takeover takes 7 s.
const TAKEOVER_MIN: Duration = Duration::from_secs(20);

#[test]
fn killed_in_mid_run() {
    scenario("The runner is killed while its handler runs", |row| {
        let mut world = World::start(&Setup::picored(3));
        let runner = world.runner();
        let others = world.others(runner);
        world.scripts.set_slow(true);
        world.node(others[0]).web.kill();
        world.wait("the runner to begin", BACK, || world.runs().iter().any(|run| run.node == runner));
        world.observe(2);
        world.kill_all(runner, true);
        world.scripts.set_slow(false);
        let took = world.wait("another to run", TAKEOVER, || {
            world.runs().iter().any(|run| run.node != runner && run.exit == Some(0))
        });
        assert!(took >= TAKEOVER_MIN, "a takeover after {took:?}:\n{}", world.timeline());
        row.remark(&format!("another node took over after {:.0} s", took.as_secs_f64()));
        let left = [runner, others[1]];
        world.wait_for_records(&left, BACK);
        world.observe(20);
        // No limit for the dead address: it stays during the slow run and the wait for its timeout.
        row.judge(&world.verdict(), &Limits::new(None, 1, &left));
        let by_runner = world.runs().into_iter().filter(|run| run.node == runner);
        assert!(by_runner.into_iter().all(|run| run.ended.is_none()), "it was killed:\n{}", world.timeline());
    });
}
