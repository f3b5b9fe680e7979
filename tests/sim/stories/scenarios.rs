//! Membership scenarios. Those about DNS records are in [`crate::stories::records`].

use crate::engine::settings::{first_address, picored_timing};
use crate::engine::world::{Down, World};
use crate::{for_seeds, hours, mins, say, secs};

/// Starts all nodes within 2 s, each joining the first three. They must all see each other within `limit`.
fn joins_within(nodes: usize, limit: std::time::Duration) {
    for_seeds(5, |seed| {
        let mut world = World::new(seed).nodes(nodes);
        let start = world.now;
        world.start_all();
        world.expect_within(limit - secs(2), "all see all", World::all_see_all);
        let took = world.now.since(start);
        assert_eq!(world.failures(), 0, "{}", world.blame("somebody was declared failed while joining"));
        say(&format!("  join of {nodes} nodes, seed {seed}: complete {took:?} after the first start"));
    });
}

#[test]
fn three_nodes_converge_within_ten_seconds() {
    joins_within(3, secs(10));
}

#[test]
fn ten_nodes_converge_within_ten_seconds() {
    joins_within(10, secs(10));
}

#[test]
fn fifty_nodes_converge_within_thirty_seconds() {
    joins_within(50, secs(30));
}

#[test]
fn nodes_join_while_every_tenth_packet_is_lost() {
    for_seeds(5, |seed| {
        let mut world = World::new(seed).nodes(10).loss(0.1).started();
        world.expect_within(mins(1), "all see all", World::all_see_all);
    });
}

#[test]
fn a_node_that_was_alone_for_an_hour_is_found_within_ninety_seconds() {
    for_seeds(3, |seed| {
        let mut world = World::new(seed).nodes(3);
        world.start("n1");
        world.run_for(hours(1));
        world.start_all();
        // n1 retries its join targets at least every 60 s, and the new nodes try theirs at once.
        world.expect_within(secs(90), "all see all", World::all_see_all);
    });
}

#[test]
fn an_encrypted_cluster_converges_and_rejects_another_key() {
    for_seeds(3, |seed| {
        let mut world = World::new(seed).nodes(3).with(|settings| settings.key = Some([7; 16])).settled();
        world = world.nodes(1).with(|settings| settings.key = Some([8; 16]));
        world.start("n4");
        world.run_for(mins(3));
        for name in ["n1", "n2", "n3"] {
            assert_eq!(world.sees(name, "n4"), None, "{}", world.blame("a stranger was let in"));
        }
    });
}

/// Goal: no false alarm where nothing is wrong.
/// Method: a simulated day of ten nodes with jitter but without loss, with the default timing.
#[test]
fn there_is_no_false_alarm_in_a_day_of_ten_nodes() {
    for_seeds(1, |seed| {
        let mut world = World::new(seed).nodes(10).settled();
        world.inspect_every = mins(30);
        world.run_for(hours(24));
        let alarms = world.count("node-failed") + world.count("node-suspect");
        assert_eq!(alarms, 0, "{}", world.blame("false alarms"));
        assert!(world.all_see_all(), "{}", world.full_picture());
        let per_second = world.net.bytes / (24 * 3_600 * 10);
        say(&format!(
            "  a day of 10 nodes, seed {seed}: no alarm; {} steps, {} datagrams, {per_second} bytes/s sent by each",
            world.steps, world.net.datagrams
        ));
    });
}

/// Runs for half an hour under loss and counts false alarms. Then all nodes must see each other at some
/// moment, while the loss continues.
fn survives_loss(part: f64, alarms_max_per_hour: usize) {
    let counted = std::sync::Mutex::new((0, 0));
    for_seeds(4, |seed| {
        let mut world = World::new(seed).nodes(10).settled();
        world.net.link.loss = part;
        world.run_for(mins(30));
        {
            let mut counted = counted.lock().expect("nothing panics with it");
            *counted = (counted.0 + world.failures(), counted.1 + 1);
        }
        let took = world.expect_within(mins(3), "all see all although packets are lost", World::all_see_all);
        let suspicions = world.count("node-suspect");
        say(&format!(
            "  {:.0} % loss for 30 min, 10 nodes, seed {seed}: {} times said failed, {suspicions} suspected; all seen {took:?} later",
            part * 100.0,
            world.failures(),
        ));
    });
    let (failed, runs) = counted.into_inner().expect("nothing panicked with it");
    let per_hour = failed * 2 / runs.max(1);
    assert!(per_hour <= alarms_max_per_hour, "{per_hour} false alarms an hour at {part} loss");
}

#[test]
fn ten_percent_loss_causes_no_false_failure() {
    survives_loss(0.1, 0);
}

#[test]
fn thirty_percent_loss_causes_only_temporary_false_failures() {
    // Each of the nine other nodes logs the same false alarm.
    survives_loss(0.3, 90);
}

