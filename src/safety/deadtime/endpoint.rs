//! What the deadtime rule's requests to a suspect's app have shown. The deadtime rule probes the app's public address,
//! its *endpoint*, every second. The verify rule, which keeps a failed member in DNS while its app answers, probes it
//! only every 30 s. So the deadtime rule's results are newer, and this file also uses them to correct those of the
//! verify rule.

use super::Deadtime;
use crate::safety::ranking::Probe;
use crate::time::Instant;

/// The number of overlapping probes of a suspect's endpoint. They begin one second apart, and each repeats after this many
/// seconds, so that lost packets cannot hide a server that answers.
pub const PROBES: u32 = 3;

/// What the overlapping probes of one app have shown.
#[derive(Clone, Copy)]
pub struct Endpoint {
    /// When the endpoint last answered.
    pub answered_at: Option<Instant>,
    /// A probe that began after the last answer has failed.
    pub has_failed: bool,
}

impl Deadtime<'_> {
    /// Whether the endpoint has answered within the last `deadtime`. A single failed probe then does not make it count
    /// as gone.
    pub fn has_just_served(&self, endpoint: Endpoint) -> bool {
        endpoint.answered_at.zip(self.config.deadtime).is_some_and(|(at, deadtime)| self.now < at + deadtime)
    }

    /// Corrects the verify rule's `result` with this rule's newer probes. That result may be half a minute old, or may
    /// be a failure during a brief restart of the app. `Pending` means undecided.
    pub fn correct(&self, result: Probe, endpoint: Endpoint) -> Probe {
        if self.has_just_served(endpoint) {
            // A failure so soon after an answer decides nothing yet.
            return if endpoint.has_failed { Probe::Pending } else { Probe::Answered };
        }
        // An old answer no longer counts if a newer probe has failed.
        let is_contradicted = result == Probe::Answered && endpoint.has_failed;
        if is_contradicted { Probe::Pending } else { result }
    }
}
