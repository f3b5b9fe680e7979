//! Tests reloading the configuration.

use super::*;

fn reload(scene: &mut Scene, config: Config) {
    scene.apps = config.apps.clone();
    scene.delivery.reconfigure(&[config], scene.now);
    scene.look();
}

#[test]
fn a_reload_starts_nothing_and_keeps_records_and_what_is_published() {
    let mut scene = Scene::new(sync_one()).settled();
    let before = scene.delivery.saved();
    for config in [sync_one(), Config { run: ["/bin/other".into()].into(), timeout: secs(9), ..sync_one() }] {
        reload(&mut scene, config);
        scene.run_for(secs(60));
        assert_eq!(scene.runs(), []);
        assert_eq!(scene.delivery.saved(), before);
    }
    scene.goal = Some(vec![1]);
    scene.run_for(secs(3));
    assert_eq!(&*scene.only_run().1.argv[0], "/bin/other");
}

/// Goal: `why` does not claim that an address is published when the handler may now write another DNS name.
#[test]
fn a_set_published_with_other_settings_is_hidden_until_the_next_run_even_after_a_restart() {
    let name = |name: &str| Config { env: vec![("DNS_NAME".into(), name.into())], ..sync_one() };
    let is_shown = |scene: &Scene| scene.delivery.jobs().any(|(config, job)| !job.has_new_settings(config));
    let mut scene = Scene::new(name("www")).settled();
    reload(&mut scene, Config { timeout: secs(9), ..name("www") });
    assert!(is_shown(&scene), "that changes no record");
    reload(&mut scene, name("shop"));
    assert!(!is_shown(&scene));
    let mut scene = restart::restarted(&scene, name("shop"), 1);
    scene.look();
    assert!(!is_shown(&scene));
    assert!(is_shown(&restart::restarted(&scene, name("www"), 1)));
    scene.delivery.sync(scene.now, None, false);
    scene.look();
    let (id, _) = scene.only_run();
    scene.end(id, 0);
    assert!(is_shown(&scene));
}

/// If each node kept the shared published set, it would remove its peers' addresses permanently.
#[test]
fn changing_to_where_self_removes_no_address() {
    let before = config(Mode::Picored1, Place::All);
    let after = Config { place: Place::SelfOnly, ..before.clone() };
    let mut scene = Scene::new(before);
    scene.run_for(secs(3));
    while let Some((id, _)) = scene.runs().pop() {
        scene.end(id, 0);
    }
    let restarted = super::restart::restarted(&scene, after.clone(), 1);
    reload(&mut scene, after);
    for mut scene in [scene, restarted] {
        scene.run_for(secs(60));
        assert_eq!(scene.runs(), []);
    }
}

#[test]
fn a_reload_retries_a_permanent_failure() {
    let mut scene = Scene::new(sync_one());
    scene.run_for(secs(3));
    let (id, _) = scene.only_run();
    scene.end(id, 78);
    scene.run_for(secs(3_600));
    assert_eq!(scene.runs(), []);
    reload(&mut scene, sync_one());
    scene.run_for(secs(3));
    scene.only_run();
}

#[test]
fn the_run_of_a_handler_that_changed_goes_on_and_counts() {
    let mut scene = Scene::new(sync_one());
    scene.run_for(secs(3));
    let (id, _) = scene.only_run();
    reload(&mut scene, Config { apps: vec!["mail".into(), "web".into()], ..sync_one() });
    assert!(scene.delivery.tags().iter().any(|(key, value)| key == "h.dns.web" && value == "r:1:?"));
    scene.end(id, 0);
    let done = format!("i:1:{}", goal_hash(&[1, 2]));
    assert!(scene.delivery.tags().iter().any(|(key, value)| key == "h.dns.web" && *value == done));
}

#[test]
fn a_removed_handlers_run_ends_or_times_out_and_is_dropped() {
    for config in [
        Config { apps: vec!["mail".into()], ..sync_one() },
        Config { mode: Mode::Event, ..sync_one() },
        Config { name: "other".into(), ..sync_one() },
    ] {
        let mut scene = Scene::new(sync_one());
        scene.run_for(secs(3));
        let (id, _) = scene.only_run();
        scene.goal = None;
        reload(&mut scene, config);
        assert!(scene.delivery.is_running());
        scene.run_for(secs(36));
        let signals = scene.actions.iter().filter(|a| matches!(a, Action::Signal { .. })).count();
        assert_eq!(signals, 2, "TERM and KILL");
        scene.end(id, 0);
        assert!(!scene.delivery.is_running());
        assert_eq!(scene.published(), None);
    }
}

#[test]
fn a_handler_of_the_same_name_waits_for_the_run_of_the_one_before() {
    let mut scene = Scene::new(sync_one());
    scene.run_for(secs(3));
    let (id, _) = scene.only_run();
    reload(&mut scene, Config { place: Place::All, ..sync_one() });
    scene.run_for(secs(20));
    assert_eq!(scene.runs(), []);
    scene.end(id, 0);
    scene.only_run();
}

#[test]
fn a_stuck_run_from_before_a_reload_makes_the_node_unable() {
    let mut scene = Scene::new(sync_one());
    scene.run_for(secs(3));
    let (id, _) = scene.only_run();
    reload(&mut scene, config(Mode::Picored1, Place::One));
    scene.run_for(secs(20));
    assert_eq!(scene.tag_shown(), "i:0:-", "others wait for its end, which may come");
    scene.run_for(secs(60));
    assert_eq!((scene.runs(), scene.tag_shown()), (vec![], "n:0:-".into()));
    scene.end(id, 0);
    scene.run_for(secs(3));
    assert_eq!(scene.tag_shown(), "r:1:?");
}

/// Goal: the log and `status` mask a secret even if a reload removes it during the run.
#[test]
fn output_is_masked_with_the_secrets_that_the_run_started_with() {
    let mut config = sync_one();
    config.env.extend([("TOKEN".into(), "hunter22".into()), ("TSIG".into(), "sha:name:c2VjcmV0".into())]);
    config.secrets = vec!["TOKEN".into(), "TSIG".into()];
    let mut scene = Scene::new(config);
    scene.run_for(secs(3));
    let (id, _) = scene.only_run();
    reload(&mut scene, sync_one());
    let said = b"401 for hunter22\nkey c2VjcmV0 of example.com refused\n";
    scene.delivery.handle_exit(scene.now, id, Exit::Code(1), said);
    scene.look();
    let masked = "401 for ********\nkey ******** of example.com refused";
    assert_eq!(
        scene.status(|status| status.last.as_ref().map(|last| last.output.to_string())).as_deref(),
        Some(masked)
    );
    let reported = scene.actions.iter().find_map(|action| match action {
        Action::Report(Report { what: ReportKind::Failed { output, .. }, .. }) => Some(&**output),
        _ => None,
    });
    assert_eq!(reported, Some(masked));
}
