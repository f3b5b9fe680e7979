//! `sync` handlers on one node: when they run, and with what input.

use super::*;

#[test]
fn a_change_runs_once_after_the_debounce_and_is_recorded() {
    let mut scene = Scene::new(sync_one());
    scene.run_for(Duration::from_millis(2_900));
    assert_eq!(scene.runs(), []);
    assert_eq!(scene.tag_shown(), "i:0:-");
    scene.run_for(Duration::from_millis(100));
    let (id, run) = scene.only_run();
    assert_eq!(scene.tag_shown(), "r:1:?");
    assert!(scene.delivery.is_running());
    assert_eq!(env(&run, "PICORED_UP_ADDRS"), "192.0.2.1 192.0.2.2");
    scene.end(id, 0);
    assert_eq!(scene.tag_shown(), format!("i:1:{}", goal_hash(&[1, 2])));
    scene.run_for(secs(300));
    assert_eq!(scene.runs(), []);
}

#[test]
fn later_changes_do_not_prolong_the_debounce() {
    let mut scene = Scene::new(sync_one());
    for goal in [vec![1], vec![1, 2], vec![2]] {
        scene.goal = Some(goal);
        scene.run_for(secs(1));
    }
    scene.look();
    assert_eq!(env(&scene.only_run().1, "PICORED_UP_ADDRS"), "192.0.2.2");
}

#[test]
fn a_change_that_is_undone_within_the_debounce_causes_no_run() {
    let mut scene = Scene::new(sync_one()).settled();
    scene.goal = Some(vec![1]);
    scene.run_for(secs(2));
    scene.goal = Some(vec![1, 2]);
    scene.run_for(secs(60));
    assert_eq!(scene.runs(), []);
}

#[test]
fn a_newer_set_never_kills_a_run_and_obsolete_ones_are_dropped() {
    let mut scene = Scene::new(sync_one());
    scene.run_for(secs(3));
    let (id, _) = scene.only_run();
    for goal in [vec![1], vec![3], vec![2, 3]] {
        scene.goal = Some(goal);
        scene.run_for(secs(5));
    }
    assert_eq!(scene.actions, []);
    scene.end(id, 0);
    scene.run_for(secs(30));
    let (_, run) = scene.only_run();
    assert_eq!(env(&run, "PICORED_UP_ADDRS"), "192.0.2.2 192.0.2.3");
    assert_eq!(env(&run, "PICORED_ADD"), "192.0.2.3");
    assert_eq!(env(&run, "PICORED_REMOVE"), "192.0.2.1");
    assert_eq!(env(&run, "PICORED_GENERATION"), "2");
}

#[test]
fn runs_are_min_interval_apart() {
    let mut scene = Scene::new(Config {
        min_interval: secs(60),
        debounce: secs(0),
        removal_debounce: secs(0),
        ..sync_one()
    });
    scene.look();
    let (id, _) = scene.only_run();
    scene.end(id, 0);
    scene.goal = Some(vec![1]);
    scene.run_for(Duration::from_millis(59_999));
    assert_eq!(scene.runs(), []);
    scene.run_for(Duration::from_millis(1));
    scene.only_run();
}

#[test]
fn failures_back_off_and_leave_the_published_set_uncertain() {
    for (seed, code) in [(1, 1), (2, 75), (3, 1), (4, 75)] {
        let mut scene = Scene::seeded(sync_one(), seed);
        scene.run_for(secs(3));
        for (attempt, backoff) in [(2, 5u64), (3, 10), (4, 20), (5, 40)] {
            let (id, _) = scene.only_run();
            scene.end(id, code);
            assert!(scene.tag_shown().ends_with(":?"), "{}", scene.tag_shown());
            // The wait is at least `min_interval`.
            scene.run_for(Duration::from_millis(backoff * 800 - 1));
            assert_eq!(scene.runs(), [], "before attempt {attempt}");
            scene.run_for(Duration::from_millis(backoff * 400 + 1_000));
            let run = scene.only_run();
            assert_eq!(env(&run.1, "PICORED_ATTEMPT"), attempt.to_string());
            assert_eq!(env(&run.1, "PICORED_REASON"), "retry");
            scene.actions.push(Action::Run { id: run.0, run: Box::new(run.1) });
        }
    }
}

pub fn postpone(scene: &mut Scene, id: RunId, secs: u64) {
    let output = format!("{RETRY_AFTER}{secs}\nthe account has no requests left");
    scene.delivery.handle_exit(scene.now, id, Exit::Code(75), output.as_bytes());
    scene.look();
}

