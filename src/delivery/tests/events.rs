//! Tests `event` handlers: the queue, the runner and dropped events.

use super::*;

fn occurrence(kind: EventKind, node: &str) -> Occurrence {
    let app = matches!(kind, EventKind::AppUp | EventKind::AppDown).then(|| "web".into());
    Occurrence {
        kind,
        app,
        node: node.into(),
        addrs: vec![ip(7)],
        state: AppState::Down,
        incarnation: 3,
        outage: None,
    }
}

/// An event handler with the default of no `min_interval`.
fn event(place: Place) -> Config {
    Config { min_interval: secs(0), ..config(Mode::Event, place) }
}

fn tell(scene: &mut Scene, nodes: &[&str]) {
    for node in nodes {
        scene.delivery.handle_occurrence(scene.now, &occurrence(EventKind::AppDown, node));
    }
    scene.look();
}

/// Ends each run with `code`, and returns the nodes that the events were about.
fn told(scene: &mut Scene, code: i32) -> Vec<String> {
    let mut nodes = Vec::new();
    while let Some((id, run)) = scene.runs().pop() {
        nodes.push(env(&run, "PICORED_NODE").to_string());
        scene.end(id, code);
    }
    nodes
}

#[test]
fn events_are_delivered_one_at_a_time_in_order() {
    let mut scene = Scene::new(event(Place::All));
    tell(&mut scene, &["n1", "n2", "n3"]);
    assert_eq!(told(&mut scene, 0), ["n1", "n2", "n3"]);
}

#[test]
fn a_failed_event_is_retried_before_later_ones() {
    let mut scene = Scene::new(event(Place::All));
    tell(&mut scene, &["n1", "n2"]);
    let (id, _) = scene.only_run();
    scene.end(id, 1);
    scene.run_for(secs(10));
    assert_eq!(told(&mut scene, 0), ["n1", "n2"]);
}

#[test]
fn only_events_of_the_configured_kinds_and_apps_are_delivered() {
    let mut wanted = event(Place::All);
    wanted.events = vec![EventKind::AppDown];
    let mut scene = Scene::new(wanted);
    scene.delivery.handle_occurrence(scene.now, &occurrence(EventKind::AppUp, "n1"));
    let other = Occurrence { app: Some("mail".into()), ..occurrence(EventKind::AppDown, "n2") };
    scene.delivery.handle_occurrence(scene.now, &other);
    tell(&mut scene, &["n3"]);
    assert_eq!(told(&mut scene, 0), ["n3"]);
}

#[test]
fn where_self_delivers_only_this_nodes_events() {
    let mut scene = Scene::new(event(Place::SelfOnly));
    tell(&mut scene, &["n1", OWN, "n2"]);
    assert_eq!(told(&mut scene, 0), [OWN]);
}

#[test]
fn an_event_is_retried_until_it_is_an_hour_old() {
    let mut scene = Scene::new(event(Place::All));
    tell(&mut scene, &["n1"]);
    let mut attempts = 0;
    for _ in 0..4_200 {
        attempts += told(&mut scene, 1).len();
        scene.run_for(secs(1));
    }
    assert!((14..=22).contains(&attempts), "{attempts}");
    assert!(scene.delivery.next_deadline().is_none());
}

#[test]
fn a_ten_minute_outage_loses_no_event() {
    for seed in 0..20 {
        let mut scene = Scene::seeded(event(Place::One), seed);
        scene.look();
        tell(&mut scene, &["n1", "n2"]);
        for _ in 0..600 {
            told(&mut scene, 75);
            scene.run_for(secs(1));
        }
        let mut heard = Vec::new();
        for _ in 0..400 {
            heard.append(&mut told(&mut scene, 0));
            scene.run_for(secs(1));
        }
        assert_eq!(heard, ["n1", "n2"], "seed {seed}");
    }
}

#[test]
fn a_full_queue_drops_the_oldest_event_and_reports_it() {
    let mut scene = Scene::new(event(Place::All));
    for n in 0..300 {
        scene.delivery.handle_occurrence(scene.now, &occurrence(EventKind::AppDown, &format!("n{n}")));
    }
    scene.look();
    let dropped =
        |a: &Action| matches!(a, Action::Report(Report { what: ReportKind::Dropped { count: 44 }, .. }));
    assert!(scene.actions.iter().any(dropped));
    let nodes = told(&mut scene, 0);
    assert_eq!((nodes.len(), nodes.first().map(String::as_str)), (256, Some("n44")));
}

/// Returns a peer's `h.HANDLER` tag after it has delivered the event about `node`.
fn done_by_other(config: &Config, node: &str) -> String {
    let mut other = Scene::new(Config { place: Place::One, ..config.clone() });
    tell(&mut other, &[node]);
    told(&mut other, 0);
    other.tag_shown()
}

#[test]
fn peers_drop_delivered_events_and_a_new_runner_delivers_the_rest() {
    let config = with_runner("par1", event(Place::One));
    let key = format!("h.{}", config.name);
    let done = done_by_other(&config, "n2");
    let mut scene = Scene::new(config).other("par1", &[(&key, "i:0:-")]);
    tell(&mut scene, &["n1", "n2", "n3"]);
    assert_eq!(scene.runs(), []);
    scene.tag("par1", &[(&key, &done)]);
    scene.run_for(secs(1));
    scene.member("par1").state = MemberState::Dead;
    scene.look();
    let (id, run) = scene.only_run();
    assert_eq!((env(&run, "PICORED_NODE"), env(&run, "PICORED_REASON")), ("n3", "takeover"));
    assert!(scene.tag_shown().starts_with("r:"));
    scene.end(id, 0);
    assert_eq!(scene.runs(), []);
}

