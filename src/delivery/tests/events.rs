//! Tests `event` handlers: the queue, the runner and dropped events.

use super::sync::postpone;
use super::*;

/// An event handler with the default of no `min_interval`.
fn event(place: Place) -> Config {
    Config { min_interval: secs(0), ..config(Mode::Event, place) }
}

/// The app goes down on these nodes.
fn tell(scene: &mut Scene, nodes: &[&str]) {
    nodes.iter().for_each(|node| set_app(scene, node, "web", "down"));
    scene.look();
}

/// Sets the state of an app as gossip would. The node joins if it is new.
pub fn set_app(scene: &mut Scene, node: &str, app: &str, state: &str) {
    if scene.members.iter().all(|member| *member.name != *node) {
        scene.members.push(member(node));
    }
    let (name, member) = (format!("a.{app}"), scene.member(node));
    let others =
        member.tags().all().filter(|(key, _)| *key != name).map(|(k, v)| (k.to_owned(), v.to_owned()));
    member.meta = meta(&others.chain([(name.clone(), state.to_owned())]).collect::<Vec<_>>());
    member.incarnation += 1;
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
fn an_alert_waits_as_long_as_its_run_asks_and_is_then_delivered() {
    for place in [Place::All, Place::OnePerSide] {
        let mut scene = Scene::new(event(place));
        scene.run_for(secs(3));
        tell(&mut scene, &["n1"]);
        for _ in 0..4 {
            let (id, _) = scene.only_run();
            postpone(&mut scene, id, 120);
            scene.run_for(secs(119));
            assert_eq!((scene.runs().len(), scene.status(|status| status.failures_in_a_row)), (0, 0));
            scene.run_for(secs(1));
        }
        tell(&mut scene, &["n2"]);
        assert_eq!(told(&mut scene, 0), ["n1", "n2"]);
    }
}

#[test]
fn an_alert_that_is_asked_to_wait_for_a_day_counts_as_failed_and_is_tried_every_ten_minutes() {
    let mut scene = Scene::new(event(Place::All));
    tell(&mut scene, &["n1"]);
    for failures in 1..=3 {
        let (id, _) = scene.only_run();
        postpone(&mut scene, id, 86_400);
        scene.run_for(secs(599));
        assert_eq!((scene.runs().len(), scene.status(|status| status.failures_in_a_row)), (0, failures));
        scene.run_for(secs(1));
    }
    assert_eq!(told(&mut scene, 0), ["n1"]);
}

#[test]
fn only_events_of_the_configured_kinds_and_apps_are_delivered() {
    let mut wanted = event(Place::All);
    wanted.events = vec![EventKind::AppDown];
    let mut scene = Scene::new(wanted);
    set_app(&mut scene, "n1", "web", "maint");
    set_app(&mut scene, "n2", "mail", "down");
    tell(&mut scene, &["n3"]);
    assert_eq!(told(&mut scene, 0), ["n3"]);
    set_app(&mut scene, "n3", "web", "up");
    scene.look();
    assert_eq!(scene.runs(), []);
    tell(&mut scene, &["n3"]);
    assert_eq!(told(&mut scene, 0), ["n3"], "the record has followed the recovery");
}

#[test]
fn where_self_delivers_only_this_nodes_events() {
    let mut scene = Scene::new(event(Place::SelfOnly));
    tell(&mut scene, &["n1", OWN, "n2"]);
    assert_eq!(told(&mut scene, 0), [OWN]);
}

#[test]
fn an_event_that_the_handler_refuses_blocks_the_others_for_an_hour_at_most() {
    let mut scene = Scene::new(event(Place::All));
    tell(&mut scene, &["n1"]);
    scene.run_for(secs(600));
    tell(&mut scene, &["n2"]);
    let (mut refused, mut delivered) = (0, Vec::new());
    for _ in 0..3_600 {
        while let Some((id, run)) = scene.runs().pop() {
            let is_refused = env(&run, "PICORED_NODE") == "n1";
            refused += usize::from(is_refused);
            delivered.extend((!is_refused).then_some(scene.now.since(Instant::ZERO).as_secs() / 400));
            scene.end(id, is_refused.into());
        }
        scene.run_for(secs(1));
    }
    assert!((12..=26).contains(&refused), "{refused}");
    assert_eq!(delivered, [9], "once, within a backoff of the hour");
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
        let kind = EventKind::NodeJoined;
        scene.delivery.handle_news(Occurrence::new(kind, &member(&format!("n{n}")), None));
    }
    scene.look();
    let dropped =
        |a: &Action| matches!(a, Action::Report(Report { what: ReportKind::Dropped { count: 44 }, .. }));
    assert!(scene.actions.iter().any(dropped));
    let nodes = told(&mut scene, 0);
    assert_eq!((nodes.len(), nodes.first().map(String::as_str)), (256, Some("n44")));
}

