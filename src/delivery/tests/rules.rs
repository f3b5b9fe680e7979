//! Tests each delivery rule on a single node.

use super::*;

fn waits_for(scene: &Scene) -> String {
    scene.status(|status| status.waiting.map(ToString::to_string).unwrap_or_default())
}

fn set_tag(scene: &mut Scene, node: &str, value: &str) {
    scene.tag(node, &[("h.dns.web", value)]);
    scene.run_for(secs(0));
}

/// A node that has published [1, 2] in run 1, with the peer `par1`.
fn settled_beside(value: &str) -> Scene {
    Scene::new(sync_one()).settled().other("par1", &[("h.dns.web", value)])
}

#[test]
fn the_runner_stays_until_a_peer_has_a_greater_run_number() {
    let mut scene = settled_beside("i:0:-");
    scene.goal = Some(vec![1]);
    scene.run_for(secs(3));
    let (id, _) = scene.only_run();
    scene.end(id, 0);
    set_tag(&mut scene, "par1", &format!("i:3:{}", goal_hash(&[1])));
    scene.goal = Some(vec![2]);
    scene.run_for(secs(60));
    assert_eq!(scene.runs(), []);
    assert_eq!(waits_for(&scene), "par1 runs it");
}

#[test]
fn the_first_run_waits_for_all_voters_or_for_sync() {
    for by_person in [false, true] {
        let mut scene = Scene::new(sync_one());
        scene.never_seen = Some("nyc1");
        scene.run_for(secs(3_600));
        assert_eq!((scene.runs(), scene.tag_shown()), (vec![], "n:0:-".into()));
        assert!(waits_for(&scene).contains("nyc1, which was never seen alive"), "{}", waits_for(&scene));
        if by_person {
            scene.delivery.sync(scene.now, None, false);
        } else {
            scene.never_seen = None;
        }
        scene.run_for(secs(3));
        let (_, run) = scene.only_run();
        assert_eq!(env(&run, "PICORED_REASON"), if by_person { "manual" } else { "change" });
    }
}

#[test]
fn a_sync_that_allows_the_first_run_expires_after_ten_minutes() {
    let mut scene = Scene::new(sync_one());
    (scene.never_seen, scene.may_act) = (Some("nyc1"), Err(Reason::Settling));
    scene.run_for(secs(60));
    scene.delivery.sync(scene.now, None, false);
    scene.may_act = Ok(());
    scene.goal = None;
    scene.run_for(secs(599));
    assert_eq!(scene.tag_shown(), "i:0:-", "it may run");
    scene.run_for(secs(1));
    assert_eq!(scene.tag_shown(), "n:0:-");
    scene.goal = Some(vec![1, 2]);
    scene.run_for(secs(3_600));
    assert_eq!(scene.runs(), []);
    assert!(waits_for(&scene).contains("nyc1, which was never seen alive"), "{}", waits_for(&scene));
}

#[test]
fn the_first_run_needs_a_check_result_from_every_running_instance() {
    let mut scene = Scene::new(sync_one());
    scene.silent = vec![3];
    scene.run_for(secs(60));
    assert_eq!((scene.runs(), scene.tag_shown()), (vec![], "n:0:-".into()));
    assert!(waits_for(&scene).contains("a check result from n3"), "{}", waits_for(&scene));
    scene.failed = vec![3];
    scene.run_for(secs(3));
    scene.only_run();
}

#[test]
fn a_node_is_unable_until_it_knows_the_published_set() {
    let shown = format!("n:5:{}", goal_hash(&[1]));
    let mut scene = Scene::new(sync_one()).other("par1", &[("h.dns.web", &shown)]);
    scene.never_seen = Some("nyc1");
    scene.run_for(secs(60));
    assert_eq!((scene.runs(), scene.tag_shown()), (vec![], "n:0:-".into()));
    scene.goal = Some(vec![1]);
    set_tag(&mut scene, "par1", &format!("n:6:{}", goal_hash(&[1])));
    scene.run_for(secs(60));
    assert_eq!((scene.runs(), scene.tag_shown()), (vec![], "i:0:-".into()));
    scene.goal = Some(vec![1, 2]);
    scene.run_for(secs(3));
    assert_eq!(env(&scene.only_run().1, "PICORED_REMOVE"), "");
}

