//! The last step before a run: fresh probes of the failed members that it might remove.
//!
//! This file only waits. `safety::verify` makes the probes, and `safety::ranking::choice` acts on their results.
//!
//! A member whose picored has failed may still serve visitors, and then stays in DNS. So a run first requests a *round*:
//! one new probe of the public address of each such member. It starts when all of them have a result.

use core::time::Duration;

use crate::delivery::inputs::world::{AppDecision, Verified};
use crate::delivery::runs::context::Pass;
use crate::delivery::runs::output::Action;
use crate::delivery::runs::waiting::Waiting;
use crate::safety::addresses::Address;
use crate::safety::ranking::Instance;
use crate::time::Instant;

/// A round in which a probe has failed is only acted on for this long after its last probe ended. After that a new
/// round is needed.
const FRESH: Duration = Duration::from_secs(10);
/// An unfinished round repeats its request at this interval. That does not delay the probes that are already queued.
const REQUEST_AGAIN_AFTER: Duration = Duration::from_secs(10);

/// The round of probes that a run is waiting for.
///
/// A probe does not expire while its round is unfinished. With many failed members, the probes take longer than
/// [`FRESH`], so the first would expire before the last has ended, and the run would never start.
#[derive(Default)]
pub struct ProbeWait(Option<ProbeRound>);

#[derive(Clone, Copy)]
struct ProbeRound {
    /// When the round began. Earlier probes do not count.
    since: Instant,
    /// When the probes were last requested.
    requested: Instant,
}

impl ProbeWait {
    /// Forgets the round, so that the next run requests new probes.
    pub fn reset(&mut self) {
        self.0 = None;
    }

    /// Requests probes where needed. Returns `None` when the run may start.
    pub fn wait(
        &mut self,
        pass: &mut Pass<'_>,
        app: &AppDecision,
        published: Option<&[Address]>,
        desired: &[Address],
    ) -> Option<Waiting> {
        let now = pass.now;
        // Only servers that are in DNS, or are about to be, matter. If the published set is unknown, any may be.
        let is_affected = |it: &&Instance| published.is_none_or(|set| it.is_in(set)) || it.is_in(desired);
        // The members of which only a probe can tell whether they serve. Silent ones are left out, because they were
        // probed in order to find them silent.
        let failed = app.instances.iter().filter(|it| it.may_still_serve() && !it.is_silent());
        let failed = failed.filter(is_affected);
        let probes: Vec<&Verified> = failed
            .filter_map(|instance| app.verified.iter().find(|probe| probe.node == instance.node))
            .collect();
        // Go on with the current round, or begin a new one.
        let current = self.0.filter(|round| !round.is_stale(now, &probes));
        let mut round = current.unwrap_or(ProbeRound { since: now, requested: now });
        if round.is_over(&probes) {
            return None;
        }
        // Request the probes, at the start of a round and then at intervals.
        if current.is_none() || round.requested + REQUEST_AGAIN_AFTER <= now {
            round.requested = now;
            pass.out.actions.push_back(Action::Verify { app: app.name.clone(), since: round.since });
        }
        self.0 = Some(round);
        pass.wake_at(Some(round.requested + REQUEST_AGAIN_AFTER));
        let pending = probes.iter().filter(|probe| !round.includes(probe));
        Some(Waiting::Verify { nodes: pending.map(|probe| probe.node.clone()).collect() })
    }
}

impl ProbeRound {
    /// Whether the probe began, or was attempted, in this round.
    fn includes(&self, probe: &Verified) -> bool {
        // `last` has the start and the end of the last probe. `unsendable_at` is the start of one that this machine
        // could not send.
        probe.last.map(|(began, _)| began).max(probe.unsendable_at) >= Some(self.since)
    }

    fn is_over(&self, probes: &[&Verified]) -> bool {
        probes.iter().all(|probe| self.includes(probe))
    }

    /// Whether the round is over and has a failed probe, but ended too long ago to act on.
    fn is_stale(&self, now: Instant, probes: &[&Verified]) -> bool {
        let ended = probes.iter().filter_map(|probe| probe.last).map(|(_, ended)| ended).max();
        self.is_over(probes)
            && probes.iter().any(|probe| !probe.answered)
            && ended.is_some_and(|ended| ended + FRESH <= now)
    }
}
