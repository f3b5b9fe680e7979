//! Scenarios for the safety rules, which src/safety/README.md describes.

use picored::safety::{AllDown, MinUp, OnNoQuorum};
use picored::time::Instant;

use crate::engine::node::{Behaviour, Health};
use crate::engine::world::{Down, World};
use crate::stories::runner::{
    DOWN_WITHIN, NODE_DOWN_WITHIN, RESYNC, is_right, never_empty, others, runner, runs, web, with,
};
use crate::{for_seeds, millis, mins, secs};

/// Asserts that only resyncs run, and the records stay the same, during and shortly after `disturbance`.
fn changes_nothing(
    mut world: World,
    lasts: std::time::Duration,
    disturbance: impl FnOnce(&mut World),
) -> World {
    let (since, before) = (world.now, world.records("web"));
    world.always("the records stay", move |world| world.records("web") == before);
    disturbance(&mut world);
    world.run_for(lasts);
    let count = runs(&world, since);
    assert_eq!(count, 0, "{}", world.blame("a run"));
    world
}

#[test]
fn two_healthy_servers_whose_link_is_cut_change_nothing() {
    for_seeds(10, |seed| {
        for witnesses in [0, 2] {
            let world = with(seed, 2, |settings| settings.witnesses = witnesses);
            let mut world = match witnesses {
                0 => changes_nothing(world, mins(5), |world| world.cut("n1", "n2")),
                _ => {
                    let mut world = world;
                    never_empty(&mut world);
                    world.cut("n1", "n2");
                    world.run_for(mins(5));
                    world
                }
            };
            world.heal();
            world.expect_within(mins(3), "all see all", World::all_see_all);
            is_right(&mut world, mins(3), "both are there");
        }
    });
}

#[test]
fn blocking_only_the_gossip_port_changes_nothing() {
    for_seeds(10, |seed| {
        for nodes in [2, 3, 4] {
            let world = with(seed, nodes, |settings| settings.witnesses = 2);
            let mut world = changes_nothing(world, mins(5), |world| world.block_gossip("n1"));
            world.heal();
            world.expect_within(mins(3), "all see all", World::all_see_all);
            is_right(&mut world, secs(30), "all are there");
        }
    });
}

#[test]
fn an_isolated_node_freezes_and_the_other_two_continue() {
    for_seeds(10, |seed| {
        let mut world = web(seed, 3);
        never_empty(&mut world);
        let since = world.now;
        world.partition(&["n1"]);
        is_right_on_the_side(&mut world, &["n2", "n3"]);
        world.set_health("n2", "web", Health::Down);
        world.run_for(mins(5));
        assert_eq!(world.records("web"), ["n3"], "{}", world.full_picture());
        let by_it = world.outside.starts.iter().filter(|start| start.at > since && start.by == "n1").count();
        assert_eq!(by_it, 0, "{}", world.blame("the minority ran"));
        world.set_health("n2", "web", Health::Up);
        world.heal();
        is_right(&mut world, mins(3), "all are back");
    });
}

fn is_right_on_the_side(world: &mut World, side: &[&str]) {
    world.expect_within(NODE_DOWN_WITHIN + secs(10), "they carry on", |world| world.records("web") == side);
}

#[test]
fn a_node_without_internet_does_nothing_and_is_removed() {
    for_seeds(10, |seed| {
        let mut world = with(seed, 3, |settings| settings.witnesses = 2);
        never_empty(&mut world);
        world.partition(&["n1"]);
        world.cut_from_internet("n1");
        is_right_on_the_side(&mut world, &["n2", "n3"]);
        world.run_for(mins(3));
        world.heal();
        is_right(&mut world, mins(3), "all are back");
    });
}

#[test]
fn with_the_witness_down_as_well_half_a_cluster_freezes() {
    for_seeds(10, |seed| {
        let mut world = with(seed, 2, |settings| settings.witnesses = 2);
        world.witness_off.extend([0, 1]);
        world.run_for(mins(1));
        let mut world = changes_nothing(world, mins(5), |world| world.crash("n1", Down::Machine));
        world.start("n1");
        is_right(&mut world, mins(2), "both are there");
    });
}

