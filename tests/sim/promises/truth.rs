//! Truth: at rest, `status`, `why`, the history, the marks and the last alerts agree with the world.

use std::net::IpAddr;

use super::ranks::{
    Quality, has_joined, is_heard, is_in, is_new_with_another_site, is_too_slow_at_new_address, quality,
};
use crate::engine::node::{Health, Node};
use crate::engine::world::World;
use crate::mixes::playback::{Playback, places};

pub fn disagreement(world: &mut World, plot: &Playback) -> Option<String> {
    let in_dns = world.records("web");
    let members = world.nodes.iter().filter(|node| has_joined(plot, node)).count();
    let is_short = in_dns.len() < places(world).min(members);
    // A former address stays while no server can replace it, but is never written again.
    let has_former_address = in_dns.iter().any(|name| name.parse::<IpAddr>().is_ok())
        && world.nodes.iter().all(|node| quality(world, node) >= Quality::Errors);

    for index in 0..world.nodes.len() {
        if !is_heard(plot, &world.nodes[index]) {
            continue;
        }
        if let Some(what) = wrong_mark(world, plot, &world.nodes[index]) {
            return Some(format!("server {index} {what}: {:?}", world.nodes[index].marks));
        }
        let why = world.ask(index, r#"{"cmd":"why"}"#);
        for row in why["apps"][0]["addresses"].as_array().expect("a list") {
            let server = world.node(row["node"].as_str().expect("a name"));
            let possible = possible_verdicts(world, plot, server);
            let verdict = match row["verdict"].as_str().expect("a word") {
                "mismatch" if server.lacks_text => "well",
                "failing" if server.lacks_text && server.blocks_robots && possible.contains(&"well") => {
                    "well"
                }
                "well" if server.lacks_text => "well without the text",
                "unreachable" if is_too_slow_at_new_address(server) => "slow",
                verdict => verdict,
            };
            if !possible.contains(&verdict) {
                return Some(format!(
                    "{} is {:?}, but why on server {index} says {row}",
                    server.name,
                    quality(world, server)
                ));
            }
            let is_in = in_dns.iter().any(|name| row["node"] == **name || row["address"] == **name);
            let is_undecided = has_former_address && row["publish"].is_null();
            if row["shown"] != is_in || (row["publish"] != is_in && !is_undecided) {
                return Some(format!("DNS has {in_dns:?}, but why on server {index} says {row}"));
            }
        }
        if is_short && world.ask(index, r#"{"cmd":"status"}"#)["code"] == 0 {
            return Some(format!("DNS has only {in_dns:?}, but status on server {index} is OK"));
        }
    }

    if let Some(what) = wrong_alarm(world, plot) {
        return Some(format!("{what}:\n{}", super::mailbox::list(&world.outside.mails)));
    }
    if is_short && world.outside.mails.last().is_none_or(|mail| mail.told.summary.contains("all is well")) {
        return Some(format!("DNS has only {in_dns:?}, but no mail says so"));
    }
    let has_outage = |node: &Node| {
        quality(world, node) > Quality::Impaired
            && !world.orders.may_withdraw(node.index, "web")
            && has_joined(plot, node)
    };
    if world.nodes.iter().any(has_outage) && is_heard(plot, &world.nodes[0]) && world.incidents().is_empty() {
        return Some("the history has no outage".into());
    }
    None
}

fn possible_verdicts(world: &World, plot: &Playback, node: &Node) -> &'static [&'static str] {
    const IMPAIRED: [&str; 9] =
        ["well", "recovered", "flapping", "old-copy", "strained", "slow", "flaky", "failing", "down"];
    let is_old = plot.behind.is_some_and(|(server, _)| server == node.index)
        || is_new_with_another_site(world, plot, node);
    let is_backup =
        world.settings.backup.is_some() && plot.is_only_unheard(node.index) && !node.was_impaired();

    match quality(world, node) {
        _ if world.orders.may_withdraw(node.index, "web") && !is_heard(plot, node) => {
            &["maintenance", "dead", "unchecked"]
        }
        Quality::Well if !is_heard(plot, node) && (is_in(world, node) || is_backup) => &["unchecked"],
        Quality::Well | Quality::Impaired if !is_heard(plot, node) => &["unchecked", "dead"],
        _ if !is_heard(plot, node) && node.powered => &["unchecked", "dead"],
        _ if !is_heard(plot, node) => &["dead"],
        Quality::Well if node.was_impaired() => &IMPAIRED,
        Quality::Well if is_old => &["well", "old-copy", "down"],
        Quality::Well => &["well"],
        Quality::Impaired => &IMPAIRED,
        Quality::Errors => &["failing"],
        Quality::Nothing => &["down", "failing"],
    }
}

