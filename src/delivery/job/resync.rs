//! The Resync rule: when a `sync` handler runs although its *record*, this node's note of the published set, is up to
//! date.
//!
//! Normally it runs every `resync`. But a missing member may have written to DNS, from the other side of a partition or
//! while this node was off. So after a member goes missing, or this node gets the right to act while one is missing,
//! there are *frequent* runs (*repairs*): one a minute for 15 minutes. Then the pauses double. The same schedule
//! follows the removal of a server, because another tool that uploads the whole zone would bring the server's address
//! back.
//!
//! `dns_watch.rs` has one more reason for a resync, which concerns only a primary.

use core::time::Duration;

use crate::delivery::inputs::config::Config;
use crate::delivery::inputs::tag::Tag;
use crate::delivery::inputs::world::World;
use crate::membership::{Member, State};
use crate::safety::ranking::Instance;
use crate::time::{Instant, earliest};

/// The pause between the frequent runs. After [`FREQUENT_FOR`] it doubles with each run, up to `resync`.
const PAUSE: Duration = Duration::from_mins(1);
/// For how long the runs are frequent.
const FREQUENT_FOR: Duration = Duration::from_mins(15);
/// A frequent run is skipped if another run ended less than this before it.
const GAP_MIN: Duration = Duration::from_secs(10);
/// The same in the later half. A primary answers each of its runs within this time, and the next must not meet that answer.
const LATER_HALF_GAP_MIN: Duration = Duration::from_secs(45);

/// One job's state for the Resync rule.
#[derive(Default)]
pub struct Resync {
    /// The next resync, while a server is missing or out.
    planned: Option<PlannedResync>,
    /// When the published set last lost an address, while a server is out.
    removed_at: Option<Instant>,
}

#[derive(Clone, Copy)]
struct PlannedResync {
    at: Instant,
    /// When the record had last changed at the time of planning. Any later run makes this plan obsolete.
    after: Instant,
    /// The run is one of the frequent ones.
    is_frequent: bool,
}

impl Resync {
    /// Notes that the published set has lost an address.
    pub fn handle_removal(&mut self, now: Instant) {
        self.removed_at = Some(now);
    }

    /// Notes that no server is kept out of DNS, so there is no removal to repeat.
    pub fn handle_none_out(&mut self) {
        self.removed_at = None;
    }

    /// When the next resync is due. `last` is when the job's record last changed, `key` names the job's tag, and
    /// `desired` are the instances that the job would publish. `None` if no resync may run now.
    pub fn due_at(
        &mut self,
        config: &Config,
        world: &World<'_>,
        key: &str,
        last: Instant,
        desired: &[&Instance],
        primary: Option<&str>,
    ) -> Option<Instant> {
        // An earlier plan only applies while the record has not changed.
        let planned = self.planned.take().filter(|planned| planned.after == last).map(|planned| planned.at);
        // With `withdraw_self`, a member that is cut off removes its own addresses. If it has failed since our last run and
        // we still desire it, an early run would put them back. So the normal interval applies.
        let has_new_failure =
            desired.iter().any(|server| server.member == State::Dead && server.since > last);
        let may_undo_withdrawal = world.peers_withdraw && has_new_failure;

        let may_differ_since = others_may_have_written_since(world, key);
        // The schedule begins at the later of two causes: a missing member, or a removal. `scheduled` normally puts the
        // first run half a pause after the beginning. A removal has just had its run, so its schedule begins half a
        // pause later, and the next run comes a whole pause after the removal.
        let since = match may_differ_since.max(self.removed_at.map(|at| at + PAUSE / 2)) {
            Some(since) if config.place.is_one() && !may_undo_withdrawal => since,
            _ => return Some(last + config.resync),
        };

        let is_later_half = is_later_half(world, primary);
        let longest = if is_later_half { config.later_half_resync } else { config.resync };
        // In a pair, both may take themselves for the primary. Their names then keep them a quarter of a pause apart.
        let shift = if is_later_half == world.is_later_half { Duration::ZERO } else { PAUSE / 4 };
        // A node that has just got the right to act runs at once, if another node may have written before that.
        let at_once = world.acts_since.filter(|at| *at > last && was_missing_at(world, key, *at));
        // If another member fails, `since` moves and the schedule begins again. The run that was already planned stays, so
        // that a series of failures cannot keep postponing it.
        let at = earliest([at_once, planned, Some(scheduled(since + shift, last, longest, is_later_half))])?;
        self.planned =
            Some(PlannedResync { at, after: last, is_frequent: at <= since + FREQUENT_FOR + PAUSE });

        // While a member is missing, the other side may have published healthy servers. A resync must not replace them
        // with a set in which no server is known to serve.
        let may_write = may_differ_since.is_none() || desired.iter().any(|server| server.serves());
        if may_write { Some(at) } else { None }
    }

