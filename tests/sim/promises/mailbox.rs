//! The messages of `event` handlers as a recipient gets them, and the promise that they are judged by: once things are
//! calm, the last word about each subject is true.

use std::collections::BTreeMap;

use picored::delivery::inputs::line::FIRST_FEW;
use picored::delivery::{Config, Mode, Place};
use picored::time::Instant;
use serde::Deserialize;

use super::limits::Obstacle;
use super::obstacles::first_obstacle;
use crate::engine::node::Health;
use crate::engine::outside::Start;
use crate::engine::told::Told;
use crate::engine::world::World;
use crate::{mins, secs};

pub struct Mail {
    pub at: Instant,
    pub by: String,
    pub told: Told,
}

/// What `status` and `members` say on each running server, by its index.
type Reports = BTreeMap<usize, Report>;

struct Report {
    has_quorum: bool,
    members: Vec<Member>,
}

#[derive(Deserialize)]
struct Member {
    name: String,
    state: String,
}

/// The alarm that stands for a subject, its app and its node.
pub type Subject = (String, String, String);

/// Each recovery with its alarm. Maintenance is a state of the app too, and overload one of the site.
const TOPICS: [(&str, &str); 23] = [
    ("spares-recovered", "spares-low"),
    ("writes-recovered", "writes-lost"),
    ("data-copy-recovered", "data-copy-failing"),
    ("primary-recovered", "primary-failing"),
    ("renewal-recovered", "renewal-failing"),
    ("setup-recovered", "setup-differs"),
    ("disk-recovered", "disk-failing"),
    ("hand-over-recovered", "hand-over-failing"),
    ("standby-recovered", "standby-writable"),
    ("site-recovered", "site-down"),
    ("site-overloaded", "site-down"),
    ("packet-loss-over", "packet-loss"),
    ("certificate-renewed", "certificate-expiring"),
    ("retest-recovered", "retest-failing"),
    ("app-up", "app-down"),
    ("app-maint", "app-down"),
    ("app-removed", "app-down"),
    ("app-reachable", "app-unreachable"),
    ("node-joined", "node-failed"),
    ("node-left", "node-failed"),
    ("quorum", "no-quorum"),
    ("handler-recovered", "handler-failing"),
    ("witness-recovered", "witness-failing"),
];

impl Mail {
    /// Each subject of the message, and whether its alarm is open afterwards.
    pub fn words(&self) -> Vec<(Subject, bool)> {
        let Told { event, app, node, subjects, summary, .. } = &self.told;
        if summary.is_empty() {
            let topic = TOPICS.iter().find(|(name, _)| name == event).map_or(&**event, |(_, topic)| topic);
            let is_open = (topic == event || event == "app-maint" || event == "site-overloaded")
                && event != "node-address";
            return vec![((topic.into(), app.clone(), node.clone()), is_open)];
        }
        let word = |line: &str| match line.split('\t').collect::<Vec<_>>()[..] {
            [state, topic, app, node, _] => {
                ((topic.into(), app.into(), node.into()), ["alarm", "planned"].contains(&state))
            }
            _ => panic!("not a subject: {line}"),
        };
        subjects.lines().map(word).collect()
    }
}

/// The handler `mail`, with one of the ways to set it up.
pub fn handler(world: &World, seed: u64) -> Config {
    let (mode, name, min_interval) = (Mode::Event, "mail".into(), secs(0));
    let mail = Config { name, mode, min_interval, place: Place::OnePerSide, ..world.settings.handler() };
    match seed % 4 {
        0 => mail,
        1 => Config { group: Some(secs(20)), ..mail },
        2 => Config { place: Place::One, ..mail },
        _ => Config { group: (seed % 8 == 3).then_some(secs(20)), after: mins(2), ..mail },
    }
}

/// Puts a message into the mailbox.
pub fn deliver(world: &mut World, mail: Mail) {
    assert!(mail.told.summary.chars().count() <= 63, "too long for a subject: {}", mail.told.summary);
    if !mail.told.text.is_empty() && mail.told.subjects.lines().any(|line| line.starts_with("alarm\t")) {
        let last_line = mail.told.text.lines().last().unwrap_or_default();
        assert!(last_line.starts_with("next step: "), "an alarm without a next step: {}", mail.told.text);
    }
    let last = &mut world.outside.last_words;
    if mail.told.event == "node-left" && mail.told.summary.is_empty() {
        last.retain(|(_, _, node), _| *node != mail.told.node);
    }
    last.extend(mail.words().into_iter().map(|(subject, is_open)| (subject, (is_open, mail.by.clone()))));
    world.outside.mails.push(mail);
}