/// Returns the number of probe requests since the last call, and the earliest start that the last one accepts.
fn asked(scene: &mut Scene) -> (usize, Instant) {
    let mut since = Vec::new();
    scene.actions.retain(|action| match action {
        Action::Verify { since: at, .. } => {
            since.push(*at);
            false
        }
        _ => true,
    });
    (since.len(), since.last().copied().unwrap_or_default())
}

fn tried(last: Option<(Instant, Instant)>, answered: bool) -> Vec<Verified> {
    vec![Verified { node: "n2".into(), last, answered, unsendable_at: None }]
}

#[test]
fn a_removal_needs_a_fresh_probe_that_started_after_all_waits() {
    let mut scene = Scene::new(sync_one()).settled();
    (scene.failed, scene.goal) = (vec![2], Some(vec![1]));
    scene.verified = tried(Some((scene.now, scene.now + secs(1))), false);
    scene.run_for(secs(3));
    let (times, since) = asked(&mut scene);
    assert_eq!((times, since, scene.runs()), (1, scene.now, vec![]));
    assert_eq!(waits_for(&scene), "testing the public address of n2");
    scene.run_for(secs(9));
    assert_eq!(asked(&mut scene).0, 0);
    scene.verified = tried(Some((since - secs(1), scene.now)), false);
    scene.look();
    assert_eq!(scene.runs(), [], "begun before the waits were over");
    scene.verified = tried(Some((since, scene.now)), false);
    scene.look();
    assert_eq!(env(&scene.only_run().1, "PICORED_REMOVE"), "192.0.2.2");
}

#[test]
fn late_and_stale_probes_are_requested_again() {
    let mut scene = Scene::new(sync_one()).settled();
    (scene.failed, scene.goal) = (vec![2], Some(vec![1]));
    scene.verified = tried(None, false);
    scene.run_for(secs(3));
    let (_, since) = asked(&mut scene);
    scene.run_for(secs(10));
    assert_eq!(asked(&mut scene), (1, since));
    scene.verified = tried(Some((since + secs(10), scene.now)), false);
    // A peer runs in the meantime, so the probes are repeated afterwards.
    scene = scene.other("par1", &[("h.dns.web", "r:2:?")]);
    scene.run_for(secs(20));
    assert_eq!(scene.runs(), []);
    scene.peer_publishes("par1", 2, &[1, 2]);
    set_tag(&mut scene, "par1", &format!("n:2:{}", goal_hash(&[1, 2])));
    scene.run_for(secs(3));
    assert_eq!((asked(&mut scene).0, waits_for(&scene)), (1, "testing the public address of n2".into()));
    assert_eq!(scene.runs(), []);
}

/// Goal: the run starts right after the last probe, even if the round takes longer than a result stays fresh.
#[test]
fn all_probes_of_a_round_count_until_it_ends() {
    let mut scene = Scene::new(sync_one());
    scene.goal = Some(vec![1, 2, 3]);
    let mut scene = scene.settled();
    (scene.failed, scene.goal) = (vec![2, 3], Some(vec![1]));
    let of =
        |n: u8, last| Verified { node: format!("n{n}").into(), last, answered: false, unsendable_at: None };
    scene.verified = vec![of(2, None), of(3, None)];
    scene.run_for(secs(3));
    let (_, since) = asked(&mut scene);
    scene.run_for(secs(4));
    scene.verified[0] = of(2, Some((since, scene.now)));
    scene.run_for(secs(36));
    assert_eq!(
        (asked(&mut scene), waits_for(&scene).as_str()),
        ((4, since), "testing the public address of n3")
    );
    assert_eq!(scene.runs(), []);
    scene.verified[1] = of(3, Some((scene.now - secs(5), scene.now)));
    scene.look();
    assert_eq!(env(&scene.only_run().1, "PICORED_REMOVE"), "192.0.2.2 192.0.2.3");
}

