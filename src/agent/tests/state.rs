//! Writing the state file, restarting, and restoring the state.

use super::*;
use crate::agent::state::Saved;

const UNIX: Duration = Duration::from_secs(1_800_000_000);

fn web() -> delivery::Config {
    delivery::Config { name: "dns".into(), mode: Mode::Sync, place: Place::One, events: Vec::new(), ..mail() }
}

/// With a state file that holds `saved`.
pub fn stored(handlers: Vec<delivery::Config>, saved: Option<Saved>) -> World {
    World::of(Agent::with_state(config(handlers), Seed::from_u64(7), Instant::ZERO, UNIX, saved))
}

impl World {
    fn writes(&self) -> Vec<&str> {
        fn text(action: &Action) -> Option<&str> {
            match action {
                Action::Persist { text } => Some(text),
                _ => None,
            }
        }
        self.done.iter().filter_map(text).collect()
    }

    pub fn last_saved(&self) -> Saved {
        Saved::parse(self.writes().last().expect("something was written")).expect("a state")
    }

    fn place(&self, is: impl Fn(&Action) -> bool) -> usize {
        self.done.iter().position(is).unwrap_or_else(|| panic!("never done: {:?}", self.done))
    }
}

const DOWN: &str = r#"{"cmd":"app","app":"web","to":"down"}"#;

#[test]
fn without_a_state_file_nothing_is_written() {
    let mut world = World::new(vec![web()]);
    world.run_for(secs(60));
    assert!(world.writes().is_empty());
    assert_eq!(world.ask(DOWN).len(), 1);
    assert!(world.writes().is_empty());
}

#[test]
fn the_state_is_written_at_the_start_and_after_changes_at_a_limited_rate() {
    let mut world = stored(Vec::new(), None);
    assert_eq!(world.writes().len(), 1);
    assert_eq!((world.last_saved().v, &*world.last_saved().node), (2, "fra1"));
    world.run_for(secs(4));
    assert_eq!(world.writes().len(), 1, "5 s lie between two writes");
    world.run_for(secs(60));
    let before = world.writes().len();
    assert!((2..=4).contains(&before), "{before} writes");
    world.run_for(secs(3600));
    assert_eq!(world.writes().len(), before, "nothing changed, so nothing is written");
}

/// An outage that began while picored was stopped is an event here, as it is on the peers.
#[test]
fn a_change_of_an_app_during_a_restart_is_an_event() {
    for (passes, reported) in [(true, 0), (false, 1)] {
        let mail = || delivery::Config { events: vec![EventKind::AppDown], ..mail() };
        let mut world = stored(vec![mail()], None);
        world.run_for(secs(60));
        let mut world = stored(vec![mail()], Some(world.last_saved()));
        world.attempts_hang = !passes;
        world.run_for(secs(120));
        assert_eq!(world.runs(), reported);
    }
}

