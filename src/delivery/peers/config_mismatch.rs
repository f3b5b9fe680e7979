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
    /// `with` is the runner if the sets differ now.
    pub fn update(&mut self, pass: &mut Pass<'_>, config: &Config, app: &str, with: Option<&str>) {
        let can_judge = config.place == Place::One && pass.world.may_act.is_ok();
        let with = with.filter(|&runner| can_judge && runner != pass.world.node);
        let Some(with) = with else { return *self = Self::default() };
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