#[test]
fn one_of_two_servers_removes_the_dead_one_if_a_witness_answers() {
    for_seeds(10, |seed| {
        let mut world = with(seed, 2, |settings| settings.witnesses = 2);
        never_empty(&mut world);
        world.crash("n1", Down::Machine);
        // `half_delay` is 15 s.
        is_right(&mut world, NODE_DOWN_WITHIN + secs(20), "its address is gone");
        world.start("n1");
        is_right(&mut world, mins(2), "it is back");
    });
}

#[test]
fn a_server_whose_picored_is_killed_stays_published_while_it_serves() {
    for_seeds(10, |seed| {
        for nodes in [2, 3, 5] {
            let world = with(seed, nodes, |settings| settings.witnesses = 1);
            let mut world = changes_nothing(world, mins(9), |world| world.crash("n2", Down::Process));
            world.start("n2");
            world.run_for(mins(2));
            assert!(world.records_are_right(), "{}", world.full_picture());
        }
        let mut world = web(seed, 3);
        world.crash("n2", Down::Process);
        world.run_for(mins(5));
        // The address is probed every 30 s.
        world.set_health("n2", "web", Health::Down);
        world.expect_within(secs(30 + 5 + 3 + 5 + 2), "its address is gone", |world| {
            world.records("web") == ["n1", "n3"]
        });
    });
}

#[test]
fn with_all_apps_down_the_last_set_is_kept() {
    for_seeds(10, |seed| {
        let mut world = web(seed, 3);
        never_empty(&mut world);
        for name in world.names() {
            world.set_health(&name, "web", Health::Down);
            let pause = world.rng.duration_below(secs(40));
            world.run_for(pause);
        }
        world.run_for(mins(30));
        for name in world.names() {
            world.set_health(&name, "web", Health::Up);
        }
        is_right(&mut world, mins(3), "all are back");
    });
}

#[test]
fn rebooting_the_cluster_in_any_order_changes_nothing() {
    for_seeds(10, |seed| {
        for nodes in [2, 3, 5] {
            let world = web(seed, nodes);
            changes_nothing(world, mins(4), |world| {
                for name in world.names() {
                    world.crash(&name, Down::Machine);
                }
                let away = secs(1) + world.rng.duration_below(mins(3));
                world.run_for(away);
                let mut order = world.names();
                world.rng.shuffle(&mut order);
                for name in order {
                    world.start(&name);
                    // A node that stays down longer would rightly be removed.
                    let pause = world.rng.duration_below(secs(3));
                    world.run_for(pause);
                }
            });
        }
    });
}

#[test]
fn pausing_a_node_for_a_minute_causes_no_wrong_change() {
    for_seeds(10, |seed| {
        for whole_machine in [false, true] {
            let mut world = web(seed, 3);
            never_empty(&mut world);
            match whole_machine {
                true => world.suspend("n1"),
                false => world.freeze("n1"),
            }
            world.run_for(mins(1));
            let since = world.now;
            world.thaw("n1");
            world.run_for(mins(3));
            assert!(world.records_are_right(), "{}", world.full_picture());
            let others: Vec<_> = ["n2", "n3"].map(|name| world.node(name).addr.ip()).into();
            let rash = |start: &&crate::engine::outside::Start| {
                start.by == "n1" && others.iter().any(|addr| !start.told.addrs.contains(addr))
            };
            assert_eq!(
                world.outside.starts_since(since).filter(rash).count(),
                0,
                "{}",
                world.blame("n1 removed a healthy peer")
            );
        }
    });
}

