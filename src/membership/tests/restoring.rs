//! Restarts, and members that a node knows only from its peers.

use super::*;
use crate::membership::Saving;
use crate::time::Date;

const DAY: Duration = Duration::from_hours(24);
const UNIX: u64 = 1_800_000_000;

fn date(now: Instant, unix_secs: u64) -> Date {
    Date::new(now, Duration::from_secs(unix_secs))
}

/// Returns the state that node `i` would save.
fn saved(net: &Net, i: usize) -> Saved {
    read(&net.nodes[i].saved(net.now, date(net.now, UNIX)))
}

/// Restarts node `i` with this state at Unix time `unix`.
fn restart_at(net: &mut Net, i: usize, saved: Option<Saved>, unix: u64) {
    let mut node =
        Membership::new(net.nodes[i].config.clone(), &meta("new"), Seed::from_u64(5_000 + i as u64), net.now);
    if let Some(saved) = saved {
        let value = serde_json::to_value(&saved).expect("JSON");
        node.restore(
            net.now,
            date(net.now, unix),
            serde_json::from_value(value).expect("what was written can be read"),
        );
    }
    net.streams.retain(|(from, _, to, _)| *from != i && *to != i);
    (net.nodes[i], net.stopped[i]) = (node, false);
    net.settle();
}

fn restart(net: &mut Net, i: usize) {
    let saved = saved(net, i);
    restart_at(net, i, Some(saved), UNIX);
}

fn meta(life: &str) -> Vec<u8> {
    encode_tags([("cluster", "default"), ("life", life)].into_iter())
}

fn known<'a>(net: &'a Net, i: usize, name: &str) -> &'a Member {
    net.nodes[i].member(name).expect("known")
}

fn joined() -> Net {
    let mut net = Net::new(&["a", "b", "c"]);
    net.run(10 * SECOND);
    net.log.clear();
    net
}

fn with_c_failed() -> Net {
    let mut net = joined();
    net.stopped[2] = true;
    net.run(60 * SECOND);
    assert_eq!(known(&net, 0, "c").state, State::Dead);
    net
}

#[test]
fn a_restart_with_a_state_file_is_noticed_by_nobody() {
    let mut net = joined();
    let before = (known(&net, 1, "a").since, known(&net, 0, "a").incarnation);
    restart(&mut net, 0);
    assert_eq!(known(&net, 0, "a").incarnation, before.1 + 1);
    net.run(30 * SECOND);
    assert!(net.nodes[0].members().all(|m| m.heard && m.state == State::Alive));
    assert_eq!((known(&net, 1, "a").since, known(&net, 2, "a").state), (before.0, State::Alive));
    assert!(!net.saw(|_, event| matches!(event, Event::Suspected { .. } | Event::Failed { .. })));
    assert!(!net.saw(|i, event| i != 0 && matches!(event, Event::Joined { .. })));
    let met = |name: &str| Event::Joined { node: name.into(), returned: false };
    assert!(net.saw(|i, event| i == 0 && *event == met("b")) && net.saw(|_, event| *event == met("c")));
}

#[test]
fn a_restored_member_does_not_count_until_it_is_heard() {
    let mut net = joined();
    let state = saved(&net, 0);
    (net.stopped[1], net.stopped[2]) = (true, true);
    restart_at(&mut net, 0, Some(state), UNIX);
    let b = known(&net, 0, "b");
    assert_eq!((b.state, b.heard), (State::Alive, false));
    assert!(!net.nodes[0].is_joined() && !net.nodes[0].knows_somebody());
    net.run(60 * SECOND);
    assert_eq!((known(&net, 0, "b").state, known(&net, 0, "b").heard), (State::Dead, false));
    assert!(net.nodes[0].is_joined() && !net.nodes[0].knows_somebody());
    net.stopped[1] = false;
    net.run(30 * SECOND);
    let b = known(&net, 0, "b");
    assert!(
        b.heard && b.state == State::Alive && b.absences.returned.is_some() && net.nodes[0].knows_somebody()
    );
}

/// Method: c stops and its peers forget it. Then a restarts with an old state file that lists c as running.
#[test]
fn a_stale_state_file_does_not_revive_a_member() {
    let mut net = joined();
    let old = saved(&net, 0);
    net.stopped[2] = true;
    net.run(60 * SECOND);
    let now = net.now;
    net.nodes[1].forget_member(now, "c").expect("it has failed");
    net.run(DAY + SECOND);
    restart_at(&mut net, 0, Some(old), UNIX + 86_461);
    net.run(300 * SECOND);
    assert_eq!((net.state(0, "c"), net.state(1, "c")), (Some(State::Dead), None));
}

