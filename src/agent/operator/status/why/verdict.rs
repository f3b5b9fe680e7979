//! Describes how a server is, for the reply to `why`. That is its verdict with the cause, such as `down: http 502`, and
//! whether its picored still answers, as in `up, suspected`.
//!
//! `Flagged` is a text, together with the flag that tells programs the same.

use super::Flagged;
use crate::agent::OwnApp;
use crate::agent::logging::event_text::SILENT;
use crate::agent::operator::status::problem_text::untried_text;
use crate::agent::operator::status::view::View;
use crate::control::Flag;
use crate::delivery::inputs::server_status::{Contact, Placement, ServerStatus, VerdictCause};
use crate::delivery::{AppDecision, Verified};
use crate::safety::copies::{CopyState, release_of};
use crate::safety::ranking::{Instance, Untried, Verdict};
use crate::tags::Name;
use crate::text::{duration, visible};
use crate::time::Instant;

impl View<'_> {
    /// Describes how the server is, and whether its picored answers.
    pub(super) fn why_state(&self, own: &OwnApp, decision: &AppDecision, instance: &Instance) -> Flagged {
        let status = decision.status(instance);
        let age = duration(self.now.since(instance.since));
        let text = self.why_verdict(own, &instance.node, status);

        match status.contact {
            Contact::Left => (format!("left the cluster {age} ago"), None),
            // Another node has put the server into maintenance, so it does not matter whether its picored answers.
            _ if matches!(status.cause, VerdictCause::WithdrawnBy(_)) => (text, None),
            Contact::Silent => (format!("silent: {SILENT}"), Some(Flag::Unreachable)),
            Contact::Failed => {
                let tried = decision.verified.iter().find(|tried| tried.node == instance.node);
                let (probe, flag) = tried.map(|tried| verify_text(self.now, tried)).unwrap_or_default();
                (format!("failed {age} ago, {text}{probe}"), flag)
            }
            Contact::Suspected => (format!("{text}, suspected"), None),
            Contact::Heard => {
                let is_well = status.verdict == Verdict::Well && status.cause == VerdictCause::Checks;
                (text, is_well.then_some(Flag::Well))
            }
        }
    }

    /// The verdict with its cause, or with who has set it.
    fn why_verdict(&self, own: &OwnApp, node: &str, status: ServerStatus<'_>) -> String {
        let own_override =
            if *node == *self.identity.node { self.operator.overrides.of_own(own.name()) } else { None };
        let by = own_override.map(|entry| &*entry.by).filter(|by| !by.is_empty());
        let by = by.map_or(String::new(), |by| format!(" by {by}"));
        let (words, cause) = (status.verdict.words(), self.cause(node, own.name()));

        match status.cause {
            VerdictCause::WithdrawnBy(other) => format!("{words}, set on {other}"),
            VerdictCause::Turn => {
                let reason = cause.map(|reason| format!(" ({reason})")).unwrap_or_default();
                format!("{words}{by}: its turn to reboot or to run a command{reason}")
            }
            VerdictCause::Maintenance => format!("{words}{by}"),
            // The remaining causes come from the server's tags, which are current only while its node is in contact.
            _ if !status.is_heard() => words.into(),
            VerdictCause::Forced => format!("forced {words}{by}"),
            // The three reasons why a running node announces no check result.
            VerdictCause::Untried(Untried::Dropped) => "this app is no longer in its configuration".into(),
            VerdictCause::Untried(Untried::TagsMissing) => "its check results are not arriving".into(),
            VerdictCause::Untried(Untried::NoResources) => untried_text(cause.as_deref()),
            // The server's checks pass, but its node has been away.
            VerdictCause::Absence => words.into(),
            VerdictCause::Checks => [words, &self.why_checks(own, node, status, cause)].concat(),
        }
    }

    /// The text that follows the name of a verdict which rests on the server's checks: the cause, the version of the site,
    /// and what happens next.
    fn why_checks(
        &self,
        own: &OwnApp,
        node: &str,
        status: ServerStatus<'_>,
        cause: Option<String>,
    ) -> String {
        let version = self.site_version_remark(own.name(), node).unwrap_or_default();
        if status.verdict == Verdict::Well {
            return version
                + if status.strain.is_some() { ", but some checks have failed lately" } else { "" };
        }

        // For this node's own instance, the current summary of its checks takes the place of the announced cause.
        let cause = cause.map(|cause| {
            if *node == *self.identity.node { self.identity.summary(self.now, own) } else { cause }
        });
        let cause = cause.map(|cause| format!(": {}", visible(&cause))).unwrap_or_default();
        let outlook = match status.placement {
            Placement::Kept => "; kept because the site is overloaded",
            Placement::Out if status.verdict == Verdict::Flaky => &flaky_outlook(own),
            _ => "",
        };
        cause + &version + outlook
    }

    /// The remark that the server has another version of the site than the others, with advice.
    fn site_version_remark(&self, app: &str, node: &str) -> Option<String> {
        let member = self.membership.member(node)?;
        let state = CopyState::parse(member.tags().get(Name::Copy(app))?)?;
        // `alarm` says how the version differs, and is `None` if that is not worth mentioning.
        Some(format!(", but it {}; {}", state.alarm()?, self.advice_for_copy(state, release_of(member))))
    }
}

/// Says when a flaky server returns to DNS: once its checks have passed for the *calm time*. That time comes from the
/// settings of this node's checks, so a node without checks cannot name it.
fn flaky_outlook(own: &OwnApp) -> String {
    let calm_time = own.checks.config().calm_time();
    let time = if calm_time.is_zero() { "a while".into() } else { duration(calm_time) };
    format!("; it returns after {time} without repeated failures")
}

/// Describes the last request to a failed member's app at its public address.
fn verify_text(now: Instant, tried: &Verified) -> Flagged {
    let Some((_, ended)) = tried.last else { return ("; its public address is being tested".into(), None) };
    let (what, flag) =
        if tried.answered { ("answers", Some(Flag::Serves)) } else { ("does not answer", None) };
    (format!("; its public address {what} (tested {} ago)", duration(now.since(ended))), flag)
}
