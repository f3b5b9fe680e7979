//! Starts a job's run, once `Job::update` has found nothing left to wait for. `exit.rs` handles its end.
//!
//! The run is first entered into the job's *record* of what is published, so that other nodes and a later process know
//! of it even if this one dies. A `sync` run publishes the whole desired set. A `picored1` run is one *call*, which
//! adds or removes a single address.

use super::calls::AddressCall;
use super::{CurrentRun, Job, Mandate, NextRun};
use crate::delivery::inputs::config::{Config, Mode};
use crate::delivery::inputs::tag::Availability;
use crate::delivery::inputs::world::AppDecision;
use crate::delivery::records::replica::Replica;
use crate::delivery::runs::context::Pass;
use crate::delivery::runs::output::ReportKind;
use crate::delivery::runs::pace::Purpose;
use crate::delivery::runs::run::{Run, RunInput};
use crate::time::Instant;

impl Job {
    /// Starts the run: enters it into the record, reports it, and builds its input. `reason` becomes `PICORED_REASON`.
    pub(super) fn start(
        &mut self,
        pass: &mut Pass<'_>,
        config: &Config,
        app: &AppDecision,
        plan: NextRun,
        reason: &'static str,
        purpose: Purpose,
    ) -> Run {
        // `calls` is `None` in mode `sync`. `generation` is the run's number.
        let call = self.calls.as_mut().and_then(|calls| calls.next(&plan.change));
        let generation = self.record_start(pass.now, &plan, call.clone());

        let attempt = self.state.retry.failures.saturating_add(1);
        let publish = match &call {
            Some(call) => vec![call.address.addr],
            None => plan.desired.iter().map(|address| address.addr).collect(),
        };
        self.state.start(pass);
        pass.out.report(config, Some(&self.app), ReportKind::Started { reason, attempt, publish });

        let input = RunInput {
            generation,
            attempt,
            publish: &plan.desired,
            // A node without a quorum does not publish the desired set, so no guard applies.
            guard: if plan.mandate == Mandate::Quorum { app.decision_for(&config.name).guard() } else { "" },
            change: Some((self.record(), &plan.change)),
            about: call.map(|call| call.event(&self.app)),
            ..RunInput::new(config, pass.now, pass.world, Some(app), reason)
        };

        let mut run = input.run();
        // `picored-dns` divides the provider's rate limit by these two: whether the run is a change or a mere
        // repetition, and which fraction of the jobs this node runs.
        if config.mode == Mode::Sync && config.place.is_one() {
            run.set("PICORED_PURPOSE", purpose.as_str().into());
            run.set("PICORED_SHARE", pass.out.pace.share(config));
        }
        run
    }

    /// Enters the run into the record and the tag. Returns its number.
    fn record_start(&mut self, now: Instant, plan: &NextRun, call: Option<AddressCall>) -> u32 {
        let Replica { me, record, .. } = &mut self.replica;
        // What this run changes, and the set that is published if it succeeds.
        let (change, set) = match &call {
            Some(call) => (call.change(), call.change().applied_to(record.addresses())),
            None => (plan.change.clone(), plan.desired.clone()),
        };

        // Enter the start, and prepare the record that `exit.rs` will use after a success.
        let number = record.begin(me, &change);
        let mut on_success = record.clone();
        on_success.succeed(me, &change, set);

        let has_change = !change.is_empty();
        let removes = !change.remove.is_empty();
        let current = CurrentRun { desired: plan.desired.clone(), call, has_change, removes, on_success };
        self.current = Some(Box::new(current));
        self.state.availability = Availability::Running;
        // Tell the rules that were waiting for a run: the watches on DNS, the debounce, the probes of failed members, and
        // `picored sync`.
        self.dns_watch.handle_run(now);
        if let Some(watch) = &mut self.trial_watch {
            watch.handle_run();
        }
        self.minority.handle_step(now, removes);
        self.due_since = None;
        self.verify.reset();
        self.manual.handle_start();
        number
    }
}