/// Goal: a node to which there is no route stays published, but does not block other changes.
#[test]
fn a_node_that_cannot_be_probed_is_not_waited_for() {
    let mut scene = Scene::new(sync_one());
    scene.goal = Some(vec![1, 2, 3]);
    let mut scene = scene.settled();
    (scene.failed, scene.goal) = (vec![2, 3], Some(vec![1, 3]));
    let of = |n: u8, last, unsendable_at| Verified {
        node: format!("n{n}").into(),
        last,
        answered: false,
        unsendable_at,
    };
    scene.verified = vec![of(2, None, None), of(3, None, None)];
    scene.run_for(secs(3));
    let (_, since) = asked(&mut scene);
    scene.verified = vec![of(2, Some((since, scene.now)), None), of(3, None, Some(since - secs(1)))];
    scene.look();
    assert_eq!(scene.runs(), [], "before the waits were over");
    scene.verified[1] = of(3, None, Some(since));
    scene.look();
    assert_eq!(env(&scene.only_run().1, "PICORED_REMOVE"), "192.0.2.2");
}

/// The machine is suspended between the probe and the run.
#[test]
fn a_probe_that_ended_long_before_the_run_is_repeated() {
    let mut scene = Scene::new(sync_one()).settled();
    (scene.failed, scene.goal) = (vec![2], Some(vec![1]));
    scene.verified = tried(None, false);
    scene.run_for(secs(3));
    let (_, since) = asked(&mut scene);
    scene.verified = tried(Some((since, since + secs(1))), false);
    scene.now = since + secs(60);
    scene.look();
    assert_eq!((asked(&mut scene), scene.runs()), ((1, scene.now), vec![]));
}

#[test]
fn a_node_that_answers_and_so_stays_published_makes_no_run() {
    let mut scene = Scene::new(sync_one()).settled();
    (scene.failed, scene.goal) = (vec![2], Some(vec![1]));
    scene.verified = tried(None, false);
    scene.run_for(secs(4));
    (scene.verified, scene.goal) = (tried(Some((scene.now - secs(1), scene.now)), true), Some(vec![1, 2]));
    scene.run_for(secs(60));
    assert_eq!(scene.runs(), []);
}

#[test]
fn a_run_whose_node_forgot_it_is_waited_for_all_the_same() {
    for forgets in ["n:0:-", "(forgotten)"] {
        let mut scene = settled_beside("r:7:?");
        scene.run_for(secs(5));
        match forgets {
            "(forgotten)" => scene.members.retain(|member| &*member.name == OWN),
            value => set_tag(&mut scene, "par1", value),
        }
        scene.run_for(secs(34));
        assert_eq!(scene.runs(), [], "{forgets}");
        scene.run_for(secs(1 + 3));
        let (_, run) = scene.only_run();
        assert_eq!(env(&run, "PICORED_GENERATION"), "8");
    }
}

#[test]
fn a_concurrent_run_causes_one_repair_run() {
    let mut scene = settled_beside("i:0:-");
    set_tag(&mut scene, "par1", "f:1:00000000");
    scene.run_for(secs(13));
    // par1's concurrent run published another set.
    let (id, run) = scene.only_run();
    assert_eq!(env(&run, "PICORED_GENERATION"), "2");
    scene.end(id, 0);
    scene.run_for(secs(60));
    assert_eq!(scene.runs(), []);
    set_tag(&mut scene, "par1", "r:2:?");
    set_tag(&mut scene, "par1", "f:2:00000000");
    scene.run_for(secs(13));
    let (id, run) = scene.only_run();
    assert_eq!(env(&run, "PICORED_GENERATION"), "3");
    scene.end(id, 0);
    // A concurrent run with a smaller number arrives late.
    scene.run_for(secs(60));
    scene = scene.other("aaa", &[("h.dns.web", "i:0:-")]);
    scene.run_for(secs(1));
    set_tag(&mut scene, "aaa", "i:3:00000000");
    scene.run_for(secs(13));
    let (id, run) = scene.only_run();
    assert_eq!((env(&run, "PICORED_GENERATION"), env(&run, "PICORED_REASON")), ("4", "resync"));
    scene.end(id, 0);
    scene.run_for(secs(60));
    assert_eq!(scene.runs(), []);
}

