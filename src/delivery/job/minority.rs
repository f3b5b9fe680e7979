//! The Minority rule: a node without a quorum repairs DNS, if DNS shows that no other side does.
//!
//! A living majority removes a server that it has lost, and undoes what a minority writes (`trial_watch.rs`). So the node
//! reads the name servers, and makes one *step* after a quiet minute:
//!
//! | DNS has | The step |
//! | --- | --- |
//! | A missing server whose site answers | Removes this side's servers that fail. The missing ones may have a majority that knows better. |
//! | A working server of this side | Publishes the desired set. It removes nothing while that server is under strain. |
//! | No working server | Adds the working ones, and removes nothing. This is a *trial*. |
//!
//! If somebody else has removed a healthy server of this side, or has undone a step, the node makes no step. But once
//! its own set has stood for a minute, it undoes another minority's trial at once, as a majority would.

use core::net::IpAddr;
use core::time::Duration;

use super::audit::AuditFinding;
use crate::delivery::inputs::world::{AppDecision, World};
use crate::delivery::records::record::{Record, hash};
use crate::delivery::runs::context::Pass;
use crate::membership::State;
use crate::safety::Reason;
use crate::safety::addresses::{self, Address, Addresses};
use crate::safety::quorum::QUIET_TIME;
use crate::safety::ranking::{Instance, Verdict};
use crate::time::Instant;

/// The time between two questions to the name servers.
const ASK_EVERY: Duration = Duration::from_secs(30);
/// The same while a step is due. A step needs an answer that is at most twice as old.
const ASK_OFTEN: Duration = Duration::from_secs(10);
/// A node that has had no answer for this long was offline, and may have been removed by a side that has died since.
const OFFLINE_MAX: Duration = Duration::from_mins(2);
/// Several minorities would delete each other's DNS records if they wrote at once. So the servers take turns by the date,
/// in slots of this many seconds.
const SLOT_SECS: u64 = 8;
/// In a larger cluster, servers share a slot.
const SLOTS_MAX: usize = 5;

/// One job's state for the rule.
#[derive(Default)]
pub struct Minority {
    /// Set if this node has been online ever since it last had a quorum. Its record then says what DNS had at that time.
    has_fresh_record: bool,
    /// Set from the first question to the name servers, until this node may act again.
    reading: Option<Box<Reading>>,
}

/// What the name servers have shown since the quorum was lost.
#[derive(Default)]
struct Reading {
    /// The number of the last successful run at the beginning. A higher one is a step of this side.
    generation: u32,
    next_question: Instant,
    /// The sorted addresses of the last answer, unless that was unusable.
    answer: Option<Box<[IpAddr]>>,
    answered_at: Instant,
    /// How much longer the name servers of a slow provider take.
    patience: Duration,
    /// Since when the answer has been the same.
    same_since: Instant,
    /// The number of the last run whose set DNS has shown for [`QUIET_TIME`].
    stood: Option<u32>,
    /// When the answer last changed, or one of its servers vanished.
    changed_at: Instant,
    /// How many of the answer's servers run on this side, or answer at their public address.
    present: usize,
    /// While a step is wanted: the beginning of this node's slot for it.
    slot: Option<Instant>,
    /// Set if this node's last step has removed an address.
    has_removed: bool,
}

impl Minority {
    /// Follows the node's state. `is_able` says that the job's result can be read back, and that this node is not in reserve.
    pub fn update(&mut self, now: Instant, world: &World<'_>, record: &Record, is_able: bool) {
        let was_offline = match &self.reading {
            Some(reading) => now.since(reading.answered_at) >= OFFLINE_MAX,
            None => world.may_act == Err(Reason::Stalled),
        };
        if world.may_act.is_ok() || was_offline {
            *self = Self { has_fresh_record: world.may_act.is_ok(), reading: None };
        }

        if is_able && world.minority_repairs && world.lacks_quorum() && self.reading.is_none() {
            let generation = record.generation;
            self.reading = Some(Box::new(Reading { generation, answered_at: now, ..Reading::default() }));
        }
    }

