//! The `safety` object, and an app's `outside` and `publish_max`.

use core::time::Duration;

use super::file::{Kind, Spot};
use super::report::Report;
use super::schema::SAFETY;
use super::section::{Section, duration};
use super::{lists, units, url};
use crate::check::attempt::Target;
use crate::limits::WITNESSES_MAX;
use crate::safety::backup::Backup;
use crate::safety::outside::Outside;
use crate::safety::{Config, OnNoQuorum};

const SECOND_MILLIS: u64 = 1_000;
const DAY_MILLIS: u64 = 86_400_000;
/// The interval of `"outside": "warn"`.
const WARN_INTERVAL: Duration = Duration::from_secs(60);

pub fn read(report: &mut Report, file: &Section<'_>) -> Config {
    let section = file.child(report, "safety", SAFETY);
    let (witness, witness_min) = witness(report, &section);
    let minority_delay = section.spot("minority_delay").filter(|spot| !is_word(spot, "never"));
    let minority_delay = minority_delay.and_then(|spot| duration(report, &spot, 0, DAY_MILLIS));
    report.show("minority_delay", minority_delay.map_or("never".into(), units::show_duration));
    let max_remove = section.spot("max_remove").filter(|spot| !is_word(spot, "off"));
    let max_remove = max_remove.and_then(|spot| share(report, &spot));
    report.show("max_remove", max_remove.map_or("off".into(), |percent| format!("{percent}%")));
    let on_no_quorum = match section.word(report, "on_no_quorum") {
        "withdraw_self" => OnNoQuorum::WithdrawSelf,
        _ => OnNoQuorum::Freeze,
    };
    Config {
        quorum: section.word(report, "quorum") != "off",
        witness,
        witness_min,
        half_delay: section.duration(report, "half_delay"),
        pair_deadtime: !section.is_set("half_delay"),
        minority_delay,
        on_no_quorum,
        node_down_after: section.duration(report, "node_down_after"),
        deadtime: deadtime(report, &section),
        settle: section.duration(report, "settle"),
        max_remove,
    }
}

/// Warns that the last node of a small cluster cannot act without a witness. `peers` is an upper bound,
/// because `join` may list this node too.
pub fn note_no_witness(report: &mut Report, file: &Section<'_>, config: &Config, peers: usize) {
    if config.quorum && config.witness.is_empty() && (1..=3).contains(&peers) {
        let text = "is not set: the last running node of two or three changes nothing, because it cannot tell \
             whether it is cut off itself; list one or two endpoints outside the cluster, such as \
             \"tcp://1.1.1.1:53\"";
        let at = file.spot("safety").map_or(file.at, |spot| spot.value.at);
        report.note(at, "safety.witness", text);
    }
}

/// The default is off if the file sets `node_down_after`, because it would shorten that tolerance.
fn deadtime(report: &mut Report, section: &Section<'_>) -> Option<Duration> {
    let deadtime = match section.spot("deadtime") {
        Some(spot) if is_word(&spot, "off") => None,
        Some(spot) => duration(report, &spot, SECOND_MILLIS, DAY_MILLIS),
        None => (!section.is_set("node_down_after")).then(|| section.default_duration("deadtime")),
    };
    report.show("deadtime", deadtime.map_or("off".into(), units::show_duration));
    deadtime
}

/// Reads an app's `outside`: `"off"`, `"warn"` or an interval.
pub fn outside(report: &mut Report, app: &Section<'_>, has_verify: bool) -> Option<Outside> {
    report.show("outside", "off");
    let spot = app.spot("outside").filter(|spot| !is_word(spot, "off"))?;
    if !has_verify {
        report.at(&spot, "needs an endpoint to try; set \"verify\" to something like \"tcp://{addr}:443\"");
    }
    if is_word(&spot, "warn") {
        report.show("outside", "warn");
        return Some(Outside { interval: WARN_INTERVAL, removes: false });
    }
    let is_text_time = spot.value.text().is_some_and(|text| text.starts_with(|it: char| it.is_ascii_digit()));
    if !is_text_time && !matches!(spot.value.kind, Kind::Number(_)) {
        report.wrong_type(&spot, "\"off\", \"warn\" or an interval such as \"60s\"");
        return None;
    }
    let interval = duration(report, &spot, SECOND_MILLIS, DAY_MILLIS)?;
    report.show("outside", units::show_duration(interval));
    Some(Outside { interval, removes: true })
}

/// Reads an app's `publish_max` and `prefer`.
pub fn backup(report: &mut Report, app: &Section<'_>) -> Option<Backup> {
    if !app.is_set("publish_max") {
        let text = "has no effect, because all healthy servers are published; add \"publish_max\": 1";
        app.spot("prefer").iter().for_each(|spot| report.at(spot, text));
        return None;
    }
    let publish_max = usize::try_from(app.whole(report, "publish_max")).unwrap_or(usize::MAX);
    Some(Backup { publish_max, prefer: lists::node_names(report, app, "prefer") })
}

fn share(report: &mut Report, spot: &Spot<'_>) -> Option<u8> {
    let share = spot.value.text().and_then(units::percent);
    if share.is_none() {
        report.wrong_type(spot, "\"off\" or a share such as \"50%\"");
    }
    share
}

fn is_word(spot: &Spot<'_>, word: &str) -> bool {
    matches!(&spot.value.kind, Kind::Text(text) if text == word)
}

/// The endpoints, and how many must answer.
fn witness(report: &mut Report, section: &Section<'_>) -> (Vec<Target>, usize) {
    let spots = section.list(report, "witness");
    if let Some(spot) = spots.get(WITNESSES_MAX) {
        report.at(spot, format!("there are {} witnesses; at most {WITNESSES_MAX} are allowed", spots.len()));
    }
    let mut witnesses = Vec::new();
    for spot in spots.iter().take(WITNESSES_MAX) {
        let Some(text) = spot.text(report, 512) else { continue };
        match url::witness(text) {
            Ok(target) => witnesses.push(target),
            Err(why) => report.at(spot, why),
        }
    }
    let needed = section.whole(report, "witness_min");
    if let Some(spot) = section.spot("witness_min").filter(|_| needed > spots.len() as u64) {
        report.at(&spot, format!("is {needed}, but \"witness\" lists only {}", spots.len()));
    }
    report.show_list("witness", witnesses.iter().map(show_endpoint));
    if witnesses.is_empty() {
        report.hide("witness_min");
    }
    (witnesses, usize::try_from(needed).unwrap_or(usize::MAX))
}

fn show_endpoint(target: &Target) -> String {
    match target {
        Target::Http(http) => format!("http://{}{}", http.host, http.path),
        Target::Tcp(addr) => format!("tcp://{addr}"),
        other => other.to_string(),
    }
}
