//! The outside rule: two *observers* probe each server's public endpoint. An address that they cannot reach leaves DNS. That
//! finds a server whose own checks pass although visitors cannot reach it, for example because of a firewall.
//!
//! An observer keeps one [`Observation`] for each server that it probes, and announces its opinion of each in a tag
//! (`opinion.rs`). Every node reads these tags as [`Reports`], so all reach the same verdict. This file has the
//! setting, and says who observes whom.

mod observation;
mod opinion;
mod reports;

use core::time::Duration;

use crate::limits::OBSERVED_MAX;
use crate::safety::ranking::Instance;
pub use observation::{Observation, longest_tag, tag};
pub use opinion::{has_answered, reports_failure, subject};
pub use reports::{Reports, Verdict};

/// How many nodes observe each server.
const OBSERVERS: usize = 2;
/// The failed probes in a row after which an observer reports a server.
const FAILURES: u32 = 3;

/// An app's `outside` setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outside {
    /// The time between two probes of a server that answers.
    pub interval: Duration,
    /// Whether the rule removes an unreachable server from DNS. It is false for `"warn"`.
    pub removes: bool,
    /// Set for `"auto"`. A probe then only tests that the port is open, and requests no page. And no server is removed
    /// unless the observers reach at least half of the servers, because the port may be closed on purpose.
    pub is_auto: bool,
}

impl Outside {
    /// The value `"auto"`, which `picored init` writes into a new configuration.
    pub const AUTO: Self = Self { interval: Duration::from_mins(1), removes: true, is_auto: true };
    /// The value `"warn"`: an unreachable server is reported, but stays in DNS.
    pub const WARN: Self = Self { removes: false, is_auto: false, ..Self::AUTO };

    /// The value for a setting that is a duration.
    pub fn every(interval: Duration) -> Self {
        Self { interval, removes: true, is_auto: false }
    }
}

/// The instances that are up and that `me` observes. `observers` has the sorted names of all nodes that can observe.
/// Each server is observed by the two names that follow its own, wrapping around. With ams1, fra1 and par1, fra1 is
/// observed by par1 and ams1.
pub fn assigned<'a>(me: &str, observers: &[&str], instances: &'a [Instance]) -> Vec<&'a Instance> {
    let up = instances.iter().filter(|instance| instance.is_up());
    up.filter(|instance| observes(me, observers, &instance.node)).take(OBSERVED_MAX).collect()
}

/// Whether `me` is one of the [`OBSERVERS`] names that follow `server` in the sorted `observers`.
fn observes(me: &str, observers: &[&str], server: &str) -> bool {
    let (before, after) = observers.split_at(observers.partition_point(|&name| name <= server));
    let following = after.iter().chain(before).filter(|&&name| name != server);
    following.take(OBSERVERS).any(|&name| name == me)
}

#[cfg(test)]
mod tests;
