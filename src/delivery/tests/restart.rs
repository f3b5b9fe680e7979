//! Tests what a node learns about its previous process from the state file and from peers.

use super::*;

const UNIX: u64 = 1_000_000;

fn saved(scene: &Scene) -> Saved {
    let saved = scene.delivery.saved();
    let value = serde_json::to_value(&saved).expect("JSON");
    assert_eq!(serde_json::from_value::<Saved>(value).expect("reads back"), saved);
    saved
}

/// Returns a new process that starts `later` seconds on with the saved state.
pub fn restarted(scene: &Scene, config: Config, later: u64) -> Scene {
    let mut new = Scene::new(config.clone());
    new.now = scene.now;
    new.members = scene.members.clone();
    new.delivery = Delivery::new(OWN.into(), &[config], 2, new.now);
    new.delivery.restore(new.now, UNIX + later, saved(scene));
    new
}

fn own_meta(scene: &mut Scene, config: &Config, value: &str) {
    scene.delivery.handle_own_tags(scene.now, UNIX, &meta(&[(job_key(config), value.to_string())]));
    scene.look();
}

#[test]
fn a_restart_with_state_runs_nothing_and_resync_counts_from_it() {
    let mut scene = Scene::new(sync_one()).settled();
    scene.run_for(secs(500));
    let mut scene = restarted(&scene, sync_one(), 500);
    assert_eq!(scene.published().map(|set| set.len()), Some(2));
    scene.run_for(secs(599));
    assert_eq!(scene.runs(), []);
    assert_eq!(scene.tag_shown(), format!("i:1:{}", goal_hash(&[1, 2])));
    scene.run_for(secs(4));
    assert_eq!(env(&scene.only_run().1, "PICORED_REASON"), "resync");
}

#[test]
fn the_greatest_record_is_kept_though_its_writer_is_gone_after_the_restart() {
    let mut scene = Scene::new(sync_one()).other("par1", &[]);
    scene.peer_publishes("par1", 9, &[1, 2]);
    scene.run_for(secs(5));
    let mut scene = restarted(&scene, sync_one(), 10);
    scene.members.retain(|member| &*member.name == OWN);
    scene.run_for(secs(60));
    assert_eq!((scene.runs(), scene.published().map(|set| set.len())), (vec![], Some(2)));
}

#[test]
fn the_saved_state_does_not_change_while_idle() {
    let mut scene = Scene::new(sync_one()).settled();
    let before = saved(&scene);
    scene.run_for(secs(100));
    assert_eq!(saved(&scene), before);
    scene.goal = Some(vec![1]);
    scene.run_for(secs(3));
    assert_ne!(saved(&scene), before, "before a run");
}

#[test]
fn an_unfinished_run_in_the_state_file_is_waited_for_and_has_an_unknown_result() {
    let mut scene = Scene::new(sync_one());
    scene.run_for(secs(3));
    scene.only_run();
    let mut scene = restarted(&scene, sync_one(), 10);
    assert_eq!(scene.tag_shown(), "r:1:?", "others must wait, too");
    scene.run_for(secs(29));
    assert_eq!(scene.runs(), []);
    scene.run_for(secs(1));
    let (_, run) = scene.only_run();
    assert_eq!((env(&run, "PICORED_REASON"), env(&run, "PICORED_GENERATION")), ("retry", "2"));
}

/// Goal: repeated restarts do not delay the handler indefinitely.
#[test]
fn a_second_restart_does_not_extend_the_wait_for_an_orphaned_run() {
    let mut scene = Scene::new(sync_one());
    scene.run_for(secs(3));
    scene.only_run();
    let mut scene = restarted(&restarted(&scene, sync_one(), 10), sync_one(), 30);
    scene.run_for(secs(9));
    assert_eq!(scene.runs(), []);
    scene.run_for(secs(1));
    scene.only_run();
}

#[test]
fn no_run_is_repeated_if_peers_saw_it_succeed() {
    let mut scene = Scene::new(sync_one());
    scene.run_for(secs(3));
    scene.only_run();
    let mut scene = restarted(&scene, sync_one(), 10);
    own_meta(&mut scene, &sync_one(), &format!("i:1:{}", goal_hash(&[1, 2])));
    scene.run_for(secs(300));
    assert_eq!(scene.runs(), []);
}

