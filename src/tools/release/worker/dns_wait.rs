//! What the worker of `maint run` knows about DNS during a turn, and how long it must therefore wait for the last
//! visitors.
//!
//! The apps that work leave DNS during the turn, and their name servers are watched. An app that was already down may
//! have left DNS just before, so that resolvers still have this server's address for it. The wait covers both.
//!
//! Each TTL gets a `MARGIN` of a few seconds, for caches that round up and for requests that are under way.

use core::time::Duration;

use super::MARGIN;
use crate::config::Config;
use crate::tools::lookup::drain::Drain;

#[derive(Default)]
pub struct DnsWait<'a> {
    /// Watches the name servers of the working apps. `None` with `--drain`, or if the server stays published.
    pub zones: Option<Drain<'a>>,
    /// For how long visitors may still come to the apps that were out before the turn.
    last_visitors: Duration,
}

impl DnsWait<'_> {
    /// Notes the apps that were out before the turn, each with the time since it left DNS. An unknown TTL counts as zero, so
    /// that it does not delay a repair.
    pub fn note_apps_that_left(&mut self, config: &Config, left: Vec<(String, Duration)>) {
        let (apps, ages): (Vec<_>, Vec<_>) = left.into_iter().unzip();
        let Some(age) = ages.into_iter().min() else { return };
        // The app that left DNS last decides. With a TTL of 60 s, one that left 20 s ago needs 40 s more, plus the margin.
        let ttl = Drain::new(config, &apps).map(|zones| zones.ttl() + MARGIN);
        self.last_visitors = ttl.unwrap_or_default().saturating_sub(age);
    }

    /// The longest wait for all name servers to have the change.
    pub fn spread_max(&self) -> Duration {
        self.zones.as_ref().map_or(Duration::ZERO, Drain::spread_max)
    }

    /// The wait for the resolvers' caches. `given` is the value of `--drain`, which replaces the TTL.
    pub fn time_for_caches(&self, given: Option<Duration>) -> Duration {
        let by_ttl = self.zones.as_ref().map_or(Duration::ZERO, |zones| zones.ttl() + MARGIN);
        given.unwrap_or(by_ttl).max(self.last_visitors)
    }
}
