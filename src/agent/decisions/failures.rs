//! What counts as a failure of this server when spares are ordered (`safety/ranking/steadiness.rs`).
//!
//! If an app limits the number of published servers, the others are spares, and the one that has gone longest without a
//! failure is preferred. The servers' clocks may differ, so failures get numbers instead of times, and the lowest number is
//! preferred. A failing server announces the highest possible number. When it is up again, it takes a number above those of
//! the other servers that have recovered.

use crate::agent::OwnApp;
use crate::agent::probes::evidence::Evidence;
use crate::check::AppState;
use crate::delivery::AppDecision;
use crate::safety::Reason;

/// Records that the whole server was away: it has booted, was suspended, or is cut off. That counts as a failure unless
/// the app is in maintenance.
pub fn note_absence(own: &mut OwnApp) {
    if own.state() != AppState::Maint {
        own.last_failure.handle_failure();
    }
}

/// Updates the number of this server's last failure of the app. Returns whether the tags change.
pub fn update_last_failure(
    Evidence { me, rules, .. }: Evidence<'_>,
    own: &mut OwnApp,
    app: &AppDecision,
) -> bool {
    // A node without a quorum counts as cut off. But if it has never seen one of the voters, it is only waiting for
    // that server to start.
    if rules.may_act.as_ref().is_err_and(Reason::is_no_quorum) && rules.votes.never_seen.is_none() {
        note_absence(own);
    }

    let Some(instance) = app.instance(me) else { return false };
    let before = own.last_failure;
    // `effective` is the announced state, or maintenance if another node has set that for this server.
    match instance.effective() {
        // An app without spares needs no number.
        _ if own.policy.publish_limit.is_none() => own.last_failure.0 = None,
        AppState::Down if !instance.forced => own.last_failure.handle_failure(),
        // The checks pass, but other nodes find the instance silent or unreachable.
        AppState::Up if instance.fault.is_some() => own.last_failure.handle_failure(),
        // The new number depends on the other servers' numbers, so take it only while this node is in contact with
        // them.
        AppState::Up if rules.may_act.is_ok() => own.last_failure.handle_up(&app.instances),
        _ => {}
    }
    own.policy.publish_limit.is_some() && own.last_failure != before
}
