//! The `safety` object, and an app's `outside` and `publish_max`.
//!
//! `outside` says whether observers probe the app, and how often. `publish_max` limits how many servers are in DNS at once;
//! the others are *backups*, and `prefer` gives the order of choice.
//!
//! `report` collects errors and warnings, and the values that `check-config --show` prints (`show`, `hide`). A *spot* is a
//! value with its place in the file.

use core::time::Duration;

use super::data::{self, Data};
use super::file::Kind;
use super::report::{Report, join};
use super::schema::app::{self, App, OutsideWord};
use super::schema::safety::{self, Never, Off, Quorum, Safety};
use super::schema::top::{self, Top};
use super::section::Section;
use super::{lists, units, url};
use crate::check::attempt::Target;
use crate::safety::Config;
use crate::safety::outside::Outside;
use crate::safety::ranking::backup::{Backup, Standby};

pub fn read(report: &mut Report, file: &Section<'_, Top>) -> Config {
    let section = file.child(&top::SAFETY, report);
    let (witness, witness_min) = witness(report, &section);
    Config {
        quorum: section.get(&safety::QUORUM, report) != Quorum::Off,
        witness,
        witness_min,
        half_delay: section.get(&safety::HALF_DELAY, report),
        has_nodes: file.is_set(&top::NODES),
        // The deadtime rule applies to a cluster of two as well, unless the operator has chosen how long half a cluster
        // waits.
        pair_deadtime: !section.is_set(&safety::HALF_DELAY),
        minority_delay: minority_delay(report, &section),
        on_no_quorum: section.get(&safety::ON_NO_QUORUM, report),
        node_down_after: section.get(&safety::NODE_DOWN_AFTER, report),
        deadtime: deadtime(report, &section),
        settle: section.get(&safety::SETTLE, report),
        max_remove: max_remove(report, &section),
        retired: lists::node_names(report, section.field(&safety::RETIRED)),
        without: section.get(&safety::WITHOUT, report),
    }
}

/// Warns that the last node of a small cluster cannot act without a witness. `peers` is an upper bound,
/// because `join` may list this node too.
pub fn note_no_witness(report: &mut Report, file: &Section<'_, Top>, config: &Config, peers: usize) {
    if config.quorum && config.witness.is_empty() && (1..=3).contains(&peers) {
        let text = "is not set: the last running node of two or three changes nothing, because it cannot tell \
             whether it is cut off itself; list one or two endpoints outside the cluster, such as \
             \"tcp://1.1.1.1:53\"";
        let at = file.spot(&top::SAFETY).map_or(file.at, |spot| spot.value.at);
        report.note(at, &join(top::SAFETY.name(), safety::WITNESS.name()), text);
    }
}

fn minority_delay(report: &mut Report, section: &Section<'_, Safety>) -> Option<Duration> {
    let field = section.field(&safety::MINORITY_DELAY);
    match field.word(report) {
        Some(Never::Never) => None,
        None => field.otherwise().get(report),
    }
}

/// Reads `deadtime`. It is off by default if the file sets `node_down_after`, because it would shorten that tolerance.
fn deadtime(report: &mut Report, section: &Section<'_, Safety>) -> Option<Duration> {
    let field = section.field(&safety::DEADTIME);
    if section.is_set(&safety::NODE_DOWN_AFTER) && !field.is_set() {
        report.show(&safety::DEADTIME, Off::Off.as_str());
        return None;
    }
    match field.word(report) {
        Some(Off::Off) => None,
        None => Some(field.otherwise().get(report)),
    }
}

/// Reads an app's `outside`: `"off"`, `"auto"`, `"warn"` or an interval.
pub fn outside(report: &mut Report, app: &Section<'_, App>, has_verify: bool) -> Option<Outside> {
    let field = app.field(&app::OUTSIDE);
    let word = field.word(report);
    if !has_verify && word != Some(OutsideWord::Off) {
        let text = "needs an endpoint to try; set \"verify\" to something like \"tcp://{addr}:443\"";
        field.reject(report, text);
    }
    let has_digit = field.written().starts_with(|c: char| c.is_ascii_digit());
    match (word, field.spot()) {
        (Some(OutsideWord::Off), _) => None,
        (Some(OutsideWord::Warn), _) => Some(Outside::WARN),
        (Some(OutsideWord::Auto), _) => Some(Outside::AUTO),
        (None, Some(spot)) if !has_digit && !matches!(spot.value.kind, Kind::Number(_)) => {
            report.wrong_type(spot, "\"off\", \"auto\", \"warn\" or an interval such as \"60s\"");
            None
        }
        (None, _) => Some(Outside::every(field.otherwise().get(report).unwrap_or_default())),
    }
}

