//! `picored1` handlers: one call for each address that differs.

use super::*;

fn calls(scene: &mut Scene, code: i32) -> Vec<String> {
    let mut calls = Vec::new();
    loop {
        let mut runs = scene.runs();
        assert!(runs.len() <= 1, "one call at a time");
        let Some((id, run)) = runs.pop() else { return calls };
        calls.push(run.argv.join(" "));
        scene.end(id, code);
    }
}

#[test]
fn picored1_calls_once_for_each_address_that_differs() {
    let mut scene = Scene::new(config(Mode::Picored1, Place::All));
    scene.run_for(secs(3));
    assert_eq!(calls(&mut scene, 0), ["/bin/dns web 192.0.2.1 up", "/bin/dns web 192.0.2.2 up"]);
    scene.run_for(secs(3_600));
    assert_eq!(calls(&mut scene, 0), Vec::<String>::new());
    scene.goal = Some(vec![2, 3]);
    scene.run_for(secs(3));
    assert_eq!(calls(&mut scene, 0), ["/bin/dns web 192.0.2.3 up", "/bin/dns web 192.0.2.1 down"]);
}

#[test]
fn picored1_calls_that_fail_are_retried_and_do_not_hold_up_the_others() {
    let mut scene = Scene::new(config(Mode::Picored1, Place::All));
    scene.run_for(secs(3));
    assert_eq!(calls(&mut scene, 1), ["/bin/dns web 192.0.2.1 up", "/bin/dns web 192.0.2.2 up"]);
    scene.run_for(secs(3));
    assert_eq!(scene.runs(), []);
    scene.run_for(secs(4));
    assert_eq!(calls(&mut scene, 0), ["/bin/dns web 192.0.2.1 up", "/bin/dns web 192.0.2.2 up"]);
}

#[test]
fn picored1_for_one_repeats_all_calls_after_a_peer_was_interrupted() {
    let config = with_runner(OWN, config(Mode::Picored1, Place::One));
    let key = job_key(&config);
    let mut scene = Scene::new(config).other("par1", &[(&key, "f:4:?")]);
    scene.run_for(secs(10));
    let ends = ["192.0.2.1 up", "192.0.2.2 up", "192.0.2.3 down"];
    let made = calls(&mut scene, 0);
    assert!(made.len() == 3 && made.iter().zip(ends).all(|(call, end)| call.ends_with(end)), "{made:?}");
    assert!(scene.tag_shown().ends_with(&goal_hash(&[1, 2])));
}

/// A peer's calls are interrupted, and then this node restarts.
#[test]
fn picored1_for_one_goes_on_with_the_round_after_a_restart() {
    let config = with_runner(OWN, config(Mode::Picored1, Place::One));
    let key = job_key(&config);
    let mut scene = Scene::new(config.clone()).other("par1", &[(&key, "f:4:?")]);
    scene.run_for(secs(10));
    let (id, run) = scene.only_run();
    assert!(run.argv.join(" ").ends_with("192.0.2.1 up"));
    scene.end(id, 0);
    let mut again = super::restart::restarted(&scene, config, 10).other("par1", &[(&key, "f:4:?")]);
    again.run_for(secs(300));
    let made = calls(&mut again, 0);
    assert!(made.iter().any(|call| call.ends_with("192.0.2.2 up")), "{made:?}");
}

#[test]
fn picored1_for_one_calls_only_for_differences_and_never_resyncs() {
    let mut scene = Scene::new(config(Mode::Picored1, Place::One));
    scene.run_for(secs(3));
    assert_eq!(calls(&mut scene, 0).len(), 2);
    scene.run_for(secs(3_600));
    assert_eq!(calls(&mut scene, 0), Vec::<String>::new());
}

