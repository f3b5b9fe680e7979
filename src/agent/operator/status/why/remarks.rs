//! Two remarks that can follow a server's state in the reply to `why`: which safety rule overrules that state, and whether
//! this server refuses visitors. Each begins with its own punctuation, as in `down; it refuses visitors`.

use super::Flagged;
use crate::agent::OwnApp;
use crate::agent::operator::status::view::View;
use crate::check::AppState;
use crate::control::Flag;
use crate::delivery::inputs::server_status::{Placement, ServerStatus};
use crate::delivery::{AppDecision, Door};
use crate::safety::addresses::{Address, contains};
use crate::safety::ranking::{Instance, Rank, Verdict};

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
        // The server is a backup.
        if let Some((_, reason)) = decision.overall.backups.iter().find(|(backup, _)| backup == entry) {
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
        } else if self.rules.may_act.is_err() {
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