/// Reads an app's `publish_max`, `prefer`, `standby`, `copy` and `copy_retention`.
pub fn backup(report: &mut Report, app: &Section<'_, App>) -> Option<Backup> {
    let standby = app.get(&app::STANDBY, report);
    let is_retention_used = app.is_set(&app::COPY) || app.is_set(&app::COPY_RETENTION);
    let copy_retention =
        if is_retention_used { app.get(&app::COPY_RETENTION, report) } else { Duration::ZERO };
    let mut backup = None;
    if app.is_set(&app::PUBLISH_MAX) {
        let publish_max =
            usize::try_from(app.field(&app::PUBLISH_MAX).get_or(report, 0)).unwrap_or(usize::MAX);
        let prefer = lists::node_names(report, app.field(&app::PREFER));
        let copy = copied(report, app);
        backup = Some(Backup { publish_max, prefer, standby, copy, copy_retention });
    } else {
        let text = "has no effect, because all healthy servers are published; add \"publish_max\": 1";
        app.field(&app::PREFER).reject(report, text);
    }

    if standby == Standby::ReadOnly && backup.as_ref().and_then(Backup::named_primary).is_none() {
        let text = "needs a primary; set \"publish_max\": 1, and name that server first in \"prefer\"";
        app.field(&app::STANDBY).reject(report, text);
    }
    if standby != Standby::ReadOnly && !app.field(&app::COPY).is_empty_list() {
        app.field(&app::COPY)
            .reject(report, "would overwrite a standby's writes; set \"standby\": \"read-only\"");
    }
    backup
}

/// Reads the entries of `copy`.
fn copied(report: &mut Report, app: &Section<'_, App>) -> Vec<Box<str>> {
    let entries = app.field(&app::COPY).texts(report, "entries");
    let mut copied: Vec<Box<str>> = Vec::new();
    for (text, spot) in &entries {
        match Data::parse(text) {
            None => report.at(spot, data::FORMS),
            Some(Data::Age(_)) if entries.len() > 1 => report.at(spot, "must be the only entry"),
            Some(_) if copied.contains(&(*text).into()) => {
                report.at(spot, "is the same entry again; remove it")
            }
            Some(_) => copied.push((*text).into()),
        }
    }
    if !copied.is_empty() {
        report.show_list(&app::COPY, &copied);
    }
    copied
}

fn max_remove(report: &mut Report, section: &Section<'_, Safety>) -> Option<u8> {
    let field = section.field(&safety::MAX_REMOVE);
    if field.word(report) == Some(Off::Off) {
        return None;
    }

    let share = units::percent(field.written());
    match share {
        Some(percent) => report.show(&safety::MAX_REMOVE, format!("{percent}%")),
        None => report.wrong_type(field.spot()?, "\"off\" or a share such as \"50%\""),
    }
    share
}

/// Reads the witnesses, and how many of them must answer.
fn witness(report: &mut Report, section: &Section<'_, Safety>) -> (Vec<Target>, usize) {
    let mut witnesses = Vec::new();
    for (text, spot) in section.field(&safety::WITNESS).texts(report, "witnesses") {
        if let Some(target) = report.ok(&spot, url::witness(text)) {
            witnesses.push(target);
        }
    }
    let needed = section.get(&safety::WITNESS_MIN, report) as usize;
    let listed = section.field(&safety::WITNESS).list(&mut Report::default()).len();
    if needed > listed {
        section
            .field(&safety::WITNESS_MIN)
            .reject(report, &format!("is {needed}, but \"witness\" lists only {listed}"));
    }
    report.show_list(&safety::WITNESS, witnesses.iter().map(show_endpoint));
    if witnesses.is_empty() {
        report.hide(&safety::WITNESS_MIN);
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
