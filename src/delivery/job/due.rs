//! The Due rule: whether a job needs a run, and why.
//!
//! A run is due if it would add or remove an address. A `sync` handler gets the whole set, so it also runs without a
//! change: after a failed or overlapping run (the job's record is then not `certain`), after `picored sync`, and for a
//! *resync*, which repeats the set in case somebody else has changed DNS. `resync.rs` has the schedule of the resyncs.

use super::audit::is_audited;
use super::{Job, Mandate, NextRun};
use crate::delivery::inputs::config::{Config, Mode};
use crate::delivery::inputs::world::AppDecision;
use crate::delivery::records::record::hash;
use crate::delivery::runs::context::Pass;
use crate::membership::State;
use crate::safety::addresses::Addresses;
use crate::safety::ranking::Instance;
use crate::safety::ranking::position::Stage;

impl Job {
    /// Returns the reason for a run, or `None` if none is due.
    pub(super) fn due(
        &mut self,
        pass: &mut Pass<'_>,
        config: &Config,
        app: &AppDecision,
        plan: &NextRun,
    ) -> Option<&'static str> {
        // A step of the Minority rule starts from what DNS has, and not from the record.
        if plan.mandate == Mandate::Minority {
            return Some("change");
        }
        // Only a run that publishes the whole set is useful if nothing has changed.
        let publishes_all = config.mode == Mode::Sync && plan.mandate == Mandate::Quorum;
        let wants_resync = publishes_all && self.is_resync_due(pass, config, app, plan);
        let record = self.record();
        // The reasons to run although no address changes. `manual` is pending after `picored sync`.
        let repeats = publishes_all && (!record.certain || wants_resync || self.manual.is_pending());
        if plan.change.is_empty() && !repeats {
            return None;
        }
        Some(self.reason(plan))
    }

    /// The value of `PICORED_REASON` for a run that is due.
    fn reason(&self, plan: &NextRun) -> &'static str {
        if self.manual.is_pending() {
            return "manual";
        }

        let record = self.record();
        // A run has no hash if it has failed or has never ended. This run then repeats its work.
        let unfinished = record.newest_run().filter(|(_, run)| run.hash.is_none());
        if let Some((node, _)) = unfinished {
            return if *node == self.replica.me { "retry" } else { "takeover" };
        }

        let is_published = record.published.as_deref().map(hash) == Some(hash(&plan.desired));
        if is_published {
            "resync"
        } else if self.state.retry.failures > 0 {
            "retry"
        } else {
            "change"
        }
    }

    /// Updates the schedule of the Resync rule, and returns whether it asks for a run now.
    fn is_resync_due(
        &mut self,
        pass: &mut Pass<'_>,
        config: &Config,
        app: &AppDecision,
        plan: &NextRun,
    ) -> bool {
        let desired: Vec<&Instance> =
            app.instances.iter().filter(|instance| instance.is_in(&plan.desired)).collect();
        // The frequent resyncs after a server's removal end once no server has to stay out.
        if app.instances.iter().all(|instance| !is_kept_out(instance, &plan.desired)) {
            self.resync.handle_none_out();
        }
        let due_at = self.resync.due_at(
            config,
            pass.world,
            &self.state.key,
            self.replica.changed_at,
            &desired,
            app.primary.as_deref(),
        );
        let is_displaced = self.is_displaced(pass, config, app, &desired);
        // A server that may work is better than a set in which none does.
        let undoes_trial = self.has_seen_trial() && desired.iter().any(|server| server.serves());
        // `resync: 0` turns all resyncs off.
        !config.resync.is_zero()
            && (is_displaced || undoes_trial || due_at.is_some_and(|at| pass.has_reached(at)))
    }

    /// Whether this node is the primary in a split, and the other half has replaced its address in DNS. Also starts or
    /// stops watching DNS for that.
    fn is_displaced(
        &mut self,
        pass: &mut Pass<'_>,
        config: &Config,
        app: &AppDecision,
        desired: &[&Instance],
    ) -> bool {
        // The primary must be desired and healthy. One in the stage `Trial` has just booted and publishes itself only
        // once, as a test, so it must not fight for the name.
        let has_primary = desired.iter().any(|server| {
            app.primary.as_ref() == Some(&server.node) && server.is_good() && server.stage != Stage::Trial
        });
        // `is_audited` means that the handler's DNS names are known, so that the name servers can be asked.
        let can_repair = self.is_runner && pass.world.may_act.is_ok() && is_audited(config);
        // `is_half` means that exactly half of the voters are alive.
        self.dns_watch.update(pass.now, pass.world.is_half && has_primary && can_repair)
    }
}

/// Whether the instance is unhealthy and has to stay out of DNS. Suspect and failed members do not count, because the
/// Resync rule treats them separately.
fn is_kept_out(instance: &Instance, desired: &Addresses) -> bool {
    matches!(instance.member, State::Alive | State::Left) && !instance.is_good() && !instance.is_in(desired)
}
