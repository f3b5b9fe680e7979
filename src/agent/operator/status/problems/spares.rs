//! The problems of a large group for `status`. A failed spare is none while enough others are healthy.

use crate::agent::operator::status::problem::Problem;
use crate::agent::operator::status::view::View;
use crate::delivery::EventKind;
use crate::delivery::inputs::spare_count::Spares;
use crate::delivery::inputs::spares;

impl<'a> View<'a> {
    /// Drops the failures of the spares that are not missed, and puts the sites that are low on spares before the failures.
    pub(super) fn of_spares(&'a self, problems: &mut Vec<Problem<'a>>) {
        problems.retain(|problem| match problem {
            Problem::Failed { node, new_address: None, .. }
            | Problem::PacketLoss { node, .. }
            | Problem::DoorClosed { node: Some(node), .. } => !self.can_do_without(node, None),
            Problem::Down { app, instance, .. } => !self.can_do_without(&instance.node, Some(app)),
            // A spare that was off when this node started has not been reached since.
            Problem::NotJoined(entries) => entries.is_empty() || !self.has_spares_for_all_sites(),
            _ => true,
        });

        // A node that may be cut off cannot count the spares.
        for app in self.decisions.iter().filter(|_| self.rules.may_act.is_ok()) {
            if let Some(spares) = app.spares.filter(|spares| spares.are_low()) {
                problems.insert(0, Problem::SparesLow { app: &app.name, spares });
            }
        }
    }

    /// Whether this node may act, and all its sites are large groups with enough spares.
    fn has_spares_for_all_sites(&self) -> bool {
        self.rules.may_act.is_ok()
            && !self.decisions.is_empty()
            && self.decisions.iter().all(|site| site.spares.is_some_and(|spares| !spares.are_low()))
    }

    /// Whether `node` is another server and only a spare, while no site is low on spares. Without `app`, it must be a
    /// spare for all its apps.
    pub(super) fn can_do_without(&self, node: &str, app: Option<&str>) -> bool {
        *node != *self.identity.node
            && spares::is_needless(&self.decisions, EventKind::NodeFailed, node, app)
            && !self.decisions.iter().any(|site| site.spares.is_some_and(Spares::are_low))
    }
}