#[test]
fn a_late_record_with_the_same_set_makes_no_run() {
    let mut scene = settled_beside("i:0:-").other("aaa", &[("h.dns.web", "i:0:-")]);
    scene.run_for(secs(1));
    let same = goal_hash(&[1, 2]);
    for value in ["r:1:?", &format!("i:1:{same}")] {
        set_tag(&mut scene, "aaa", value);
        scene.run_for(secs(30));
        assert_eq!(scene.runs(), []);
    }
}

#[test]
fn without_quorum_each_node_may_take_its_own_addresses_away_and_nothing_else() {
    let mut scene = settled_beside("i:9:00000000");
    scene.member("par1").state = MemberState::Dead;
    scene.may_act = Err(Reason::Settling);
    scene.goal = Some(vec![3]);
    scene.run_for(secs(60));
    assert_eq!(scene.runs(), []);
    scene.withdraw = Some(vec![2]);
    scene.run_for(secs(3));
    let (id, run) = scene.only_run();
    assert_eq!((env(&run, "PICORED_REMOVE"), env(&run, "PICORED_ADD")), ("192.0.2.1", ""));
    assert!(scene.tag_shown().starts_with("r:10:?"));
    scene.end(id, 0);
    scene.run_for(secs(3_600));
    assert_eq!(scene.runs(), []);
    assert!(scene.tag_shown().starts_with("n:10:"));
}

#[test]
fn sync_runs_locally_at_once_but_waits_for_a_peers_run() {
    let mut scene = settled_beside("i:0:-");
    scene.peer_publishes("par1", 9, &[1, 2]);
    scene.run_for(secs(5));
    scene.delivery.sync(scene.now, Some("dns"), false);
    scene.look();
    let (id, run) = scene.only_run();
    assert_eq!((env(&run, "PICORED_REASON"), env(&run, "PICORED_GENERATION")), ("manual", "10"));
    scene.end(id, 1);
    set_tag(&mut scene, "par1", "r:9:?");
    scene.delivery.sync(scene.now, None, false);
    scene.run_for(secs(39));
    assert_eq!(scene.runs(), []);
    assert_eq!(waits_for(&scene), "waiting for the run on par1");
    set_tag(&mut scene, "par1", "i:9:?");
    assert_eq!(env(&scene.only_run().1, "PICORED_REASON"), "manual");
}

#[test]
fn sync_overrides_no_safety_rule_and_expires() {
    let mut scene = Scene::new(sync_one()).settled();
    scene.may_act = Err(Reason::Settling);
    scene.delivery.sync(scene.now, None, false);
    scene.run_for(secs(300));
    assert_eq!(scene.runs(), []);
    scene.may_act = Ok(());
    scene.look();
    let (id, _) = scene.only_run();
    scene.end(id, 0);
    scene.may_act = Err(Reason::Settling);
    scene.delivery.sync(scene.now, None, false);
    scene.run_for(secs(601));
    scene.may_act = Ok(());
    // Only resync, which is due by now.
    assert_eq!(scene.runs(), []);
    scene.run_for(secs(4));
    assert!(scene.runs().iter().all(|(_, run)| env(run, "PICORED_REASON") == "resync"));
}