    /// Whether the name servers are to be asked now.
    pub fn poll_question(&mut self, pass: &mut Pass<'_>) -> bool {
        let Some(reading) = &mut self.reading else { return false };
        if !pass.has_reached(reading.next_question) {
            return false;
        }

        reading.next_question = match reading.slot {
            Some(slot) if slot <= pass.now => pass.now + ASK_OFTEN,
            Some(slot) => slot.min(pass.now + ASK_EVERY),
            None => pass.now + ASK_EVERY,
        };
        pass.wake_at(Some(reading.next_question));
        true
    }

    pub fn handle_finding(&mut self, now: Instant, finding: &AuditFinding) {
        let Some(reading) = &mut self.reading else { return };
        let answer = finding.addresses.as_deref().map(Box::from);
        if answer != reading.answer {
            // The first answer is no change.
            if reading.same_since != Instant::ZERO {
                reading.restart_wait(now);
            }
            reading.same_since = now;
        }
        reading.answer = answer;
        reading.answered_at = now;
        reading.patience = Duration::from_secs(finding.patience_secs);
    }

    /// Notes that a step begins. Its result is read as soon as it has ended.
    pub fn handle_step(&mut self, now: Instant, removes: bool) {
        if let Some(reading) = &mut self.reading {
            reading.has_removed = removes;
            reading.next_question = now;
        }
    }

    /// The set to publish now, if a step is due. Addresses that only DNS has become doubtful in `record`, so that the safety
    /// rules probe and judge them.
    pub fn step(
        &mut self,
        pass: &mut Pass<'_>,
        app: &AppDecision,
        desired: Option<&Addresses>,
        record: &mut Record,
    ) -> Option<Addresses> {
        let reading = self.reading.as_mut()?;
        let Some(repairs_from) = pass.world.repairs_from else {
            reading.slot = None;
            return None;
        };
        let found = addresses_of_servers(app, reading.answer.as_deref()?);
        let is_contested = found.as_ref().is_some_and(|found| reading.shows_trial(app, found, record));
        let Some(found) = found.filter(|found| {
            is_contested || !reading.shows_other_side(app, found, record, self.has_fresh_record)
        }) else {
            reading.slot = None;
            return None;
        };

        if is_published(&found, record) && reading.answered_at >= reading.same_since + QUIET_TIME {
            reading.stood = Some(record.generation);
        }

        let unknown = addresses::difference(&found, &record.possibly_published()?);
        if !unknown.is_empty() {
            record.doubt(&unknown);
            // The safety rules have not seen them yet.
            pass.wake_at(Some(pass.now + Duration::from_secs(1)));
            return None;
        }

        let servers = Vec::from_iter(app.instances.iter().filter(|server| server.is_in(&found)));
        if servers.iter().any(|server| is_unjudged(server)) {
            return None;
        }
        let present = servers.iter().filter(|server| server.member.is_running() || server.serves()).count();
        if present < reading.present {
            reading.restart_wait(pass.now);
        }
        reading.present = present;

        let Some(set) = next_set(app, &found, &servers, desired?) else {
            reading.slot = None;
            return None;
        };
        if is_contested && !addresses::difference(&found, &set).is_empty() {
            return Some(set.into());
        }
        // An empty name serves nobody, so there is nothing to wait for.
        let quiet_at = (reading.changed_at + QUIET_TIME).max(repairs_from) + reading.patience;
        let ready_at = if found.is_empty() { pass.now } else { quiet_at.max(pass.now) };
        reading.has_reached_slot(pass, app, ready_at).then(|| set.into())
    }
}

impl Reading {
    fn restart_wait(&mut self, now: Instant) {
        self.changed_at = now;
        self.present = 0;
        self.slot = None;
    }

    /// Whether somebody has only added missing servers to a set that had stood.
    fn shows_trial(&self, app: &AppDecision, found: &[Address], record: &Record) -> bool {
        let published = record.addresses();
        self.stood == Some(record.generation)
            && app
                .instances
                .iter()
                .any(|server| !server.member.is_running() && server.is_in(found) && !server.is_in(published))
            && app.instances.iter().all(|server| server.is_in(found) || !server.is_in(published))
    }