#[test]
fn a_clock_change_extends_no_timeout_and_dates_nothing_in_the_future() {
    let mut net = with_c_failed();
    net.run(3600 * SECOND);
    let state = saved(&net, 0);
    for unix in [UNIX - 86_400, UNIX, UNIX + 86_400, 0] {
        restart_at(&mut net, 0, Some(state.clone()), unix);
        let age = net.now.since(known(&net, 0, "c").since);
        assert_eq!(known(&net, 0, "c").state, State::Dead);
        assert!(age == Duration::ZERO || unix >= UNIX, "{unix}: {age:?}");
        assert!(unix != UNIX || age >= 3600 * SECOND, "{age:?}");
    }
    let now = net.now;
    net.nodes[0].forget_member(now, "c").expect("it has failed");
    let state = saved(&net, 0);
    for (unix, forgotten) in [(UNIX, true), (UNIX + 86_401, false), (UNIX - 86_400 * 400, true)] {
        restart_at(&mut net, 0, Some(state.clone()), unix);
        let (now, later) = (net.now, net.now + DAY);
        assert_eq!(net.nodes[0].is_forgotten(now, "c"), forgotten, "{unix}");
        assert!(!net.nodes[0].is_forgotten(later, "c"), "{unix}: not for more than a day");
    }
}

/// Method: d joins while c is failed. Then e joins, and can reach only d.
#[test]
fn a_newcomer_learns_of_a_failure_only_from_nodes_that_saw_it() {
    let mut net = with_c_failed();
    let d = net.add(Config { join: vec![Target::Addr(addr(1))], ..config("d", addr(4)) });
    net.run(10 * SECOND);
    let c = known(&net, d, "c");
    assert_eq!((c.state, c.heard, &*c.meta), (State::Dead, false, &*known(&net, 0, "c").meta));
    assert!(net.saw(|i, event| i == d && *event == Event::FoundFailed { node: "c".into() }));
    (net.stopped[0], net.stopped[1]) = (true, true);
    let e = net.add(Config { join: vec![Target::Addr(addr(4))], ..config("e", addr(5)) });
    net.run(30 * SECOND);
    assert_eq!((net.state(e, "d"), net.state(e, "c")), (Some(State::Alive), None), "d does not pass c on");
    net.stopped[2] = false;
    net.run(90 * SECOND);
    assert_eq!(net.state(d, "c"), Some(State::Alive));
    assert!(known(&net, d, "c").absences.returned.is_some());
}

#[test]
fn the_last_tags_of_a_failed_member_reach_nodes_that_missed_them() {
    let mut net = joined();
    let cut = [(0, 1), (1, 0), (0, 2), (2, 0)];
    net.no_packets.extend(cut);
    net.no_streams.extend(cut);
    net.run(60 * SECOND);
    let (now, last) = (net.now, meta("last"));
    net.nodes[2].set_meta(now, &last, &[]);
    net.run(10 * SECOND);
    net.stopped[2] = true;
    net.run(60 * SECOND);
    let tags = |net: &Net, i: usize| (known(net, i, "c").state, known(net, i, "c").meta.to_vec());
    let first = known(&net, 0, "c").meta.to_vec();
    assert!(
        first != last
            && tags(&net, 0) == (State::Dead, first)
            && tags(&net, 1) == (State::Dead, last.clone())
    );
    (net.no_packets, net.no_streams) = (Vec::new(), Vec::new());
    net.log.clear();
    net.run(90 * SECOND);
    assert_eq!((tags(&net, 0), tags(&net, 1)), ((State::Dead, last.clone()), (State::Dead, last)));
    assert!(net.saw(|i, event| i == 0 && *event == Event::LastTags { node: "c".into() }), "{:?}", net.log);
    assert!(!net.saw(|i, event| i == 1 && matches!(event, Event::LastTags { .. })), "{:?}", net.log);
    // The adopted tags do not keep it from returning.
    net.stopped[2] = false;
    net.run(90 * SECOND);
    assert_eq!((net.state(0, "c"), net.state(1, "c")), (Some(State::Alive), Some(State::Alive)));
}