/// The last mail about the site and about each server must be true.
fn wrong_alarm(world: &World, plot: &Playback) -> Option<String> {
    let is_open = |topic: &str, node: &str| {
        let subject = (topic.into(), "web".into(), node.into());
        world.outside.last_words.get(&subject).is_some_and(|(is_open, _)| *is_open)
    };
    let is_broken = |node: &Node| quality(world, node) > Quality::Impaired;
    let is_sound = |node: &Node| !is_broken(node) && !node.was_impaired();
    // A server that is apart sends mails of its own.
    if plot.apart.is_some() {
        return None;
    }

    if world.nodes.iter().all(is_broken) && !is_open("site-down", "") {
        return Some("no mail says that the site is down".into());
    }
    let lacks_text = world.nodes.iter().any(|node| node.lacks_text);
    if lacks_text && world.nodes.iter().all(is_sound) && !is_open("site-down", "") {
        return Some("no mail says that the text is missing".into());
    }
    if !lacks_text && world.nodes.iter().all(is_sound) && is_open("site-down", "") {
        return Some("the last mail says that the site fails".into());
    }
    let is_wrong = |node: &&Node| {
        let is_open = is_open("app-down", &node.name);
        (is_broken(node) && !is_open) || (is_sound(node) && is_in(world, node) && is_open)
    };
    let wrong = world.nodes.iter().filter(|node| is_heard(plot, node)).find(is_wrong)?;
    Some(format!("the last mail about {} is wrong", wrong.name))
}

fn wrong_mark(world: &World, plot: &Playback, node: &Node) -> Option<&'static str> {
    let is_broken = |node: &Node| !node.powered || node.health[0] != Health::Up;
    let is_good = |node: &Node| {
        is_heard(plot, node)
            && is_in(world, node)
            && !is_broken(node)
            && !node.was_impaired()
            && !world.cut_off.contains(&node.index)
    };
    let takes = |other: &Node| node.marks.takers.contains(&other.name);
    let mut others = world.nodes.iter().filter(|other| other.index != node.index);

    if !world.settings.hands_over {
        None
    } else if is_broken(node) && !node.marks.is_out {
        Some("keeps its visitors")
    } else if is_good(node) && node.marks.passes {
        Some("is marked for nothing")
    } else if others
        .clone()
        .any(|other| takes(other) && is_broken(other) && (is_heard(plot, other) || !other.powered))
    {
        Some("hands over to a broken server")
    } else if node.marks.is_read_only && takes(&world.nodes[0]) {
        // There is one place, and only the primary takes writes.
        None
    } else if others.any(|other| is_good(other) && !takes(other)) {
        Some("leaves out a good server")
    } else {
        None
    }
}

/// What still shows a fault.
pub fn leftover(world: &mut World, plot: &Playback) -> Option<String> {
    if !plot.chosen(world).iter().all(|&server| is_in(world, &world.nodes[server])) {
        return Some(format!("DNS has {:?}", world.records("web")));
    }
    if let Some(alarm) = world.outside.last_words.iter().find(|(_, (is_open, _))| *is_open) {
        return Some(format!("an alarm is open: {alarm:?}"));
    }
    let warning = (0..world.nodes.len())
        .map(|index| world.ask(index, r#"{"cmd":"status"}"#))
        .find(|it| it["code"] != 0);
    warning.map(|status| status["summary"].to_string()).or_else(|| disagreement(world, plot))
}

/// Whether `why` on each running server shows the addresses that DNS really has. Below `min_up` there may be no run that could
/// establish this, and it then shows none.
pub fn all_know_dns(world: &mut World) -> bool {
    let running = Vec::from_iter((0..world.nodes.len()).filter(|&index| world.nodes[index].is_running()));
    running.into_iter().all(|index| {
        let why = world.ask(index, r#"{"cmd":"why"}"#);
        let mut apps = why["apps"].as_array().expect("a list").iter();
        apps.all(|app| {
            let in_dns = world.outside.records(app["name"].as_str().expect("a name"));
            app["addresses"].as_array().expect("a list").iter().all(|row| {
                let is_in = in_dns.iter().any(|addr| row["address"] == addr.to_string());
                row["shown"].is_null() || row["shown"] == is_in
            })
        })
    })
}