    /// Whether another side has written since this one lost the quorum. `found` is what DNS has.
    fn shows_other_side(
        &self,
        app: &AppDecision,
        found: &[Address],
        record: &Record,
        has_fresh_record: bool,
    ) -> bool {
        // Two removals have overlapped, and have left nothing.
        if found.is_empty() && self.has_removed {
            return false;
        }
        if record.generation > self.generation && record.certain {
            return !is_published(found, record);
        }
        let was_removed = |server: &Instance| server.is_in(record.addresses()) && !server.is_in(found);
        has_fresh_record && app.instances.iter().any(|server| server.is_good() && was_removed(server))
    }

    /// Whether this node's first slot after `ready_at` has come, and the name servers have answered since.
    fn has_reached_slot(&mut self, pass: &mut Pass<'_>, app: &AppDecision, ready_at: Instant) -> bool {
        let slot = *self.slot.get_or_insert_with(|| {
            let place = app.instances.partition_point(|server| *server.node < *pass.world.node);
            let date = pass.world.unix_now + ready_at.since(pass.now).as_secs();
            let slot = ready_at + time_to_slot(date, place, app.instances.len());
            self.next_question = self.next_question.min(slot);
            slot
        });
        self.answered_at >= slot && pass.now.since(self.answered_at) < 2 * ASK_OFTEN
    }
}

fn is_published(found: &[Address], record: &Record) -> bool {
    hash(found) == hash(record.addresses())
}

/// How long after `date` the next slot begins for the server at this `place` among `servers`.
fn time_to_slot(date: u64, place: usize, servers: usize) -> Duration {
    let slots = servers.clamp(1, SLOTS_MAX);
    let (start, round) = ((place % slots) as u64 * SLOT_SECS, slots as u64 * SLOT_SECS);
    Duration::from_secs((start + round - date % round) % round)
}

/// Gives each address its server. Returns `None` if one belongs to no known server, which may work and cannot be probed.
fn addresses_of_servers(app: &AppDecision, answer: &[IpAddr]) -> Option<Vec<Address>> {
    let known = app.addresses(&|_| true);
    answer.iter().map(|&addr| known.iter().find(|address| address.addr == addr).cloned()).collect()
}

/// Whether it is still open if the server works. A step waits for that, so that DNS changes only once.
fn is_unjudged(server: &Instance) -> bool {
    server.member == State::Suspect || (server.member == State::Dead && server.verdict() == Verdict::Pending)
}

/// The step from what DNS has, `found`, towards `desired`. `servers` are those in `found`.
fn next_set(
    app: &AppDecision,
    found: &[Address],
    servers: &[&Instance],
    desired: &[Address],
) -> Option<Vec<Address>> {
    let is_desired = |server: &Instance| server.is_in(desired);
    let has_missing_server = servers.iter().any(|server| server.serves() && !server.member.is_running());
    // In an overload, the missing servers may only be too slow for the probes.
    let has_working_server =
        servers.iter().any(|server| server.serves() && is_desired(server) && !server.is_overloaded());
    // A server that takes the writes of a site with a primary is added only by a majority.
    let may_add = |server: &Instance| {
        let takes_writes =
            if app.has_read_only_standby { server.is_only_writer } else { app.primary.is_some() };
        !has_missing_server && !takes_writes && server.serves() && is_desired(server)
    };
    let may_remove = |server: &Instance| {
        let fails_here = server.member.is_running() && !server.serves();
        !is_desired(server) && if has_missing_server { fails_here } else { has_working_server }
    };

    let added = app.addresses(&|server| !server.is_in(found) && may_add(server));
    let removed = app.addresses(&|server| server.is_in(found) && may_remove(server));
    if added.is_empty() && removed.is_empty() {
        return None;
    }
    // The name servers do not show the types of address that the handler leaves alone.
    let staying = app.addresses(&|server| server.is_in(found) || may_add(server));
    let staying =
        Vec::from_iter(staying.into_iter().filter(|address| addresses::contains(desired, address.addr)));
    Some(addresses::union(&staying, &addresses::difference(found, &removed)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn five_servers_never_share_a_slot() {
        for date in 1_000..1_040 {
            let mut starts = [0, 1, 2, 3, 4].map(|place| time_to_slot(date, place, 5).as_secs());
            starts.sort_unstable();
            assert!(starts[0] < SLOT_SECS && starts.array_windows().all(|[a, b]| b - a == SLOT_SECS));
        }
    }
}