/// Stops all nodes and leaves c down. a restarts with a state file of this age.
fn back_without_c(age: u64) -> Net {
    let mut net = joined();
    let (of_a, of_b) = (saved(&net, 0), saved(&net, 1));
    // No peer can report c as running.
    (net.stopped[1], net.stopped[2]) = (true, true);
    restart_at(&mut net, 0, Some(of_a), UNIX.wrapping_add(age));
    restart_at(&mut net, 1, Some(of_b), UNIX.wrapping_add(age));
    net.run(60 * SECOND);
    assert_eq!((known(&net, 0, "c").state, known(&net, 0, "c").heard), (State::Dead, false));
    net
}

/// Returns the state of c on a newcomer that joins a.
fn told_of_c(net: &mut Net) -> Option<State> {
    let ip = u8::try_from(net.nodes.len() + 1).expect("few nodes");
    let name: &'static str = ["d", "e", "f"][net.nodes.len() - 3];
    let new = net.add(Config { join: vec![Target::Addr(addr(1))], ..config(name, addr(ip)) });
    net.run(10 * SECOND);
    net.state(new, "c")
}

#[test]
fn a_newcomer_learns_of_a_member_that_failed_while_all_nodes_were_down() {
    let mut net = back_without_c(3_600);
    assert_eq!(told_of_c(&mut net), Some(State::Dead));
    // c is passed on only while a tombstone for it could still exist.
    net.run(DAY);
    assert_eq!((told_of_c(&mut net), net.state(0, "c")), (None, Some(State::Dead)));
    for age in [2 * 86_400, 86_400, 0_u64.wrapping_sub(7_200)] {
        let mut net = back_without_c(age);
        assert_eq!(told_of_c(&mut net), None, "its age is {age} s, or not known");
    }
}

/// Newcomers must learn of the failed server even after two restarts in a row, because it may still be
/// published.
#[test]
fn a_newcomer_learns_of_the_failure_after_a_second_restart() {
    let mut net = back_without_c(3_600);
    for _ in 0..2 {
        let again = saved(&net, 0);
        restart_at(&mut net, 0, Some(again), UNIX + 7_200);
        net.run(10 * SECOND);
    }
    assert_eq!(told_of_c(&mut net), Some(State::Dead));
    net.run(DAY);
    assert_eq!((told_of_c(&mut net), net.state(0, "c")), (None, Some(State::Dead)), "no longer than before");
}

/// A restored member is omitted from push/pulls, so a newcomer first hears of it when it is declared dead.
#[test]
fn the_death_of_an_unknown_member_triggers_a_push_pull() {
    let mut net = joined();
    let new = net.add(Config { join: vec![Target::Addr(addr(1))], ..config("d", addr(4)) });
    net.run(10 * SECOND);
    net.nodes[new].table.remove_if(|member| &*member.name == "c");
    net.stopped[2] = true;
    let incarnation = known(&net, 0, "c").incarnation;
    for i in [0, 1, new] {
        let now = net.now;
        net.nodes[i].begin_input(now);
        net.nodes[i].handle_dead(now, &Claim { node: "c", from: "a", incarnation });
        net.nodes[i].finish_input(now);
    }
    net.settle();
    assert_eq!(net.state(new, "c"), Some(State::Dead));
    assert_eq!(known(&net, new, "c").addr, addr(3));
}

/// Method: c fails and the others forget it. Then a restarts with an older state file.
#[test]
fn a_state_file_does_not_bring_back_a_member_that_others_forgot() {
    for away in [60, 3_600, 20 * 3_600] {
        let mut net = joined();
        let old = saved(&net, 0);
        (net.stopped[0], net.stopped[2]) = (true, true);
        net.run(60 * SECOND);
        let now = net.now;
        net.nodes[1].forget_member(now, "c").expect("it has failed");
        net.run(Duration::from_secs(away));
        restart_at(&mut net, 0, Some(old), UNIX + 60 + away);
        for _ in 0..30 {
            net.run(3_600 * SECOND);
            assert_eq!((net.state(0, "c"), net.state(1, "c")), (Some(State::Dead), None), "{away}");
        }
    }
}

#[test]
fn a_forgotten_member_is_not_adopted_from_peers_for_a_day() {
    let mut net = with_c_failed();
    let now = net.now;
    net.nodes[0].forget_member(now, "c").expect("it has failed");
    restart(&mut net, 0);
    net.run(DAY - 60 * SECOND);
    assert_eq!((net.state(0, "c"), net.state(1, "c")), (None, Some(State::Dead)));
    net.run(600 * SECOND);
    assert_eq!(net.state(0, "c"), Some(State::Dead));
}

