//! The `safety` object, and an app's `outside` and `publish_max`.

use core::time::Duration;

use super::file::Kind;
use super::report::Report;
use super::schema::SAFETY;
use super::section::Section;
use super::{lists, units, url};
use crate::check::attempt::Target;
use crate::safety::backup::Backup;
use crate::safety::outside::Outside;
use crate::safety::{Config, OnNoQuorum};

/// The interval of `"outside": "warn"`.
const WARN_INTERVAL: Duration = Duration::from_secs(60);

pub fn read(report: &mut Report, file: &Section<'_>) -> Config {
    let section = file.child(report, "safety", SAFETY);
    let (witness, witness_min) = witness(report, &section);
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
        minority_delay: section.duration_unless(report, "minority_delay", "never"),
        on_no_quorum,
        node_down_after: section.duration(report, "node_down_after"),
        deadtime: deadtime(report, &section),
        settle: section.duration(report, "settle"),
        max_remove: max_remove(report, &section),
        retired: lists::node_names(report, &section, "retired"),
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
    report.show("deadtime", "off");
    let is_off = section.is_set("node_down_after") && !section.is_set("deadtime");
    if is_off { None } else { section.duration_unless(report, "deadtime", "off") }
}

/// Reads an app's `outside`: `"off"`, `"warn"` or an interval.
pub fn outside(report: &mut Report, app: &Section<'_>, has_verify: bool) -> Option<Outside> {
    let written = app.written("outside");
    report.show("outside", written);
    if !has_verify && written != "off" {
        let text = "needs an endpoint to try; set \"verify\" to something like \"tcp://{addr}:443\"";
        app.reject(report, "outside", text);
    }
    let has_digit = written.starts_with(|c: char| c.is_ascii_digit());
    match (written, app.spot("outside")) {
        ("off", _) => None,
        ("warn", _) => Some(Outside { interval: WARN_INTERVAL, removes: false }),
        (_, Some(spot)) if !has_digit && !matches!(spot.value.kind, Kind::Number(_)) => {
            report.wrong_type(&spot, "\"off\", \"warn\" or an interval such as \"60s\"");
            None
        }
        _ => Some(Outside { interval: app.duration(report, "outside"), removes: true }),
    }
}

/// Reads an app's `publish_max` and `prefer`.
pub fn backup(report: &mut Report, app: &Section<'_>) -> Option<Backup> {
    if !app.is_set("publish_max") {
        let text = "has no effect, because all healthy servers are published; add \"publish_max\": 1";
        app.reject(report, "prefer", text);
        return None;
    }
    let publish_max = usize::try_from(app.whole(report, "publish_max")).unwrap_or(usize::MAX);
    Some(Backup { publish_max, prefer: lists::node_names(report, app, "prefer") })
}

fn max_remove(report: &mut Report, section: &Section<'_>) -> Option<u8> {
    let written = section.written("max_remove");
    let share = units::percent(written);
    if share.is_none() && written != "off" {
        report.wrong_type(&section.spot("max_remove")?, "\"off\" or a share such as \"50%\"");
    }
    report.show("max_remove", share.map_or("off".into(), |percent| format!("{percent}%")));
    share
}

/// The endpoints, and how many must answer.
fn witness(report: &mut Report, section: &Section<'_>) -> (Vec<Target>, usize) {
    let mut witnesses = Vec::new();
    for (text, spot) in section.texts(report, "witness", "witnesses") {
        witnesses.extend(report.ok(&spot, url::witness(text)));
    }
    let needed = section.whole(report, "witness_min") as usize;
    let listed = section.list(&mut Report::default(), "witness").len();
    if needed > listed {
        section.reject(report, "witness_min", &format!("is {needed}, but \"witness\" lists only {listed}"));
    }
    report.show_list("witness", witnesses.iter().map(show_endpoint));
    if witnesses.is_empty() {
        report.hide("witness_min");
    }
    (witnesses, needed)
}

fn show_endpoint(target: &Target) -> String {
    match target {
        Target::Http(http) => format!("http://{}{}", http.host, http.path),
        Target::Tcp(addr) => format!("tcp://{addr}"),
        other => other.to_string(),
    }
}
