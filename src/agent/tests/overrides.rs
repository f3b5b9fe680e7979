//! Overrides: their precedence, expiry, tags and storage.

use super::*;
use crate::agent::overrides::{Override, Overrides, Scope};
use crate::agent::state::Saved;
use crate::time::Date;

fn entry(node: Option<&str>, app: Option<&str>, state: AppState, for_secs: Option<u64>) -> Override {
    let until = for_secs.map(|time| (Instant::ZERO + secs(time), secs(time)));
    let [node, app] = [node, app].map(|name| name.map(Into::into));
    Override { node, app, state, until, at: 1_000, by: "anna".into(), reason: "disk".into(), turn: None }
}

fn all(entries: &[Override]) -> Overrides {
    let mut overrides = Overrides::default();
    entries.iter().for_each(|entry| assert!(overrides.insert(entry.clone())));
    overrides
}

fn restored(unix_secs: u64, text: &str) -> Overrides {
    let (now, value) = (Instant::ZERO, serde_json::from_str(text).unwrap());
    let saved = serde_json::from_value(value).unwrap();
    Overrides::restore(now, Date::new(now, secs(unix_secs)), saved)
}

fn tag(world: &mut World, name: &str) -> Option<String> {
    let members: crate::control::Members =
        serde_json::from_str(&world.ask(r#"{"cmd":"members"}"#)[0]).unwrap();
    members.members[0].tags.get(name).cloned()
}

impl World {
    fn with_peer(&mut self) {
        let mut packet = Vec::new();
        let alive = crate::wire::Alive {
            node: "par1",
            addr: &[192, 0, 2, 5],
            port: 7946,
            incarnation: 1,
            meta: &crate::wire::serf::encode_tags([("cluster", "tny"), ("a.web", "up")].into_iter()),
            vsn: &[1, 5, 2, 2, 5, 5],
        };
        let mut builder = crate::wire::packet::Builder::default();
        builder.push_message(&crate::wire::Message::Alive(alive));
        builder.finish(&Default::default(), [0; 12], false, &mut packet);
        self.agent.handle_packet(self.now, "192.0.2.5:7946".parse().unwrap(), &mut packet);
        self.drain();
    }

    fn ok(&mut self, request: &str) -> String {
        let lines = self.ask(request);
        assert!(lines.len() == 1 && lines[0].starts_with(r#"{"ok":true"#), "{lines:?}");
        lines[0].clone()
    }
    fn refused(&mut self, request: &str) -> String {
        let lines = self.ask(request);
        assert!(lines.len() == 1 && lines[0].starts_with(r#"{"error":"#), "{lines:?}");
        lines[0].clone()
    }
}

#[test]
fn maintenance_takes_precedence_over_a_forced_state_and_preserves_it() {
    let mut overrides = all(&[
        entry(None, Some("web"), AppState::Down, None),
        entry(None, None, AppState::Maint, Some(60)),
        entry(None, Some("db"), AppState::Up, Some(30)),
    ]);
    let state = |overrides: &Overrides, app| overrides.of_own(app).map(|entry| entry.state);
    assert_eq!([state(&overrides, "web"), state(&overrides, "new")], [Some(AppState::Maint); 2]);
    assert_eq!(overrides.deadline(), Some(Instant::ZERO + secs(30)));
    assert_eq!(overrides.expire(Instant::ZERO + secs(29)), []);
    assert_eq!(overrides.expire(Instant::ZERO + secs(60)).len(), 2);
    assert_eq!((state(&overrides, "web"), state(&overrides, "db")), (Some(AppState::Down), None));
    overrides.unforce("web");
    assert_eq!((overrides.list().count(), overrides.deadline()), (0, None));
}

#[test]
fn a_later_override_with_the_same_scope_replaces_the_earlier_one() {
    let mut overrides = all(&[
        entry(None, Some("web"), AppState::Down, None),
        entry(None, Some("web"), AppState::Up, None),
        entry(None, Some("web"), AppState::Maint, Some(9)),
        entry(Some("par1"), Some("web"), AppState::Maint, None),
    ]);
    assert_eq!(overrides.list().count(), 3);
    assert_eq!(overrides.end_maint(Scope { node: None, app: Some("db") }, false), 0);
    assert_eq!(overrides.end_maint(Scope { node: None, app: None }, false), 1);
    assert_eq!(overrides.of_own("web").map(|entry| entry.state), Some(AppState::Up));
    assert_eq!(overrides.tags(), [("m.par1".to_owned(), "web".to_owned())]);
}

#[test]
fn ending_one_override_keeps_the_others() {
    let mut overrides = all(&[
        entry(None, None, AppState::Maint, None),
        entry(None, Some("db"), AppState::Maint, None),
        entry(Some("par1"), None, AppState::Maint, None),
    ]);
    assert_eq!(overrides.end_maint(Scope { node: None, app: None }, true), 1);
    let state = |app| overrides.of_own(app).map(|entry| entry.state);
    assert_eq!((state("web"), state("db"), overrides.list().count()), (None, Some(AppState::Maint), 2));
}

#[test]
fn other_nodes_maintenance_is_a_tag_of_this_one() {
    let at = |node, app| entry(Some(node), app, AppState::Maint, None);
    let overrides = all(&[at("par1", Some("web")), at("nyc1", None), at("par1", Some("db"))]);
    let tags = [("m.par1", "web,db"), ("m.nyc1", "*")].map(|(name, value)| (name.into(), value.into()));
    assert_eq!(overrides.tags(), tags);
    let overrides = all(&[at("par1", Some("web")), at("par1", None), at("par1", Some("db"))]);
    assert_eq!(overrides.tags(), [("m.par1".to_owned(), "*".to_owned())]);
}

#[test]
fn the_number_of_overrides_is_limited() {
    let mut overrides = Overrides::default();
    let accepted = (0..1_000)
        .filter(|n| overrides.insert(entry(Some("par1"), Some(&format!("app{n}")), AppState::Maint, None)));
    assert_eq!(accepted.count(), crate::limits::OVERRIDES_MAX);
}

#[test]
fn overrides_survive_a_restart_and_clock_changes_do_not_extend_them() {
    let now = Instant::ZERO + secs(40);
    let entries = [
        entry(None, Some("web"), AppState::Down, Some(100)),
        entry(Some("par1"), None, AppState::Maint, None),
    ];
    let saved = all(&entries).saved(Date::new(now, secs(5_000)));
    let text = serde_json::to_string(&saved).unwrap();
    let left = |unix_now| {
        let restored = restored(unix_now, &text);
        let web = restored.of_own("web").cloned();
        assert_eq!(restored.tags(), [("m.par1".to_owned(), "*".to_owned())]);
        web.map(|entry| (entry.until.unwrap().0.since(Instant::ZERO), entry.at, entry.by, entry.reason))
    };
    let expected = |time| Some((secs(time), 1_000, "anna".into(), "disk".into()));
    assert_eq!(left(5_000), expected(60));
    assert_eq!(left(5_010), expected(50));
    assert_eq!(left(5_060), None, "over meanwhile");
    assert_eq!(left(0), expected(100), "a clock set back by years: the original duration, not longer");
}

#[test]
fn the_saved_expiry_date_is_stable() {
    let entries = all(&[entry(None, Some("web"), AppState::Down, Some(100))]);
    let saved = |millis: u64| {
        let step = Duration::from_millis(millis);
        entries.saved(Date::new(Instant::ZERO + step, Duration::from_millis(1_800_000_000_700) + step))
    };
    let differs = (0..3_000).step_by(7).find(|&millis| saved(millis) != saved(0));
    assert_eq!(differs, None);
}

#[test]
fn nonsense_in_the_state_file_is_dropped() {
    let text = r#"{"words":[{"app":"web","state":"sideways"},{"state":"up"},{"node":"par1","app":"web","state":"up"},
        {"app":"web","state":"unknown"},{"app":"web","state":"down"}]}"#;
    let restored = restored(0, text);
    let left: Vec<_> = restored.list().map(|entry| (entry.app.as_deref(), entry.state)).collect();
    assert_eq!(left, [(Some("web"), AppState::Down)]);
}

#[test]
fn maintenance_withdraws_at_once_expires_and_names_the_operator() {
    let mut world = World::new(Vec::new());
    world.agent.handle_wall_clock(world.now, secs(1_000_000));
    world.run_for(secs(30));
    let line = r#"{"cmd":"maint","to":"on","for_secs":600,"reason":"new disk","by":"anna"}"#;
    assert!(world.ok(line).contains("for 10m, or until `picored maint off`"));
    assert_eq!(world.logged("event=maint"), 1);
    assert_eq!(tag(&mut world, "a.web").as_deref(), Some("maint"));
    world.run_for(secs(60));
    let status = world.status();
    let shown = &status.overrides[0];
    assert_eq!((shown.app.as_deref(), &*shown.node, &*shown.state), (None, "fra1", "maint"));
    assert_eq!((&*shown.by, &*shown.reason), ("anna", "new disk"));
    assert_eq!((shown.for_secs, shown.since, shown.since_secs), (Some(540), 1_000_030, 60));
    assert_eq!(status.code, 1);
    assert!(status.problems[0].contains("all apps at fra1: in maintenance for another 9m"), "{status:?}");
    world.done.clear();
    world.run_for(secs(541));
    assert_eq!(world.logged("event=maint-over"), 1);
    assert_eq!(tag(&mut world, "a.web").as_deref(), Some("up"));
    assert_eq!((world.status().code, world.status().overrides.len()), (0, 0));
}

#[test]
fn a_cause_is_whole_in_the_long_tags_and_cut_to_the_room_in_the_metadata() {
    for (used, announced) in [(10, Some(200)), (400, Some(17)), (460, None)] {
        let config = Config { tags: vec![("dc".into(), "x".repeat(used).into())], ..config(Vec::new()) };
        let mut world = World::of(Agent::new(config, Seed::from_u64(7), Instant::ZERO));
        world.ok(&format!(r#"{{"cmd":"maint","to":"on","reason":"{}"}}"#, "é".repeat(100)));
        assert_eq!(tag(&mut world, "w.web"), Some("é".repeat(100)));
        let in_meta = crate::wire::serf::tag(&world.agent.announcer.meta, "w.web");
        assert_eq!(in_meta.map(str::len), announced);
        assert_eq!(in_meta.is_some_and(|cause| cause.ends_with("é…")), used == 400);
        assert_eq!(tag(&mut world, "dc").map(|value| value.len()), Some(used));
        world.ok(r#"{"cmd":"maint","to":"off"}"#);
        assert_eq!(tag(&mut world, "w.web"), None);
    }
}

#[test]
fn maintenance_lasts_a_day_by_default() {
    let mut world = World::new(Vec::new());
    world.run_for(secs(30));
    world.ok(r#"{"cmd":"maint","to":"on","app":"web"}"#);
    assert_eq!(world.status().overrides[0].for_secs, Some(24 * 3_600));
    assert!(world.refused(r#"{"cmd":"maint","to":"on","app":"nope"}"#).contains("configured apps: web"));
    assert!(world.ok(r#"{"cmd":"maint","to":"off","app":"web"}"#).contains("web at this node is no longer"));
    assert!(world.refused(r#"{"cmd":"maint","to":"off"}"#).contains("not in any maintenance"));
    assert_eq!(tag(&mut world, "a.web").as_deref(), Some("up"));
}

#[test]
fn a_part_of_a_node_s_maintenance_is_not_ended() {
    let mut world = World::new(Vec::new());
    world.run_for(secs(30));
    world.ok(r#"{"cmd":"maint","to":"on","node":"fra1"}"#);
    assert_eq!(tag(&mut world, "m.fra1"), None, "local maintenance appears in the app tags");
    let refused = world.refused(r#"{"cmd":"maint","to":"off","app":"web"}"#);
    assert!(refused.contains("with the whole node: `picored maint off` ends that"), "{refused}");
    world.ok(r#"{"cmd":"app","app":"web","to":"down"}"#);
    assert_eq!(tag(&mut world, "a.web").as_deref(), Some("maint"));
    world.ok(r#"{"cmd":"maint","to":"off"}"#);
    assert_eq!(tag(&mut world, "a.web").as_deref(), Some("down!"));
}

#[test]
fn remote_maintenance_requires_a_member_and_may_exceed_the_metadata() {
    let mut world = World::new(Vec::new());
    world.run_for(secs(30));
    let on = |app: &str| format!(r#"{{"cmd":"maint","to":"on","node":"par1","app":"{app}"}}"#);
    assert!(world.refused(&on("web")).contains("no member par1"));
    world.with_peer();
    assert!(world.refused(&on("a,b")).contains("letters, digits"));
    assert!(world.ok(&on("web")).contains("picored maint off --node par1 --app web"));
    assert_eq!(tag(&mut world, "m.par1").as_deref(), Some("web"));
    let long = on(&"x".repeat(128));
    world.ok(&long);
    world.ok(&on(&"x".repeat(127)));
    world.ok(&on(&"y".repeat(100)));
    world.ok(&on(&"z".repeat(128)));
    assert_eq!(tag(&mut world, "m.par1").unwrap().split(',').count(), 5);
    world.ok(r#"{"cmd":"maint","to":"off","node":"par1"}"#);
    assert_eq!(tag(&mut world, "m.par1"), None);
}

#[test]
fn ending_a_maintenance_reports_those_that_remain() {
    let mut world = World::new(Vec::new());
    world.run_for(secs(30));
    world.ok(r#"{"cmd":"maint","to":"on"}"#);
    world.ok(r#"{"cmd":"maint","to":"on","app":"web"}"#);
    let reply = world.ok(r#"{"cmd":"maint","to":"off","app":"web"}"#);
    assert!(
        reply.contains("has ended, but web at this node is in maintenance with the whole node"),
        "{reply}"
    );
    let reply = world.ok(r#"{"cmd":"maint","to":"off"}"#);
    assert!(reply.contains("no longer in maintenance"), "{reply}");
    world.with_peer();
    let reply = world.ok(r#"{"cmd":"maint","to":"on","node":"par1","app":"wbe"}"#);
    assert!(reply.contains("par1 has no app wbe"), "{reply}");
}

#[test]
fn the_reply_waits_for_the_write_and_reports_its_failure() {
    // An agent with a state file.
    let agent = Agent::with_state(config(Vec::new()), Seed::from_u64(7), Instant::ZERO, secs(1_000), None);
    let mut world = World::of(agent);
    world.run_for(secs(30));
    world.persists = None;
    assert_eq!(world.ask(r#"{"cmd":"maint","to":"on","by":"anna"}"#), [""; 0], "not before it is written");
    let written = world.done.iter().find_map(|action| match action {
        Action::Persist { text } => Some(text.clone()),
        _ => None,
    });
    assert!(written.unwrap().contains("anna"));
    world.agent.handle_persisted(world.now, Err("No space left on device".into()));
    world.drain();
    let reported = |world: &World| {
        let lines = world.done.iter().filter(|action| {
            matches!(action, Action::Reply { line, last: true, .. }
            if line.contains("lost at the next restart") && line.contains("No space left"))
        });
        lines.count()
    };
    assert_eq!(reported(&world), 1);
    world.agent.handle_persisted(world.now, Err("No space left on device".into()));
    world.drain();
    assert_eq!(reported(&world), 1, "once");
}

#[test]
fn overrides_apply_after_a_restart() {
    let saved = all(&[entry(None, Some("web"), AppState::Down, Some(100))])
        .saved(Date::new(Instant::ZERO, secs(1_000)));
    let saved = Saved { overrides: saved, node: "fra1".into(), ..Saved::default() };
    let agent =
        Agent::with_state(config(Vec::new()), Seed::from_u64(7), Instant::ZERO, secs(1_000), Some(saved));
    let mut world = World::of(agent);
    world.run_for(secs(99));
    assert_eq!(tag(&mut world, "a.web").as_deref(), Some("down!"));
    world.run_for(secs(1));
    assert_eq!(tag(&mut world, "a.web").as_deref(), Some("up"));
}

#[test]
fn overrides_of_a_removed_app_are_dropped_and_logged() {
    let entries = all(&[
        entry(None, Some("web"), AppState::Down, None),
        entry(None, Some("old"), AppState::Down, None),
        entry(None, Some("old"), AppState::Maint, None),
        entry(None, None, AppState::Maint, Some(10)),
        entry(Some("par1"), Some("old"), AppState::Maint, None),
    ]);
    let saved = entries.saved(Date::new(Instant::ZERO, secs(1_000)));
    let saved = Saved { overrides: saved, node: "fra1".into(), ..Saved::default() };
    let agent =
        Agent::with_state(config(Vec::new()), Seed::from_u64(7), Instant::ZERO, secs(1_000), Some(saved));
    let mut world = World::of(agent);
    assert_eq!(world.logged("does not serve the app any more"), 2);
    let status = world.status();
    let left: Vec<_> = status.overrides.iter().map(|entry| (entry.app.as_deref(), &*entry.node)).collect();
    assert_eq!(left, [(Some("web"), "fra1"), (None, "fra1"), (Some("old"), "par1")]);
}

#[test]
fn an_override_records_the_uid_and_the_claimed_name() {
    let mut world = World::new(Vec::new());
    for (by, uid, shown) in [
        (r#","by":"anna""#, Some(0), "anna (uid 0)"),
        ("", Some(1_000), "uid 1000"),
        (r#","by":"anna""#, None, "anna"),
    ] {
        let line = format!(r#"{{"cmd":"app","app":"web","to":"up"{by}}}"#);
        world.agent.handle_request_by(world.now, 1, uid, line.as_bytes());
        world.drain();
        assert_eq!(world.status().overrides[0].by, shown);
    }
}

#[test]
fn restored_overrides_beyond_the_metadata_displace_no_tag() {
    let node = |n: usize| format!("{n}{}", "x".repeat(60));
    let entries: Vec<Override> =
        (0..9).map(|n| entry(Some(&node(n)), None, AppState::Maint, Some(3_600))).collect();
    let saved = Saved {
        node: "fra1".into(),
        overrides: all(&entries).saved(Date::new(Instant::ZERO, secs(1_000))),
        ..Saved::default()
    };
    let unix = secs(1_000);
    let agent = Agent::with_state(config(Vec::new()), Seed::from_u64(7), Instant::ZERO, unix, Some(saved));
    let mut world = World::of(agent);
    assert!(tag(&mut world, "a.web").is_some() && tag(&mut world, "cluster").as_deref() == Some("tny"));
    world.run_for(secs(30));
    assert_eq!(tag(&mut world, "a.web").as_deref(), Some("up"));
    assert_eq!(tag(&mut world, "dc").as_deref(), Some("fra"));
    assert!((0..9).all(|n| tag(&mut world, &format!("m.{}", node(n))).is_some()));
}