/// Goal: restarting the runner sends no mail about a server that stayed up.
#[test]
fn a_first_check_result_that_the_runner_skips_is_never_delivered() {
    let config = with_runner("par1", event(Place::One));
    let key = format!("h.{}", config.name);
    let mut scene = Scene::new(config).other("par1", &[(&key, "i:0:-")]);
    scene.look();
    let up = Occurrence { state: AppState::Up, ..occurrence(EventKind::AppUp, "par1") };
    scene.delivery.handle_first_up(scene.now, &up);
    scene.run_for(secs(10));
    scene.member("par1").state = MemberState::Dead;
    scene.run_for(secs(60));
    assert_eq!(scene.runs(), []);
    scene.delivery.handle_first_up(scene.now, &up);
    scene.look();
    assert_eq!(told(&mut scene, 0), ["par1"], "now it is the runner");
}

/// The runner's app changes state and its run starts in the same turn. The runner and its peers therefore see
/// the event at different incarnations.
#[test]
fn the_next_runner_does_not_repeat_an_event_about_the_previous_one() {
    let config = with_runner("par1", event(Place::One));
    let key = format!("h.{}", config.name);
    let done = done_by_other(&config, "par1");
    let mut scene = Scene::new(config).other("par1", &[(&key, "i:0:-")]);
    let heard = Occurrence { incarnation: 4, ..occurrence(EventKind::AppDown, "par1") };
    scene.delivery.handle_occurrence(scene.now, &heard);
    scene.tag("par1", &[(&key, &done)]);
    scene.run_for(secs(1));
    scene.member("par1").state = MemberState::Dead;
    scene.run_for(secs(60));
    assert_eq!(scene.runs(), []);
}

#[test]
fn a_failure_is_cleared_when_a_peer_delivers_the_event() {
    let config = with_runner(OWN, event(Place::One));
    let key = format!("h.{}", config.name);
    let done = done_by_other(&config, "n1");
    let mut scene = Scene::new(config).other("par1", &[(&key, "i:0:-")]);
    tell(&mut scene, &["n1"]);
    for _ in 0..3 {
        let (id, _) = scene.only_run();
        scene.end(id, 1);
        scene.run_for(secs(30));
    }
    assert_eq!(scene.status(|status| (status.is_failing, status.gave_up)), (true, false));
    scene.tag("par1", &[(&key, &done)]);
    scene.look();
    assert!(!scene.status(|status| status.is_failing));
    scene.run_for(secs(600));
    assert_eq!(scene.status(|status| (status.failures_in_a_row, status.gave_up)), (0, false));
}

#[test]
fn an_event_run_gets_the_guard_of_the_apps_sync_handler() {
    let mail = Config { name: "mail".into(), ..event(Place::All) };
    let of_mail = |scene: &mut Scene| {
        scene.guard = Some(Reason::KeepLast { good: 1, needed: 2 });
        tell(scene, &["n1"]);
        let run = scene.runs().into_iter().map(|(_, run)| run).find(|run| &*run.handler == "mail");
        run.expect("a run of mail")
    };
    let run = of_mail(&mut Scene::new(mail.clone()));
    assert_eq!(env(&run, "PICORED_GUARD"), "", "without a sync job, min_up shaped no set");
    let mut scene = Scene::new(sync_one());
    scene.delivery = Delivery::new(OWN.into(), &[sync_one(), mail], 1, Instant::ZERO);
    assert_eq!(env(&of_mail(&mut scene), "PICORED_GUARD"), "keep-last");
}

#[test]
fn quorum_events_are_delivered_locally_even_by_a_non_runner() {
    let config = with_runner("par1", event(Place::One));
    let key = format!("h.{}", config.name);
    let mut scene = Scene::new(config).other("par1", &[(&key, "i:0:-")]);
    scene.may_act = Err(Reason::Settling);
    scene.delivery.handle_occurrence(scene.now, &occurrence(EventKind::NoQuorum, OWN));
    tell(&mut scene, &["n1"]);
    let (_, run) = scene.only_run();
    assert_eq!(env(&run, "PICORED_EVENT"), "no-quorum");
}

fn lost() -> Reason {
    Reason::NoWitness { alive: 1, voters: 2, missing: "par1".into() }
}

#[test]
fn without_quorum_only_notifications_run_and_dropped_events_are_reported() {
    for (place, runs) in [(Place::One, 0), (Place::OnePerSide, 1)] {
        let mut scene = Scene::new(event(place));
        scene.run_for(secs(1));
        scene.may_act = Err(lost());
        scene.run_for(secs(10));
        assert_eq!(scene.tag_shown().starts_with('n'), runs == 0);
        tell(&mut scene, &["n1"]);
        assert_eq!(told(&mut scene, 0).len(), runs);
        scene.run_for(secs(3_601));
        let dropped =
            |a: &Action| matches!(a, Action::Report(Report { what: ReportKind::Dropped { .. }, .. }));
        assert_eq!(scene.actions.iter().any(dropped), runs == 0);
    }
}

/// The self-check may fail permanently, for example if another server has this node's name.
#[test]
fn local_events_are_delivered_after_a_minute_despite_a_failed_self_check() {
    for (other, runs) in [("i:0:-", 0), ("n:0:-", 2)] {
        let config = event(Place::OnePerSide);
        let key = format!("h.{}", config.name);
        let mut scene = Scene::new(config).other("par1", &[(&key, other)]);
        scene.run_for(secs(1));
        scene.may_act = Err(Reason::Unhealthy { score: 7 });
        tell(&mut scene, &["n1", "n2"]);
        scene.run_for(secs(59));
        assert_eq!(scene.runs(), []);
        scene.run_for(secs(2));
        assert_eq!(told(&mut scene, 0).len(), runs, "{other}");
    }
}
