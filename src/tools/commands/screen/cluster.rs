//! The labelled lines of `status` about the cluster as a whole: members, quorum, witnesses, the hand-over, the standbys'
//! copies and the safety rules.

use super::lines::{counted, labelled, push_line, secs};
use crate::control::Status;
use crate::membership::State;
use crate::safety::hand_over::Protection;
use crate::text::alike;

/// Appends an empty line, and then all lines of this file.
pub fn append(out: &mut String, status: &Status) {
    push_line(out, "");
    node(out, status);
    let members = &status.members;
    let mut counts = Vec::new();
    for (state, count) in members.by_state() {
        if count > 0 || state == State::Alive {
            counts.push(format!("{count} {state}"));
        }
    }
    labelled(out, "members", &format!("{} known: {}", members.known, counts.join(", ")));
    labelled(out, "quorum", &quorum_text(status));
    // `witness` is a count such as `2/3`.
    if let Some(witness) = &status.witness {
        labelled(out, "witness", &[witness, " answer"].concat());
    }
    hand_over(out, status);
    copies(out, status);
    safety(out, status.waiting.as_deref());
}

/// Appends the line with this node's name, address and cluster.
pub fn node(out: &mut String, status: &Status) {
    labelled(out, "node", &[&status.node, " at ", &status.address, ", cluster ", &status.cluster].concat());
}

/// The text of the line about the quorum, such as `yes: 3 of 3 alive`. It counts the voters.
pub fn quorum_text(status: &Status) -> String {
    let Some(quorum) = &status.quorum else { return "not checked".into() };
    let has = if quorum.has { "yes" } else { "no" };
    format!("{has}: {} of {} alive", quorum.alive, quorum.electorate)
}

/// Appends the line about the hand-over. It is left out unless at least one site has the hand-over, working or not.
pub fn hand_over(out: &mut String, status: &Status) {
    // `app.hand_over` is what the last test of the hand-over has found on this server.
    let any = |protection: Protection| status.apps.iter().any(|app| app.hand_over == protection);
    let has_fault = any(Protection::Partly) || any(Protection::Broken);

    if has_fault || any(Protection::On) {
        let sites = Vec::from_iter(status.apps.iter().map(|app| [&app.name, " ", &*app.hand_over].concat()));
        let advice = if has_fault { "; see `picored doctor`" } else { "" };
        labelled(out, "visitors", &format!("hand-over: {}{advice}", counted(&sites)));
    }
}

/// Appends the ages of the standbys' copies, the oldest first.
pub fn copies(out: &mut String, status: &Status) {
    let mut ages = Vec::new();
    for app in &status.apps {
        for instance in &app.instances {
            if let Some(age) = instance.copy_age_secs {
                ages.push((age, &app.name, &instance.node));
            }
        }
    }
    ages.sort_unstable_by(|a, b| b.cmp(a));

    let texts =
        Vec::from_iter(ages.iter().map(|(age, app, node)| format!("{app} on {node} is {} old", secs(*age))));
    if !texts.is_empty() {
        labelled(out, "copy", &alike::few(&texts));
    }
}

/// Appends a line that says whether the safety rules let this node make changes. `waiting` is the reason why they do
/// not.
pub fn safety(out: &mut String, waiting: Option<&str>) {
    labelled(out, "safety", waiting.unwrap_or("this node may make changes"));
}