/// One node fails and returns ten times. It must end up alive, and no other node may be declared failed.
fn survives_flapping(seed: u64, nodes: usize) {
    let mut world = World::new(seed).nodes(nodes).settled();
    for round in 0..10 {
        let how = if round % 2 == 0 { Down::Machine } else { Down::Process };
        world.crash("n2", how);
        let away = secs(2) + world.rng.duration_below(secs(60));
        world.run_for(away);
        world.start("n2");
        let back = secs(5) + world.rng.duration_below(secs(40));
        world.run_for(back);
    }
    world.expect_within(mins(1), "all see all after the flapping", World::all_see_all);
    let notes = || world.nodes.iter().flat_map(|node| &node.notes);
    let accused = notes().find(|note| note.event == "node-failed" && note.node != "n2");
    if let Some(note) = accused {
        panic!("{}", world.blame(&format!("{} was declared failed but was never down", note.node)));
    }
}

#[test]
fn a_flapping_node_ends_up_alive() {
    for_seeds(5, |seed| {
        for nodes in [3, 5, 10] {
            survives_flapping(seed, nodes);
        }
    });
}

#[test]
fn a_flapping_node_among_fifty_ends_up_alive() {
    for_seeds(2, |seed| survives_flapping(seed, 50));
}

/// Cuts off two fifths of the nodes for ten minutes. Both sides must notice, and must merge again afterwards.
fn heals(seed: u64, nodes: usize) {
    let mut world = World::new(seed).nodes(nodes).settled();
    let names = world.names();
    let (here, there) = names.split_at(nodes * 2 / 5);
    world.partition(&here.iter().map(String::as_str).collect::<Vec<_>>());
    world.run_for(mins(10));
    let across = [(&here[0], &there[0]), (&there[1], &here[0])];
    for (one, other) in across {
        let seen = world.sees(one, other).map(|seen| seen.state);
        assert_ne!(seen, Some("alive"), "{}", world.blame("a cut was not noticed in 10 min"));
    }
    world.heal();
    world.expect_within(mins(2), "all see all after healing", World::all_see_all);
}

#[test]
fn both_sides_of_a_partition_see_each_other_again_within_two_minutes_of_healing() {
    for_seeds(5, |seed| {
        for nodes in [3, 5, 10] {
            heals(seed, nodes);
        }
    });
}

#[test]
fn both_sides_of_a_partition_of_fifty_see_each_other_again_within_two_minutes_of_healing() {
    for_seeds(2, |seed| heals(seed, 50));
}

#[test]
fn a_node_that_could_only_receive_rejoins_after_healing() {
    for_seeds(5, |seed| {
        let mut world = World::new(seed).nodes(5).settled();
        for other in ["n1", "n3", "n4", "n5"] {
            world.cut_one_way("n2", other);
        }
        world.run_for(mins(5));
        world.heal();
        world.expect_within(mins(2), "all see all after healing", World::all_see_all);
    });
}

/// Goal: indirect probes work around one broken link (SWIM 3.1).
#[test]
fn one_broken_link_among_five_nodes_causes_no_failure() {
    for_seeds(5, |seed| {
        let mut world = World::new(seed).nodes(5).settled();
        world.cut("n1", "n2");
        world.run_for(mins(30));
        assert_eq!(
            world.failures(),
            0,
            "{}",
            world.blame("a node that three others reach was said to have failed")
        );
        // The indirect probes succeed, so no node is even suspected.
        assert_eq!(world.count("node-suspect"), 0, "{}", world.blame("indirect probes did not help"));
    });
}

/// Goal: a node without a route does not blame its peers, and rejoins afterwards.
#[test]
fn a_node_whose_uplink_is_gone_declares_nobody_failed() {
    for_seeds(5, |seed| {
        let mut world = World::new(seed).nodes(5).settled();
        world.partition(&["n2"]);
        world.node_mut("n2").no_uplink = true;
        world.run_for(mins(15));
        let accused = world.node("n2").count("node-failed") + world.node("n2").count("node-suspect");
        assert_eq!(accused, 0, "{}", world.blame("it blamed peers for its own send errors"));
        assert!(world.all_see("n2", &["failed"]) || world.node("n1").count("node-failed") > 0);
        world.node_mut("n2").no_uplink = false;
        world.heal();
        world.expect_within(mins(2), "all see all after the uplink is back", World::all_see_all);
    });
}

#[test]
fn a_node_that_leaves_is_shown_as_left_and_never_as_failed() {
    for_seeds(5, |seed| {
        let mut world = World::new(seed).nodes(5).settled();
        world.leave("n3");
        world.expect_within(secs(90), "it ended by itself", |world| world.node("n3").exited.is_some());
        assert_eq!(world.node("n3").exited, Some(0), "{}", world.blame("a leave must exit with 0"));
        world.expect_within(secs(10), "everybody shows it as left", |world| world.all_see("n3", &["left"]));
        world.run_for(mins(5));
        assert_eq!(world.failures(), 0, "{}", world.blame("a node that left was declared failed"));
        world.start("n3");
        world.expect_within(mins(1), "it is back", World::all_see_all);
    });
}

