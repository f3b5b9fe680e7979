//! What people are told: only what is true, in few messages, and every alarm closed.

use picored::delivery::{Config, EventKind, Mode, Place};
use serde_json::json;

use crate::engine::node::{Behaviour, Health};
use crate::engine::world::{Down, World};
use crate::promises::mailbox::{self, Mail};
use crate::stories::failover::at_rest;
use crate::{first_seed, for_seeds, hours, mins, say, secs};

/// The handler `mail`, as the README sets it up or without `group`.
pub fn with_mail(mut world: World, change: impl FnOnce(&mut Config)) -> World {
    let (mode, place, remind) = (Mode::Event, Place::OnePerSide, Some(hours(24)));
    let base = world.settings.handler();
    let mut mail = Config { name: "mail".into(), mode, place, remind, min_interval: secs(0), ..base };
    change(&mut mail);
    world.settings.handlers.push(mail);
    (world.settings.witnesses, world.settings.members) = (1, true);
    world
}

pub fn grouped(mail: &mut Config) {
    mail.group = Some(secs(20));
}

pub fn single(_: &mut Config) {}

pub fn cluster(seed: u64, nodes: usize, change: impl FnOnce(&mut Config)) -> World {
    at_rest(with_mail(World::new(seed).nodes(nodes).app("web"), change))
}

/// Lets time pass, and returns the messages of that time.
pub fn mails(world: &mut World, minutes: u64) -> &[Mail] {
    let before = world.outside.mails.len();
    world.run_for(mins(minutes));
    &world.outside.mails[before..]
}

/// The summaries in full length, without their seconds and minutes, or else the events.
pub fn read(world: &mut World, minutes: u64) -> Vec<String> {
    let line = |Mail { told, .. }: &Mail| {
        let flags = [(told.is_planned, " planned"), (told.is_over, " over")];
        let flags: String = flags.into_iter().filter(|(is_set, _)| *is_set).map(|(_, word)| word).collect();
        let end = told.summary.find(" (and ").or(told.summary.find("; all is well"));
        let summary =
            [told.text.lines().next().unwrap_or_default(), end.map_or("", |at| &told.summary[at..])].concat();
        let words: Vec<&str> = summary.split(' ').collect();
        let is_unit = |word: &&str| ["s", "min"].contains(&word.trim_end_matches([';', ',']));
        let word = |at: usize| if words.get(at + 1).is_some_and(is_unit) { "N" } else { words[at] };
        match told.summary.is_empty() {
            true => format!("{} {}{flags}", told.event, told.node),
            false => (0..words.len()).map(word).collect::<Vec<_>>().join(" "),
        }
    };
    mails(world, minutes).iter().map(line).collect()
}

pub fn maint(world: &mut World, by: &str, mut request: serde_json::Value) {
    request["cmd"] = request.get("cmd").cloned().unwrap_or("maint".into());
    world.command(world.index(by), &request);
}

pub fn fail_everywhere(world: &mut World, handler: Option<&'static str>) {
    world.nodes.iter_mut().for_each(|node| node.failing = handler);
}

pub fn open_alarms(world: &World) -> Vec<String> {
    let open = world.outside.last_words.iter().filter(|(_, (is_open, _))| *is_open);
    open.map(|((topic, _, node), _)| format!("{topic} {node}")).collect()
}

#[test]
fn an_alarm_ends_with_the_next_step_and_a_recovery_has_none() {
    let last_lines = |world: &mut World| {
        let mails = mails(world, 5).iter();
        Vec::from_iter(mails.map(|mail| mail.told.text.lines().last().unwrap_or_default().to_owned()))
    };
    let mut world = cluster(first_seed(), 3, grouped);

    world.set_health("n2", "web", Health::Down);
    assert_eq!(last_lines(&mut world), ["next step: Run `picored doctor` on n2, and read its error logs."]);
    world.set_health("n2", "web", Health::Up);
    assert_eq!(last_lines(&mut world), ["published: web: n1 n2 n3"]);

    world.crash("n2", Down::Process);
    let lines = last_lines(&mut world);
    assert!(matches!(&lines[..], [line] if line.contains("`picored ping n2`")), "{lines:?}");
}