#[test]
fn a_postponed_run_is_repeated_on_time_and_counts_as_failed_only_after_ten_minutes() {
    let mut scene = Scene::new(sync_one());
    scene.run_for(secs(3));
    for failures in [0, 0, 0, 0, 0, 1] {
        let (id, _) = scene.only_run();
        postpone(&mut scene, id, 120);
        assert_eq!(scene.status(|status| status.failures_in_a_row), failures);
        if failures == 0 {
            scene.run_for(secs(119));
            assert_eq!(scene.runs(), []);
            scene.run_for(secs(1));
        }
    }
}

#[test]
fn a_removal_does_not_wait_for_a_postponed_addition() {
    let mut scene = Scene::new(sync_one()).settled();
    scene.goal = Some(vec![1, 2, 3]);
    scene.run_for(secs(10));
    let (id, run) = scene.only_run();
    assert_eq!([env(&run, "PICORED_PURPOSE"), env(&run, "PICORED_SHARE")], ["change", "1/1"]);
    postpone(&mut scene, id, 300);

    scene.goal = Some(vec![1, 3]);
    scene.run_for(secs(6));
    assert_eq!(env(&scene.only_run().1, "PICORED_REMOVE"), "192.0.2.2");
}

#[test]
fn three_failures_pause_the_node_for_ten_minutes() {
    let config = with_runner(OWN, sync_one());
    let key = job_key(&config);
    let mut scene = Scene::new(config).other("par1", &[(&key, "i:0:-")]);
    for _ in 0..3 {
        scene.run_for(secs(30));
        let (id, _) = scene.only_run();
        scene.end(id, 1);
    }
    assert_eq!(scene.tag_shown(), "f:3:?");
    scene.run_for(secs(590));
    assert_eq!(scene.runs(), [], "par1 is the runner now");
    scene.run_for(secs(11));
    assert_eq!(scene.tag_shown(), "i:3:?");
    scene.run_for(secs(3));
    assert_eq!(scene.tag_shown(), "r:4:?");
}

#[test]
fn if_all_nodes_are_paused_one_keeps_retrying() {
    let config = with_runner(OWN, sync_one());
    let key = job_key(&config);
    let mut scene = Scene::new(config).other("par1", &[(&key, "f:0:-")]);
    for _ in 0..4 {
        scene.run_for(secs(40));
        let (id, _) = scene.only_run();
        scene.end(id, 1);
    }
}

#[test]
fn permanent_failures_are_not_retried_on_this_node() {
    for exit in [Exit::Code(77), Exit::Code(78), Exit::Code(126), Exit::Code(127)] {
        let mut scene = Scene::new(sync_one());
        scene.run_for(secs(3));
        let (id, _) = scene.only_run();
        scene.delivery.handle_exit(scene.now, id, exit, b"");
        scene.run_for(secs(3_600));
        assert_eq!(scene.runs(), []);
        assert_eq!(scene.tag_shown(), "n:1:?");
    }
}

#[test]
fn nothing_runs_when_the_record_already_has_the_set() {
    let config = sync_one();
    let shown = format!("i:41:{}", goal_hash(&[1, 2]));
    for state in [MemberState::Alive, MemberState::Left] {
        let mut scene = Scene::new(config.clone()).other("par1", &[("h.dns.web", &shown)]);
        scene.member("par1").state = state;
        scene.run_for(secs(599));
        assert_eq!(scene.runs(), [], "{state:?}");
    }
}

#[test]
fn only_a_failed_member_that_has_the_job_brings_the_resync_forward() {
    let shown = format!("i:41:{}", goal_hash(&[1, 2]));
    for (key, runs) in [("h.dns.web", 1), ("h.other.web", 0)] {
        let mut scene = Scene::new(sync_one()).other("par1", &[("h.dns.web", &shown)]);
        scene.member("par1").state = MemberState::Left;
        let mut scene = scene.other("nyc1", &[(key, "i:0:-")]);
        scene.member("nyc1").state = MemberState::Dead;
        scene.run_for(secs(32));
        assert_eq!(scene.runs(), []);
        scene.run_for(secs(2));
        assert_eq!(scene.runs().len(), runs, "{key}");
    }
}