/// The peer par1 is the runner. It has this node's members, and delivers `count` events. This node fetches its record.
fn delivered_by_par1(scene: &mut Scene, config: &Config, count: usize) {
    let mut other = Scene::new(config.clone());
    other.delivery = Delivery::new("par1".into(), core::slice::from_ref(config), 1, Instant::ZERO);
    other.members = scene.members.iter().filter(|member| *member.name != *OWN).cloned().collect();
    // It first looks for the logs of the runs that the tags show.
    other.run_for(secs(10));
    for left in (0..count).rev() {
        let (id, _) = other.only_run();
        other.delivery.handle_exit(other.now, id, Exit::Code(0), b"");
        if left > 0 {
            other.look();
        }
    }
    let tag = other.tag_shown().replace("r:", "i:");
    scene.tag("par1", &[(&format!("h.{}", config.name), &tag), ("v", "0.10.0")]);
    scene.look();
    assert_eq!(scene.asked_peer().as_deref(), Some("par1"));
    scene.delivery.handle_records(scene.now, "par1", Some(&other.delivery.shared_records()));
    scene.look();
}

fn standby() -> (Scene, Config) {
    let config = with_runner("par1", event(Place::One));
    (Scene::new(config.clone()).other("par1", &[(&format!("h.{}", config.name), "i:0:-")]), config)
}

fn kill_par1(scene: &mut Scene) {
    scene.member("par1").state = MemberState::Dead;
    scene.look();
}

#[test]
fn a_new_runner_delivers_what_the_record_lacks() {
    let (mut scene, config) = standby();
    tell(&mut scene, &["n1", "n2", "n3"]);
    assert_eq!(scene.runs(), []);
    delivered_by_par1(&mut scene, &config, 2);
    scene.run_for(secs(1));
    kill_par1(&mut scene);
    let (id, run) = scene.only_run();
    assert_eq!((env(&run, "PICORED_NODE"), env(&run, "PICORED_REASON")), ("n3", "takeover"));
    assert_eq!(scene.tag_shown(), "r:3:?");
    scene.end(id, 0);
    assert_eq!(told(&mut scene, 0), ["par1"]);
}

#[test]
fn a_new_runner_closes_an_alarm_that_it_never_saw() {
    let (mut scene, config) = standby();
    set_app(&mut scene, "n1", "web", "down");
    delivered_by_par1(&mut scene, &config, 1);
    let record = scene.delivery.shared_records();
    scene.delivery = Delivery::new(OWN.into(), &[config], 1, scene.now);
    scene.delivery.handle_records(scene.now, "par1", Some(&record));
    set_app(&mut scene, "n1", "web", "up");
    scene.members.retain(|member| *member.name != *"par1");
    scene.look();
    let run = scene.only_run().1;
    assert_eq!((env(&run, "PICORED_EVENT"), env(&run, "PICORED_WHY")), ("app-up", "its checks fail"));
}