#[test]
fn a_server_that_dies_and_returns_makes_two_messages() {
    for_seeds(12, |seed| {
        let (nodes, node) = (2 + seed as usize % 3, format!("n{}", 1 + seed / 3 % 2));
        let mut world = cluster(seed, nodes, grouped);
        world.crash(&node, Down::Machine);
        let serve = format!("{} of {nodes} servers serve", nodes - 1);
        let down = format!("web: {node} is down (not reachable) and was removed; {serve}");
        assert_eq!(read(&mut world, 14), [down], "{}", mailbox::list(&world.outside.mails));
        world.start(&node);
        assert_eq!(
            read(&mut world, 30),
            [format!("web: {node} is back after N min and is published; all is well")]
        );
    });
}

#[test]
fn a_dead_picored_whose_site_serves_is_told_apart_and_followed_up() {
    for_seeds(6, |seed| {
        let mut world = cluster(seed, 3, grouped);
        world.crash("n2", Down::Process);
        let serves = "web: picored on n2 does not answer, but its site is still up and stays published";
        assert_eq!(read(&mut world, 10), [serves]);
        world.set_health("n2", "web", Health::Down);
        let removed = "web: n2 is down (not reachable) and was removed; 2 of 3 servers serve";
        assert_eq!(read(&mut world, 10), [removed]);

        for (how, mark) in [(Down::Process, true), (Down::Machine, false)] {
            let mut world = cluster(seed, 3, single);
            world.crash("n2", how);
            let published = &mails(&mut world, 5)[0].told.published;
            assert_eq!(published.contains("n2 (only picored failed; it still serves)"), mark, "{published}");
        }
    });
}

#[test]
fn a_message_says_that_dns_has_not_followed_and_later_that_it_has() {
    for_seeds(6, |seed| {
        let mut world = cluster(seed, 3, grouped);
        fail_everywhere(&mut world, Some("dns"));
        world.set_health("n2", "web", Health::Down);
        let first = read(&mut world, 20);
        assert_eq!(
            first[0],
            "web: n2 is down (connection refused) and is STILL PUBLISHED: dns fails (scripted)"
        );
        assert!(first.len() <= 2, "one node speaks for all whose handler fails alike: {first:#?}");
        fail_everywhere(&mut world, None);
        let then = read(&mut world, 20);
        let removed = "web: n2 is down (connection refused) and was removed; 2 of 3 servers serve";
        assert!(then.iter().any(|it| it.starts_with(removed)) && then.len() <= 2, "{then:#?}");
        assert_eq!(open_alarms(&world), ["app-down n2"]);
    });
}

#[test]
fn a_healthy_first_start_makes_no_message() {
    for (nodes, within) in [(2, secs(90)), (3, secs(120)), (64, secs(180))] {
        let mut world = with_mail(World::new(first_seed()).nodes(nodes).app("web"), grouped);
        world.inspect_every = mins(1);
        world.start_all_within(within);
        world.run_for(mins(12));
        assert!(
            world.records_are_right() && world.outside.mails.is_empty(),
            "{}",
            mailbox::list(&world.outside.mails)
        );
    }
}

#[test]
fn a_site_that_is_broken_from_the_start_is_an_alarm_on_any_server() {
    for_seeds(6, |seed| {
        let node = format!("n{}", 1 + seed % 3);
        let mut world = with_mail(World::new(seed).nodes(3).app("web"), single).started();
        world.set_health(&node, "web", Health::Down);
        let told = read(&mut world, 5);
        assert_eq!(told.iter().filter(|it| **it == format!("app-down {node}")).count(), 1, "{told:?}");
    });
}

#[test]
fn a_healed_split_closes_every_alarm_and_leaves_nothing_for_the_next_runner() {
    for_seeds(15, |seed| {
        let place = if seed % 2 == 0 { Place::One } else { Place::OnePerSide };
        let mut world = cluster(seed, 3, |mail| mail.place = place);
        world.partition(&[&format!("n{}", 1 + seed % 3)]);
        world.run_for(mins(5));
        world.heal();
        world.run_for(mins(3));
        mailbox::judge(&mut world);
        let runner = world.outside.mails.last().expect("there were messages").by.clone();
        world.crash(&runner, Down::Machine);
        assert_eq!(read(&mut world, 5), [format!("node-failed {runner}")]);
    });
}

