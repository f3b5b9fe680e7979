//! The probes that no safety rule needs, but that let an alert say whether a failed server's app still answers.
//!
//! There are two cases. The event `node-failed` is sent without waiting for a probe, so the node that would report it
//! probes the suspects beforehand. And every node probes a failed *backup*, a server that is kept out of DNS as a
//! reserve, for as long as its app answers.

use super::builder::ProbeBuilder;
use crate::agent::{Agent, OwnApp};
use crate::delivery::AppDecision;
use crate::limits::WATCHES_MAX;
use crate::membership::State;
use crate::safety::ranking::Instance;
use crate::safety::verify::{ProbeKey, Purpose, VERIFY_EVERY, WantedProbe};
use crate::time::Instant;

impl Agent {
    /// The probes of one app's instances that the alerts need.
    pub(super) fn alarm_probes(&self, now: Instant, own: &OwnApp, app: &AppDecision) -> Vec<WantedProbe> {
        let instances = app.instances.iter().filter(|instance| self.needs_alarm_probe(now, app, instance));
        let mut probed = Vec::from_iter(instances.take(WATCHES_MAX));
        let members = || Vec::from_iter(self.membership.members());
        // A node that would not report a failure probes only the failed backups.
        if !probed.is_empty() && !self.delivery.would_report_failure(&self.world(now, &members())) {
            probed.retain(|instance| is_failed_backup(app, instance));
        }
        let builder = ProbeBuilder { own, app, me: &self.identity.node };
        let probes = probed.into_iter().filter_map(|instance| builder.endpoint(instance, Purpose::Alarm));
        // The results count from the start of the process, so that they are kept when a suspect is declared failed.
        probes.map(|probe| WantedProbe { since: self.rules.started, ..probe }).collect()
    }

    /// Whether an alert may have to say if the instance's app answers.
    fn needs_alarm_probe(&self, now: Instant, app: &AppDecision, instance: &Instance) -> bool {
        if instance.member == State::Suspect {
            // A suspect is probed unless its app is already known to be down or in maintenance.
            return instance.may_be_up();
        }
        // Otherwise the instance must be one whose state only a probe can tell, as after the failure of its node.
        if !instance.may_still_serve() {
            return false;
        }

        let has_just_failed = now.since(instance.since) < VERIFY_EVERY;
        has_just_failed || (is_failed_backup(app, instance) && self.has_answered_alarm_probe(app, instance))
    }

    fn has_answered_alarm_probe(&self, app: &AppDecision, instance: &Instance) -> bool {
        let key = ProbeKey::node(&app.name, &instance.node, Purpose::Alarm);
        self.rules.probes.last(&key).is_some_and(|last| last.answered)
    }
}

/// Whether the instance's picored has failed, and the instance is a backup, which is not in the desired set.
fn is_failed_backup(app: &AppDecision, instance: &Instance) -> bool {
    app.has_backups && instance.member == State::Dead && !app.overall.desires(&instance.node)
}
