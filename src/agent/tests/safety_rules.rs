//! The safety rules in a cluster whose members fail, return or are cut off.

use super::cluster::{Cluster, Ran, addr, config_of, dns};
use super::*;
use crate::safety::OnNoQuorum;

/// The longest time that a small cluster takes to detect a failure.
const SEEN: Duration = Duration::from_secs(20);
/// The time from detection to the run: `node_down_after`, the debounce and a margin.
const ACTED: Duration = Duration::from_secs(10);

fn plain(_: usize, _: &mut Config) {}

fn no_deadtime(_: usize, config: &mut Config) {
    config.safety.deadtime = None;
}

fn no_witness(_: usize, config: &mut Config) {
    config.safety.witness.clear();
}

/// The sets that the `sync` handler received, in order.
pub fn sets(cluster: &Cluster) -> Vec<String> {
    cluster.sync_runs().iter().map(|ran| ran.publish.clone()).collect()
}

// Verify.

#[test]
fn a_failed_node_that_serves_is_kept_logged_once_and_probed_until_it_stops() {
    let mut cluster = Cluster::settled(3, plain);
    cluster.node(3).runs = false;
    // The deadtime rule probes for two minutes after the failure.
    cluster.run_for(SEEN + secs(120));
    assert!(!cluster.probed.is_empty() && cluster.probed.iter().all(|probed| probed.of == 3));
    cluster.probed.clear();
    let start = cluster.now;
    cluster.run_for(secs(600));
    for by in [1, 2] {
        let at: Vec<u64> = cluster
            .probed
            .iter()
            .filter(|probed| probed.by == by)
            .map(|probed| probed.at.since(start).as_secs())
            .collect();
        // The runner also probes before each resync.
        assert!((20..=30).contains(&at.len()), "{at:?}");
        assert!(at.windows(2).all(|two| two[1] - two[0] <= 30), "{at:?}");
        assert_eq!(cluster.log(by, "event=unreachable-but-serving"), 1);
        assert!(cluster.status(by).problems.iter().any(|text| text.contains("n3 failed but still serves")));
        assert!(cluster.ask(by, r#"{"cmd":"why"}"#).contains("n3 failed but still serves"));
    }
    assert_eq!(sets(&cluster), [""; 0]);
    cluster.serving.remove(&3);
    cluster.run_for(secs(30) + ACTED);
    assert_eq!(sets(&cluster), [cluster.addrs(&[1, 2])]);
}

#[test]
fn the_runner_probes_a_failed_node_again_just_before_the_run() {
    let mut cluster = Cluster::settled(3, |node, config| {
        no_deadtime(node, config);
        config.handlers.retain(|handler| handler.mode == Mode::Sync);
    });
    cluster.kill(3);
    cluster.run_for(SEEN + ACTED);
    let sync_runs = cluster.sync_runs();
    let [ran] = sync_runs[..] else { panic!("{sync_runs:?}") };
    let by_runner: Vec<_> = cluster.probed.iter().filter(|probed| probed.by == ran.node).collect();
    assert_eq!(by_runner.len(), 2, "at once when it failed, and before the run: {by_runner:?}");
    assert_eq!(by_runner[1].at, ran.at);
    let other = cluster.probed.iter().filter(|probed| probed.by != ran.node && probed.at <= ran.at).count();
    assert_eq!(other, 1, "only the runner probes again");
}

#[test]
fn a_node_that_serves_again_just_before_the_run_stays_published() {
    let mut cluster = Cluster::settled(3, no_deadtime);
    cluster.kill(3);
    let failed =
        |cluster: &mut Cluster| cluster.log(1, "event=node-failed") + cluster.log(2, "event=node-failed");
    while failed(&mut cluster) < 2 {
        cluster.run_for(Duration::from_millis(100));
    }
    cluster.run_for(secs(6));
    assert!(cluster.probed.len() >= 2 && cluster.ran.is_empty(), "probed, but no run yet");
    cluster.serving.insert(3);
    cluster.run_for(secs(300));
    assert_eq!(sets(&cluster), [""; 0]);
}

#[test]
fn a_probe_that_cannot_start_removes_nothing() {
    let mut cluster = Cluster::settled(3, plain);
    cluster.kill(3);
    (1..=2).for_each(|node| cluster.node(node).cannot_connect = true);
    cluster.run_for(secs(300));
    assert_eq!(sets(&cluster), [""; 0]);
    assert!(cluster.ask(1, r#"{"cmd":"why"}"#).contains("tests whether it still serves"));
    assert_eq!(cluster.waiting(1), "", "with a majority no witness is needed");
    (1..=2).for_each(|node| cluster.node(node).cannot_connect = false);
    cluster.run_for(secs(2) + ACTED);
    assert_eq!(sets(&cluster), [cluster.addrs(&[1, 2])]);
}

// Hold.

#[test]
fn a_returned_node_is_added_after_hold_up() {
    let mut cluster = Cluster::settled(3, plain);
    cluster.cut(&[3], &[1, 2]);
    cluster.serving.remove(&3);
    cluster.run_for(SEEN + ACTED);
    assert_eq!(sets(&cluster), [cluster.addrs(&[1, 2])]);
    cluster.heal();
    let back =
        |cluster: &mut Cluster| cluster.status(1).members.alive == 3 && cluster.status(2).members.alive == 3;
    while !back(&mut cluster) {
        cluster.run_for(Duration::from_millis(100));
    }
    let start = cluster.now;
    assert!(cluster.ask(1, r#"{"cmd":"why"}"#).contains("n3 has just returned"));
    cluster.run_for(secs(60));
    let sync_runs = cluster.sync_runs();
    assert_eq!(sync_runs.len(), 2, "{sync_runs:?}");
    let took = sync_runs[1].at.since(start).as_secs();
    assert!((16..=20).contains(&took), "hold_up 15 s, debounce 3 s: {took}");
}

// Witness and quorum.

#[test]
fn a_half_acts_after_its_delay_if_a_witness_answers_and_the_missing_node_does_not() {
    let mut cluster = Cluster::settled(2, |_, config| config.safety.pair_deadtime = false);
    cluster.kill(2);
    while cluster.log(1, "event=node-failed") == 0 {
        cluster.run_for(Duration::from_millis(100));
    }
    let failed = cluster.now;
    assert!(cluster.waiting(1).contains("must pass first"));
    cluster.run_for(secs(60));
    assert_eq!(sets(&cluster), [cluster.addrs(&[1])]);
    let took = cluster.sync_runs()[0].at.since(failed);
    assert!((15..=20).contains(&took.as_secs()), "{took:?}");
    assert_eq!(cluster.log(1, "event=no-quorum"), 0, "an undecided quorum is not logged");
    let quorum = cluster.status(1).quorum.expect("it is on");
    assert_eq!((quorum.has, quorum.alive, quorum.electorate), (true, 1, 2), "the voters are unchanged");
    cluster.run_for(secs(3600));
    assert_eq!(cluster.status(1).quorum.expect("it is on").electorate, 2);
}

#[test]
fn a_half_is_frozen_while_no_witness_answers_or_the_missing_node_serves() {
    for (witness, serves, why) in
        [(false, false, "0 of 1 required witnesses answer"), (true, true, "n2 still serves")]
    {
        let mut cluster = Cluster::settled(2, plain);
        cluster.kill(2);
        if serves {
            cluster.serving.insert(2);
        }
        cluster.node(1).witness = witness;
        cluster.run_for(secs(600));
        assert_eq!(sets(&cluster), [""; 0]);
        assert!(cluster.waiting(1).contains(why), "{}", cluster.waiting(1));
        assert_eq!((cluster.log(1, "event=no-quorum"), cluster.status(1).code), (1, 2));
        cluster.node(1).witness = true;
        cluster.serving.remove(&2);
        cluster.run_for(secs(30) + ACTED);
        assert_eq!((sets(&cluster), cluster.log(1, "event=quorum")), (vec![cluster.addrs(&[1])], 1));
    }
}

#[test]
fn a_half_without_a_witness_is_frozen() {
    let mut cluster = Cluster::settled(2, no_witness);
    cluster.kill(2);
    cluster.run_for(secs(600));
    assert_eq!(sets(&cluster), [""; 0]);
    assert!(cluster.waiting(1).contains("no \"witness\" is configured"));
}

/// The survivor has no quorum. The new server has one, because it counts the survivor.
#[test]
fn a_new_server_replaces_one_that_is_gone_for_good() {
    let mut cluster = Cluster::settled(2, no_witness);
    cluster.kill(2);
    cluster.run_for(secs(600));
    let mut config = config_of(3, 1);
    config.safety.witness.clear();
    cluster.add(config);
    cluster.run_for(secs(120));
    // The run waits for the failed server's probe, so that it does not write that address again.
    let sets_told = [cluster.addrs(&[1, 3])];
    assert_eq!(sets(&cluster), sets_told, "{}", cluster.waiting(3));
    assert!(cluster.waiting(1).contains("`picored forget NAME`"), "{}", cluster.waiting(1));
    assert!(cluster.ask(1, r#"{"cmd":"forget","node":"n2"}"#).contains("ok"));
    cluster.run_for(secs(120));
    assert_eq!((sets(&cluster).len(), cluster.waiting(1)), (1, "".into()));
}

#[test]
fn servers_that_are_renamed_one_after_another_keep_quorum() {
    let mut cluster = Cluster::settled(2, no_witness);
    for node in [1, 2] {
        let mut config = config_of(node, 2);
        config.safety.witness.clear();
        config.membership.node = format!("web{node}").into();
        cluster.restart(node, config);
        cluster.run_for(secs(75));
    }
    cluster.run_for(secs(200));
    for node in [1, 2] {
        let quorum = cluster.status(node).quorum.expect("it is on");
        assert_eq!((quorum.has, quorum.alive, quorum.electorate), (true, 2, 2), "{}", cluster.waiting(node));
    }
    cluster.node(2).app_up = false;
    cluster.run_for(secs(60));
    assert_eq!(sets(&cluster), [cluster.addrs(&[1])]);
}

/// Asserts that the `sync` handler ran, and only on these nodes.
fn assert_only_these_ran(cluster: &Cluster, nodes: &[usize]) {
    let sync_runs = cluster.sync_runs();
    assert!(!sync_runs.is_empty() && sync_runs.iter().all(|ran| nodes.contains(&ran.node)), "{sync_runs:?}");
}

#[test]
fn a_new_server_on_the_minority_side_of_a_partition_removes_no_address() {
    let mut cluster = Cluster::settled(3, plain);
    cluster.cuts_block_apps = true;
    cluster.cut(&[1, 4], &[2, 3]);
    cluster.run_for(secs(200));
    cluster.add(config_of(4, 1));
    cluster.run_for(secs(900));
    assert_only_these_ran(&cluster, &[2, 3]);
}

/// The eighth node has a copy of the seventh's configuration, including its address.
#[test]
fn advertising_the_address_of_another_node_does_not_take_its_vote() {
    let mut cluster = Cluster::settled(7, no_witness);
    let mut config = config_of(8, 7);
    config.safety.witness.clear();
    config.membership.advertise = addr(7);
    cluster.add(config);
    cluster.run_for(secs(300));
    cluster.cuts_block_apps = true;
    cluster.cut(&[1, 2, 3, 8], &[4, 5, 6, 7]);
    cluster.run_for(secs(900));
    // The eighth may have gained a vote of its own, and then neither side acts.
    assert!(cluster.sync_runs().iter().all(|ran| (4..=7).contains(&ran.node)), "{:?}", cluster.sync_runs());
    assert_ne!(cluster.waiting(1), "");
}

#[test]
fn a_half_that_cannot_probe_is_undecided() {
    let mut cluster = Cluster::settled(2, plain);
    cluster.kill(2);
    cluster.node(1).cannot_connect = true;
    cluster.run_for(secs(600));
    assert_eq!((sets(&cluster), cluster.log(1, "event=no-quorum")), (vec![], 0));
    assert!(cluster.waiting(1).contains("the others have not been tested yet"), "{}", cluster.waiting(1));
    cluster.node(1).cannot_connect = false;
    cluster.run_for(secs(5) + ACTED);
    assert_eq!(sets(&cluster), [cluster.addrs(&[1])]);
}

/// The missing node is probed although it is no longer published.
#[test]
fn a_half_probes_the_missing_node_even_if_its_app_is_down() {
    let mut cluster = Cluster::settled(2, plain);
    cluster.node(2).app_up = false;
    cluster.run_for(secs(60));
    assert_eq!(sets(&cluster), [cluster.addrs(&[1])]);
    cluster.node(2).runs = false;
    cluster.run_for(secs(120));
    assert!(cluster.waiting(1).contains("n2 still serves"), "{}", cluster.waiting(1));
}

#[test]
fn two_halves_of_a_cut_cluster_both_freeze_and_meet_again_without_a_run() {
    let mut cluster = Cluster::settled(2, plain);
    cluster.cut(&[1], &[2]);
    cluster.run_for(secs(600));
    for node in [1, 2] {
        assert!(cluster.waiting(node).contains("still serves"));
    }
    cluster.heal();
    cluster.run_for(secs(120));
    assert_eq!((sets(&cluster), cluster.waiting(1), cluster.waiting(2)), (vec![], "".into(), "".into()));
}

#[test]
fn two_of_three_act_at_once_and_need_no_witness() {
    let mut cluster = Cluster::settled(3, no_witness);
    cluster.kill(3);
    cluster.run_for(SEEN + ACTED);
    assert_eq!(sets(&cluster), [cluster.addrs(&[1, 2])]);
    let quorum = cluster.status(1).quorum.expect("it is on");
    assert_eq!((quorum.alive, quorum.electorate), (2, 3));
}

#[test]
fn servers_that_die_one_after_another_keep_quorum() {
    let mut cluster = Cluster::settled(5, no_witness);
    for (dies, left) in [(5, vec![1, 2, 3, 4]), (4, vec![1, 2, 3]), (3, vec![1, 2])] {
        cluster.kill(dies);
        cluster.run_for(SEEN + secs(75));
        assert_eq!(sets(&cluster).last(), Some(&cluster.addrs(&left)));
        let quorum = cluster.status(1).quorum.expect("it is on");
        assert_eq!((quorum.alive, quorum.electorate), (left.len(), left.len()));
    }
    assert_eq!(cluster.log(1, "event=no-quorum"), 0);
}

#[test]
fn servers_that_vanish_at_once_freeze_the_rest() {
    let mut cluster = Cluster::settled(5, plain);
    cluster.cut(&[1, 2], &[3, 4, 5]);
    cluster.run_for(SEEN + secs(20));
    cluster.node(2).app_up = false;
    (3..=5).for_each(|node| cluster.kill(node));
    cluster.run_for(secs(600));
    assert_eq!(sets(&cluster), [""; 0]);
    assert!(cluster.waiting(1).contains("2 of 5 alive"), "{}", cluster.waiting(1));
}

#[test]
fn an_isolated_node_freezes_and_reports_it_once_while_the_majority_acts() {
    let mut cluster = Cluster::settled(3, plain);
    cluster.cut(&[1], &[2, 3]);
    cluster.run_for(SEEN + secs(40));
    cluster.node(2).app_up = false;
    cluster.run_for(secs(60));
    assert_eq!(sets(&cluster), [cluster.addrs(&[1, 3])], "n1 still serves, n2's app is down");
    assert_ne!(cluster.sync_runs()[0].node, 1);
    cluster.heal();
    cluster.run_for(secs(120));
    let events = |cluster: &Cluster, node: usize| -> Vec<String> {
        let mine = cluster.ran.iter().filter(|ran| ran.handler == "mail" && ran.node == node);
        mine.map(|ran: &Ran| ran.event.clone()).collect()
    };
    assert_eq!(events(&cluster, 1), ["no-quorum", "quorum"]);
    assert_eq!((events(&cluster, 2).len(), events(&cluster, 3).len()), (0, 0));
    assert_eq!((cluster.log(1, "event=no-quorum"), cluster.log(1, "event=quorum")), (1, 1));
}

// `withdraw_self`.

fn withdraws(_: usize, config: &mut Config) {
    config.safety.on_no_quorum = OnNoQuorum::WithdrawSelf;
}

#[test]
fn a_node_without_quorum_withdraws_itself_if_others_serve_and_only_then() {
    for serve in [true, false] {
        let mut cluster = Cluster::settled(3, withdraws);
        cluster.cut(&[1], &[2, 3]);
        if !serve {
            cluster.kill(2);
            cluster.kill(3);
        }
        cluster.run_for(SEEN + secs(40));
        let by_it: Vec<String> =
            cluster.sync_runs().iter().filter(|ran| ran.node == 1).map(|ran| ran.publish.clone()).collect();
        assert_eq!(by_it, if serve { vec![cluster.addrs(&[2, 3])] } else { vec![] });
    }
}

#[test]
fn a_half_does_not_withdraw_itself_while_it_is_undecided() {
    let mut cluster = Cluster::settled(2, |_, config| {
        withdraws(0, config);
        config.safety.half_delay = secs(120);
    });
    cluster.cut(&[1], &[2]);
    cluster.run_for(SEEN + secs(60));
    assert_eq!(sets(&cluster), [""; 0]);
    cluster.run_for(secs(120));
    let sync_runs: Vec<u32> = cluster.sync_runs().iter().map(|ran| ran.node as u32).collect();
    assert_eq!(sync_runs, [2], "only the half without the smallest name: {:?}", cluster.sync_runs());
}

/// The fourth node in `members` never starts. The event handler has run, but the `sync` handler has not.
#[test]
fn an_event_run_does_not_shrink_the_voters_before_a_set_is_published() {
    let mut cluster = Cluster::start(3, |_, config| {
        config.membership.members = vec!["n9".into()];
        config.handlers[1].place = Place::One;
        config.handlers[1].events = vec![EventKind::AppUp, EventKind::AppDown];
    });
    cluster.run_for(secs(60));
    cluster.node(2).app_up = false;
    cluster.run_for(secs(300));
    assert_eq!(cluster.ran.last().map(|ran| &*ran.event), Some("app-down"));
    assert_eq!(sets(&cluster), [""; 0]);
    assert_eq!(cluster.status(1).quorum.map(|quorum| (quorum.alive, quorum.electorate)), Some((3, 4)));
    assert!(cluster.ask(1, r#"{"cmd":"why"}"#).contains("n9, which was never seen alive"));
    cluster.ask(1, r#"{"cmd":"sync"}"#);
    cluster.run_for(secs(120));
    assert_eq!(sets(&cluster), [cluster.addrs(&[1, 3])]);
    assert_eq!(cluster.status(1).quorum.map(|quorum| (quorum.alive, quorum.electorate)), Some((3, 3)));
}

// Settle and self-check.

#[test]
fn a_node_settles_again_when_the_majority_returns() {
    let mut cluster = Cluster::settled(3, plain);
    cluster.cut(&[1], &[2, 3]);
    cluster.run_for(SEEN + secs(40));
    cluster.heal();
    cluster.run_for(secs(120));
    assert_eq!(cluster.log(1, "settling again"), 1);
    assert_eq!(cluster.waiting(1), "");
}

#[test]
fn a_stall_fails_the_self_check_for_two_rounds() {
    let mut cluster = Cluster::settled(3, plain);
    cluster.node(1).runs = false;
    let late = secs(4);
    cluster.run_for(late);
    cluster.node(1).runs = true;
    cluster.run_for(Duration::from_millis(100));
    assert!(cluster.waiting(1).contains("picored stalled"), "{}", cluster.waiting(1));
    assert_eq!(cluster.log(1, "event=waiting"), 1);
    cluster.run_for(secs(20));
    assert_eq!((cluster.waiting(1), cluster.log(1, "event=may-act")), (String::new(), 1));
}

#[test]
fn a_node_that_cannot_send_fails_the_self_check() {
    let mut cluster = Cluster::settled(3, plain);
    let now = cluster.now;
    for to in [2, 3] {
        cluster.node(1).agent.handle_send_error(now, addr(to), SendError::NotPermitted);
    }
    assert!(cluster.waiting(1).contains("refuses to send to"), "{}", cluster.waiting(1));
    cluster.run_for(secs(20));
    assert_eq!(cluster.waiting(1), "");
}

// min_up and max_remove.

fn at_most_a_third(_: usize, config: &mut Config) {
    config.safety.max_remove = Some(34);
}

#[test]
fn max_remove_holds_until_the_operator_forces_a_sync() {
    let mut cluster = Cluster::settled(5, at_most_a_third);
    cluster.node(5).app_up = false;
    cluster.run_for(secs(60));
    assert_eq!(sets(&cluster), [cluster.addrs(&[1, 2, 3, 4])]);
    cluster.node(4).app_up = false;
    cluster.run_for(secs(60));
    let problems = cluster.status(1).problems.join("\n");
    assert!(problems.contains("2 of 5 addresses would be removed"), "{problems}");
    assert_eq!(cluster.sync_runs().len(), 1);
    cluster.ask(1, r#"{"cmd":"sync"}"#);
    cluster.run_for(secs(30));
    assert_eq!(sets(&cluster).last(), Some(&cluster.addrs(&[1, 2, 3, 4])), "a sync obeys the safety rules");
    cluster.ask(1, r#"{"cmd":"sync","force":true}"#);
    cluster.run_for(secs(30));
    assert_eq!(sets(&cluster).last(), Some(&cluster.addrs(&[1, 2, 3])));
}

/// Two apps have one handler each, and both go down in the same way.
#[test]
fn forcing_one_handler_does_not_lift_max_remove_for_another() {
    let mut cluster = Cluster::start(5, |_, config| {
        at_most_a_third(0, config);
        let mut api = config.apps[0].clone();
        api.check.name = "api".into();
        config.apps.push(api);
        config.handlers.push(delivery::Config { name: "api".into(), apps: vec!["api".into()], ..dns() });
    });
    cluster.run_for(secs(120));
    for node in [4, 5] {
        cluster.node(node).app_up = false;
    }
    cluster.run_for(secs(60));
    let before = sets(&cluster).len();
    (1..=5).for_each(|node| _ = cluster.ask(node, r#"{"cmd":"sync","handler":"api","force":true}"#));
    cluster.run_for(secs(60));
    let api: Vec<&Ran> = cluster.ran.iter().filter(|ran| ran.handler == "api").collect();
    assert_eq!(api.last().map(|ran| &ran.publish), Some(&cluster.addrs(&[1, 2, 3])));
    assert_eq!(sets(&cluster).len(), before, "{:?}", cluster.sync_runs());
}

#[test]
fn the_next_runner_does_not_undo_a_forced_removal() {
    let mut cluster = Cluster::settled(5, at_most_a_third);
    let runner = cluster.status(1).handlers[0].runner.clone().expect("somebody ran");
    let runner: usize = runner[1..].parse().unwrap();
    let down: Vec<usize> = (1..=5).filter(|&node| node != runner).take(2).collect();
    down.iter().for_each(|&node| cluster.node(node).app_up = false);
    cluster.run_for(secs(60));
    assert_eq!(sets(&cluster).len(), usize::from(!sets(&cluster).is_empty()), "{:?}", cluster.sync_runs());
    cluster.ask(runner, r#"{"cmd":"sync","force":true}"#);
    cluster.run_for(secs(60));
    let left: Vec<usize> = (1..=5).filter(|node| !down.contains(node)).collect();
    assert_eq!(sets(&cluster).last(), Some(&cluster.addrs(&left)));
    let count = cluster.sync_runs().len();
    // Another node becomes the runner, as after a local fault or a reboot.
    cluster.node(runner).runs = false;
    cluster.run_for(secs(600));
    assert_eq!(cluster.sync_runs().len(), count, "{:?}", cluster.sync_runs());
    for &node in left.iter().filter(|&&node| node != runner) {
        assert!(!cluster.status(node).problems.join("\n").contains("would be removed"));
    }
}

#[test]
fn old_removals_do_not_count_for_max_remove() {
    let mut cluster = Cluster::settled(5, at_most_a_third);
    cluster.node(5).app_up = false;
    cluster.run_for(secs(310));
    cluster.node(4).app_up = false;
    cluster.run_for(secs(60));
    assert_eq!(sets(&cluster).last(), Some(&cluster.addrs(&[1, 2, 3])));
}

#[test]
fn with_all_apps_down_nothing_is_removed() {
    let mut cluster = Cluster::settled(3, plain);
    (1..=3).for_each(|node| cluster.node(node).app_up = false);
    cluster.run_for(secs(120));
    // Their checks fail one after another.
    let before = sets(&cluster).len();
    assert!(before < 3 && sets(&cluster).iter().all(|set| !set.is_empty()), "{:?}", cluster.sync_runs());
    cluster.run_for(secs(600));
    assert_eq!(sets(&cluster).len(), before);
    assert!(cluster.status(2).problems.iter().any(|text| text.contains("only 0 up, and min_up is 1")));
}

// Reports to the operator.

#[test]
fn a_node_reports_that_its_desired_set_differs_from_that_of_the_runner() {
    let mut cluster = Cluster::settled(3, |node, config| {
        config.apps[0].policy.all_down =
            if node == 3 { AllDown::Fallback(vec![[192, 0, 2, 99].into()]) } else { AllDown::Keep };
        config.handlers[0].timeout = secs(10);
    });
    let runner = cluster.status(1).handlers[0].runner.clone();
    let differs = |cluster: &mut Cluster, node| cluster.status(node).handlers[0].differs_for_secs.is_some();
    (1..=3).for_each(|node| cluster.node(node).app_up = false);
    cluster.run_for(secs(75));
    assert_eq!(
        (1..=3).filter(|&node| differs(&mut cluster, node)).count(),
        0,
        "a run and the gossip take their time"
    );
    cluster.run_for(secs(30));
    if runner.as_deref() == Some("n3") {
        assert!(differs(&mut cluster, 1) && differs(&mut cluster, 2));
    } else {
        assert!(differs(&mut cluster, 3) && !differs(&mut cluster, 1) && !differs(&mut cluster, 2));
        assert_eq!(cluster.log(3, "event=handler-differs"), 1);
    }
    (1..=3).for_each(|node| cluster.node(node).app_up = true);
    cluster.run_for(secs(60));
    assert_eq!((1..=3).filter(|&node| differs(&mut cluster, node)).count(), 0);
}

fn failures_mailed(_: usize, config: &mut Config) {
    config.handlers.push(delivery::Config {
        name: "failures".into(),
        events: vec![EventKind::NodeFailed],
        ..mail()
    });
}

/// No other node is left to report it.
#[test]
fn a_failure_during_the_start_is_reported() {
    let mut cluster = Cluster::settled(2, failures_mailed);
    cluster.kill(2);
    let mut config = config_of(1, 2);
    failures_mailed(1, &mut config);
    cluster.restart(1, config);
    cluster.run_for(secs(120));
    assert_eq!(cluster.ran.iter().filter(|ran| ran.handler == "failures").count(), 1, "{:?}", cluster.ran);
}

/// Each server is down for three minutes, and the next follows soon after its return. The last one stays
/// down.
#[test]
fn servers_that_are_rebooted_one_after_another_leave_nobody_without_quorum() {
    let mut cluster = Cluster::settled(3, no_witness);
    for node in 1..=2 {
        cluster.kill(node);
        cluster.run_for(secs(180));
        let mut config = config_of(node, 3);
        config.safety.witness.clear();
        cluster.reboot(node, config);
        cluster.run_for(secs(40));
    }
    cluster.kill(3);
    cluster.run_for(secs(180));
    assert_eq!(sets(&cluster).last(), Some(&cluster.addrs(&[1, 2])), "{}", cluster.waiting(1));
}

/// The first app flaps until it is held for ten minutes. It is up when the others fail.
#[test]
fn a_flapping_app_is_published_when_no_other_is_left() {
    let mut cluster = Cluster::settled(3, plain);
    for _ in 0..8 {
        for app_up in [false, true] {
            cluster.node(1).app_up = app_up;
            cluster.run_for(secs(20));
        }
    }
    assert_eq!(sets(&cluster).last(), Some(&cluster.addrs(&[2, 3])));
    // A peer that briefly has no check result does not shorten the hold.
    let config = config_of(2, 3);
    cluster.node(3).app_up = false;
    cluster.run_for(secs(30));
    cluster.restart(2, config);
    cluster.run_for(secs(60));
    assert_eq!(sets(&cluster).last(), Some(&cluster.addrs(&[2])), "{:?}", cluster.ran);
    cluster.node(2).app_up = false;
    cluster.run_for(secs(60));
    assert_eq!(sets(&cluster).last(), Some(&cluster.addrs(&[1])), "{:?}", cluster.ran);
}

/// The log alone is not enough: nobody reads it while all seems well, and the next outage may be weeks away.
#[test]
fn each_node_reports_a_failing_handler_once() {
    let mut cluster = Cluster::settled(2, |_, config| {
        let events = vec![EventKind::HandlerFailing];
        config.handlers.push(delivery::Config {
            name: "failing".into(),
            events,
            place: Place::One,
            ..mail()
        });
    });
    cluster.dns_fails = true;
    cluster.node(2).app_up = false;
    cluster.run_for(secs(3_600));
    let count = |cluster: &Cluster| cluster.ran.iter().filter(|ran| ran.handler == "failing").count();
    assert_eq!(count(&cluster), 2, "{:?}", cluster.ran);
    cluster.dns_fails = false;
    cluster.run_for(secs(1_200));
    assert_eq!((sets(&cluster).last(), count(&cluster)), (Some(&cluster.addrs(&[1])), 2));
}

/// A pair may not need its witness for months, and must not discover the fault during an outage.
#[test]
fn a_failing_witness_is_reported_before_it_is_needed() {
    let mut cluster = Cluster::settled(2, |_, config| {
        config.handlers.push(delivery::Config { events: vec![EventKind::WitnessFailing], ..mail() });
    });
    let count = |cluster: &Cluster| cluster.ran.iter().filter(|ran| ran.event == "witness-failing").count();
    cluster.node(1).witness = false;
    cluster.run_for(secs(500));
    cluster.node(1).witness = true;
    cluster.run_for(secs(600));
    assert_eq!(count(&cluster), 0, "a short outage is not reported");
    cluster.node(1).witness = false;
    cluster.run_for(secs(3_600));
    assert_eq!(count(&cluster), 1, "once, by the one that cannot reach it: {:?}", cluster.ran);
    cluster.node(1).witness = true;
    cluster.run_for(secs(1_200));
    assert!(cluster.log(1, "the witnesses answer again") == 1);
    cluster.node(1).witness = false;
    cluster.run_for(secs(1_200));
    assert_eq!(count(&cluster), 2);
    // An isolated server regains its majority shortly before it probes the witness again.
    cluster.node(1).witness = true;
    cluster.run_for(secs(1_200));
    cluster.cut(&[1], &[2]);
    cluster.node(1).witness = false;
    cluster.run_for(secs(1_200));
    cluster.heal();
    cluster.run_for(secs(20));
    cluster.node(1).witness = true;
    cluster.run_for(secs(1_200));
    assert_eq!(count(&cluster), 2);
}