/// The peers take them for runs that they know, and could drop them unread.
#[test]
fn alarms_under_run_numbers_that_were_used_before_a_loss_of_state_get_a_new_number() {
    let config = event(Place::One);
    let mut scene = Scene::new(config.clone());
    tell(&mut scene, &["n1"]);
    assert_eq!(told(&mut scene, 0), ["n1"]);
    let known_to_peer = scene.delivery.shared_records();

    scene.members.retain(|member| *member.name != *"n1");
    scene.delivery = Delivery::new(OWN.into(), &[config], 1, scene.now);
    tell(&mut scene, &["n2", "n3"]);
    assert_eq!(told(&mut scene, 0), ["n2", "n3"]);

    scene.delivery.handle_records(scene.now, "par1", Some(&known_to_peer));
    scene.look();
    assert_eq!(scene.tag_shown(), "i:3:?");
}

/// Otherwise two runners that see different things would answer each other for ever.
#[test]
fn a_runner_with_older_information_does_not_contradict_the_record() {
    for (may_act, runs) in [(Err(lost()), 0), (Ok(()), 1)] {
        let config = with_runner("par1", event(Place::OnePerSide));
        let mut scene = Scene::new(config.clone()).other("par1", &[(&format!("h.{}", config.name), "i:0:-")]);
        set_app(&mut scene, "n1", "web", "up");
        let stale = scene.member("n1").clone();
        set_app(&mut scene, "n1", "web", "down");
        delivered_by_par1(&mut scene, &config, 1);
        (*scene.member("n1"), scene.may_act) = (stale, may_act);
        scene.members.retain(|member| *member.name != *"par1");
        scene.run_for(secs(119));
        assert_eq!(scene.runs(), []);
        // The node may have lost its incarnation, so a runner with a quorum believes itself in the end.
        scene.run_for(secs(3_600));
        assert_eq!(told(&mut scene, 0).len(), runs);
    }
}

#[test]
fn a_standby_keeps_an_outage_that_is_over_only_until_the_runner_has_had_its_chance() {
    for (wait, expected) in [(30, &["n1", "n1", "par1"][..]), (90, &["par1"])] {
        let (mut scene, _) = standby();
        tell(&mut scene, &["n1"]);
        set_app(&mut scene, "n1", "web", "up");
        scene.run_for(secs(wait));
        kill_par1(&mut scene);
        assert_eq!(told(&mut scene, 0), expected);
    }
}

#[test]
fn an_app_that_is_removed_closes_its_alarm_without_a_return() {
    let mut scene = Scene::new(event(Place::One));
    tell(&mut scene, &["n1"]);
    told(&mut scene, 0);
    scene.tag("n1", &[]);
    scene.look();
    assert_eq!(env(&scene.only_run().1, "PICORED_EVENT"), "app-removed");
}

/// Goal: restarting the runner sends no mail about a server that stayed up.
#[test]
fn a_first_check_result_that_the_runner_skips_is_never_delivered() {
    let (mut scene, _) = standby();
    set_app(&mut scene, "n1", "web", "up");
    scene.look();
    let up = Occurrence::new(EventKind::AppUp, scene.member("n1"), Some("web"));
    scene.delivery.handle_news(up.clone());
    scene.run_for(secs(10));
    kill_par1(&mut scene);
    assert_eq!(told(&mut scene, 0), ["par1"]);
    scene.delivery.handle_news(up);
    scene.look();
    assert_eq!(told(&mut scene, 0), ["n1"], "now it is the runner");
}

/// The runner's app changes state and its run starts in the same turn. The runner and its peers therefore see
/// the event at different incarnations.
#[test]
fn the_next_runner_does_not_repeat_an_event_that_it_saw_at_another_incarnation() {
    let (mut scene, config) = standby();
    set_app(&mut scene, "n1", "web", "down");
    let before = scene.members.clone();
    scene.member("n1").incarnation += 1;
    scene.look();
    let after = core::mem::replace(&mut scene.members, before);
    delivered_by_par1(&mut scene, &config, 1);
    scene.members = after;
    kill_par1(&mut scene);
    assert_eq!(told(&mut scene, 0), ["par1"]);
}

