//! Which node reports to the operator, and whether the report is accurate.

use super::cluster::{Cluster, config_of, dns};
use super::*;

/// A mail that one of the nodes sends.
fn alarm(place: Place) -> delivery::Config {
    let events = vec![EventKind::NodeFailed, EventKind::AppDown];
    delivery::Config { name: "alarm".into(), place, events, ..mail() }
}

fn alarms(cluster: &Cluster) -> Vec<String> {
    let alarms = cluster.ran.iter().filter(|ran| ran.handler == "alarm");
    alarms.map(|ran| format!("n{} {}", ran.node, ran.event)).collect()
}

/// Two nodes without a witness.
fn pair(place: Place) -> Cluster {
    Cluster::settled(2, |_, config| {
        config.handlers = vec![dns(), alarm(place)];
        config.safety.witness.clear();
    })
}

#[test]
fn the_survivor_of_a_pair_reports_the_failure_and_later_its_own_app() {
    for (place, reported) in
        [(Place::One, &[][..]), (Place::OnePerSide, &["n1 node-failed", "n1 app-down"][..])]
    {
        let mut cluster = pair(place);
        cluster.kill(2);
        cluster.run_for(secs(60));
        cluster.node(1).app_up = false;
        cluster.run_for(secs(60));
        assert_eq!(alarms(&cluster), reported, "{place:?}");
        assert!(cluster.sync_runs().is_empty(), "records still take a quorum");
    }
}

#[test]
fn both_sides_report_a_cut_and_repeat_nothing_when_it_heals() {
    let mut cluster = pair(Place::OnePerSide);
    cluster.cut(&[1], &[2]);
    cluster.run_for(secs(60));
    let mut reported = alarms(&cluster);
    reported.sort_unstable();
    assert_eq!(reported, ["n1 node-failed", "n2 node-failed"]);
    cluster.heal();
    cluster.run_for(secs(300));
    assert_eq!(alarms(&cluster).len(), 2);
}

/// n1 starts without a state file. With `where: all`, nothing tells it that its own handler has heard of the failure.
#[test]
fn after_a_start_a_failure_is_reported_only_if_the_record_lacks_it() {
    for (place, reported) in [(Place::OnePerSide, &[][..]), (Place::All, &["n1 node-failed"][..])] {
        let mut cluster = Cluster::settled(3, |_, config| config.handlers = vec![dns(), alarm(place)]);
        cluster.node(1).runs = false;
        cluster.kill(3);
        cluster.run_for(secs(120));
        cluster.ran.clear();
        cluster.node(1).runs = true;
        cluster.restart(1, Config { handlers: vec![dns(), alarm(place)], ..config_of(1, 3) });
        cluster.run_for(secs(300));
        assert_eq!(alarms(&cluster), reported, "{place:?}");
    }
}

fn why(cluster: &mut Cluster, node: usize) -> Vec<(Option<bool>, String)> {
    let why: crate::control::Why = serde_json::from_str(&cluster.ask(node, r#"{"cmd":"why"}"#)).unwrap();
    why.apps[0].addresses.iter().map(|address| (address.shown, address.why.clone())).collect()
}

/// One handler writes its file. The other handler's server refuses the update.
#[test]
fn an_address_counts_as_published_once_every_handler_has_published_it() {
    let file = delivery::Config { name: "file".into(), ..dns() };
    let mut cluster = Cluster::start(2, |_, config| config.handlers = vec![dns(), file.clone()]);
    cluster.dns_fails = true;
    cluster.run_for(secs(120));
    for node in [1, 2] {
        assert_eq!(why(&mut cluster, node), vec![(None, "up; not yet applied by dns".to_owned()); 2]);
    }
    cluster.dns_fails = false;
    cluster.run_for(secs(900));
    for node in [1, 2] {
        assert_eq!(why(&mut cluster, node), vec![(Some(true), "up".to_owned()); 2]);
    }
    // An address that was removed only from the file does not count as removed.
    cluster.dns_fails = true;
    cluster.node(2).app_up = false;
    cluster.run_for(secs(60));
    let (shown, why) = why(&mut cluster, 1).remove(1);
    assert!(shown.is_none() && why.ends_with("; not yet applied by dns"), "{shown:?} {why}");
}

#[test]
fn without_a_handler_the_published_set_is_unknown() {
    let mut cluster = Cluster::start(1, |_, config| config.handlers.clear());
    cluster.run_for(secs(60));
    assert_eq!(why(&mut cluster, 1), [(None, "up".into())]);
}

/// The last line that a client of `leave` gets.
fn leave_reply(world: &mut World) -> serde_json::Value {
    world.ask(r#"{"cmd":"leave"}"#);
    world.run_for(secs(30));
    assert!(world.done.contains(&Action::Exit { code: 0 }), "the node does leave");
    let mut replies = world.done.iter().filter_map(|action| match action {
        Action::Reply { line, .. } => serde_json::from_str(line).ok(),
        _ => None,
    });
    replies.next_back().expect("a reply")
}

#[test]
fn the_last_one_to_leave_names_the_address_that_stays_published() {
    for mode in [Mode::Sync, Mode::Picored1] {
        let place = if mode == Mode::Sync { Place::One } else { Place::All };
        let mut world = World::new(vec![delivery::Config { mode, place, ..dns() }]);
        world.run_for(secs(60));
        let reply = leave_reply(&mut world);
        assert_eq!(reply["published"], serde_json::json!(["192.0.2.1"]));
        assert_eq!(
            reply["message"],
            "left the cluster, but 192.0.2.1 is still published by dns for web, and no other node is left to \
             run the handler; remove it by hand"
        );
        assert_eq!(world.logged("event=ended"), 1);
    }
    let mut world = World::new(vec![mail()]);
    world.run_for(secs(60));
    assert_eq!(leave_reply(&mut world), serde_json::json!({ "ok": true, "message": "left the cluster" }));
}

#[test]
fn the_last_node_to_leave_warns_if_the_published_set_is_uncertain() {
    let mut cluster = Cluster::start(1, |_, _| {});
    cluster.dns_fails = true;
    cluster.run_for(secs(60));
    cluster.ask(1, r#"{"cmd":"leave"}"#);
    cluster.run_for(secs(30));
    assert_eq!(cluster.log(1, "192.0.2.1 may still be published for web"), 1, "{:#?}", cluster.node(1).log);
}

#[test]
fn the_only_healthy_node_reports_what_stays_published_when_it_leaves() {
    let mut cluster = Cluster::settled(2, |_, _| {});
    cluster.node(2).app_up = false;
    cluster.run_for(secs(60));
    cluster.ask(1, r#"{"cmd":"leave"}"#);
    cluster.run_for(secs(60));
    let stays = "192.0.2.1 is still published by dns for web: only 0 up, and min_up is 1: nothing is removed";
    assert_eq!(cluster.log(1, stays), 1, "{:#?}", cluster.node(1).log);
}