/// Empties the mailbox, except for the last message of each open alarm. The judge needs its sender and its time.
pub fn keep_open_alarms(world: &mut World) {
    let open = world.outside.last_words.iter().filter(|(_, (is_open, _))| *is_open);
    let mut open = Vec::from_iter(open.map(|(subject, _)| subject.clone()));

    for mail in std::mem::take(&mut world.outside.mails).into_iter().rev() {
        let (words, before) = (mail.words(), open.len());
        open.retain(|subject| words.iter().all(|(its, _)| its != subject));
        if open.len() < before {
            world.outside.mails.insert(0, mail);
        }
    }
}

/// Judges a cluster that is calm: all its servers see each other, and none is in maintenance.
pub fn judge(world: &mut World) {
    let mut reports = Reports::new();
    for index in 0..world.nodes.len() {
        if world.nodes[index].is_running() {
            let has_quorum = world.ask(index, r#"{"cmd":"status"}"#)["quorum"]["has"] != false;
            let members = world.ask(index, r#"{"cmd":"members"}"#)["members"].take();
            let members = serde_json::from_value(members).expect("a list of members");
            reports.insert(index, Report { has_quorum, members });
        }
    }

    let (world, last) = (&*world, &world.outside.last_words);
    let mut truth: BTreeMap<Subject, bool> = last.keys().map(|subject| (subject.clone(), false)).collect();
    for node in &world.nodes {
        if let Some(report) = reports.get(&node.index) {
            // A server that is gone for good may be half of this node's voters.
            if !report.has_quorum {
                truth.remove(&("no-quorum".into(), String::new(), node.name.clone()));
            }
            for (app, health) in world.settings.apps.iter().zip(&node.health) {
                truth.insert(("app-down".into(), app.clone(), node.name.clone()), *health != Health::Up);
                // Nobody tries to reach an app that is down.
                if *health != Health::Up {
                    truth.remove(&("app-unreachable".into(), app.clone(), node.name.clone()));
                }
            }
            continue;
        }
        let is_failed = |member: &Member| member.name == node.name && member.state == "failed";
        let has_failed = Vec::from_iter(reports.values().map(|report| report.members.iter().any(is_failed)));
        if has_failed.contains(&true) {
            // Nobody knows the state of its apps. If some nodes never saw it or saw it leave, both words are true.
            truth.retain(|(_, _, name), _| *name != node.name);
            let subject = ("node-failed".into(), String::new(), node.name.clone());
            truth.extend((!has_failed.contains(&false)).then_some((subject, true)));
        }
    }
    add_sites(world, &mut truth);
    add_spares(world, &reports, &mut truth);
    for (subject, is_open) in truth {
        let is_wrong = last.get(&subject).is_some_and(|(told, _)| *told) != is_open;
        let mail = world.outside.mails.iter().rfind(|mail| mail.words().iter().any(|word| word.0 == subject));
        let has_lost_state = |mail: &Mail| world.node(&mail.by).gone_for_good || is_forgotten(world, mail);
        let is_unproved = subject.0 == "handler-failing" && cannot_retry(world, &subject.2);
        let facts = [
            (Obstacle::SenderLostState, is_wrong && mail.is_some_and(has_lost_state)),
            (Obstacle::TooFewUp, is_wrong && is_unproved),
        ];
        if first_obstacle("last messages about a subject", &facts).is_none() && is_wrong {
            let what =
                format!("the alarm {subject:?} should be open: {is_open}\n{}", list(&world.outside.mails));
            panic!("{}", world.blame(&what));
        }
    }
}

/// A site's alarm is open if none of its servers serves.
fn add_sites(world: &World, truth: &mut BTreeMap<Subject, bool>) {
    let is_for_people = |mail: &Config| mail.group.is_some() || mail.place == Place::OnePerSide;
    if !world.settings.handlers.iter().any(|mail| mail.mode == Mode::Event && is_for_people(mail)) {
        return;
    }

    for (index, app) in world.settings.apps.iter().enumerate() {
        let subject = ("site-down".into(), app.clone(), String::new());
        let serves = world.nodes.iter().any(|node| node.is_running() && node.health[index] == Health::Up);
        truth.insert(subject, !serves);
    }
}

/// The rule for a large group: an app with more than eight servers, of which `publish_max` leaves some out of DNS.
///
/// The alarm `spares-low` must be open below the wanted number of spares, and closed from two more on. With `group`, the
/// failure of a server needs no alarm if the server is out of DNS and healthy servers have all places. A false alarm
/// remains an error.
fn add_spares(world: &World, reports: &Reports, truth: &mut BTreeMap<Subject, bool>) {
    let Some(places) = world.settings.backup.as_ref().map(|backup| backup.publish_max) else { return };
    let mut handlers = world.settings.handlers.iter().filter(|mail| mail.mode == Mode::Event);
    let is_grouped = handlers.clone().all(|mail| mail.group.is_some());
    let is_for_people = handlers.any(|mail| mail.group.is_some() || mail.place == Place::OnePerSide);
    let servers = known_servers(reports);
    if servers <= FIRST_FEW || servers <= places || places == 1 || !is_for_people {
        return;
    }

    let wanted = places.min((servers - places).div_ceil(2));
    for app in &world.settings.apps {
        let subject = ("spares-low".into(), app.clone(), String::new());
        let healthy = world.good(app).len();
        let is_undecided =
            (wanted..(wanted + 2).min(servers - places)).contains(&healthy.saturating_sub(places));
        // The alarm stays as it is while the site is down, or no node may act.
        let may_act = reports.values().any(|report| report.has_quorum);
        if is_undecided || healthy == 0 || !may_act {
            truth.remove(&subject);
        } else {
            truth.insert(subject, healthy < places + wanted);
        }
    }

    let is_spare = |app: &String, node: &String| {
        let (published, good) = (world.records(app), world.good(app));
        !published.contains(node) && published.iter().filter(|name| good.contains(name)).count() == places
    };
    truth.retain(|(topic, app, node), is_open| {
        let is_needless = match &**topic {
            "app-down" => is_spare(app, node),
            "node-failed" => world.settings.apps.iter().all(|app| is_spare(app, node)),
            _ => false,
        };
        !(is_grouped && *is_open && is_needless)
    });
}

/// How many servers the running nodes know of, without those that have left. The node that knows the fewest counts.
fn known_servers(reports: &Reports) -> usize {
    let count = |report: &Report| report.members.iter().filter(|member| member.state != "left").count();
    reports.values().map(count).min().unwrap_or(0)
}

/// Whether a local job of the node has never succeeded, and has nothing to publish because too few servers are up. The
/// alarm about its failures is then still true.
fn cannot_retry(world: &World, name: &str) -> bool {
    let mut local = world.settings.handlers.iter().filter(|handler| handler.place == Place::All);
    local.any(|handler| {
        world.settings.apps.iter().any(|app| {
            let key = (name.to_owned(), handler.name.to_string(), app.clone());
            let knows_no_success =
                !world.outside.own.contains_key(&key) || world.node(name).lost_state_at.is_some();
            knows_no_success && world.good(app).len() < world.settings.needed(world.nodes.len())
        })
    })
}

/// Whether the cluster cannot know of the message, because its sender has lost its state since the run began.
fn is_forgotten(world: &World, mail: &Mail) -> bool {
    let is_its_run = |start: &&Start| start.by == mail.by && start.told == mail.told && start.at <= mail.at;
    let began = world.outside.starts.iter().rfind(is_its_run).map_or(mail.at, |start| start.at);
    world.node(&mail.by).lost_state_at >= Some(began)
}

/// One line for each message.
pub fn list(mails: &[Mail]) -> String {
    let line = |mail: &Mail| {
        let Mail { at, by, told } = mail;
        let text = match told.summary.is_empty() {
            true => format!("{} {} {}: {}", told.event, told.app, told.node, told.why),
            false => format!("{} {:?}", told.summary, mail.words()),
        };
        format!("  {at:?} {by} ({}, {}): {text}\n", told.lc, told.reason)
    };
    mails.iter().map(line).collect()
}