#[test]
fn a_command_is_answered_after_the_state_is_stored() {
    let mut world = stored(Vec::new(), None);
    world.run_for(secs(60));
    let replies = world.ask(DOWN);
    assert_eq!(replies, [r#"{"ok":true,"message":"web is forced down until `picored app web auto`"}"#]);
    let write = world.place(|action| matches!(action, Action::Persist { .. }));
    assert!(write < world.place(|action| matches!(action, Action::Reply { .. })));
}

#[test]
fn a_full_disk_is_logged_once_shown_in_status_and_retried() {
    let mut world = stored(Vec::new(), None);
    world.run_for(secs(60));
    let full = "/var/lib/picored/state.json: no space left on device";
    world.persists = Some(Err(full.into()));
    let replies = world.ask(DOWN);
    assert!(
        replies[0].contains("lost at the next restart") && replies[0].contains("no space left"),
        "{replies:?}"
    );
    let mut logged = world.logged("event=state-not-stored");
    world.done.clear();
    world.run_for(secs(300));
    logged += world.logged("event=state-not-stored");
    assert_eq!((logged, world.writes().len()), (1, 10), "every 30 s, and logged once");
    let status = world.status();
    assert_eq!(status.code.max(1), status.code);
    assert!(
        status.problems.iter().any(|text| text.contains("cannot save the state")),
        "{:?}",
        status.problems
    );
    world.persists = Some(Ok(()));
    world.done.clear();
    world.run_for(secs(31));
    assert_eq!((world.logged("event=state-stored"), world.writes().len()), (1, 1));
    assert!(!world.status().problems.iter().any(|text| text.contains("cannot save the state")));
}

#[test]
fn the_state_is_written_before_a_run_begins() {
    let mut world = stored(vec![mail()], None);
    world.run_for(secs(60));
    world.done.clear();
    world.ask(DOWN);
    world.run_for(secs(1));
    let run = world.place(|action| matches!(action, Action::Run { .. }));
    let write = world.place(|action| matches!(action, Action::Persist { .. }));
    assert!(write < run, "{:?}", world.done);
}

#[test]
fn the_state_written_before_a_shared_run_marks_it_as_running() {
    let mut world = stored(vec![web()], None);
    world.runs_hang = true;
    world.run_for(secs(60));
    let run = world.place(|action| matches!(action, Action::Run { .. }));
    world.done.truncate(run);
    let written = world.writes();
    let last = written.last().expect("something was written");
    assert!(last.contains(r#"{"number":1,"hash":null}"#) && last.contains(r#""running_since":18"#), "{last}");
}

#[test]
fn the_success_of_a_run_is_written_at_once() {
    let mut world = stored(vec![web()], None);
    while world.runs() == 0 {
        assert!(world.now < Instant::ZERO + secs(60), "nothing ran");
        world.run_for(secs(1));
    }
    let last = world.writes().pop().expect("something was written");
    assert!(!last.contains(r#""hash":null"#) && last.contains(r#""running_since":null"#), "{last}");
}

#[test]
fn a_restart_waits_for_the_run_answers_and_stores_before_it_begins() {
    let mut world = stored(vec![mail()], None);
    world.run_for(secs(60));
    world.runs_hang = true;
    world.ask(DOWN);
    world.run_for(secs(1));
    let id = world.done.iter().find_map(|action| match action {
        Action::Run { id, .. } => Some(*id),
        _ => None,
    });
    let replies = world.ask(r#"{"cmd":"restart"}"#);
    assert!(
        replies.len() == 1 && replies[0].contains("restarting; waiting for the running handler"),
        "{replies:?}"
    );
    world.run_for(secs(5));
    let is_restart = |action: &Action| *action == Action::Restart { by_operator: true };
    assert!(!world.done.iter().any(is_restart), "the run is not over");
    world.done.clear();
    world.agent.handle_exit(world.now, id.expect("it runs"), Exit::Code(0), b"");
    world.drain();
    let restart = world.place(is_restart);
    // `last` is false because the connection closes when the process exits.
    let is_end = |line: &str| line.contains(r#":"restarts"}"#);
    let reported =
        |action: &Action| matches!(action, Action::Reply { line, last: false, .. } if is_end(line));
    assert!(world.place(reported) < restart);
    assert_eq!(restart + 1, world.done.len(), "nothing comes after it: {:?}", world.done);
    let mut again = stored(vec![mail()], None);
    again.agent.restart(again.now).unwrap();
    again.drain();
    assert_eq!(again.done.last(), Some(&Action::Restart { by_operator: false }));
}

#[test]
fn stop_overrides_a_pending_restart() {
    let mut world = stored(vec![mail()], None);
    world.run_for(secs(60));
    world.runs_hang = true;
    world.ask(DOWN);
    world.run_for(secs(1));
    world.ask(r#"{"cmd":"restart"}"#);
    world.done.clear();
    world.agent.stop(world.now);
    world.run_for(secs(60));
    world.agent.handle_exit(world.now, 1, Exit::Code(0), b"");
    world.drain();
    assert!(world.done.contains(&Action::Exit { code: 0 }));
    assert!(!world.done.iter().any(|action| matches!(action, Action::Restart { .. })));
}

#[test]
fn restart_is_refused_during_a_shutdown() {
    let restart = r#"{"cmd":"restart"}"#;
    let with_run = || {
        let mut world = stored(vec![mail()], None);
        world.run_for(secs(60));
        world.runs_hang = true;
        world.ask(DOWN);
        world.run_for(secs(1));
        world
    };
    for (end, what) in [(r#"{"cmd":"stop"}"#, "stopping"), (r#"{"cmd":"leave"}"#, "leaving")] {
        let mut world = with_run();
        world.ask(end);
        let refused = world.ask(restart);
        let reply = format!(r#"{{"error":"cannot restart: picored is already {what}"#);
        assert!(refused.len() == 1 && refused[0].starts_with(&reply), "{refused:?}");
    }
    let mut world = with_run();
    for _ in 0..2 {
        assert!(world.ask(restart)[0].contains("restarting; waiting"), "a second one waits with the first");
    }
}

#[test]
fn the_last_state_is_stored_before_the_end() {
    let mut world = stored(Vec::new(), None);
    world.run_for(secs(2));
    world.done.clear();
    world.agent.stop(world.now);
    world.drain();
    assert_eq!(world.writes().len(), 1, "the check result since the start is not stored yet");
    assert_eq!(world.done.last(), Some(&Action::Exit { code: 0 }));
}

#[test]
fn the_node_specific_state_of_another_node_is_not_restored() {
    let mut world = stored(Vec::new(), None);
    world.run_for(secs(60));
    let saved = world.last_saved();
    assert!(saved.membership.incarnation > 1);
    let again = stored(Vec::new(), Some(saved.clone()));
    let incarnation = |world: &World| world.last_saved().membership.incarnation;
    assert!(incarnation(&again) > saved.membership.incarnation);
    let renamed = Saved { node: "par1".into(), ..saved.clone() };
    assert!(incarnation(&stored(Vec::new(), Some(renamed))) < saved.membership.incarnation);
}

#[test]
fn the_state_is_dropped_only_when_the_server_has_moved_to_another_cluster() {
    let with_keys = |keys: &[u8]| {
        let mut config = config(Vec::new());
        config.membership.keys = Default::default();
        for &byte in keys {
            config.membership.keys.install(&[byte; 16]).unwrap();
        }
        config
    };
    let start =
        |config, saved| World::of(Agent::with_state(config, Seed::from_u64(7), Instant::ZERO, UNIX, saved));

    let mut file = serde_json::to_value(start(with_keys(&[1]), None).last_saved()).unwrap();
    file["membership"]["members"] = Vec::from_iter([("par1", 2), ("nyc1", 3)].map(|(name, host)| {
        serde_json::json!({ "name": name, "addr": format!("10.9.9.{host}:7946"), "incarnation": 1, "state": "alive",
            "since": UNIX.as_secs(), "tags": "", "vsn": [1, 5, 2, 2, 5, 5] })
    }))
    .into();
    let current = Saved::parse(&file.to_string()).unwrap();
    let without_keys = Saved { keys: Vec::new(), ..current.clone() };

    for (what, saved, keys, servers, is_kept) in [
        ("the others were replaced", &current, &[1][..], "osa1", true),
        ("a change of the key has begun", &current, &[2, 1], "par1", true),
        ("it has missed a change of the key", &current, &[2], "par1 nyc1 osa1", true),
        ("it has moved", &current, &[2], "osa1", false),
        ("it has moved together with par1", &current, &[2], "par1", false),
        ("an old state, and nyc1 was retired", &without_keys, &[2], "par1", true),
        ("an old state, and a file without nodes", &without_keys, &[2], "", true),
        ("an old state, and it has moved", &without_keys, &[2], "osa1", false),
    ] {
        let mut config = with_keys(keys);
        config.membership.members = servers.split_whitespace().map(Into::into).collect();
        let world = start(config, Some(saved.clone()));
        assert_eq!(world.agent.facts.membership.member("nyc1").is_some(), is_kept, "{what}");
    }
}

#[test]
fn a_clock_jump_updates_the_state_file() {
    let mut world = stored(Vec::new(), None);
    world.run_for(secs(60));
    for shift in [secs(2 * 86_400), Duration::ZERO] {
        world.agent.handle_wall_clock(world.now, UNIX - secs(86_400) + shift);
        world.run_for(secs(10));
        assert_eq!(world.status().problems, Vec::<String>::new());
    }
}

#[test]
fn an_unreadable_state_file_has_a_clear_error() {
    let error = |text: &str| Saved::parse(text).expect_err(text);
    assert_eq!(error(""), "it is empty");
    assert_eq!(error("\0\0"), "it is empty");
    assert!(error("{\"v\": 1, \"no").starts_with("it is damaged: "));
    assert!(error("{\"v\": 3}").starts_with("it has format 3, but this picored"));
    assert!(
        Saved::parse("{\"v\": 2, \"node\": \"a\", \"later\": {}}").is_ok(),
        "parts may be missing or new"
    );
}

/// A new process whose app has a `grace` of 30 s.
fn with_grace(saved: Option<Saved>, boot: &str) -> World {
    let mut config = config(Vec::new());
    config.apps[0].check.grace = secs(30);
    let mut world = World::of(Agent::with_state(config, Seed::from_u64(7), Instant::ZERO, UNIX, saved));
    world.agent.handle_boot(world.now, boot);
    world
}

/// The same after 10 s. Its checks time out unless it `passes`.
fn started(saved: Option<Saved>, boot: &str, passes: bool) -> World {
    let mut world = with_grace(saved, boot);
    world.attempts_hang = !passes;
    world.run_for(secs(10));
    world
}

fn saved_at_restart(mut world: World) -> Saved {
    world.ask(r#"{"cmd":"restart"}"#);
    assert!(matches!(world.done.last(), Some(Action::Restart { .. })), "{:?}", world.done);
    world.last_saved()
}

fn has_grace(saved: Saved, boot: &str) -> bool {
    started(Some(saved), boot, false).agent.apps[0].awaits_checks()
}

#[test]
fn only_an_app_that_was_up_before_a_restart_gets_no_grace() {
    let up = || started(None, "first", true);
    assert!(!has_grace(saved_at_restart(up()), "first"));
    assert!(has_grace(saved_at_restart(up()), "second"), "the machine went down during the restart");
    assert!(has_grace(up().last_saved(), "first"), "a container starts without a boot");

    let booting = started(Some(up().last_saved()), "second", false);
    assert!(has_grace(saved_at_restart(booting), "second"), "it was only up before the boot");

    let unchecked = with_grace(Some(saved_at_restart(up())), "first");
    assert!(!has_grace(saved_at_restart(unchecked), "first"), "two restarts in a row");
}

/// As in an upgrade, n1 restarts before n2 has a check result again, and has no record of what was told.
#[test]
fn restarts_in_quick_succession_raise_no_app_up() {
    let mut cluster = cluster::Cluster::settled(3, |_, _| {});
    cluster.node(2).app_up = false;
    for node in [2, 1] {
        let mut config = cluster::config_of(node, 3);
        config.apps[0].check.grace = secs(60);
        config.handlers.push(delivery::Config {
            name: "chat".into(),
            events: vec![EventKind::AppUp],
            place: Place::All,
            ..mail()
        });
        cluster.restart(node, config);
        cluster.run_for(secs(10));
    }
    cluster.node(2).app_up = true;
    cluster.run_for(secs(30));
    assert!(cluster.ran.iter().all(|ran| ran.event != "app-up"), "{:?}", cluster.ran);
}