#[test]
fn picored1_for_self_calls_for_the_own_addresses_only() {
    let mut scene = Scene::new(sync_one());
    scene.delivery = Delivery::new("n2".into(), &[config(Mode::Picored1, Place::SelfOnly)], 1, scene.now);
    let step = |scene: &mut Scene, goal: &[u8]| {
        scene.goal = Some(goal.to_vec());
        for _ in 0..10 {
            scene.now += secs(1);
            scene.look();
        }
        let runs = scene.runs();
        for (id, _) in &runs {
            scene.delivery.handle_exit(scene.now, *id, Exit::Code(0), b"");
            scene.look();
        }
        runs.iter().map(|(_, run)| run.argv.join(" ")).collect::<Vec<_>>()
    };
    assert_eq!(step(&mut scene, &[1, 2]), ["/bin/dns web 192.0.2.2 up"]);
    assert_eq!(step(&mut scene, &[2, 3]), Vec::<String>::new());
    assert_eq!(step(&mut scene, &[1, 3]), ["/bin/dns web 192.0.2.2 down"]);
    assert_eq!(step(&mut scene, &[1]), Vec::<String>::new());
}

/// A failed call may have taken effect.
#[test]
fn a_failed_call_that_is_no_longer_wanted_is_undone_and_does_not_delay_others() {
    for place in [Place::All, Place::One] {
        let mut scene = Scene::new(Config { min_interval: secs(0), ..config(Mode::Picored1, place) });
        let step = |scene: &mut Scene, goal: &[u8], code: i32| {
            scene.goal = Some(goal.to_vec());
            scene.run_for(secs(3));
            calls(scene, code)
        };
        step(&mut scene, &[1], 0);
        assert_eq!(step(&mut scene, &[1, 2], 1), ["/bin/dns web 192.0.2.2 up"]);
        assert_eq!(scene.status(|status| status.failures_in_a_row), 1);
        assert_eq!(step(&mut scene, &[1, 3], 0), ["/bin/dns web 192.0.2.3 up"], "without backoff");
        assert_eq!(step(&mut scene, &[1, 3], 0), ["/bin/dns web 192.0.2.2 down"]);
        assert_eq!(scene.status(|status| status.failures_in_a_row), 0);
    }
}

#[test]
fn a_new_call_that_fails_when_the_retry_of_another_is_due_begins_a_backoff() {
    let mut scene = Scene::new(Config { min_interval: secs(0), ..config(Mode::Picored1, Place::All) });
    scene.goal = Some(vec![1]);
    scene.run_for(secs(3));
    assert_eq!(calls(&mut scene, 1), ["/bin/dns web 192.0.2.1 up"]);
    // The backoff ends, and another address becomes due in the same turn.
    scene.now += secs(7);
    scene.goal = Some(vec![1, 2]);
    scene.look();
    assert_eq!(calls(&mut scene, 1), ["/bin/dns web 192.0.2.2 up"]);
    scene.run_for(secs(3));
    assert_eq!(scene.runs(), []);
}

#[test]
fn picored1_withdraws_nobody_without_quorum() {
    for place in [Place::All, Place::SelfOnly, Place::One] {
        let mut scene = Scene::new(config(Mode::Picored1, place));
        scene.run_for(secs(3));
        while let Some((id, _)) = scene.runs().pop() {
            scene.end(id, 0);
        }
        scene.may_act = Err(Reason::MissingServes { node: "n2".into() });
        scene.withdraw = Some(vec![2]);
        scene.run_for(secs(60));
        assert_eq!(scene.runs(), [], "{place:?}");
    }
}

/// Goal: the safety rules see the same published set throughout a round of calls. Method: an operator runs `sync`,
/// and another address is added during the round.
#[test]
fn a_full_round_of_calls_counts_only_when_it_ends() {
    let mut scene = Scene::new(Config { min_interval: secs(0), ..config(Mode::Picored1, Place::One) });
    scene.run_for(secs(3));
    assert_eq!(calls(&mut scene, 0).len(), 2);
    let published = |scene: &Scene| -> Vec<IpAddr> {
        let known = scene.published().expect("it is known");
        known.iter().map(|entry| entry.addr).collect()
    };
    scene.delivery.sync(scene.now, Some("dns"), false);
    scene.look();
    let mut made = Vec::new();
    while let Some((id, run)) = scene.runs().pop() {
        assert!(scene.tag_shown().ends_with(":?"), "{}", scene.tag_shown());
        assert!(published(&scene).starts_with(&[ip(1), ip(2)]), "{made:?}: {:?}", published(&scene));
        made.push(run.argv.last_chunk::<2>().expect("the address and the state").join(" "));
        if made.len() == 2 {
            // The round would have removed the new address.
            scene.goal = Some(vec![1, 2, 3]);
        }
        scene.end(id, 0);
    }
    assert_eq!(made, ["192.0.2.1 up", "192.0.2.2 up", "192.0.2.3 up"]);
    assert_eq!(published(&scene), [ip(1), ip(2), ip(3)]);
    assert!(scene.tag_shown().ends_with(&goal_hash(&[1, 2, 3])), "{}", scene.tag_shown());
}