#[test]
fn a_forgotten_run_keeps_an_unknown_result() {
    let mut scene = Scene::new(sync_one());
    scene.look();
    let held = format!("i:41:{}", goal_hash(&[1, 2]));
    // Peers report the same tag twice, and then an older one.
    for value in [&*held, &held, "i:40:00000000"] {
        own_meta(&mut scene, &sync_one(), value);
    }
    // No peer has the record of that run.
    scene.run_for(secs(9));
    assert_eq!(scene.runs(), []);
    scene.run_for(secs(4));
    assert_eq!(env(&scene.only_run().1, "PICORED_GENERATION"), "43");
}

/// Otherwise the node would rely on a peer's older set, and could remove a server that it has never heard of.
#[test]
fn a_node_with_a_forgotten_run_defers_to_its_peers_for_a_while() {
    let before = format!("i:4:{}", goal_hash(&[1, 2]));
    let mut scene = Scene::new(sync_one()).other("par1", &[("h.dns.web", &before)]);
    scene.look();
    own_meta(&mut scene, &sync_one(), &format!("i:5:{}", goal_hash(&[1, 9])));
    scene.run_for(secs(9));
    assert_eq!(scene.runs(), []);
    scene.run_for(secs(10));
    assert_eq!(env(&scene.only_run().1, "PICORED_GENERATION"), "7");
}

#[test]
fn an_overlap_is_remembered() {
    let mut scene = Scene::new(sync_one()).settled().other("aaa", &[("h.dns.web", "i:0:-")]);
    scene.run_for(secs(1));
    for value in ["r:1:?", "i:1:00000000"] {
        scene.tag("aaa", &[("h.dns.web", value)]);
        scene.look();
        let mut again = restarted(&scene, sync_one(), 1);
        again.run_for(secs(60));
        assert_eq!(env(&again.only_run().1, "PICORED_REASON"), "resync", "{value}");
    }
}

#[test]
fn another_nodes_state_file_restores_no_own_run_and_no_events() {
    let mut scene = Scene::new(sync_one()).settled();
    let mut foreign = saved(&scene);
    foreign.drop_own();
    scene.delivery = Delivery::new("par1".into(), &[sync_one()], 1, scene.now);
    scene.delivery.restore(scene.now, UNIX, foreign);
    assert_eq!(scene.tag_shown(), "n:0:-");
    assert!(scene.published().is_some(), "as good as any stale file");
}

fn mail() -> Config {
    Config { name: "mail".into(), min_interval: secs(0), ..config(Mode::Event, Place::One) }
}

/// The event for n1 is delivered, n2's is running and n3's is queued.
fn in_the_middle() -> Scene {
    let mut scene = Scene::new(mail());
    scene.look();
    for node in ["n1", "n2", "n3"] {
        super::events::set_app(&mut scene, node, "web", "down");
    }
    scene.look();
    let (id, _) = scene.only_run();
    scene.end(id, 0);
    scene.only_run();
    scene
}

#[test]
fn pending_events_are_delivered_after_a_restart_in_order_with_growing_numbers() {
    let mut scene = restarted(&in_the_middle(), mail(), 100);
    scene.run_for(secs(1));
    for (node, generation) in [("n2", "3"), ("n3", "4")] {
        let (id, run) = scene.only_run();
        assert_eq!((env(&run, "PICORED_NODE"), env(&run, "PICORED_GENERATION")), (node, generation));
        scene.end(id, 0);
    }
    assert_eq!(scene.runs(), []);
}

#[test]
fn events_keep_their_age_across_a_restart() {
    for (later, expected) in [(3_000, "app-down"), (3_600, "app-up")] {
        let mut before = in_the_middle();
        before.now += secs(later);
        let mut scene = restarted(&before, mail(), later);
        super::events::set_app(&mut scene, "n1", "web", "down");
        ["n2", "n3"].iter().for_each(|node| super::events::set_app(&mut scene, node, "web", "up"));
        scene.run_for(secs(60));
        assert_eq!(env(&scene.only_run().1, "PICORED_EVENT"), expected);
    }
}

#[test]
fn an_event_whose_delivery_only_peers_saw_is_not_repeated() {
    let mut scene = in_the_middle();
    let before = saved(&scene);
    scene.delivery.handle_exit(scene.now, scene.delivery.out.next_id - 1, Exit::Code(0), b"");
    let record = scene.delivery.shared_records();
    scene.delivery = Delivery::new(OWN.into(), &[mail()], 1, scene.now);
    scene.delivery.restore(scene.now, UNIX + 100, before);
    scene.delivery.handle_records(scene.now, "par1", Some(&record));
    scene.actions.clear();
    scene.look();
    assert_eq!(env(&scene.only_run().1, "PICORED_NODE"), "n3");
}