#[test]
fn a_lost_run_with_an_unknown_set_causes_a_run_with_the_next_number() {
    let config = with_runner(OWN, sync_one());
    let shown = format!("f:41:{}", goal_hash(&[1]));
    let mut scene = Scene::new(config.clone()).other("par1", &[(&job_key(&config), &shown)]);
    scene.run_for(secs(9));
    assert_eq!(scene.runs(), [], "a peer may still supply the record");
    scene.run_for(secs(1));
    let (_, run) = scene.only_run();
    assert_eq!(env(&run, "PICORED_GENERATION"), "42");
    assert_eq!(env(&run, "PICORED_REASON"), "change");
    assert_eq!(scene.tag_shown(), "r:42:?");
}

#[test]
fn only_the_runner_acts_and_another_takes_over_when_it_fails() {
    let config = with_runner("par1", sync_one());
    let key = job_key(&config);
    let mut scene = Scene::new(config).other("par1", &[(&key, "r:7:?")]);
    scene.run_for(secs(20));
    assert_eq!(scene.runs(), []);
    scene.member("par1").state = MemberState::Dead;
    scene.run_for(secs(19));
    assert_eq!(scene.runs(), [], "par1's run may last until timeout + 10 s after it was seen");
    scene.run_for(secs(1));
    let (_, run) = scene.only_run();
    assert_eq!(env(&run, "PICORED_REASON"), "takeover");
    assert_eq!(env(&run, "PICORED_GENERATION"), "8");
}

#[test]
fn a_peers_run_blocks_all_apps_of_the_handler() {
    let config = with_runner(OWN, sync_one());
    let key = format!("h.{}.mail", config.name);
    let own_key = job_key(&config);
    let mut scene = Scene::new(config).other("par1", &[(&key, "r:3:?"), (&own_key, "i:0:-")]);
    scene.run_for(secs(10));
    assert_eq!(scene.runs(), []);
    scene.tag("par1", &[(&key, "i:3:00000000"), (&own_key, "i:0:-")]);
    scene.run_for(secs(1));
    scene.only_run();
}

#[test]
fn the_record_outlives_the_node_that_wrote_it() {
    let shown = format!("i:9:{}", goal_hash(&[1, 2]));
    let mut scene = Scene::new(sync_one()).other("par1", &[("h.dns.web", &shown)]);
    scene.run_for(secs(5));
    assert_eq!(scene.tag_shown(), "i:0:-");
    scene.members.retain(|m| &*m.name == OWN);
    scene.run_for(secs(60));
    assert_eq!(scene.published().map(|set| set.len()), Some(2));
    assert_eq!(scene.runs(), []);
}

#[test]
fn the_set_is_published_again_after_resync() {
    let mut scene = Scene::new(sync_one()).settled();
    scene.run_for(secs(530));
    assert_eq!(scene.runs(), []);
    scene.run_for(secs(20));
    let (_, run) = scene.only_run();
    assert_eq!(env(&run, "PICORED_REASON"), "resync");
}

#[test]
fn without_resync_an_unchanged_set_is_never_published_again() {
    let mut scene = Scene::new(Config { resync: secs(0), ..sync_one() }).settled();
    scene.run_for(secs(100_000));
    assert_eq!(scene.runs(), []);
}

#[test]
fn a_run_of_a_handler_with_a_similar_name_does_not_block() {
    let config = with_runner(OWN, sync_one());
    let alike = format!("h.{}x.web", config.name);
    let key = job_key(&config);
    let mut scene = Scene::new(config).other("par1", &[(&key, "i:0:-"), (&alike, "r:3:?")]);
    scene.run_for(secs(3));
    scene.only_run();
}

#[test]
fn a_busy_app_does_not_starve_the_handlers_other_app() {
    let config = Config { apps: vec!["mail".into(), "web".into()], min_interval: secs(0), ..sync_one() };
    let mut scene = Scene::new(config);
    scene.run_for(secs(3));
    let (id, run) = scene.only_run();
    assert_eq!(env(&run, "PICORED_APP"), "mail");
    scene.goal = Some(vec![1]);
    scene.run_for(secs(10));
    scene.end(id, 0);
    assert_eq!(env(&scene.only_run().1, "PICORED_APP"), "web");
}

#[test]
fn a_node_learns_the_published_set_from_a_peers_run() {
    let config = with_runner("par1", sync_one());
    let key = job_key(&config);
    let mut scene = Scene::new(config).other("par1", &[(&key, "r:1:?")]);
    scene.look();
    assert_eq!(scene.published(), None);
    scene.peer_publishes("par1", 1, &[1, 2]);
    let published = scene.published().expect("told");
    assert_eq!(published.iter().map(|entry| entry.addr).collect::<Vec<_>>(), [ip(1), ip(2)]);
    // The published set changes only when the next run is seen.
    scene.goal = Some(vec![1]);
    scene.look();
    assert_eq!(scene.published().map(|set| set.len()), Some(2));
}