#[test]
fn outages_that_end_while_the_mail_server_is_away_are_told_in_order_as_over() {
    for_seeds(6, |seed| {
        let mut world = cluster(seed, 3, single);
        fail_everywhere(&mut world, Some("mail"));
        for (node, health) in [("n2", Health::Down), ("n2", Health::Up), ("n3", Health::Down)] {
            world.set_health(node, "web", health);
            world.run_for(mins(50));
        }
        world.crash("n1", Down::Process);
        world.start("n1");
        fail_everywhere(&mut world, None);
        assert_eq!(read(&mut world, 15), ["app-down n2 over", "app-up n2", "app-down n3"]);
        let length = world.outside.mails.iter().rev().nth(2).and_then(|mail| mail.told.down_for);
        assert!(length.is_some_and(|secs| secs / 60 == 50), "{length:?}");
    });
}

/// The message may have arrived although the run failed, so its recovery must follow.
#[test]
fn an_alarm_whose_sender_died_during_the_run_is_closed() {
    for_seeds(6, |seed| {
        let mut world = cluster(seed, 4, single);
        world.partition(&["n1"]);
        world.node_mut("n1").behaviour = Behaviour::FailAfter(1);
        world.run_for(mins(3));
        world.crash("n1", Down::Process);
        world.node_mut("n1").behaviour = Behaviour::Succeed;
        world.heal();
        world.start("n1");
        world.run_for(mins(15));
        assert_eq!(open_alarms(&world), [""; 0]);
    });
}

#[test]
fn node_left_closes_all_alarms_about_a_forgotten_server_even_if_the_list_lacks_it() {
    for_seeds(4, |seed| {
        use EventKind::{AppDown, AppUp, NoQuorum, NodeFailed, NodeJoined, Quorum};
        let events = vec![AppDown, AppUp, NodeFailed, NodeJoined, NoQuorum, Quorum];
        let mut world = cluster(seed, 3, |mail| mail.events = events);
        world.set_health("n3", "web", Health::Down);
        world.run_for(mins(2));
        world.crash("n3", Down::Machine);
        world.run_for(mins(5));
        world.forget_everywhere("n3");
        assert_eq!(read(&mut world, 30), ["node-left n3"]);
        let subjects = &world.outside.mails.last().expect("just read").told.subjects;
        let closed: Vec<_> =
            subjects.lines().map(|line| line.split('\t').take(4).collect::<Vec<_>>()).collect();
        assert_eq!(closed, [["closed", "node-failed", "", "n3"], ["closed", "app-down", "web", "n3"]]);
    });
}

#[test]
fn a_server_in_maintenance_is_off_by_plan_until_the_maintenance_ends() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed, 3, |mail| mail.remind = Some(mins(25)));
        maint(&mut world, "n2", json!({"to": "on", "for_secs": 3_600, "reason": "new disk, RAID"}));
        world.run_for(mins(1));
        world.crash("n2", Down::Machine);
        assert_eq!(read(&mut world, 58), ["node-failed n2 planned"]);
        assert_eq!(world.outside.mails.last().expect("just read").told.why, "maintenance: new disk, RAID");
        assert_eq!(read(&mut world, 5), ["node-failed n2"]);
        let why = &world.outside.mails.last().expect("just read").told.why;
        assert_eq!(why, "not back in time; maintenance: new disk, RAID");
    });
}

#[test]
fn maintenance_for_a_dead_server_stops_its_reminders_and_keeps_its_cause() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed, 3, |mail| mail.remind = Some(hours(1)));
        world.crash("n2", Down::Machine);
        assert_eq!(read(&mut world, 90), ["node-failed n2"; 2]);
        maint(&mut world, "n3", json!({"to": "on", "node": "n2", "reason": "ticket 7"}));
        assert_eq!(read(&mut world, 150), [""; 0]);
        world.start("n2");
        let back = &mails(&mut world, 5)[0].told;
        let hours = back.down_for.map(|secs| (secs + 300) / 3_600);
        assert_eq!((&*back.event, &*back.why, hours), ("node-joined", "not reachable", Some(4)));
    });
}

