//! Finds out whether this server is an *old copy* of a site, because the site changed while the server was away. Such a
//! server is kept out of DNS. The rule is in `safety/versions/`, and this file collects its input in each pass.
//!
//! Each server judges only itself, by comparing two things with the others' tags. The *release* is the number of the last
//! deployment that it got. The *content* is a hash of what the app's `version` setting reads, with a number that rises with
//! each change, because hashes alone do not show which is newer.

use super::decisions::failures;
use super::logging::event_text;
use super::logging::events::Event;
use super::overrides::Overrides;
use super::probes::evidence::Evidence;
use super::{Identity, OwnApp};
use crate::check::AppState;
use crate::check::version::Reading;
use crate::delivery::{Delivery, EventKind};
use crate::membership::{Knowledge, Member, Membership};
use crate::safety::Reason;
use crate::safety::ranking::site::OtherAnswers;
use crate::safety::ranking::tags::HeldOut;
use crate::safety::versions::{self, HomePage, Peer, Version, VersionFacts, VersionState};
use crate::tags::Name;
use crate::time::Instant;

/// Applies the rule to each app that uses it. This runs before the sets are decided, so that a runner never
/// publishes its own old copy.
pub fn review(
    now: Instant,
    identity: &mut Identity,
    membership: &Membership,
    overrides: &Overrides,
    apps: &mut [OwnApp],
) {
    let has_releases = membership.members().any(|member| member.tags().has(Name::Release));

    for own in apps {
        // An app uses the rule if any server announces a release, if the app has a `version`, or if the rule still
        // has state from an earlier time. The argument of `saved` changes only the wording, so it does not matter
        // here.
        let is_in_use = has_releases
            || own.checks.version() != Reading::Unused
            || own.site_version.home_page == HomePage::Former
            || own.site_version.saved(false).is_some();
        if is_in_use {
            review_app(now, identity, membership, overrides, own);
            own.version_advice = Some(advice(membership, own.site_version.state, identity.release));
        }
    }
}

/// Applies the rule to one app.
fn review_app(
    now: Instant,
    identity: &mut Identity,
    membership: &Membership,
    overrides: &Overrides,
    own: &mut OwnApp,
) {
    let me = &identity.node;
    if !own.checks.has_instance() {
        own.site_version = Default::default();
        return;
    }

    let peers = peers(membership, me, own.name());
    let has_saved_state = own.site_version.is_numbered() || identity.release > 0;
    // True while a turn's command may have changed the site here, and has not succeeded yet.
    let is_in_release = overrides.list().any(|entry| entry.is_unproven(own.name()));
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
        identity.release = versions::newest(&peers).release;
    }

    // An app whose checks say down may still stay in, as during an overload. It has then not failed.
    // Nor has it failed if its answer is unexpected, and no other server's is known to be better.
    let may_be_tolerated = is_unexpected && other_answers != OtherAnswers::Better;
    let has_failed = own.standing.local.state() == AppState::Down && !own.can_serve() && !may_be_tolerated;
    let facts = VersionFacts {
        release: identity.release,
        peers: &peers,
        has_all_tags: membership.members().all(has_current_tags),
        is_unreadable: own.checks.version() == Reading::Unreadable && !is_unexpected,
        has_failed,
        // Set if a runner announces that the hold keeps this server out of DNS.
        is_held_out: HeldOut::announced(membership).iter().any(|(node, _)| **node == **me),
        is_turn_taken: membership.members().any(|member| member.state.is_running() && has_turn(member)),
    };
    own.site_version.review(now, &facts);
}

/// The advice for the operator about a server whose version of the site is in `state`, and whose last
/// release is `release`.
pub fn advice(membership: &Membership, state: VersionState, release: u64) -> &'static str {
    match state {
        VersionState::Current | VersionState::Differs => "",
        VersionState::Unreadable => "run `picored doctor` there",
        _ if release < newest_release(membership) => "run `scripts/deploy --catch-up FILE`",
        _ => "copy the current site to it",
    }
}

/// Declares that this server has the current site, for `picored caught-up`.
pub fn declare_caught_up(identity: &mut Identity, membership: &Membership, apps: &mut [OwnApp]) {
    identity.release = newest_release(membership);
    for own in apps.iter_mut() {
        own.site_version.declare_current(&peers(membership, &identity.node, own.name()));
    }
}

/// The highest release that any member announces, or 0 if none does.
fn newest_release(membership: &Membership) -> u64 {
    membership.members().map(versions::release_of).max().unwrap_or(0)
}

/// Raises or ends the alarm about this server's version of the site. Returns an event for the log if the alarm has
/// changed. It does nothing for an app that does not use the rule, which has no `version_advice`.
pub fn report(now: Instant, me: &str, own: &mut OwnApp, delivery: &mut Delivery) -> Option<Event> {
    let advice = own.version_advice?;
    let (kind, text) = match own.version_state().alarm() {
        Some(alarm) => (EventKind::CopyDiffers, format!("{me} {alarm}; {advice}")),
        None => (EventKind::CopyRecovered, "this server no longer serves a different copy".into()),
    };
    delivery.handle_own_state(kind, Some(own.name()), &text);

    if own.logged_version_alarm == kind.is_alarm() {
        return None;
    }
    own.logged_version_alarm = kind.is_alarm();
    Some(event_text::of_own_app(now, kind, own.name(), &text))
}

/// The other servers of the app. Failed ones are included, because their last tags still show which release they have.
fn peers(membership: &Membership, me: &str, app: &str) -> Vec<Peer> {
    let others =
        membership.members().filter(|member| *member.name != *me && member.tags().has(Name::App(app)));
    others.map(|member| Peer { version: Version::of(member, app), has_turn: has_turn(member) }).collect()
}

/// Records that the whole server was away, because it has booted or was suspended.
pub fn note_absence(now: Instant, apps: &mut [OwnApp]) {
    for own in apps.iter_mut() {
        // An absence also counts as a failure when the app's spare servers are ordered.
        failures::note_absence(own);
        own.site_version.handle_absence(now);
    }
}

/// Records that other nodes had listed this node as failed, and that it had to correct them. It may have been away,
/// unless its own pings have been answered all the time.
pub fn note_refutation(now: Instant, membership: &Membership, apps: &mut [OwnApp]) {
    if membership.has_steady_contact(now) {
        return;
    }
    for own in apps.iter_mut() {
        own.site_version.handle_refutation(now);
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
fn has_turn(member: &Member) -> bool {
    member.tags().has(Name::Until)
}

/// Whether this node knows the member's latest tags. That is always so for one that does not run, because its tags cannot
/// change.
fn has_current_tags(member: &Member) -> bool {
    !member.state.is_running() || (member.heard && member.knowledge() == Knowledge::Current)
}