#[test]
fn a_failure_is_cleared_when_a_peer_delivers_the_event() {
    let config = with_runner(OWN, event(Place::One));
    let key = format!("h.{}", config.name);
    let mut scene = Scene::new(config.clone()).other("par1", &[(&key, "i:0:-")]);
    tell(&mut scene, &["n1"]);
    for _ in 0..3 {
        let (id, _) = scene.only_run();
        scene.end(id, 1);
        scene.run_for(secs(30));
    }
    assert_eq!(scene.status(|status| (status.is_failing, status.gave_up)), (true, false));
    // The peer's run comes after the three that failed here.
    scene.tag("n1", &[("a.web", "down"), (&key, "n:3:?")]);
    delivered_by_par1(&mut scene, &config, 1);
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
    scene.delivery.handle_own_state(EventKind::NoQuorum, None, "no quorum");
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

/// Sites with a DNS handler each, and the handler `mail` as `init` writes it.
fn many_sites(count: u8) -> Scene {
    sites_with_domains(count, None)
}

/// In `domain`, `@` stands for the site.
fn sites_with_domains(count: u8, domain: Option<&str>) -> Scene {
    let site = |n: u8| format!("shop-{}{}", char::from(b'a' + n / 8), char::from(b'a' + n % 8)).into();
    let apps: Vec<Box<str>> = (0..count).map(site).collect();
    let dns = |app: &str| {
        let env = Vec::from_iter(domain.map(|domain| ("DNS_NAME".into(), domain.replace('@', app).into())));
        Config { name: format!("dns-{app}").into(), apps: vec![app.into()], env, ..sync_one() }
    };
    let mut configs: Vec<Config> = apps.iter().map(|app| dns(app)).collect();
    let mail = Config { name: "mail".into(), apps, group: Some(secs(20)), ..event(Place::OnePerSide) };
    configs.push(mail.clone());
    let mut scene = Scene::new(mail).other("n3", &[]);
    scene.delivery = Delivery::new(OWN.into(), &configs, 1, Instant::ZERO);
    scene.goal = Some(vec![1, 2, 3]);
    assert_eq!(mails(&mut scene, 60, 0), [""; 0]);
    scene
}

/// Gives n3 a tag for each of the first `count` sites. `@` stands for the site.
fn tag_sites(scene: &mut Scene, count: u8, name: &str, value: &str) {
    let mut bytes = vec![0xff, 0xde, 0, count];
    for app in &scene.apps[..count.into()] {
        bytes.extend(&meta(&[(name.replace('@', app), value.replace('@', app))])[2..]);
    }
    scene.member("n3").meta = bytes.into();
    scene.member("n3").incarnation += 1;
}

/// The summary and text of each mail in this time. A DNS run takes two seconds, and ends with `code`.
fn mails(scene: &mut Scene, seconds: u64, code: i32) -> Vec<String> {
    let mut mails = Vec::new();
    for _ in 0..seconds / 2 {
        scene.now += secs(2);
        for (id, run) in scene.runs() {
            let is_mail = &*run.handler == "mail";
            mails.extend(
                is_mail.then(|| [env(&run, "PICORED_SUMMARY"), env(&run, "PICORED_TEXT")].join("\n")),
            );
            let said = format!("{}.example: code {code}", env(&run, "PICORED_APP"));
            scene.delivery.handle_exit(
                scene.now,
                id,
                Exit::Code(if is_mail { 0 } else { code }),
                said.as_bytes(),
            );
        }
        scene.look();
    }
    mails
}

#[track_caller]
fn one_short_mail(mails: &[String], subject: &str, part: &str) {
    let is_right = |mail: &str| mail.starts_with(subject) && mail.contains(part) && mail.len() < 700;
    assert!(matches!(mails, [mail] if is_right(mail)), "{mails:#?}");
}

#[test]
fn many_sites_that_go_and_return_together_make_one_short_mail_each_time() {
    let mut scene = many_sites(64);
    tag_sites(&mut scene, 64, "a.@", "down");
    scene.goal = Some(vec![1, 2]);
    one_short_mail(
        &mails(&mut scene, 80, 0),
        "shop-aa, shop-ab and 62 more: n3 is down and was removed",
        "and 62 more: n1 n2",
    );
    tag_sites(&mut scene, 64, "a.@", "up");
    scene.goal = Some(vec![1, 2, 3]);
    one_short_mail(&mails(&mut scene, 80, 0), "shop-aa, shop-ab and 62 more: n3 is back", "all is well");
    (scene.member("n3").state, scene.failed) = (MemberState::Dead, vec![3]);
    scene.goal = Some(vec![1, 2]);
    one_short_mail(
        &mails(&mut scene, 80, 0),
        "shop-aa, shop-ab and 62 more: n3 is down",
        "was removed; 2 of 3 servers serve",
    );
}

#[test]
fn a_subject_names_as_many_domains_as_fit_beside_the_news() {
    for (count, domain, code, subject) in [
        (2, "www.@.com", 0, "shop-aa.com, shop-ab.com: n3 is down and was removed"),
        (2, "@.com", 1, "shop-aa.com, shop-ab.com: n3 is down and is STILL PUBLISHED"),
        (3, "@.example.com", 0, "shop-aa.example.com +2: n3 is down and was removed"),
        (64, "@.example.com", 0, "shop-aa.example.com +63: n3 is down and was removed"),
        (3, "@.a-rather-long-name.com", 1, "shop-aa.a-rat… +2: n3 is down and is STILL PUBLISHED"),
    ] {
        let mut scene = sites_with_domains(count, Some(domain));
        tag_sites(&mut scene, count, "a.@", "down");
        scene.goal = Some(vec![1, 2]);
        let mails = mails(&mut scene, if code == 0 { 80 } else { 200 }, code);
        assert!(mails.iter().any(|mail| mail.lines().next() == Some(subject)), "{subject}: {mails:#?}");
    }
}

#[test]
fn many_sites_that_dns_follows_late_make_one_more_mail() {
    let mut scene = many_sites(12);
    tag_sites(&mut scene, 12, "a.@", "down");
    scene.goal = Some(vec![1, 2]);
    one_short_mail(
        &mails(&mut scene, 200, 1),
        "shop-aa, shop-ab and 10 more: n3 is down and is STILL PUBLISHED",
        "STILL PUBLISHED: dns-shop-aa fails",
    );
    one_short_mail(&mails(&mut scene, 900, 0), "shop-aa, shop-ab and 10 more: n3 is down", "was removed");
}

#[test]
fn dry_runs_of_many_sites_that_fail_one_by_one_make_one_mail() {
    let mut scene = many_sites(12);
    let mut change = |counts: &[u8], words| {
        let mut all = Vec::new();
        for &count in counts {
            tag_sites(&mut scene, count, "w.h.dns-@", words);
            all.extend(mails(&mut scene, 60, 0));
        }
        [all, mails(&mut scene, 400, 0)].concat()
    };
    one_short_mail(
        &change(&[1, 2, 7, 12], "@.example: bad key"),
        "n3 is unable to take over",
        "and 10 more fails",
    );
    one_short_mail(&change(&[12], "@.example: no zone"), "n3 is unable to take over", "no zone");
    one_short_mail(
        &change(&[7, 2, 1, 0], "@.example: no zone"),
        "n3 passes its dry runs again",
        "all is well",
    );
}

#[test]
fn a_server_that_dies_while_news_of_dry_runs_waits_is_told_once_dns_has_followed() {
    let mut scene = many_sites(12);
    tag_sites(&mut scene, 12, "w.h.dns-@", "bad key");
    assert_eq!(mails(&mut scene, 200, 0), [""; 0]);
    (scene.member("n3").state, scene.failed) = (MemberState::Dead, vec![3]);
    scene.goal = Some(vec![1, 2]);
    one_short_mail(&mails(&mut scene, 30, 0), "shop-aa, shop-ab and 10 more: n3 is down", "was removed");
}