#[test]
fn maintenance_during_an_outage_keeps_its_cause_and_length() {
    let mut world = cluster(first_seed(), 3, single);
    world.set_health("n2", "web", Health::Down);
    world.run_for(mins(10));
    maint(&mut world, "n2", json!({"to": "on", "reason": "repair"}));
    world.set_health("n2", "web", Health::Up);
    assert_eq!(read(&mut world, 20), ["app-maint n2 planned"]);
    maint(&mut world, "n2", json!({"to": "off"}));
    let up = &mails(&mut world, 2)[0].told;
    assert_eq!(
        (&*up.why, up.down_for.map(|secs| (secs + 30) / 60)),
        ("3/3 failed: connection refused", Some(30))
    );
}

#[test]
fn a_rolling_reboot_makes_one_message_for_each_server_and_no_alarm() {
    for_seeds(6, |seed| {
        let nodes = if seed % 3 == 0 { 2 } else { 4 };
        let mut world = at_rest(with_mail(World::new(seed).nodes(nodes).app("api").app("web"), grouped));
        for node in world.names() {
            for _ in 0..100 {
                maint(&mut world, &node, json!({"cmd": "take-turn", "for_secs": 3_600, "reason": "kernel"}));
                world.run_for(secs(1));
                if !world.records("web").contains(&node) {
                    break;
                }
            }
            world.run_for(secs(60));
            world.crash(&node, Down::Machine);
            world.run_for(secs(90));
            world.start(&node);
            world.expect_within(mins(3), "it is back", |world| world.records("web").contains(&node));
        }
        world.run_for(mins(20));
        let (mails, list) = (&world.outside.mails, mailbox::list(&world.outside.mails));
        assert!(mails.iter().all(|it| it.told.is_planned && it.told.text.contains("kernel")), "{list}");
        // In a pair, the other server may also report that it had no quorum meanwhile.
        assert!((nodes..=4).contains(&mails.len()) && open_alarms(&world).is_empty(), "{list}");
    });
}

#[test]
fn after_hides_short_outages_and_delays_only_the_alarm() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed, 3, |mail| mail.after = mins(2));
        world.set_health("n2", "web", Health::Down);
        assert_eq!(read(&mut world, 1), [""; 0]);
        world.set_health("n2", "web", Health::Up);
        assert_eq!(read(&mut world, 30), [""; 0]);
        world.set_health("n3", "web", Health::Down);
        assert_eq!((read(&mut world, 2).len(), read(&mut world, 1)), (0, vec!["app-down n3".to_owned()]));
        world.set_health("n3", "web", Health::Up);
        assert_eq!(read(&mut world, 1), ["app-up n3"]);
    });
}

/// Prints the messages with `--nocapture`.
#[test]
fn a_bad_week_takes_few_messages() {
    let mut world = cluster(first_seed(), 3, grouped);
    let pause = |world: &mut World| world.run_for(hours(2));
    world.set_health("n2", "web", Health::Down);
    world.run_for(mins(14));
    world.set_health("n2", "web", Health::Up);
    pause(&mut world);
    world.crash("n3", Down::Machine);
    world.run_for(hours(3));
    world.start("n3");
    pause(&mut world);
    fail_everywhere(&mut world, Some("dns"));
    world.set_health("n1", "web", Health::Hang);
    world.run_for(mins(25));
    fail_everywhere(&mut world, None);
    world.run_for(mins(20));
    world.set_health("n1", "web", Health::Up);
    pause(&mut world);
    world.partition(&["n2"]);
    world.run_for(mins(6));
    world.heal();
    pause(&mut world);
    maint(&mut world, "n3", json!({"to": "on", "for_secs": 3_600, "reason": "new disk"}));
    world.run_for(mins(1));
    world.crash("n3", Down::Machine);
    world.run_for(mins(8));
    world.start("n3");
    world.run_for(mins(1));
    maint(&mut world, "n3", json!({"to": "off"}));
    pause(&mut world);
    for mail in &world.outside.mails {
        println!("{}: {}\n    {}", mail.by, mail.told.summary, mail.told.text.replace('\n', "\n    "));
    }
    say(&format!("  five incidents: {} messages", world.outside.mails.len()));
    mailbox::judge(&mut world);
    assert!(world.outside.mails.len() <= 14, "{}", mailbox::list(&world.outside.mails));
}
