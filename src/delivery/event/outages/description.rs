//! Describes the outage behind an alarm: since when it has lasted, why, and whether it is planned.
//!
//! An outage is *planned* if a maintenance explains it, and that maintenance is then given as its cause. Otherwise
//! `causes.rs` has the wording for each kind of alarm. A cause may have a *key*, and the alarm is sent again when the
//! key changes.

use super::causes::Causes;
use super::turns::TurnProgress;
use super::{Outages, ReviewInProgress};
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::{Occurrence, Outage, one_line};
use crate::membership::Member;

impl Outages {
    /// Describes the outage behind an alarm, without regard to what earlier passes have found. If a maintenance
    /// explains it, that is its cause.
    pub(super) fn describe(
        &self,
        review: &mut ReviewInProgress<'_, '_>,
        member: &Member,
        kind: EventKind,
        app: Option<&str>,
    ) -> Outage {
        let maintenance = self.explaining_maintenance(review, member, kind, app);
        let causes = self.causes_of(review, member, kind, app);
        // A failed member's outage began when it was declared failed. Any other outage begins now.
        let age_secs =
            if kind == EventKind::NodeFailed { review.pass.now.since(member.since).as_secs() } else { 0 };

        Outage {
            is_planned: maintenance.is_some(),
            why: one_line(&maintenance.unwrap_or_else(|| causes.text())),
            key: one_line(&causes.key),
            since: review.pass.world.unix_now.saturating_sub(age_secs),
            ..Outage::default()
        }
    }

    /// A description of the maintenance that explains the alarm, if there is one.
    fn explaining_maintenance(
        &self,
        review: &mut ReviewInProgress<'_, '_>,
        member: &Member,
        kind: EventKind,
        app: Option<&str>,
    ) -> Option<String> {
        let ReviewInProgress { pass, maintenance, .. } = review;
        let has_turn = self.turns.progress(member, app).is_some();
        // `set_locally` is a maintenance that was set on the server itself, and `set_by_peer` one that was set for it
        // on another node.
        match (kind, app) {
            // A turn that goes well raises no alarm, so this turn has gone wrong. The server's own maintenance then no
            // longer explains the outage. Only one that another node has set for all its apps (`*`) does.
            (EventKind::NodeFailed, _) if has_turn => maintenance.set_by_peer(member, "*"),
            (EventKind::NodeFailed, _) => maintenance.of_failed_node(pass, member),
            (EventKind::AppMaint, Some(app)) => Some(maintenance.set_locally(member, app)),
            (EventKind::AppDown, Some(app)) => maintenance.set_by_peer(member, app),
            (EventKind::NoQuorum, _) => self.planned_loss_of_quorum(),
            _ => None,
        }
    }

    /// The maintenance that explains the loss of the quorum. There is none unless all failed members are down as
    /// planned.
    fn planned_loss_of_quorum(&self) -> Option<String> {
        if !self.of_kind(EventKind::NodeFailed).all(Occurrence::is_planned) {
            return None;
        }
        if let Some(first) = self.of_kind(EventKind::NodeFailed).next() {
            return Some(format!("{} is off: {}", first.node, first.why()));
        }

        // No member is failed any more, but the quorum returns a moment after the members do. Until then, an open
        // planned alarm keeps its cause.
        self.of_kind(EventKind::NoQuorum).find(|alarm| alarm.is_planned()).map(|alarm| alarm.why().into())
    }

    /// What has gone wrong, for an alarm that no maintenance explains.
    fn causes_of(
        &self,
        review: &ReviewInProgress<'_, '_>,
        member: &Member,
        kind: EventKind,
        app: Option<&str>,
    ) -> Causes {
        let world = review.pass.world;
        // This is `None` unless the server has a turn. A turn that goes well raises no alarm, so here it has failed or
        // is overdue.
        let progress = self.turns.progress(member, app);
        match (kind, app) {
            (EventKind::NodeFailed, _) if progress.is_some() => Causes::plain("not back from its turn"),
            (EventKind::AppDown, Some(_)) if progress == Some(TurnProgress::Overdue) => {
                Causes::plain("its checks do not pass").after_turn()
            }
            (EventKind::AppDown, Some(app)) if progress.is_some() => {
                Causes::of_app(world, member, app).after_turn()
            }
            (EventKind::NodeFailed, _) => Causes::of_failed_node(world, member),
            (EventKind::AppDown, Some(app)) => Causes::of_app(world, member, app),
            (EventKind::RetestFailing, _) => Causes::of_dry_runs(world, member),
            (EventKind::PacketLoss, _) => Causes::of_packet_loss(member),
            (EventKind::DiskFailing, _) => Causes::of_disk(member),
            (EventKind::CertificateExpiring, Some(app)) => Causes::of_certificate(member, app),
            // The other alarms are about this node's own state, and their cause was stored with that state.
            _ => match self.local.alarm(kind, app) {
                Some(alarm) => Causes::of_local_state(review.publication, &alarm.why, &alarm.key),
                None => Causes::default(),
            },
        }
    }
}
