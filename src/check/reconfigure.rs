//! Applies an app's configuration, at the start and at each reload. A check is recognized by its target, so a change of its
//! interval alone keeps its results. A removed check is aborted, and stays *retired* until its program has exited.

use super::app_check::AppCheck;
use super::schedule::Schedule;
use super::version::Reading;
use super::{App, CheckConfig, Config};
use crate::limits::CHECKS_MAX;
use crate::rng::Rng;
use crate::time::Instant;

impl App {
    /// Applies a new configuration. This also restarts `grace`, the time in which failures do not count.
    ///
    /// A check with an unchanged target keeps its counters and its current run. Removed checks are aborted.
    /// Returns whether any check has stayed.
    pub fn reconfigure(&mut self, config: Config, rng: &mut Rng, now: Instant) -> bool {
        let has_kept_any = self.replace_checks(&config.checks, rng, now);
        self.names.reconfigure(now, &config.names_to_test());
        // `version` is the file or page that tells the site's release. If it has changed, stop reading the old one, and
        // forget its result.
        if config.version != self.config.version {
            self.abort_reading();
            self.version.last = if config.version.is_some() { Reading::Pending } else { Reading::Unused };
        }

        self.config = config;
        self.begin_grace(now);
        self.update_findings(now);
        has_kept_any
    }

    /// Makes `self.checks` match `configs`. It reuses the checks whose target is unchanged, and retires the others.
    fn replace_checks(&mut self, configs: &[CheckConfig], rng: &mut Rng, now: Instant) -> bool {
        let mut old = core::mem::replace(&mut self.checks, Vec::with_capacity(configs.len()));
        let old_count = old.len();

        for config in configs {
            let mut check = match take_same_check(&mut old, config) {
                Some(check) => check,
                None => self.added_check(config, rng, now),
            };
            check.schedule.reconfigure(config, now);
            self.checks.push(check);
        }

        let has_kept_any = old.len() < old_count;
        self.retire(old, now);
        has_kept_any
    }

    /// A check without results, for a target that the last configuration did not have.
    fn added_check(&mut self, config: &CheckConfig, rng: &mut Rng, now: Instant) -> AppCheck {
        // If an earlier reload has removed this same check, its program may still be running. Take that check back
        // without its results, so that the next run waits for the program to exit.
        if let Some(mut retired) = take_same_check(&mut self.retired, config) {
            retired.schedule.forget();
            return retired;
        }

        let number = self.next_number;
        self.next_number += 1;
        AppCheck::new(number, Schedule::new(config, rng, now))
    }

    /// Aborts removed checks and keeps track of those whose programs still have to exit.
    fn retire(&mut self, old: Vec<AppCheck>, now: Instant) {
        for mut check in old {
            for step in [check.schedule.abort(now), check.schedule.drop_late_request()].into_iter().flatten()
            {
                self.actions.push_back(check.action(step));
            }
            if check.schedule.is_ending() {
                self.retired.push(check);
            }
        }
        // Unkillable programs could pile up over many reloads, so stop tracking the oldest.
        let excess = self.retired.len().saturating_sub(CHECKS_MAX);
        self.retired.drain(..excess);
    }
}

/// Removes the first check that has the target of `config`, and returns it.
fn take_same_check(checks: &mut Vec<AppCheck>, config: &CheckConfig) -> Option<AppCheck> {
    let position = checks.iter().position(|check| check.schedule.config().target == config.target)?;
    Some(checks.remove(position))
}
