//! The text that `check-config` prints for a valid file: the node, its apps, its handlers and the warnings.

use std::path::Path;

use crate::check::{self, CheckConfig};
use crate::config::address::{show_addr, show_target};
use crate::config::schema::FASTINTER_DEFAULT;
use crate::config::{Config, Problem, units};
use crate::safety::AppPolicy;
use crate::safety::ranking::publish_limit::PublishLimit;

/// The summary lists this many apps, and as many handlers.
const LISTED_MAX: usize = 12;

/// The whole summary of the configuration that was read from `path`.
pub fn text(path: &Path, config: &Config) -> String {
    let mut out = format!("picored: {}: ok\n", path.display());
    out += &node_lines(config);
    for app in config.agent.apps.iter().take(LISTED_MAX) {
        out += &app_lines(&app.check, &app.policy);
    }
    for handler in config.agent.handlers.iter().take(LISTED_MAX) {
        let (mode, place) = (handler.mode, handler.place.configured());
        let program = handler.run.first().map_or("", AsRef::as_ref);
        out += &format!("  handler   {}: {mode}, where {place}, {program}\n", handler.name);
    }
    let (apps, handlers) = (config.agent.apps.len(), config.agent.handlers.len());
    if apps.max(handlers) > LISTED_MAX {
        out += &format!("  in all    apps: {apps}, handlers: {handlers}; --show lists them\n");
    }
    out + &warnings(&config.notes)
}

/// The warnings under a heading, or nothing if there are none.
pub fn warnings(notes: &[Problem]) -> String {
    let lines: String = notes.iter().map(|note| format!("{note}\n")).collect();
    if notes.is_empty() { lines } else { format!("warnings: {} to note:\n{lines}", notes.len()) }
}

/// This node's name, and how it finds the other members.
fn node_lines(config: &Config) -> String {
    let membership = &config.agent.membership;
    let bind: Vec<String> = config.bind.iter().map(show_addr).collect();
    let keys = match membership.keys.keys.len() {
        0 => "not encrypted".into(),
        1 => "encrypted, 1 key".into(),
        n => format!("encrypted, {n} keys"),
    };

    let mut out = format!("  node      {} in cluster {}\n", membership.node, membership.cluster);
    out += &format!("  bind      {} ({keys})\n", bind.join(", else "));
    let advertise = config.advertise.as_ref().map_or("detected at startup".into(), show_addr);
    out += &format!("  advertise {advertise}\n");
    let join: Vec<String> = membership.join.iter().map(show_target).collect();
    out += &format!("  join      {}\n", if join.is_empty() { "none".into() } else { join.join(", ") });
    if !membership.members.is_empty() {
        out += &format!("  members   {}\n", membership.members.join(", "));
    }
    out
}

/// The lines about one app: its checks, and which servers are published, take writes and copy data.
fn app_lines(app: &check::Config, policy: &AppPolicy) -> String {
    let checks = match app.checks.len() {
        0 if app.always_up => "always up".into(),
        1 => "1 check".into(),
        count => format!("{count} checks"),
    };

    let mut out = format!("  app       {}: {checks}\n", app.name);
    // At most `publish_max` servers are published at a time, and `prefer` lists the ones that come first.
    if let Some(PublishLimit { publish_max, prefer, .. }) = policy.publish_limit.as_deref() {
        let order = if prefer.is_empty() { "none".into() } else { prefer.join(", ") };
        out += &format!("            publishes at most {publish_max}; preferred: {order}\n");
    }
    if policy.has_read_only_standby() {
        out += "            only the first of those takes writes\n";
    }
    if !policy.copied().is_empty() {
        out += &format!("            copy: {}\n", policy.copied().join(", "));
    }
    if let Some(hint) = app.checks.iter().find_map(fastinter_hint) {
        out += &format!("            {hint}\n");
    }
    out
}

/// The hint for a check without `fastinter`, the shorter interval that applies after a failure. It says how much sooner
/// the app would be found down with the default value. `None` if that would gain nothing.
fn fastinter_hint(check: &CheckConfig) -> Option<String> {
    // An app is down after `fall` failures in a row, and there is one pause less than that between them.
    let pauses = u32::from(check.fall.saturating_sub(1));
    // A check without the setting has `fastinter` equal to `interval`.
    let has_fastinter = check.fastinter != check.interval;
    if has_fastinter || FASTINTER_DEFAULT >= check.interval || pauses == 0 {
        return None;
    }

    // The time until the app is down: `now` as the check is configured, and `then` with the default `fastinter`.
    let now = units::show_duration(check.interval * pauses);
    let then = units::show_duration(FASTINTER_DEFAULT * pauses);
    let fast = units::show_duration(FASTINTER_DEFAULT);
    Some(format!("down {now} after the first failed check; \"fastinter\": \"{fast}\" would make it {then}"))
}
