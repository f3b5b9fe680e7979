//! Formats the replies about the cluster's members: those to `members`, `ping` and `join`.

use super::lines::{counted, or_dash, paragraph, secs, state_text};
use crate::control::{Joined, Member, Members, Pinged};
use crate::text::{alike, visible};
use crate::tools::commands::table::{Table, Tone};

/// Lists the members. A star marks this node.
pub fn members(members: &Members, colour: bool) -> String {
    let mut table = Table::new(&["NAME", "ADDRESS", "STATE", "SINCE", "APPS, TAGS", "VERSION"]);
    let mut blocked: Vec<String> = Vec::new();
    for member in &members.members {
        let (name, address, state) = (&member.name, &member.address, &member.state);
        table.row(&[&[name.as_str(), if member.is_self { " *" } else { "" }].concat(), address]);
        if member.udp_blocked {
            table.toned(&[&**state, " (no UDP)"].concat(), Tone::Warning);
            blocked.push([name, " (", address, ")"].concat());
        } else {
            table.word(state);
        }
        let version = member.version.as_deref().unwrap_or("-");
        table.row(&[&secs(member.since_secs), or_dash(&apps_and_tags(member)), version]);
    }
    let mut out = table.render(colour);
    if !blocked.is_empty() {
        let text = format!(
            "UDP to or from {} is blocked. Open that UDP port in all firewalls between the two servers, in \
             both directions, and test with `picored ping`.",
            blocked.join(", ")
        );
        paragraph(&mut out, &text);
    }
    out
}

/// The cell with a member's apps and their maintenance. For a Serf agent, which is recognized by having no version, it
/// shows the tags.
fn apps_and_tags(member: &Member) -> String {
    let mut entries = Vec::new();
    for app in &member.apps {
        entries.push([&app.name, "=", &state_text(&app.state, app.forced)].concat());
    }
    if entries.len() > alike::LISTED_MAX {
        entries = vec![counted(&entries)];
    }
    // Maintenance that was ordered on another node, which is `held_by`.
    for maint in &member.maint {
        entries.push([&maint.apps, "=maint by ", &maint.held_by].concat());
    }
    if member.version.is_none() {
        for (name, value) in member.tags.iter() {
            entries.push([name, "=", value].concat());
        }
    }
    entries.join(" ")
}

/// Lists the ping results, followed by advice for each problem.
pub fn pinged(all: &[Pinged], colour: bool) -> String {
    if all.is_empty() {
        return "there is no other member to ping\n".into();
    }
    let mut table = Table::new(&["NAME", "STATE", "UDP", "INDIRECT", "TCP"]);
    for pinged in all {
        let via = pinged.via.as_deref().map_or(String::new(), |via| [" via ", via].concat());
        table.cell(&pinged.node);
        table.word(&pinged.state);
        round_trip_cell(&mut table, pinged.udp_ms, "");
        // `relays` are the members that were asked to ping it for this node. Without any, no indirect ping was sent.
        match pinged.relays[..] {
            [] => table.cell("-"),
            _ => round_trip_cell(&mut table, pinged.indirect_ms, &via),
        }
        round_trip_cell(&mut table, pinged.tcp_ms, "");
    }
    let mut out = table.render(colour);
    for problem in all.iter().filter_map(|pinged| pinged.problem.as_deref()) {
        paragraph(&mut out, problem);
    }
    out
}

/// Adds the cell with the time that one kind of ping took, followed by `via`.
fn round_trip_cell(table: &mut Table, ms: Option<f64>, via: &str) {
    match ms {
        Some(ms) => table.toned(&[&three_digits(ms), " ms", via].concat(), Tone::Good),
        None => table.toned("no answer", Tone::Bad),
    }
}

/// Formats a time with about three significant digits.
fn three_digits(ms: f64) -> String {
    // Integer arithmetic avoids linking several kilobytes of float formatting.
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
    let scaled = |factor: f64| (ms * factor).round_ties_even() as u64;
    match ms {
        ..10.0 => format!("{}.{:02}", scaled(100.0) / 100, scaled(100.0) % 100),
        10.0..100.0 => format!("{}.{}", scaled(10.0) / 10, scaled(10.0) % 10),
        _ => scaled(1.0).to_string(),
    }
}

/// The line that says whether one address could be joined.
pub fn joined(tried: &Joined) -> String {
    let target = visible(&tried.target);
    if tried.joined {
        return [&*target, ": joined\n"].concat();
    }
    let why = visible(tried.why.as_deref().unwrap_or("no answer"));
    [&*target, ": not joined: ", &*why, "\n"].concat()
}
