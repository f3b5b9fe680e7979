//! Describes how a server is, for the reply to `why`. That is its verdict with the cause, such as `down: http 502`, and
//! whether its picored still answers, as in `up, suspected`.
//!
//! `Flagged` is a text, together with the flag that tells programs the same.

use super::Flagged;
use crate::agent::logging::event_text::SILENT;
use crate::agent::status::problem_text::untried_text;
use crate::agent::status::view::View;
use crate::agent::{OwnApp, old_copy};
use crate::check::AppState;
use crate::control::Flag;
use crate::delivery::inputs::server_status::{Contact, Placement, ServerStatus, VerdictCause};
use crate::delivery::{AppDecision, Door, Verified};
use crate::safety::addresses::{Address, contains};
use crate::safety::ranking::{Instance, Rank, Untried, Verdict};
use crate::safety::versions::{VersionState, release_of};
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
            if *node == *self.facts.identity.node { self.overrides.of_own(own.name()) } else { None };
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
            if *node == *self.facts.identity.node {
                self.facts.identity.summary(self.now, own)
            } else {
                cause
            }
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
        let member = self.facts.membership.member(node)?;
        let state = VersionState::parse(member.tags().get(Name::Copy(app))?)?;
        // `alarm` says how the version differs, and is `None` if that is not worth mentioning.
        Some(format!(
            ", but it {}; {}",
            state.alarm()?,
            old_copy::advice(&self.facts.membership, state, release_of(member))
        ))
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

/// Two remarks that can follow a server's state in the reply to `why`: which safety rule overrules that state, and whether
/// this server refuses visitors. Each begins with its own punctuation, as in `down; it refuses visitors`.
impl View<'_> {
    /// The remark about the rule that decides on the address, with its flag for programs. It is empty if the instance's
    /// state alone explains whether it is published.
    pub(super) fn rule_remark(
        &self,
        decision: &AppDecision,
        instance: &Instance,
        entry: &Address,
    ) -> Flagged {
        // The server's role as a primary or standby keeps it out of DNS. `bar` says why.
        if let Some(bar) = instance.stage.bar() {
            return (format!(", but it {bar}"), Some(Flag::Backup));
        }
        // A hold keeps the address in DNS, or out of it.
        if let Some((_, reason)) = decision.overall.held.iter().find(|(held, _)| held.addr == entry.addr) {
            return (format!(": {}", self.explain(reason)), None);
        }
        // The server is a spare.
        if let Some((_, reason)) = decision.overall.spares.iter().find(|(spare, _)| spare == entry) {
            return (format!("; {reason}"), Some(Flag::Backup));
        }
        if !instance.member.is_running() && is_reassigned(decision, entry) {
            let text = "; a running node now has this address, so its checks decide";
            return (text.into(), Some(Flag::Reassigned));
        }

        let by_verdict = publish_by_verdict(decision.status(instance));
        let is_desired = decision.overall.desired.as_deref().map(|set| contains(set, entry.addr));
        let text = match (by_verdict, is_desired, &decision.overall.guard) {
            // The desired set differs from what the verdict asks for, so the guard has overruled it.
            (Some(by_verdict), Some(is_desired), Some(guard)) if by_verdict != is_desired => {
                format!(", but {}", self.explain(guard))
            }
            // The verdict decides nothing, so the address stays as it is.
            (None, Some(true), _) => ": stays published".into(),
            (None, Some(false), _) => ": stays unpublished".into(),
            _ => String::new(),
        };
        (text, None)
    }

    /// The remark on whether this node refuses visitors at one of its addresses while the app is down, and if not, why.
    /// A handler with a `door` makes it refuse by closing that door (`delivery/fence/`).
    pub(super) fn refusal_remark(&self, own: &OwnApp, app: &AppDecision, entry: &Address) -> &'static str {
        let handlers =
            || self.handlers.iter().filter(|job| job.door.is_some() && job.config.has_app(&app.name));
        let is_closed = handlers().any(|job| job.door == Some(Door::Closed));
        let has_substitute = app.substitutes.iter().any(|other| other.addr.is_ipv4() == entry.addr.is_ipv4());
        // A closed door refuses visitors at this address if another server of its address family can take them. If
        // there is no substitute at all, a door that is still closed is reported too.
        if is_closed && (has_substitute || app.substitutes.is_empty()) {
            return "; it refuses visitors";
        }

        let is_down = app
            .instance(&entry.node)
            .is_some_and(|local| local.effective() == AppState::Down && !local.forced);
        if !is_down || handlers().next().is_none() {
            return ""; // Nobody would expect it to refuse.
        }

        // The app is down and has a door, but accepts visitors. Name the first condition for closing the door that is
        // not met.
        if !own.findings().answers_wrongly {
            "; it accepts visitors: only a wrong status or body makes it refuse"
        } else if self.facts.rules.may_act.is_err() {
            "; it accepts visitors: this node may not act"
        } else if !has_substitute {
            "; it accepts visitors: no other server of this address family is up and published"
        } else if handlers().any(|job| job.failures_in_a_row > 0) {
            "; it accepts visitors: the handler fails"
        } else {
            "; it accepts visitors: no other server has confirmed yet that it is up"
        }
    }
}

/// Whether a running server other than `entry.node` has this address.
fn is_reassigned(decision: &AppDecision, entry: &Address) -> bool {
    let mut others =
        decision.instances.iter().filter(|other| other.node != entry.node && other.member.is_running());
    others.any(|other| other.addrs.contains(&entry.addr))
}

/// Whether the server's verdict alone would have it published. `None` means that it would stay as it is.
fn publish_by_verdict(status: ServerStatus<'_>) -> Option<bool> {
    match status.verdict.rank() {
        // A failing server that the site needs.
        _ if status.placement == Placement::Kept => Some(true),
        _ if status.verdict == Verdict::Unchecked => None,
        Rank::Well => Some(true),
        Rank::Unknown => None,
        // The page lacks the text that the check expects. The server is published if it announces itself as up all the
        // same.
        Rank::Mismatch => Some(status.is_fit),
        Rank::Impaired | Rank::Failing | Rank::Dead | Rank::Excluded => Some(false),
    }
}