#[test]
fn an_implausible_run_number_is_ignored() {
    let config = with_runner(OWN, sync_one());
    let key = job_key(&config);
    let mut scene = Scene::new(config).other("par1", &[(&key, "n:4000000000:deadbeef")]);
    scene.run_for(secs(3));
    let (id, run) = scene.only_run();
    assert_eq!(env(&run, "PICORED_GENERATION"), "1");
    scene.end(id, 0);
    for _ in 0..3 {
        scene.run_for(secs(599));
        assert_eq!(scene.runs(), []);
        scene.run_for(secs(5));
        let (id, run) = scene.only_run();
        assert_eq!(env(&run, "PICORED_REASON"), "resync");
        scene.end(id, 0);
    }
    scene.goal = Some(vec![1]);
    scene.run_for(secs(5));
    scene.only_run();
}

#[test]
fn each_handler_has_its_own_published_set() {
    let broken = Config { name: "api".into(), ..sync_one() };
    let mut scene = Scene::new(sync_one());
    scene.delivery = Delivery::new(OWN.into(), &[sync_one(), broken], 1, Instant::ZERO);
    let end = |scene: &mut Scene, broken: i32| {
        scene.run_for(secs(10));
        for (id, run) in scene.runs() {
            scene.end(id, if env(&run, "ZONE") != "(none)" && &*run.handler == "api" { broken } else { 0 });
        }
    };
    end(&mut scene, 0);
    scene.goal = Some(vec![1]);
    end(&mut scene, 1);
    let by: Vec<_> =
        scene.delivery.jobs().map(|(config, job)| (&*config.name, job.record().addresses().len())).collect();
    assert_eq!(by, [("dns", 1), ("api", 2)]);
}

#[test]
fn a_blocked_node_runs_nothing_and_its_tag_says_so_at_startup_or_after_five_seconds() {
    let mut scene = Scene::new(sync_one());
    scene.may_act = Err(Reason::Settling);
    scene.run_for(secs(30));
    assert_eq!((scene.runs(), scene.tag_shown()), (vec![], "n:0:-".into()));
    scene.may_act = Ok(());
    let mut scene = scene.settled();
    scene.may_act = Err(Reason::Settling);
    scene.goal = Some(vec![1]);
    scene.run_for(Duration::from_millis(4_999));
    assert!(scene.tag_shown().starts_with("i:1:"));
    scene.run_for(secs(5));
    assert!(scene.tag_shown().starts_with("n:1:"));
    assert_eq!(scene.runs(), []);
}

#[test]
fn without_a_set_to_publish_nothing_runs() {
    let mut scene = Scene::new(sync_one());
    scene.goal = None;
    scene.run_for(secs(60));
    assert_eq!(scene.runs(), []);
}

#[test]
fn where_all_compares_with_its_own_last_success_and_has_no_tag() {
    let mut scene = Scene::new(config(Mode::Sync, Place::All)).other("par1", &[("h.dns.web", "r:5:?")]);
    scene.run_for(secs(3));
    let (id, _) = scene.only_run();
    assert_eq!(scene.delivery.tags(), []);
    scene.end(id, 1);
    scene.run_for(secs(7));
    let (id, run) = scene.only_run();
    assert_eq!(env(&run, "PICORED_ADD"), "192.0.2.1 192.0.2.2", "the failed run does not count");
    scene.end(id, 0);
    scene.run_for(secs(60));
    assert_eq!(scene.runs(), []);
}