#[test]
fn a_failed_node_is_accepted_at_a_new_address() {
    for_seeds(5, |seed| {
        let mut world = World::new(seed).nodes(5).settled();
        world.crash("n2", Down::Machine);
        world.expect_within(mins(3), "it is failed everywhere", |world| world.all_see("n2", &["failed"]));
        world.move_to_new_address("n2");
        world.start("n2");
        world.expect_within(mins(1), "all see it at its new address", World::all_see_all);
    });
}

/// Method: the node returns before its failure is detected, so its name is still taken. Peers that see both
/// addresses find that the old one does not answer.
#[test]
fn a_node_that_moves_at_once_is_accepted_at_its_new_address() {
    for_seeds(5, |seed| {
        let mut world = World::new(seed).nodes(5).settled();
        world.crash("n4", Down::Machine);
        world.move_to_new_address("n4");
        world.run_for(secs(1));
        world.start("n4");
        world.expect_within(mins(5), "all see it at its new address", World::all_see_all);
    });
}

#[test]
fn a_node_that_restarts_without_its_state_is_accepted() {
    for_seeds(5, |seed| {
        let mut world = World::new(seed).nodes(5).app("web").settled();
        for round in 0..3 {
            let before = world.sees("n1", "n2").map(|seen| seen.incarnation);
            let how = if round % 2 == 0 { Down::Process } else { Down::Machine };
            world.crash("n2", how);
            world.run_for(secs(1));
            world.start("n2");
            world.expect_within(secs(30), "all see all", World::all_see_all);
            world.run_for(secs(30));
            assert!(world.all_see_all(), "{}", world.full_picture());
            // It restarted with incarnation 1, which peers ignore, so it must have refuted with a greater
            // one.
            let after = world.sees("n1", "n2").map(|seen| seen.incarnation);
            assert!(after > before, "{}", world.blame(&format!("incarnation {before:?}, then {after:?}")));
        }
        assert_eq!(world.failures(), 0, "{}", world.blame("a restart within the suspicion time was noticed"));
    });
}

#[test]
fn two_nodes_with_the_same_name_both_keep_running() {
    for_seeds(5, |seed| {
        let mut world = World::new(seed).nodes(4);
        for name in ["n1", "n2", "n3"] {
            world.start(name);
        }
        world.run_for(mins(1));
        world.nodes[3].name = "n2".to_string();
        world.start_index(3);
        world.run_for(mins(10));
        for node in &world.nodes {
            assert!(node.is_running(), "{}", world.blame("a name conflict ended a process"));
        }
        let seen = world.sees("n1", "n2").map(|seen| (seen.address, seen.state));
        let first = (first_address(1), "alive");
        assert_eq!(seen, Some(first), "{}", world.blame("the newcomer took the name over"));
    });
}

#[test]
fn a_node_frozen_for_less_than_the_suspicion_time_is_not_failed() {
    for_seeds(5, |seed| {
        let mut world = World::new(seed).nodes(5).settled();
        for _ in 0..5 {
            world.freeze("n2");
            // A probe must fail first (3 s), then the shortest suspicion lasts 4 x 3 s.
            world.run_for(secs(14));
            world.thaw("n2");
            world.run_for(mins(2));
        }
        assert_eq!(world.failures(), 0, "{}", world.blame("a node was declared failed"));
        assert!(world.all_see_all(), "{}", world.full_picture());
    });
}

#[test]
fn a_node_frozen_for_long_fails_and_comes_back_without_accusing_others() {
    for_seeds(5, |seed| {
        let mut world = World::new(seed).nodes(5).settled();
        world.freeze("n2");
        world.expect_within(mins(3), "it is failed", |world| world.all_see("n2", &["failed"]));
        world.run_for(mins(1));
        world.thaw("n2");
        world.expect_within(mins(1), "all see all", World::all_see_all);
        world.run_for(mins(3));
        let accused = world.node("n2").count("node-failed");
        assert_eq!(accused, 0, "{}", world.blame("the node that was frozen said that others failed"));
    });
}

#[test]
fn mixed_timing_profiles_cause_no_false_alarms() {
    for_seeds(3, |seed| {
        // memberlist's LAN profile beside ours.
        let world = World::new(seed).nodes(6).timing_of("n1", |timing| {
            timing.probe_interval = secs(1);
            timing.probe_timeout = crate::millis(500);
            timing.gossip_interval = crate::millis(200);
            timing.gossip_nodes = 3;
            timing.push_pull_interval = secs(30);
        });
        let mut world = world.timing_of("n2", |timing| timing.suspicion_mult = 6).settled();
        assert_ne!(world.node("n1").timing, picored_timing());
        world.run_for(hours(2));
        assert_eq!(world.failures(), 0, "{}", world.blame("a node was declared failed"));
        assert!(world.all_see_all(), "{}", world.full_picture());
    });
}
