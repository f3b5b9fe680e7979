//! The outside rule: two *observers* probe each server's public endpoint. The server loses its addresses if both fail. That
//! finds a server whose own checks pass although visitors cannot reach it, for example because of a firewall.
//!
//! An observer keeps one [`Observation`] for each of its servers, and announces its `opinion` of each in a tag. Every node
//! reads these tags as [`Reports`], so all reach the same verdict. This file has the setting, and says who observes whom.

mod observation;
mod opinion;
mod reports;

use core::time::Duration;

use crate::limits::OBSERVED_MAX;
use crate::safety::ranking::Instance;
pub use observation::{Observation, longest_tag, tag};
pub use opinion::{has_answered, subject};
pub use reports::{Reports, Verdict};

/// How many nodes observe each server.
const OBSERVERS: usize = 2;
/// The failed probes in a row after which an observer reports a server.
const FAILURES: u32 = 3;

/// An app's `outside` setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outside {
    pub interval: Duration,
    /// Whether the rule removes an unreachable server from DNS. It is false for `"warn"`.
    pub removes: bool,
    /// Set for `"auto"`: a probe only connects, and the reports count only while at least half of the servers are reached.
    pub is_auto: bool,
}

impl Outside {
    /// `"auto"`, which `init` writes.
    pub const AUTO: Self = Self { interval: Duration::from_secs(60), removes: true, is_auto: true };
    pub const WARN: Self = Self { removes: false, is_auto: false, ..Self::AUTO };

    pub fn every(interval: Duration) -> Self {
        Self { interval, removes: true, is_auto: false }
    }
}

/// The instances that `me` observes. A server's observers are the next two in the order of names, wrapping around.
/// `observers` is sorted.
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