#[test]
fn a_sync_run_gets_the_input_that_the_picored_json_man_page_lists() {
    let mut scene = Scene::new(sync_one()).settled();
    scene.goal = Some(vec![2]);
    scene.run_for(secs(3));
    let (_, run) = scene.only_run();
    for (name, value) in [
        ("ZONE", "example.com"),
        ("PICORED_MODE", "sync"),
        ("PICORED_EVENT", "sync"),
        ("PICORED_APP", "web"),
        ("PICORED_UP_ADDRS4", "192.0.2.2"),
        ("PICORED_UP_ADDRS6", ""),
        ("PICORED_UP_NODES", "n2"),
        ("PICORED_ALL_ADDRS", "192.0.2.1 192.0.2.2 192.0.2.3"),
        ("PICORED_ALL_NODES", "n1 n2 n3"),
        ("PICORED_ADD", ""),
        ("PICORED_REMOVE", "192.0.2.1"),
        ("PICORED_GUARD", ""),
        ("PICORED_ATTEMPT", "1"),
        ("PICORED_SELF", OWN),
        ("PICORED_CLUSTER", "tny"),
        ("PICORED_DRY_RUN", "0"),
        ("PICORED_NODE", "(none)"),
    ] {
        assert_eq!(env(&run, name), value, "{name}");
    }
    let stdin = String::from_utf8(run.stdin).expect("text");
    let start = r#"{"v":1,"mode":"sync","app":"web","reason":"change","generation":2,"attempt":1,"dry_run":false,"self":{"node":"fra1"},"cluster":{"name":"tny","known":1,"alive":1,"quorum":true,"witness":null},"publish":{"nodes":["n2"],"addrs4":["192.0.2.2"],"addrs6":[]},"previous":{"generation":1,"nodes":["n1","n2"]},"guard":null,"members":["#;
    assert!(stdin.starts_with(start), "{stdin}");
    let last = r#"{"node":"n3","state":"alive","app":"down","since":1000000,"addrs":["192.0.2.3"],"published":false,"why":"http 502, 3/3 failed"}]}"#;
    assert_eq!(stdin.trim_end().get(stdin.len() - 1 - last.len()..), Some(last));
}

#[test]
fn the_previous_set_comes_with_its_run_number() {
    let mut scene = Scene::new(sync_one()).settled();
    scene.goal = Some(vec![1]);
    for generation in 2..=3 {
        scene.run_for(secs(20));
        let (id, run) = scene.only_run();
        assert_eq!(env(&run, "PICORED_GENERATION"), generation.to_string());
        let stdin = String::from_utf8(run.stdin).expect("text");
        assert!(stdin.contains(r#""previous":{"generation":1,"nodes":["n1","n2"]}"#), "{stdin}");
        scene.end(id, 1);
    }
}

#[test]
fn a_run_gets_the_guard_that_shaped_its_set() {
    let mut scene = Scene::new(sync_one());
    scene.guard = Some(Reason::KeepLast { good: 1, needed: 2 });
    scene.run_for(secs(3));
    let (_, run) = scene.only_run();
    assert_eq!(env(&run, "PICORED_GUARD"), "keep-last");
    let stdin = String::from_utf8(run.stdin).expect("text");
    assert!(stdin.contains(r#""guard":"keep-last""#), "{stdin}");
}

#[test]
fn the_end_of_the_output_is_kept_and_made_printable() {
    let mut scene = Scene::new(sync_one());
    scene.run_for(secs(3));
    let (id, _) = scene.only_run();
    let mut output = vec![b'x'; 10_000];
    output.extend(b"\x1b[31m\xff end\n");
    scene.delivery.handle_exit(scene.now, id, Exit::Code(1), &output);
    let kept = core::iter::from_fn(|| scene.delivery.poll_action()).find_map(|action| match action {
        Action::Report(Report { what: ReportKind::Failed { output, .. }, .. }) => Some(output),
        _ => None,
    });
    let kept = kept.expect("a report");
    assert!(kept.len() <= crate::limits::OUTPUT_MAX + 2, "{}", kept.len());
    assert!(kept.ends_with("?[31m\u{fffd} end"), "{kept}");
}

#[test]
fn no_tag_exceeds_the_size_that_the_configuration_check_assumes() {
    let configs = [sync_one(), Config { name: "mail".into(), ..config(Mode::Event, Place::One) }];
    let tags = Delivery::tags_max(&configs);
    let keys: Vec<&str> = tags.iter().map(|(key, _)| &**key).collect();
    assert_eq!(keys, ["h.dns.web", "h.mail"]);
    assert_eq!(tags.first().map(|(_, value)| value.len()), Some("r:4000000000:ffffffff".len()));
}

#[test]
fn a_node_without_quorum_withdraws_only_while_it_sees_no_runner() {
    let mut scene = Scene::new(config(Mode::Sync, Place::One)).other("par1", &[]);
    scene.may_act = Err(Reason::MissingServes { node: "n3".into() });
    scene.peer_publishes("par1", 1, &[1, 2]);
    scene.withdraw = Some(vec![2]);
    scene.run_for(secs(60));
    assert_eq!(scene.runs(), []);

    scene.tag("par1", &[("h.dns.web", &format!("n:1:{}", goal_hash(&[1, 2])))]);
    scene.run_for(secs(10));
    assert_eq!(env(&scene.only_run().1, "PICORED_UP_ADDRS"), "192.0.2.2");
}