    /// Whether the run that [`Resync::due_at`] has planned is one of the frequent ones.
    pub fn is_repair(&self) -> bool {
        self.planned.is_some_and(|planned| planned.is_frequent)
    }
}

/// Whether this node is in the *later half* of an even split, the half that resyncs less often. In a cluster of two,
/// that is the standby. In a larger cluster, the primary may be in neither half because it has failed, so the voters'
/// names decide (`World::is_later_half`).
fn is_later_half(world: &World<'_>, primary: Option<&str>) -> bool {
    match primary {
        Some(primary) if world.is_half && world.members.len() == 2 => primary != world.node,
        _ => world.is_later_half,
    }
}

/// Since when another node may have written to DNS unnoticed: the last failure of a member that can run the job, or the
/// time at which this node got the right to act, whichever is later. `None` if no such member is missing.
fn others_may_have_written_since(world: &World<'_>, key: &str) -> Option<Instant> {
    let lost_at = failed(world, key).map(|member| member.since).max();
    if lost_at.is_some() || world.never_seen.is_some() { lost_at.max(world.acts_since) } else { None }
}

/// Whether a node that is missing now was already missing at `at`. A member that was never heard of since this process
/// started counts as missing all along. One that failed only later has had the chance to show its record.
fn was_missing_at(world: &World<'_>, key: &str, at: Instant) -> bool {
    world.never_seen.is_some() || failed(world, key).any(|member| member.since <= at || !member.heard)
}

/// The failed members that can run the job.
fn failed<'a>(world: &World<'a>, key: &str) -> impl Iterator<Item = &'a Member> {
    world.others().filter(move |member| member.state == State::Dead && Tag::of(member, key).is_some())
}

/// The first run after `last` in the schedule that began at `since`. The two halves of a split keep half a pause apart,
/// because runs that overlap could delete each other's DNS records.
fn scheduled(since: Instant, last: Instant, longest: Duration, is_later_half: bool) -> Instant {
    // Step through the schedule until it is past the last run. Once the pause has grown to `longest`, that is the interval.
    let mut at = since + if is_later_half { PAUSE } else { PAUSE / 2 };
    let mut pause = PAUSE;
    let gap = if is_later_half { LATER_HALF_GAP_MIN } else { GAP_MIN };
    while at < last + gap && pause < longest {
        if at.since(since) >= FREQUENT_FOR {
            pause *= 2;
        }
        at += pause;
    }
    if pause < longest { at.min(last + longest) } else { last + longest }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds from the loss to each of the first 22 runs, which take 2 s each.
    fn runs(longest: u64, is_later_half: bool) -> Vec<u64> {
        let (since, mut last) = (Instant::ZERO, Instant::ZERO);
        let next = |_| {
            let at = scheduled(since, last, Duration::from_secs(longest), is_later_half);
            last = at + Duration::from_secs(2);
            at.since(since).as_secs()
        };
        (0..22).map(next).collect()
    }

    #[test]
    fn runs_come_every_minute_for_a_quarter_of_an_hour_and_then_at_growing_pauses() {
        let first = runs(600, false);
        assert!(first[..16].iter().copied().eq((30..=930).step_by(60)), "{first:?}");
        assert_eq!(first[16..], [1_050, 1_290, 1_770, 2_372, 2_974, 3_576]);
        let later = runs(900, true);
        assert!(later[..15].iter().copied().eq((60..=900).step_by(60)), "{later:?}");
        assert_eq!(later[15..20], [1_020, 1_260, 1_740, 2_642, 3_544]);
    }

    #[test]
    fn a_shorter_resync_stays() {
        assert_eq!(runs(20, false)[..3], [20, 42, 64]);
    }
}