#[test]
fn an_unfinished_concurrent_run_is_repaired_when_patience_ends() {
    let mut scene = settled_beside("i:0:-").other("aaa", &[("h.dns.web", "i:0:-")]);
    scene.run_for(secs(1));
    // The peer started without knowing of this node's run, and died during its own.
    set_tag(&mut scene, "aaa", "r:1:?");
    scene.member("aaa").state = MemberState::Dead;
    scene.run_for(secs(39));
    assert_eq!(scene.runs(), []);
    scene.run_for(secs(5));
    let (_, run) = scene.only_run();
    assert_eq!(env(&run, "PICORED_REASON"), "resync");
}

#[test]
fn a_relayed_tag_does_not_count_as_the_repair_run() {
    let mut scene = settled_beside("n:0:-").other("aaa", &[("h.dns.web", "i:0:-")]);
    scene.run_for(secs(1));
    // A repair run is due, but the settle rule blocks it.
    scene.may_act = Err(Reason::Settling);
    set_tag(&mut scene, "aaa", "n:1:00000000");
    set_tag(&mut scene, "par1", &format!("n:1:{}", goal_hash(&[1, 2])));
    scene.may_act = Ok(());
    scene.run_for(secs(13));
    let (_, run) = scene.only_run();
    assert_eq!(env(&run, "PICORED_REASON"), "resync");
}

#[test]
fn sync_starts_the_first_run_without_every_check_result() {
    let is_manual = |scene: &Scene| scene.delivery.jobs().any(|(_, job)| job.is_manual(scene.now));
    let mut scene = Scene::new(sync_one());
    (scene.silent, scene.goal) = (vec![2], Some(vec![1]));
    scene.delivery.sync(scene.now, Some("mail"), false);
    scene.run_for(secs(60));
    assert_eq!(scene.runs(), []);
    scene.delivery.sync(scene.now, None, false);
    for code in [1, 0] {
        assert!(is_manual(&scene));
        scene.run_for(secs(10));
        let (id, run) = scene.only_run();
        assert_eq!(env(&run, "PICORED_UP_ADDRS"), "192.0.2.1");
        scene.end(id, code);
    }
    assert!(!is_manual(&scene));
}

/// Otherwise the first node with a new or renamed app would replace all addresses with its own.
#[test]
fn a_new_app_waits_until_every_node_with_the_handler_has_it() {
    let mut scene =
        Scene::new(sync_one()).other("par1", &[("h.dns.www", "i:7:12345678"), ("h.mail", "i:0:-")]);
    scene.run_for(secs(600));
    assert_eq!(scene.runs(), []);
    assert!(
        waits_for(&scene).contains("par1, which has this handler but not for this app"),
        "{}",
        waits_for(&scene)
    );
    scene.tag("par1", &[("h.dns.web", "n:0:-")]);
    scene.run_for(secs(10));
    scene.only_run();
    // A peer with another handler does not count. A peer may have fewer apps on purpose, so the wait is limited.
    for (tag, waits) in [("h.dns2.www", 0), ("h.dns.db", 590)] {
        let apps = vec!["db".into(), "web".into()];
        let mut scene = Scene::new(Config { apps, ..sync_one() }).other("par1", &[(tag, "i:7:12345678")]);
        scene.run_for(secs(waits));
        assert_eq!(scene.runs(), []);
        scene.run_for(secs(20));
        assert_eq!(scene.runs().len(), 1);
    }
}

#[test]
fn a_pause_ends_when_a_peer_publishes_the_set() {
    let mut scene = Scene { has_spares: true, ..settled_beside("i:0:-") };
    scene.goal = Some(vec![1]);
    for _ in 0..3 {
        scene.run_for(secs(15));
        let (id, _) = scene.only_run();
        scene.end(id, 1);
    }
    scene.run_for(secs(9));
    assert_eq!(scene.status(|status| (status.is_failing, status.gave_up)), (true, false));
    scene.peer_publishes("par1", 9, &[1]);
    assert_eq!(scene.status(|status| (status.is_failing, status.failures_in_a_row)), (false, 3));
    scene.run_for(secs(595));
    assert_eq!(scene.status(|status| (status.failures_in_a_row, status.gave_up)), (0, false));
}
