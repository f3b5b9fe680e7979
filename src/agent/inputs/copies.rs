//! Finds out whether this server is an *old copy* of a site, because the site changed while the server was away. Such a
//! server is kept out of DNS. The rule is in `safety/copies/`, and this file collects its input in each pass.
//!
//! Each server judges only itself, by comparing two things with the others' tags. The *release* is the number of the last
//! deployment that it got. The *content* is a hash of what the app's `version` setting reads, with a number that rises with
//! each change, because hashes alone do not show which is newer.

use super::absence::{has_current_tags, has_turn};
use crate::agent::logging::event_text;
use crate::agent::logging::events::Event;
use crate::agent::{Agent, OwnApp};
use crate::check::AppState;
use crate::check::version::Reading;
use crate::delivery::{Delivery, EventKind};
use crate::membership::Membership;
use crate::safety::copies::{self, CopyFacts, CopyState, Peer, Version};
use crate::safety::ranking::site::OtherAnswers;
use crate::safety::ranking::tags::HeldOut;
use crate::tags::Name;
use crate::time::Instant;

impl Agent {
    /// Applies the rule to each app that uses it. This runs before the sets are decided, so that a runner never
    /// publishes its own old copy.
    pub(crate) fn review_copies(&mut self, now: Instant) {
        let has_releases = self.membership.members().any(|member| member.tags().has(Name::Release));

        for index in 0..self.apps.len() {
            let own = &self.apps[index];
            // An app uses the rule if any server announces a release, if the app has a `version`, or if the rule still
            // has state from an earlier time. The argument of `saved` changes only the wording, so it does not matter
            // here.
            let is_in_use = has_releases
                || own.checks.version() != Reading::Unused
                || own.site_version.saved(false).is_some();
            if is_in_use {
                self.review_copy(now, index);
                self.apps[index].copy_advice =
                    Some(self.advice_for_copy(self.apps[index].site_version.state, self.identity.release));
            }
        }
    }

    /// Applies the rule to the app at `index`.
    fn review_copy(&mut self, now: Instant, index: usize) {
        let me = &self.identity.node;
        let own = &mut self.apps[index];
        if !own.checks.has_instance() {
            own.site_version = Default::default();
            return;
        }

        let peers = peers(&self.membership, me, own.name());
        let has_saved_state = own.site_version.is_numbered() || self.identity.release > 0;
        // True while a turn's command may have changed the site here, and has not succeeded yet.
        let is_in_release = self.operator.overrides.list().any(|entry| entry.is_unproven(own.name()));
        // Take this server's content from the last reading of the app's `version`.
        let is_unexpected = own.checks.findings().unexpected.is_some();
        let other_answers = own.standing.situation.need.other_answers;
        match own.checks.version() {
            // Nothing can be judged before the first reading, so stop the timer of the alarm.
            Reading::Pending => return own.site_version.pause(),
            Reading::Unused => own.site_version.content = None,
            Reading::Unreadable => {}
            // The release may still be taken back. The old content would then look like the newest, so wait.
            Reading::Hash(_) if is_in_release => {}
            // An error page is no content.
            Reading::Hash(_) if is_unexpected && other_answers != OtherAnswers::NoBetter => {}
            Reading::Hash(hash) => own.site_version.handle_content(hash, &peers),
        }

        // A server without saved state cannot know which releases it has had. Once its content has a number, assume
        // that it has had the newest.
        if !has_saved_state && own.site_version.is_numbered() {
            self.identity.release = copies::newest(&peers).release;
        }

        // An app whose checks say down may still stay in, as during an overload. It has then not failed.
        // Nor has it failed if its answer is unexpected, and no other server's is known to be better.
        let may_be_tolerated = is_unexpected && other_answers != OtherAnswers::Better;
        let has_failed =
            own.standing.local.state() == AppState::Down && !own.can_serve() && !may_be_tolerated;
        let facts = CopyFacts {
            release: self.identity.release,
            peers: &peers,
            has_all_tags: self.membership.members().all(has_current_tags),
            is_unreadable: own.checks.version() == Reading::Unreadable && !is_unexpected,
            has_failed,
            // Set if a runner announces that the hold keeps this server out of DNS.
            is_held_out: HeldOut::announced(&self.membership).iter().any(|(node, _)| **node == **me),
            is_turn_taken: self
                .membership
                .members()
                .any(|member| member.state.is_running() && has_turn(member)),
        };
        own.site_version.review(now, &facts);
    }

    /// The advice for the operator about a server whose version of the site is in `state`, and whose last
    /// release is `release`.
    pub(crate) fn advice_for_copy(&self, state: CopyState, release: u64) -> &'static str {
        match state {
            CopyState::Current | CopyState::Differs => "",
            CopyState::Unreadable => "run `picored doctor` there",
            _ if release < self.newest_release() => "run `scripts/deploy --catch-up FILE`",
            _ => "copy the current site to it",
        }
    }

    /// Handles `picored caught-up`, which declares that this server has the current site. Returns the reply.
    pub(crate) fn declare_caught_up(&mut self) -> Result<String, String> {
        if !self.rules.is_past_settle() {
            return Err("this node has not heard the other servers yet; try again in a minute".into());
        }

        self.identity.release = self.newest_release();
        for own in &mut self.apps {
            own.site_version.declare_current(&peers(&self.membership, &self.identity.node, own.name()));
        }
        self.needs_pass = true;
        Ok("this server's copy now counts as current".into())
    }

    /// The highest release that any member announces, or 0 if none does.
    fn newest_release(&self) -> u64 {
        self.membership.members().map(copies::release_of).max().unwrap_or(0)
    }
}

/// Raises or ends the alarm about this server's version of the site. Returns an event for the log if the alarm has
/// changed. It does nothing for an app that does not use the rule, which has no `copy_advice`.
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