/// Method: a has a much shorter `forget_after` than b.
#[test]
fn an_expired_member_does_not_come_back_from_a_slower_node() {
    let mut net = with_c_failed();
    net.nodes[0].config.forget_after = 600 * SECOND;
    net.run(3600 * SECOND);
    assert_eq!((net.state(0, "c"), net.state(1, "c")), (None, Some(State::Dead)));
}

#[test]
fn a_kept_failed_member_does_not_expire() {
    let mut net = with_c_failed();
    net.nodes[0].set_kept(vec!["b".into(), "c".into()]);
    net.run(84 * 3600 * SECOND);
    assert_eq!((net.state(0, "c"), net.state(1, "c")), (Some(State::Dead), None));
    let now = net.now;
    assert!(net.nodes[0].forget_member(now, "c").is_ok(), "an operator can still forget it");
    let mut net = with_c_failed();
    net.nodes[0].set_kept(vec!["c".into()]);
    net.run(4 * DAY);
    net.nodes[0].set_kept(vec![]);
    net.run(60 * SECOND);
    assert_eq!(net.state(0, "c"), None);
}

#[test]
fn a_left_member_that_is_still_published_does_not_expire() {
    let mut net = joined();
    let now = net.now;
    net.nodes[2].leave(now);
    net.settle();
    net.run(10 * SECOND);
    net.stopped[2] = true;
    net.nodes[0].set_kept(vec!["c".into()]);
    net.run(84 * 3600 * SECOND);
    assert_eq!((net.state(0, "c"), net.state(1, "c")), (Some(State::Left), None));
    net.nodes[0].set_kept(vec![]);
    net.run(60 * SECOND);
    assert_eq!(net.state(0, "c"), None, "its address is no longer published");
}

#[test]
fn without_a_state_file_peers_supply_the_previous_tags() {
    let mut net = joined();
    let former = known(&net, 1, "a").meta.clone();
    restart_at(&mut net, 0, None, UNIX);
    net.run(30 * SECOND);
    assert!(
        net.saw(|i, event| i == 0 && *event == Event::OwnSeen { meta: (*former).into() }),
        "{:?}",
        net.log
    );
    assert!(!net.saw(|i, event| i != 0 && matches!(event, Event::OwnSeen { .. })));
}

#[test]
fn a_send_error_is_evidence_until_a_send_succeeds() {
    let mut net = joined();
    let now = net.now;
    for _ in 0..3 {
        net.nodes[0].handle_send_error(now, addr(2), SendError::Unreachable);
    }
    let evidence = net.nodes[0].evidence(now);
    assert_eq!((evidence.others, evidence.unsendable, evidence.score), (2, 1, 0));
    net.run(10 * SECOND);
    let later = net.nodes[0].evidence(now);
    assert_eq!(later.unsendable, 0);
    assert_eq!(later.rounds, evidence.rounds + 10, "one each second");
    (net.stopped[1], net.stopped[2]) = (true, true);
    net.run(60 * SECOND);
    let alone = net.nodes[0].evidence(now);
    assert!(alone.rounds >= later.rounds + 60 && alone.others == 0, "{alone:?}");
}

#[test]
fn a_join_entry_gets_the_name_of_the_member_at_its_address() {
    let targets: Vec<Target> = [1, 2, 9].map(|n| Target::Addr(addr(n))).to_vec();
    let mut net = Net::new(&["a"]);
    net.add(Config { join: targets.clone(), ..config("b", addr(2)) });
    let entries = |net: &Net| -> Vec<(Target, Option<String>)> {
        let owned = |entry: JoinEntry<'_>| (entry.target.clone(), entry.member.map(str::to_owned));
        net.nodes[1].join_entries().map(owned).collect()
    };
    assert_eq!(entries(&net), [(targets[0].clone(), None), (targets[2].clone(), None)]);
    net.run(10 * SECOND);
    assert_eq!(entries(&net), [(targets[0].clone(), Some("a".into())), (targets[2].clone(), None)]);
    // The third entry now reaches a through NAT, at an address that no member advertises.
    net.aliases.push((addr(9), addr(1)));
    net.run(120 * SECOND);
    assert_eq!(entries(&net), [(targets[0].clone(), Some("a".into()))]);
    net.stopped[0] = true;
    net.run(60 * SECOND);
    let now = net.now;
    net.nodes[1].forget_member(now, "a").expect("it has failed");
    assert_eq!(entries(&net), []);
}

