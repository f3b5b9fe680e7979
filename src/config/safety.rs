//! Reads the `safety` object, whose settings decide when a node may change DNS. `src/safety/README.md` has the rules.
//!
//! Several keys take either a word, such as `off`, or a value. `field.word` reads the first, and `field.otherwise` the
//! second. `report` collects errors and warnings, and the values that `check-config --show` prints (`show`, `hide`).

use core::time::Duration;

use super::report::{Report, join};
use super::schema::safety::{self, NoDelay, Off, Quorum, Safety};
use super::schema::top::{self, Top};
use super::section::Section;
use super::{lists, units, url};
use crate::check::attempt::Target;
use crate::safety::Config;

/// Reads `safety`. `file` is the top level of the configuration. `schema/safety.md` describes each key.
pub fn read(report: &mut Report, file: &Section<'_, Top>) -> Config {
    let section = file.child(&top::SAFETY, report);
    let witness = witnesses(report, &section);
    let witness_min = witness_min(report, &section, &witness);
    let (minority_delay, minority_repairs) = minority_delay(report, &section);
    Config {
        quorum: section.get(&safety::QUORUM, report) != Quorum::Off,
        witness,
        witness_min,
        half_delay: section.get(&safety::HALF_DELAY, report),
        has_nodes: file.is_set(&top::NODES),
        // The reader of `nodes` reports a mistake in this key.
        is_pool: file.get(&top::POOL, &mut Report::default()),
        // `half_delay` is how long exactly half of a cluster waits before it acts, such as one node of two. The
        // deadtime rule may end that wait early for a pair of nodes, unless the operator has set `half_delay`.
        pair_deadtime: !section.is_set(&safety::HALF_DELAY),
        minority_delay,
        minority_repairs,
        on_no_quorum: section.get(&safety::ON_NO_QUORUM, report),
        node_down_after: section.get(&safety::NODE_DOWN_AFTER, report),
        deadtime: deadtime(report, &section),
        settle: section.get(&safety::SETTLE, report),
        max_remove: max_remove(report, &section),
        // The names of former servers, which are kept in maintenance if they come back.
        retired: lists::node_names(report, section.field(&safety::RETIRED)),
        // The protections that the operator does without, so that picored does not warn about them.
        without: section.get(&safety::WITHOUT, report),
    }
}

/// Reads `minority_delay`. Returns the time after which a minority may act, if any, and whether the setting is `auto`.
///
/// An operator who sets `on_no_quorum` has chosen what a minority does, so the default is `never` in that case.
fn minority_delay(report: &mut Report, section: &Section<'_, Safety>) -> (Option<Duration>, bool) {
    let field = section.field(&safety::MINORITY_DELAY);
    if section.is_set(&safety::ON_NO_QUORUM) && !field.is_set() {
        report.show(&safety::MINORITY_DELAY, NoDelay::Never.as_str());
        return (None, false);
    }
    match field.word(report) {
        Some(word) => (None, word == NoDelay::Auto),
        None => (field.otherwise().get(report), false),
    }
}

/// Reads `deadtime`. `None` means off.
///
/// An operator who sets `node_down_after` has chosen how long a failed node stays in DNS. The deadtime rule would
/// remove it sooner, so the rule is off by default in that case.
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

/// Reads `max_remove`, the largest percentage of an app's addresses that may be removed from DNS within 5 minutes.
/// `None` means no limit.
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

/// Reads the valid entries of `witness`.
fn witnesses(report: &mut Report, section: &Section<'_, Safety>) -> Vec<Target> {
    let mut witnesses = Vec::new();
    for (text, spot) in section.field(&safety::WITNESS).texts(report, "witnesses") {
        if let Some(target) = report.ok(&spot, url::witness(text)) {
            witnesses.push(target);
        }
    }
    report.show_list(&safety::WITNESS, witnesses.iter().map(show_endpoint));
    witnesses
}

/// Reads how many witnesses must answer.
fn witness_min(report: &mut Report, section: &Section<'_, Safety>, witnesses: &[Target]) -> usize {
    let needed = section.get(&safety::WITNESS_MIN, report) as usize;
    // Count the invalid entries too. They are already reported, and must not cause a second error here.
    let listed = section.field(&safety::WITNESS).list(&mut Report::default()).len();
    if needed > listed {
        section
            .field(&safety::WITNESS_MIN)
            .reject(report, &format!("is {needed}, but \"witness\" lists only {listed}"));
    }
    if witnesses.is_empty() {
        report.hide(&safety::WITNESS_MIN);
    }
    needed
}

/// Formats a witness as it is written in the file.
fn show_endpoint(target: &Target) -> String {
    match target {
        Target::Http(http) => format!("http://{}{}", http.host, http.path),
        Target::Tcp(addr) => format!("tcp://{addr}"),
        other => other.to_string(),
    }
}

/// Warns that the last node of a cluster of two or three cannot act without a witness.
///
/// `peers` is the number of other nodes. It may be one too high, because `join` may list this node too. So the warning
/// is given for up to three peers.
pub fn note_no_witness(report: &mut Report, file: &Section<'_, Top>, config: &Config, peers: usize) {
    if config.quorum && config.witness.is_empty() && (1..=3).contains(&peers) {
        let text = "is not set: the last running node of two or three changes nothing, because it cannot tell \
             whether it is cut off itself; list one or two endpoints outside the cluster, such as \
             \"tcp://1.1.1.1:53\"";
        let at = file.spot(&top::SAFETY).map_or(file.at, |spot| spot.value.at);
        report.note(at, &join(top::SAFETY.name(), safety::WITNESS.name()), text);
    }
}
