//! Notes when this server was *away*: switched off, suspended or cut off from the others. Its sites may have changed
//! meanwhile, so `copies.rs` must then compare them with those of the other servers.

use super::evidence::Evidence;
use crate::agent::{Agent, OwnApp};
use crate::check::version::Reading;
use crate::membership::{Knowledge, Member};
use crate::safety::Reason;
use crate::tags::Name;
use crate::time::Instant;

impl Agent {
    /// Records that the whole server was away, because it has booted or was suspended.
    pub(crate) fn note_absence(&mut self, now: Instant) {
        for own in &mut self.apps {
            // An absence also counts as a failure when the app's backup servers are ordered.
            super::failures::note_absence(own);
            own.site_version.handle_absence(now);
        }
    }

    /// Records that other nodes had listed this node as failed, and that it had to correct them. It may have been away,
    /// unless its own pings have been answered all the time.
    pub(crate) fn note_refutation(&mut self, now: Instant) {
        if self.membership.has_steady_contact(now) {
            return;
        }
        for own in &mut self.apps {
            own.site_version.handle_refutation(now);
        }
    }
}

/// Runs in each pass. Records an absence if this server is cut off from the others. Once it may act again and has the
/// current tags of all members, records that it is *informed*, so that the comparison of the sites can be trusted.
pub fn track_absence(Evidence { now, membership, rules, .. }: Evidence<'_>, apps: &mut [OwnApp]) {
    let mut members = membership.members();
    if rules.may_act.as_ref().is_err_and(Reason::is_no_quorum) {
        // A missing quorum does not mean that this server is cut off in two cases: a voter has never been seen yet, or
        // the other of two servers reboots in its turn.
        let is_cut_off = rules.votes.never_seen.is_none() && !members.any(has_turn);
        if is_cut_off {
            for own in apps {
                own.site_version.handle_absence(now);
            }
        }
    } else if rules.may_act.is_ok() && members.all(has_current_tags) {
        // Skip the apps whose version of the site has not been read yet.
        for own in apps.iter_mut().filter(|own| own.checks.version() != Reading::Pending) {
            own.site_version.handle_informed();
        }
    }
}

/// Whether the member announces a turn. The tag `Until` has the time at which that turn ends.
pub(super) fn has_turn(member: &Member) -> bool {
    member.tags().has(Name::Until)
}

/// Whether this node knows the member's latest tags. That is always so for one that does not run, because its tags cannot
/// change.
pub(super) fn has_current_tags(member: &Member) -> bool {
    !member.state.is_running() || (member.heard && member.knowledge() == Knowledge::Current)
}