#[test]
fn a_member_that_moved_during_our_downtime_is_accepted_at_once() {
    let mut net = joined();
    let state = saved(&net, 0);
    net.stopped[1] = true;
    let moved = net.add(Config { join: vec![Target::Addr(addr(3))], ..config("b", addr(5)) });
    net.stopped[0] = true;
    net.run(60 * SECOND);
    assert_eq!(known(&net, 2, "b").addr, addr(5));
    net.log.clear();
    restart_at(&mut net, 0, Some(state), UNIX);
    net.run(3 * SECOND);
    assert_eq!((known(&net, 0, "b").addr, known(&net, 0, "b").heard), (addr(5), true));
    assert!(!net.saw(|i, event| i != moved && matches!(event, Event::Conflict { .. })), "{:?}", net.log);
}

#[test]
fn invalid_saved_entries_are_skipped() {
    let entry = |name: &str, addr: &str, incarnation: u32, tags: &str| {
        serde_json::json!({ "name": name, "addr": addr, "incarnation": incarnation, "state": "failed",
            "since": UNIX, "tags": tags, "vsn": [1, 5, 2, 2, 5, 5] })
    };
    let long = "x".repeat(200);
    let (good, foreign) = (
        crate::wire::base64::encode(&meta("c")),
        crate::wire::base64::encode(&encode_tags([("cluster", "x")].into_iter())),
    );
    let members = [
        entry("a", "127.0.0.1:7946", 7, &good),
        entry("c", "127.0.0.3:7946", 7, &good),
        entry("c", "127.0.0.4:7946", 8, &good),
        entry("d", "127.0.0.4:7946", 0, &good),
        entry("e", "224.0.0.1:7946", 1, &good),
        entry("f", "127.0.0.6:7946", 1, "?"),
        entry("g", "127.0.0.7:7946", 1, &foreign),
        entry(&long, "127.0.0.8:7946", 1, &good),
    ];
    let saved = serde_json::json!({ "incarnation": u32::MAX, "members": members, "later": true });
    let mut net = Net::new(&["a"]);
    let now = net.now;
    net.nodes[0].restore(now, date(now, UNIX), serde_json::from_value(saved).expect("a state"));
    let names: Vec<&str> = net.nodes[0].members().map(|m| &*m.name).collect();
    assert_eq!(names, ["a", "c"]);
    assert_eq!((known(&net, 0, "c").addr, known(&net, 0, "a").incarnation), (addr(3), 1));
}

#[test]
fn ages_survive_a_reboot() {
    let mut net = with_c_failed();
    let saved = saved(&net, 0);
    // The monotonic clock restarts, so all saved times lie before the boot.
    let (now, hours) = (Instant::BOOT + 5 * SECOND, Duration::from_hours(70));
    let mut node = Membership::new(config("a", addr(1)), &meta("new"), Seed::from_u64(5_000), now);
    node.restore(now, date(now, UNIX + hours.as_secs()), saved);
    net.nodes[0] = node;
    let age = now.since(known(&net, 0, "c").since);
    assert!((hours..hours + 61 * SECOND).contains(&age), "{age:?}");
}

#[test]
fn saved_dates_do_not_drift() {
    let mut net = with_c_failed();
    net.stopped[1] = true;
    net.run(60 * SECOND);
    let now = net.now;
    net.nodes[0].forget_member(now, "b").expect("it has failed");
    let saved = |millis: u64| {
        let (now, unix) = (net.now + Duration::from_millis(millis), Duration::from_secs(UNIX));
        read(&net.nodes[0].saved(now, Date::new(now, unix + Duration::from_millis(millis))))
    };
    let differs = (0..3_000).step_by(7).find(|&millis| saved(millis) != saved(0));
    assert_eq!(differs, None);
}

/// Writes the state and reads it back.
fn read(saving: &Saving<'_>) -> Saved {
    let value = serde_json::to_value(saving).expect("it can be written");
    serde_json::from_value(value).expect("what is written can be read")
}

/// Method: b starts first, and a contacts it before b's next attempt to join a.
#[test]
fn a_restored_member_that_contacts_us_counts_as_joined() {
    let mut net = Net::new(&["a", "b"]);
    net.run(10 * SECOND);
    let states = [0, 1].map(|i| saved(&net, i));
    net.stopped[0] = true;
    let [a, b] = states;
    restart_at(&mut net, 1, Some(b), UNIX);
    net.run(SECOND / 10);
    restart_at(&mut net, 0, Some(a), UNIX);
    net.run(20 * SECOND);
    assert!(net.nodes[1].is_joined());
}