/// Method: n1 has no route to n2 and reaches it only through n3. When n4 and n5 are gone, half of its peers
/// are unreachable, so its self-check fails. Both n1 and n2 see a majority throughout, but only n2 updates
/// its voters.
#[test]
fn a_node_that_fails_its_self_check_keeps_its_voters() {
    for_seeds(10, |seed| {
        let mut world = web(seed, 5);
        never_empty(&mut world);
        world.run_for(mins(2));
        assert_eq!((electorate(&mut world, "n1"), electorate(&mut world, "n2")), (5, 5));
        let n2 = world.node("n2").addr;
        world.node_mut("n1").no_route = vec![n2];
        world.crash("n4", Down::Machine);
        world.crash("n5", Down::Machine);
        world.run_for(mins(5));
        assert!(world.sees("n1", "n2").is_some_and(|seen| seen.is_alive()), "{}", world.full_picture());
        let seen = (electorate(&mut world, "n1"), electorate(&mut world, "n2"));
        assert_eq!(seen, (5, 3), "{}", world.full_picture());
        world.node_mut("n1").no_route.clear();
        world.expect_within(mins(3), "it updates its voters once it can send", |world| {
            electorate(world, "n1") == 3
        });
    });
}

fn electorate(world: &mut World, name: &str) -> u64 {
    let index = world.index(name);
    world.ask(index, r#"{"cmd":"status"}"#)["quorum"]["electorate"].as_u64().expect("the quorum rule is on")
}

/// All nodes but one pause, like virtual machines on a swapping host. The remaining node is a minority.
#[test]
fn the_only_unpaused_node_does_not_remove_the_others() {
    for_seeds(10, |seed| {
        for (nodes, on_no_quorum) in
            [(3, OnNoQuorum::Freeze), (5, OnNoQuorum::Freeze), (3, OnNoQuorum::WithdrawSelf)]
        {
            let mut world = with(seed, nodes, |settings| settings.on_no_quorum = on_no_quorum);
            never_empty(&mut world);
            let rest = others(&world, "n1");
            for name in &rest {
                world.suspend(name);
            }
            world.run_for(mins(2));
            let still = rest.iter().all(|name| world.records("web").contains(name));
            assert!(still, "{}", world.full_picture());
            for name in &rest {
                world.thaw(name);
            }
            is_right(&mut world, mins(3), "all are there");
        }
    });
}

#[test]
fn a_node_without_quorum_withdraws_itself_if_configured() {
    for_seeds(10, |seed| {
        let mut world = with(seed, 3, |settings| settings.on_no_quorum = OnNoQuorum::WithdrawSelf);
        never_empty(&mut world);
        // Only gossip is blocked. It still reaches DNS, and the others see it as failed but serving.
        world.block_gossip("n1");
        world.expect_within(mins(2), "it has gone", |world| world.records("web") == ["n2", "n3"]);
        world.heal();
        is_right(&mut world, mins(3), "it is back");
    });
}

#[test]
fn two_nodes_that_withdraw_without_quorum_do_not_publish_each_other_again() {
    for_seeds(10, |seed| {
        let mut world = with(seed, 5, |settings| settings.on_no_quorum = OnNoQuorum::WithdrawSelf);
        never_empty(&mut world);
        // The two still reach DNS, and they answer the probes of the other three.
        for (a, b) in [(0, 2), (0, 3), (0, 4), (1, 2), (1, 3), (1, 4)] {
            world.net.block_gossip(a, b);
            world.net.block_gossip(b, a);
        }
        world.disturb();
        world.expect_within(mins(3), "both have gone", |world| world.records("web") == ["n3", "n4", "n5"]);
        world.run_for(mins(1));
        assert_eq!(world.records("web"), ["n3", "n4", "n5"], "{}", world.full_picture());
        world.heal();
        is_right(&mut world, mins(4), "both are back");
    });
}

#[test]
fn a_node_whose_probe_failed_stays_published_if_the_cut_heals_before_the_run() {
    for_seeds(20, |seed| {
        let mut world = web(seed, 3);
        let first = runner(&world);
        let victim = others(&world, &first)[0].clone();
        let address = world.node(&victim).addr.ip();
        world.crash(&victim, Down::Process);
        for name in others(&world, &victim) {
            world.cut(&name, &victim);
        }
        world.expect_within(mins(1), "it is failed", |world| world.all_see(&victim, &["failed"]));
        // Heal at some point during `node_down_after` (5 s) and the debounce (3 s).
        let pause = world.rng.duration_below(secs(8));
        world.run_for(pause);
        if world.outside.writes.last().is_some_and(|write| !write.addrs.contains(&address)) {
            return; // with this seed, the address is already removed
        }
        let running = world.nodes.iter().any(|node| !node.runs.is_empty());
        world.heal();
        let since = world.now + millis(1);
        world.run_for(mins(2));
        let late = world.outside.starts.iter().filter(|start| start.at > since);
        let rash = late.filter(|start| start.told.remove.contains(&address)).count();
        assert!(running || rash == 0, "{}", world.blame("it served when the run began"));
        is_right(&mut world, mins(1), "it serves, and stays");
    });
}

/// The nodes have different configurations, and the runner's applies.
#[test]
fn nodes_with_different_all_down_and_min_up_do_not_undo_each_other() {
    for_seeds(10, |seed| {
        let mut world = World::new(seed).nodes(3).app("web");
        let base = world.settings.clone();
        let list = vec!["192.0.2.99".parse().expect("an address")];
        let different = [
            (AllDown::Keep, MinUp::Count(1)),
            (AllDown::Fallback(list), MinUp::Count(2)),
            (AllDown::All, MinUp::Percent(50)),
        ];
        for (node, (all_down, min_up)) in world.nodes.iter_mut().zip(different) {
            let mut own = base.clone();
            (own.all_down, own.min_up) = (all_down, min_up);
            node.settings = Some(own);
        }
        let mut world = world.settled();
        world.run_for(mins(3));
        never_empty(&mut world);
        let since = world.now;
        for name in world.names() {
            world.set_health(&name, "web", Health::Down);
            let pause = world.rng.duration_below(secs(20));
            world.run_for(pause);
        }
        world.run_for(mins(30));
        let count = runs(&world, since);
        assert!(count <= 4, "{}", world.blame(&format!("{count} runs undo each other")));
        for name in world.names() {
            world.set_health(&name, "web", Health::Up);
        }
        is_right(&mut world, mins(4), "all are back");
    });
}

/// Goal: the next run repairs a partial update.
#[test]
fn a_run_that_wrote_and_failed_is_followed_by_another() {
    for_seeds(10, |seed| {
        let mut world = web(seed, 3);
        never_empty(&mut world);
        let first = runner(&world);
        let other = others(&world, &first)[0].clone();
        world.script(&first, [Behaviour::FailAfter(1)]);
        let since = world.now;
        world.set_health(&other, "web", Health::Down);
        world.expect_within(DOWN_WITHIN + secs(10), "a second run", |world| runs(world, since) == 2);
        world.run_for(RESYNC / 2);
        assert_eq!(runs(&world, since), 2, "{}", world.blame("expected one failed run and one retry"));
    });
}

/// Goal: if a bad update stops most web servers within minutes, at most half are removed until an operator
/// forces it.
#[test]
fn max_remove_limits_the_removals_within_five_minutes() {
    for_seeds(10, |seed| {
        let mut world = with(seed, 6, |settings| settings.max_remove = Some(50));
        world.always("half of them stay", |world| {
            world.records("web").len() >= 3 || world.nodes[0].synced_at.is_some()
        });
        for name in ["n2", "n3", "n4", "n5", "n6"] {
            world.set_health(name, "web", Health::Down);
            let pause = world.rng.duration_below(secs(8));
            world.run_for(pause);
        }
        world.run_for(mins(3));
        for name in world.names() {
            world.force(&name);
        }
        is_right(&mut world, mins(1), "the operator forced it");
    });
}

/// A returning member waits for `hold_up`, and longer if it flaps.
#[test]
fn a_machine_that_comes_back_is_published_after_hold_up() {
    for_seeds(10, |seed| {
        let mut world = with(seed, 3, |settings| settings.check_interval = secs(1));
        world.crash("n2", Down::Machine);
        is_right(&mut world, NODE_DOWN_WITHIN, "it is gone");
        world.start("n2");
        world.expect_within(secs(20), "it is alive", |world| world.all_see("n2", &["alive"]));
        let took = world.expect_within(mins(1), "it is back", |world| world.records_are_right());
        assert!(took > secs(13), "{}", world.blame(&format!("published after {took:?}")));
    });
}

/// Goal: with `all_down: empty`, a healthy node that is still held prevents emptying the records.
#[test]
fn the_records_are_not_emptied_while_a_returned_member_is_held() {
    for_seeds(10, |seed| {
        let mut world = with(seed, 3, |settings| {
            (settings.all_down, settings.min_up) = (AllDown::Empty, MinUp::Count(2));
            settings.check_interval = secs(1);
        });
        never_empty(&mut world);
        world.crash("n1", Down::Machine);
        is_right(&mut world, NODE_DOWN_WITHIN, "it is gone");
        world.start("n1");
        world.expect_within(secs(20), "it is alive", |world| world.all_see("n1", &["alive"]));
        world.run_for(secs(3));
        world.set_health("n2", "web", Health::Down);
        world.expect_within(mins(1), "two are up", |world| world.records("web") == ["n1", "n3"]);
    });
}

/// Goal: a node without quorum does not withdraw itself if it sees a node that may act. Method: the voters of
/// n2 and n3 are only these two, while n1 was away and remembers all three. Then n2 is removed. n3 could
/// withdraw, because it is the half without the smallest name.
#[test]
fn a_node_without_quorum_defers_to_one_with_quorum() {
    for_seeds(10, |seed| {
        for (stays, gone) in [("n2", "n3"), ("n3", "n2")] {
            let mut world = with(seed, 3, |settings| settings.on_no_quorum = OnNoQuorum::WithdrawSelf);
            never_empty(&mut world);
            world.crash("n1", Down::Machine);
            world.run_for(mins(4));
            world.crash(gone, Down::Machine);
            world.node_mut(gone).gone_for_good = true;
            world.run_for(secs(1));
            world.start("n1");
            world.expect_within(mins(4), "both are published", |world| world.records("web") == ["n1", stays]);
            let since = world.now;
            world.run_for(mins(9));
            let count = runs(&world, since);
            assert!(count <= 1, "{}", world.blame(&format!("{count} runs: {stays} and n1 undo each other")));
        }
    });
}

/// The survivor cannot know whether its peer died or it is cut off itself.
#[test]
fn the_survivor_of_two_servers_changes_nothing_without_a_witness() {
    for_seeds(10, |seed| {
        let mut world = changes_nothing(web(seed, 2), mins(5), |world| world.crash("n1", Down::Machine));
        world.start("n1");
        is_right(&mut world, mins(2), "both are there");
    });
}

/// When this node last logged `event`.
fn said(world: &World, name: &str, event: &str) -> Option<Instant> {
    world.node(name).notes.iter().rev().find(|note| note.event == event).map(|note| note.at)
}

/// Goal: after regaining a majority, the settle rule waits for a push/pull, because the node's view is stale.
/// An operator's `join` causes one at once.
#[test]
fn join_ends_the_wait_after_a_majority_is_regained() {
    for_seeds(10, |seed| {
        let mut world = web(seed, 3);
        for name in ["n2", "n3"] {
            world.suspend(name);
        }
        world.run_for(mins(2));
        assert!(said(&world, "n1", "no-quorum").is_some(), "{}", world.full_picture());
        let since = world.now;
        for name in ["n2", "n3"] {
            world.thaw(name);
        }
        while said(&world, "n1", "quorum").is_none_or(|at| at < since) {
            assert!(world.now.since(since) < mins(1), "{}", world.blame("it did not regain quorum"));
            world.run_for(millis(20));
        }
        let back = said(&world, "n1", "quorum").expect("just seen");
        let acts = said(&world, "n1", "may-act").is_some_and(|at| at >= back);
        // The quorum is logged only once a ping has arrived, and a push/pull may have come before that.
        let has_waited = said(&world, "n1", "waiting").is_some_and(|at| (since..=back).contains(&at));
        assert!(has_waited, "{}", world.blame("it did not wait"));
        let target = world.node("n2").addr;
        world.say(0, &format!(r#"{{"cmd":"join","targets":["{target}"]}}"#));
        // Without `join` the wait is 5 s.
        world.run_for(secs(2));
        // After so many failed probes, its health score may block it for longer.
        let status = world.ask(0, r#"{"cmd":"status"}"#).to_string();
        assert!(
            acts || !status.contains("waiting for its latest state"),
            "{}",
            world.blame(&format!("it still waits for a push/pull: {status}"))
        );
    });
}

/// Goal: time spent suspended does not count towards the stable minute that changes the voters. Method: n1
/// sees n3 die and is suspended. It wakes up cut off from n2, which serves.
#[test]
fn a_suspended_nodes_view_does_not_count_as_stable() {
    for_seeds(10, |seed| {
        let mut world = with(seed, 3, |settings| (settings.witnesses, settings.verify) = (1, false));
        world.always("n2 stays", |world| world.records("web").contains(&"n2".to_string()));
        world.crash("n3", Down::Machine);
        let sees = |world: &mut World| world.sees("n1", "n3").is_some_and(|seen| seen.state == "failed");
        world.expect_within(mins(1), "n1 noticed", sees);
        world.suspend("n1");
        world.partition(&["n1"]);
        world.run_for(mins(2));
        world.thaw("n1");
        world.run_for(mins(5));
        world.heal();
        is_right(&mut world, mins(4), "n1 and n2 are there");
    });
}

#[test]
fn the_last_healthy_server_does_not_withdraw_itself() {
    for_seeds(10, |seed| {
        let mut world = with(seed, 3, |settings| settings.on_no_quorum = OnNoQuorum::WithdrawSelf);
        world.always("n1 stays", |world| world.records("web").contains(&"n1".to_string()));
        for name in ["n2", "n3"] {
            world.crash(name, Down::Machine);
        }
        world.run_for(mins(10));
        for name in ["n2", "n3"] {
            world.start(name);
        }
        is_right(&mut world, mins(3), "all are there");
    });
}

/// Goal: each value of `all_down` is applied, and the first server to recover then replaces that set.
#[test]
fn with_all_apps_down_the_records_hold_what_all_down_says() {
    for_seeds(10, |seed| {
        let list = vec!["192.0.2.99".parse().expect("an address"), "192.0.2.98".parse().expect("an address")];
        for all_down in [AllDown::Empty, AllDown::Fallback(list), AllDown::All] {
            let mut world = with(seed, 3, |settings| settings.all_down = all_down);
            for name in world.names() {
                world.set_health(&name, "web", Health::Down);
            }
            world.run_for(DOWN_WITHIN);
            is_right(&mut world, secs(10), "nobody is up");
            world.run_for(mins(11));
            world.set_health("n2", "web", Health::Up);
            world.expect_within(mins(2), "n2 is back", |world| world.records("web") == ["n2"]);
        }
    });
}

#[test]
fn a_restart_of_the_runner_does_not_shorten_hold_up() {
    for_seeds(10, |seed| {
        let mut world = with(seed, 3, |settings| settings.check_interval = secs(1));
        let first = runner(&world);
        let victim = others(&world, &first)[0].clone();
        world.crash(&victim, Down::Machine);
        is_right(&mut world, NODE_DOWN_WITHIN, "it is gone");
        // Give the runner time to save its state.
        world.run_for(secs(10));
        world.start(&victim);
        world.expect_within(secs(20), "it is alive", |world| world.all_see(&victim, &["alive"]));
        let back = world.now;
        world.crash(&first, Down::Process);
        world.run_for(millis(500));
        world.start(&first);
        is_right(&mut world, mins(1), "it is back");
        let took = world.now.since(back);
        assert!(took > secs(12), "{}", world.blame(&format!("published after {took:?}")));
    });
}
