//! The probes that no safety rule needs, but that let an alert say whether a failed server's app still answers.
//!
//! The event `node-failed` does not wait for a probe, so the node that would report it probes the suspects beforehand.
//! And every node probes an unpublished backup whose picored has failed, for as long as its app answers.

use super::builder::ProbeBuilder;
use crate::agent::{Agent, OwnApp};
use crate::delivery::AppDecision;
use crate::limits::WATCHES_MAX;
use crate::membership::State;
use crate::safety::ranking::Instance;
use crate::safety::verify::{ProbeKey, Purpose, VERIFY_EVERY, WantedProbe};
use crate::time::Instant;

impl Agent {
    pub(super) fn alarm_probes(&self, now: Instant, own: &OwnApp, app: &AppDecision) -> Vec<WantedProbe> {
        let instances = app.instances.iter().filter(|instance| self.needs_alarm_probe(now, app, instance));
        let mut probed = Vec::from_iter(instances.take(WATCHES_MAX));
        let members = || Vec::from_iter(self.membership.members());
        if !probed.is_empty() && !self.delivery.would_report_failure(&self.world(now, &members())) {
            probed.retain(|instance| is_failed_backup(app, instance));
        }
        let builder = ProbeBuilder { own, app, me: &self.identity.node };
        let probes = probed.into_iter().filter_map(|instance| builder.endpoint(instance, Purpose::Alarm));
        probes.map(|probe| WantedProbe { since: self.rules.started, ..probe }).collect()
    }

    fn needs_alarm_probe(&self, now: Instant, app: &AppDecision, instance: &Instance) -> bool {
        if instance.member == State::Suspect {
            return instance.may_be_up();
        }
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

/// Whether the instance is an undesired backup whose picored has failed.
fn is_failed_backup(app: &AppDecision, instance: &Instance) -> bool {
    app.has_backups && instance.member == State::Dead && !app.overall.desires(&instance.node)
}
