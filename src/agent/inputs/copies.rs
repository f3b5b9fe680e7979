//! Applies the copy rule (`safety/copies/`) to this server's apps, and reports what it finds.
//!
//! A *copy* here is the version of a site that a server serves, not a standby's data. A server has an old copy if the site
//! changed while it was *away*: off, suspended or cut off. Each server judges only itself, by comparing two things with the
//! others' tags. The *release* is the number of the last deployment that it got. The *content* is a hash of what the app's
//! `version` setting reads, with a number that rises with each change, because hashes alone do not show which is newer.

use super::evidence::Evidence;
use crate::agent::logging::event_text;
use crate::agent::logging::events::Event;
use crate::agent::{Agent, OwnApp};
use crate::check::AppState;
use crate::check::version::Reading;
use crate::delivery::{Delivery, EventKind};
use crate::membership::{Knowledge, Member, Membership};
use crate::safety::Reason;
use crate::safety::copies::{self, CopyFacts, CopyState, Peer, Version};
use crate::safety::ranking::tags::HeldOut;
use crate::tags::Name;
use crate::time::Instant;

impl Agent {
    /// Records that the whole server was away, because it has booted or was suspended.
    pub(crate) fn note_absence(&mut self, now: Instant) {
        for own in &mut self.apps {
            super::failures::note_absence(own);
            own.copy.handle_absence(now);
        }
    }

    /// Records that this node had to refute a report of its own failure, so it may have been away.
    pub(crate) fn note_refutation(&mut self, now: Instant) {
        for own in &mut self.apps {
            own.copy.handle_refutation(now);
        }
    }

    /// Applies the copy rule to each app that uses it. This runs before the sets are decided, so that a runner never
    /// publishes its own old copy.
    pub(crate) fn review_copies(&mut self, now: Instant) {
        let has_releases = self.membership.members().any(|member| member.tags().has(Name::Release));

        for index in 0..self.apps.len() {
            let own = &self.apps[index];
            // An app uses the rule if any server announces a release, if it has a `version`, or if the rule has state to
            // save for it.
            let is_in_use =
                has_releases || own.app.version() != Reading::Unused || own.copy.saved(false).is_some();
            if is_in_use {
                self.review_copy(now, index);
                self.apps[index].copy_advice =
                    Some(self.advice_for_copy(self.apps[index].copy.state, self.identity.release));
            }
        }
    }

    fn review_copy(&mut self, now: Instant, index: usize) {
        let me = &self.identity.node;
        let own = &mut self.apps[index];
        if !own.app.has_instance() {
            own.copy = Default::default();
            return;
        }

        let peers = peers(&self.membership, me, own.name());
        let has_saved_state = own.copy.is_numbered() || self.identity.release > 0;
        match own.app.version() {
            Reading::Pending => return own.copy.pause(),
            Reading::Unused => own.copy.content = None,
            Reading::Unreadable => {}
            // The release may still be taken back. The old content would then look like the newest, so wait.
            Reading::Hash(_) if self.operator.overrides.list().any(|entry| entry.is_unproven(own.name())) => {
            }
            Reading::Hash(hash) => own.copy.handle_content(hash, &peers),
        }

        // A server without saved state cannot know which releases it has had. Once its content has a number, assume
        // that it has had the newest.
        if !has_saved_state && own.copy.is_numbered() {
            self.identity.release = copies::newest(&peers).release;
        }

        let has_failed = own.app.state() == AppState::Down && !own.can_serve();
        let facts = CopyFacts {
            release: self.identity.release,
            peers: &peers,
            has_all_tags: self.membership.members().all(has_current_tags),
            is_unreadable: own.app.version() == Reading::Unreadable,
            has_failed,
            is_held_out: HeldOut::announced(&self.membership).iter().any(|(node, _)| **node == **me),
            is_turn_taken: self
                .membership
                .members()
                .any(|member| member.state.is_running() && has_turn(member)),
        };
        own.copy.review(now, &facts);
    }

    /// The advice for the operator about a server whose copy is in `state`, and whose last release is `release`.
    pub(crate) fn advice_for_copy(&self, state: CopyState, release: u64) -> &'static str {
        match state {
            CopyState::Current | CopyState::Differs => "",
            CopyState::Unreadable => "run `picored doctor` there",
            _ if release < self.newest_release() => "run `scripts/deploy --catch-up FILE`",
            _ => "copy the current site to it",
        }
    }

    /// Handles `picored caught-up`, which declares this server's copy current. Returns the reply.
    pub(crate) fn declare_caught_up(&mut self) -> Result<String, String> {
        if !self.rules.is_past_settle() {
            return Err("this node has not heard the other servers yet; try again in a minute".into());
        }

        self.identity.release = self.newest_release();
        for own in &mut self.apps {
            own.copy.declare_current(&peers(&self.membership, &self.identity.node, own.name()));
        }
        self.dirty = true;
        Ok("this server's copy now counts as current".into())
    }

    fn newest_release(&self) -> u64 {
        self.membership.members().map(copies::release_of).max().unwrap_or(0)
    }
}

/// Tells the copy rule when this server is cut off from the others, and when it has all their current tags again.
pub fn track_absence(Evidence { now, membership, rules, .. }: Evidence<'_>, apps: &mut [OwnApp]) {
    let mut members = membership.members();
    if rules.may_act.as_ref().is_err_and(Reason::is_no_quorum) {
        // A missing quorum has two harmless causes: a server has never been seen yet, or the other of two servers reboots
        // in its turn.
        let is_cut_off = rules.votes.never_seen.is_none() && !members.any(has_turn);
        if is_cut_off {
            for own in apps {
                own.copy.handle_absence(now);
            }
        }
    } else if rules.may_act.is_ok() && members.all(has_current_tags) {
        for own in apps.iter_mut().filter(|own| own.app.version() != Reading::Pending) {
            own.copy.handle_informed();
        }
    }
}

/// Raises or ends the alarm about this server's copy. Returns an event for the log if the alarm has changed.
pub fn report(now: Instant, me: &str, own: &mut OwnApp, delivery: &mut Delivery) -> Option<Event> {
    let advice = own.copy_advice?;
    let (kind, text) = match own.copy_state().alarm() {
        Some(alarm) => (EventKind::CopyDiffers, format!("{me} {alarm}; {advice}")),
        None => (EventKind::CopyRecovered, "this server no longer serves a different copy".into()),
    };
    delivery.handle_own_state(kind, Some(own.name()), &text);

    if own.logged_copy_alarm == kind.is_alarm() {
        return None;
    }
    own.logged_copy_alarm = kind.is_alarm();
    Some(event_text::of_own_app(now, kind, own.name(), &text))
}

/// The other servers of the app. Failed ones are included, because their last tags still show which release they have.
fn peers(membership: &Membership, me: &str, app: &str) -> Vec<Peer> {
    let others =
        membership.members().filter(|member| *member.name != *me && member.tags().has(Name::App(app)));
    others.map(|member| Peer { version: Version::of(member, app), has_turn: has_turn(member) }).collect()
}

fn has_turn(member: &Member) -> bool {
    member.tags().has(Name::Until)
}

/// Whether this node knows the member's latest tags. That is always so for one that does not run, because its tags cannot
/// change.
fn has_current_tags(member: &Member) -> bool {
    !member.state.is_running() || (member.heard && member.knowledge() == Knowledge::Current)
}
