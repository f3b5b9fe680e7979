//! Warns when the runner keeps publishing another set than this node would. Usually their configurations differ.

use core::time::Duration;

use crate::delivery::inputs::config::{Config, Place};
use crate::delivery::runs::context::Pass;
use crate::delivery::runs::output::ReportKind;
use crate::time::Instant;

/// The runner needs time to publish a change. So a difference is only reported after the handler's timeout plus this
/// long.
const TOLERATED: Duration = Duration::from_mins(1);

/// One job's watch on the runner's set.
#[derive(Default)]
pub struct ConfigMismatch {
    /// Since when the runner's set has differed.
    since: Option<Instant>,
    reported: bool,
}

impl ConfigMismatch {
    /// Reports a mismatch once it has lasted too long. `differing_runner` is the runner, if its set differs from this
    /// node's now.
    pub fn update(
        &mut self,
        pass: &mut Pass<'_>,
        config: &Config,
        app: &str,
        differing_runner: Option<&str>,
    ) {
        // This node's own set only means something if the cluster has a single runner, and the safety rules let this
        // node act.
        let can_judge = config.place == Place::One && pass.world.may_act.is_ok();
        let with = match differing_runner {
            Some(runner) if can_judge && runner != pass.world.node => runner,
            _ => {
                *self = Self::default();
                return;
            }
        };

        let since = *self.since.get_or_insert(pass.now);
        if pass.has_reached(since + config.timeout + TOLERATED) && !self.reported {
            self.reported = true;
            pass.out.report(config, Some(app), ReportKind::Differs { with: with.into() });
        }
    }

    /// Since when the sets have differed, if that has been reported.
    pub fn reported_since(&self) -> Option<Instant> {
        if self.reported { self.since } else { None }
    }
}
