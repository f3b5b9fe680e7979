//! Warns when the runner keeps publishing another set than this node would. Usually their configurations differ.

use core::time::Duration;

use crate::delivery::inputs::config::{Config, Place};
use crate::delivery::runs::context::Pass;
use crate::delivery::runs::output::ReportKind;
use crate::time::Instant;

/// A difference is normal for a run's timeout plus this long.
const TOLERATED: Duration = Duration::from_secs(60);

#[derive(Default)]
pub struct ConfigMismatch {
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

    pub fn reported_since(&self) -> Option<Instant> {
        if self.reported { self.since } else { None }
    }
}