#[test]
fn a_held_address_is_not_called_down() {
    for comes_in in [true, false] {
        let mut scene = Scene::new(Config { min_interval: secs(0), ..config(Mode::Picored1, Place::One) });
        scene.run_for(secs(3));
        assert_eq!(calls(&mut scene, 0).len(), 2);
        scene.held = vec![3];
        scene.delivery.sync(scene.now, Some("dns"), false);
        scene.look();
        assert_eq!(calls(&mut scene, 0), ["/bin/dns web 192.0.2.1 up", "/bin/dns web 192.0.2.2 up"]);
        scene.run_for(secs(60));
        assert_eq!(scene.runs(), []);
        scene.held.clear();
        if comes_in {
            scene.goal = Some(vec![1, 2, 3]);
        }
        scene.run_for(secs(3));
        let last = if comes_in { "/bin/dns web 192.0.2.3 up" } else { "/bin/dns web 192.0.2.3 down" };
        assert_eq!(calls(&mut scene, 0), [last]);
        let goal: &[u8] = if comes_in { &[1, 2, 3] } else { &[1, 2] };
        assert!(scene.tag_shown().ends_with(&goal_hash(goal)));
    }
}

/// Goal: `sync` informs a newly installed script of servers that were already down.
#[test]
fn sync_repeats_the_call_for_each_address() {
    // A failed node that this handler never added may still serve, so its address is left alone.
    for (place, fails, down) in
        [(Place::All, false, true), (Place::All, true, false), (Place::SelfOnly, false, false)]
    {
        let mut scene = Scene::new(Config { min_interval: secs(0), ..config(Mode::Picored1, place) });
        scene.failed.extend(fails.then_some(3));
        scene.run_for(secs(3));
        let first = calls(&mut scene, 0);
        assert!(!first.iter().any(|call| call.ends_with("down")), "{first:?}");
        scene.delivery.sync(scene.now, None, false);
        scene.look();
        let again = calls(&mut scene, 0);
        let others = again.iter().any(|call| call == "/bin/dns web 192.0.2.3 down");
        assert_eq!((again.len(), others), (first.len() + usize::from(down), down), "{place:?}: {again:?}");
    }
}

#[test]
fn a_sync_that_has_lapsed_makes_no_calls() {
    let mut scene = Scene::new(config(Mode::Picored1, Place::One));
    scene.run_for(secs(3));
    assert_eq!(calls(&mut scene, 0).len(), 2);
    scene.may_act = Err(Reason::Settling);
    scene.delivery.sync(scene.now, None, false);
    scene.run_for(secs(601));
    scene.may_act = Ok(());
    scene.run_for(secs(60));
    assert_eq!(scene.runs(), []);
}

#[test]
fn a_server_that_left_after_a_lost_call_is_called_down() {
    let mut scene = Scene::new(config(Mode::Picored1, Place::One)).other("par1", &[("h.dns.web", "n:4:?")]);
    scene.left = vec![3];
    scene.run_for(secs(10));
    assert_eq!(calls(&mut scene, 0).last().expect("a call"), "/bin/dns web 192.0.2.3 down");
}

/// Below `min_up`, the desired set includes every doubtful address.
#[test]
fn a_server_that_left_is_not_called_up_because_its_address_is_doubtful() {
    let mut scene = Scene::new(config(Mode::Picored1, Place::One)).other("par1", &[("h.dns.web", "n:4:?")]);
    (scene.left, scene.goal) = (vec![3], Some(vec![1, 2, 3]));
    scene.run_for(secs(10));
    assert_eq!(calls(&mut scene, 0), ["/bin/dns web 192.0.2.1 up", "/bin/dns web 192.0.2.2 up"]);
    scene.goal = Some(vec![1, 2]);
    scene.run_for(secs(10));
    assert_eq!(calls(&mut scene, 0), ["/bin/dns web 192.0.2.3 down"]);
}
