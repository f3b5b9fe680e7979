//! The wording for each kind of event about a server, such as `par1 is down (HTTP 502)` or `par1 is back after 3 min`.
//!
//! `sentences.rs` puts the app's name before it, and what has happened in DNS after it. An outage that was over before
//! anybody was told is described in the past tense. `detail` leaves out the cause for the subject line.

use super::phrases::{CAUSE_MAX, duration_phrase, short_cause, spoken};
use super::{AlertMessage, Detail};
use crate::check::cause::Cause;
use crate::delivery::event::outages::with_certificate;
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::Occurrence;
use crate::delivery::inputs::spare_count::Spares;
use crate::delivery::runs::run::join;
use crate::safety::ranking::Verdict;
use crate::text::shortened;

/// Outages whose lengths differ by less than this count as equally long.
const SAME_LENGTH_SECS: u64 = 30;

impl AlertMessage<'_> {
    /// The sentence about the event's state, such as `par1 is down (HTTP 502)`.
    pub(super) fn state(&self, event: &Occurrence, detail: Detail) -> String {
        let node = &event.node;
        let cause = short_cause(event);
        let because = detail.aside(&cause);

        let length = self.shared_outage_secs(event);
        let after = duration_phrase("after", length);
        // A reminder says how long the outage has lasted: "par1 has been down for 2 h" instead of "par1 is down".
        let so_far = if event.is_reminder() { duration_phrase("for", length) } else { String::new() };
        let is = if so_far.is_empty() { "is" } else { "has been" };

        match event.kind {
            // The alarms.
            EventKind::AppMaint => {
                format!("{node} {is} in maintenance{so_far}{}", maintenance_reason(&cause, detail))
            }
            EventKind::NodeFailed if event.is_planned() => format!("{node} is down as planned{because}"),
            EventKind::NodeFailed if self.world.lacks_quorum() => {
                format!("{node} {is} unreachable from {}{so_far}", self.world.node)
            }
            EventKind::AppDown if event.is_failed_turn() && !event.is_reminder() => {
                format!("{node} failed its release or reboot{because}")
            }
            EventKind::AppDown | EventKind::NodeFailed => {
                format!(
                    "{node} {is} {}{so_far}{because}",
                    self.verdict(event).unwrap_or(Verdict::Down).words()
                )
            }
            EventKind::AppUnreachable => format!("{node} {is} unreachable from outside{so_far}{because}"),
            EventKind::PacketLoss => format!("{node} has heavy packet loss{so_far}{because}"),
            EventKind::DiskFailing => format!("{node} cannot write to its disk{so_far}{because}"),
            EventKind::NoQuorum => format!("{node} {is} unable to make changes{so_far}{because}"),
            EventKind::RetestFailing => format!("{node} {is} unable to take over{so_far}{because}"),
            EventKind::HandlerFailing | EventKind::WitnessFailing => format!("on {node}{so_far}, {cause}"),
            EventKind::CertificateExpiring => self.expiry(event, detail),
            EventKind::CopyDiffers | EventKind::SetupDiffers => event.why().into(),
            EventKind::HandOverFailing => format!("the hand-over on {node} {is} broken{so_far}{because}"),
            EventKind::RenewalFailing => format!("certificates would fail to renew on {node}{because}"),
            EventKind::StandbyWritable => format!("the standby {node} may accept writes{because}"),
            EventKind::DataCopyFailing => {
                format!("the copy on {node} {is} incomplete{so_far}{}", detail.aside(event.why()))
            }
            EventKind::WritesLost => {
                format!("{node} has writes that the site has lost{}", detail.aside(event.why()))
            }
            EventKind::PrimaryFailing => "no server accepts writes until you promote one".into(),
            EventKind::NameFailing => {
                format!("on {node}{so_far}, {}", event.why())
            }
            EventKind::SparesLow => match self.spares(event) {
                Some(spares) => format!("low on spare servers{so_far}, {} left", spares.healthy()),
                None => "low on spare servers".into(),
            },

            // Events that keep their wording even if the recipients have not heard of an outage before.
            EventKind::NodeLeft => format!("{node} has left the cluster"),
            EventKind::NodeAddress => format!("{node} has moved to {}", join(&event.addrs)),
            EventKind::CertificateRenewed => "the certificate was renewed".into(),
            EventKind::AppRemoved => format!("{node} no longer has this app"),
            EventKind::AppUp | EventKind::NodeJoined if event.is_planned() => {
                format!("{node} is back{after} as planned{because}")
            }

            // The other recoveries. If the alarm is in this same message, one sentence describes the whole outage.
            _ if self.unreported_alarm(event).is_some() => {
                self.past_state(event, detail) + ", but is fine again"
            }
            EventKind::AppUp | EventKind::NodeJoined => format!("{node} is back{after}"),
            EventKind::AppReachable => format!("{node} is reachable again{after}"),
            EventKind::PacketLossOver => format!("{node} no longer loses packets{after}"),
            EventKind::DiskRecovered => format!("{node} can write to its disk again{after}"),
            EventKind::Quorum => format!("{node} has a quorum again{after}"),
            EventKind::HandlerRecovered => format!("the handlers on {node} no longer fail{after}"),
            EventKind::WitnessRecovered => format!("{node} can reach the witnesses again{after}"),
            EventKind::CopyRecovered => format!("{node} no longer serves a different copy{after}"),
            EventKind::HandOverRecovered => format!("the hand-over alarm on {node} is over"),
            EventKind::StandbyRecovered => format!("the standby alarm on {node} is over"),
            EventKind::DataCopyRecovered => format!("the copy on {node} is complete again{after}"),
            EventKind::WritesRecovered => format!("the lost writes on {node} have been dealt with"),
            EventKind::PrimaryRecovered => format!("{node} no longer waits for a promotion{after}"),
            EventKind::SetupRecovered => format!("all servers have the same set-up again{after}"),
            EventKind::RenewalRecovered => format!("certificates can renew on {node} again{after}"),
            EventKind::SparesRecovered if self.spares(event).is_some() => {
                format!("enough spare servers again{after}")
            }
            EventKind::SparesRecovered => "the alarm about spare servers is over".into(),
            EventKind::NameRecovered => format!("no domain fails on {node} any more{after}"),
            EventKind::RetestRecovered => format!("{node} passes its dry runs again{after}"),

            // `sites.rs` has the sentences for these.
            EventKind::SiteDown | EventKind::SiteOverloaded | EventKind::SiteRecovered => String::new(),
        }
    }

    /// The server's current verdict, as the word for an `app-down` alarm, such as `slow`. `None` if the verdict does
    /// not describe a failing app, for example because the server has recovered since, or is in maintenance for a turn.
    fn verdict(&self, event: &Occurrence) -> Option<Verdict> {
        let app = self.world.app(event.app_name())?;
        let verdict = app.status(app.instance(&event.node)?).verdict;
        // The range has: flapping, old copy, strained, slow, flaky, mismatch, failing and down.
        (Verdict::Flapping..=Verdict::Down).contains(&verdict).then_some(verdict)
    }

    /// The current spare capacity of the event's site. `None` unless it is a large group.
    fn spares(&self, event: &Occurrence) -> Option<Spares> {
        self.world.app(event.app_name())?.spares
    }

    /// The sentence about an outage that is over, such as `par1 was down for 3 min (HTTP 502)`.
    pub(super) fn past_state(&self, event: &Occurrence, detail: Detail) -> String {
        if self.unreported_alarm(event).unwrap_or(event).is_failed_turn() {
            return format!(
                "{} failed its release or reboot{}",
                event.node,
                detail.aside(&short_cause(event))
            );
        }

        // `topic` is the usual alarm of the event's subject, such as `AppDown` for `AppUp`.
        let state = match event.kind.topic() {
            _ if event.is_planned() => "was in maintenance",
            EventKind::AppDown | EventKind::NodeFailed => "was down",
            EventKind::AppUnreachable => "was unreachable",
            EventKind::NoQuorum => "was unable to make changes",
            EventKind::PacketLoss => "had heavy packet loss",
            EventKind::DiskFailing => "could not write to its disk",
            EventKind::SparesLow => "was low on spare servers",
            _ => "had a fault",
        };
        let subject = if event.kind.is_about_site() { "the site" } else { &event.node };
        let length = duration_phrase("for", self.outage_secs(event));
        format!("{subject} {state}{length}{}", detail.aside(&short_cause(event)))
    }

    /// The sentence about an expiring certificate. It is the same for all servers that share the certificate, so they
    /// get one line.
    fn expiry(&self, event: &Occurrence, detail: Detail) -> String {
        // The key of this alarm is the Unix time at which the certificate expires.
        let nodes = with_certificate(self.world, event.app_name(), event.key()).join(", ");
        let nodes = detail.aside(&shortened(&nodes, CAUSE_MAX));

        let expires_at: u64 = event.key().parse().unwrap_or_default();
        match expires_at.checked_sub(self.world.unix_now) {
            Some(left) => format!("the certificate expires in {}{nodes}", spoken(left)),
            None => format!("the certificate has expired{nodes}"),
        }
    }

    /// The length of the outage. Apps that failed and returned together get the same length, and so the same sentence.
    fn shared_outage_secs(&self, event: &Occurrence) -> Option<u64> {
        let own = self.outage_secs(event)?;
        let similar =
            self.batch.events().filter(|other| other.kind == event.kind && other.node == event.node);
        let lengths = similar.filter_map(|other| self.outage_secs(other));
        lengths.filter(|length| length.abs_diff(own) < SAME_LENGTH_SECS).max()
    }
}

/// The reason that the operator gave for a maintenance, in brackets. It is empty if `cause` has none.
fn maintenance_reason(cause: &str, detail: Detail) -> String {
    match Cause::decode(cause) {
        Some(Cause::Maintenance { reason }) => detail.aside(reason),
        _ => String::new(),
    }
}
