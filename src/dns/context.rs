//! What one run gives to its provider's adapter.

use core::time::Duration;
use std::sync::Mutex;
use std::time::Instant;

use crate::dns::account::Account;
use crate::dns::environment::Environment;
use crate::dns::parallel::lock;
use crate::dns::profile::Profile;
use crate::dns::report::RunReport;
use crate::dns::settings::Settings;

#[derive(Clone, Copy)]
pub struct Context<'a> {
    pub profile: &'static Profile,
    pub environment: &'a Environment,
    pub settings: &'a Settings,
    pub account: &'a Account,
    pub deadline: &'a Deadline,
    pub report: &'a RunReport,
}

/// When the time for a run's requests to an API, the setting `DNS_TIMEOUT`, is up.
pub struct Deadline(Mutex<Instant>);

impl Deadline {
    pub fn after(time: Duration) -> Self {
        Self(Mutex::new(Instant::now() + time))
    }

    pub fn time_left(&self) -> Duration {
        lock(&self.0).saturating_duration_since(Instant::now())
    }

    /// Runs `work` with an earlier deadline, so that its requests use at most half of the time that is left.
    pub fn in_half_the_time<R>(&self, work: impl FnOnce() -> R) -> R {
        let half = self.time_left() / 2;
        *lock(&self.0) -= half;
        let result = work();
        *lock(&self.0) += half;
        result
    }
}
