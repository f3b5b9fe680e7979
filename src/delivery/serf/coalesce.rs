//! Batches member events for `serf` handlers. Changes within one time window become one call per event kind. A member's
//! *line* is what the handler reads about it: its name, address, role and tags, separated by tabs.
//!
//! As in Serf (coalesce.go, coalesce_member.go), only a member's last change in a window counts. It is skipped if it
//! repeats the last delivered event, unless it is an update. So a member that fails and returns within one window is
//! not reported. picored differs from Serf 0.9.4 on purpose in these cases:
//!
//! - A join and an update in one window become a join with the new tags. Serf delivers only the update. Scripts would
//!   then miss most joins, because picored changes its tags right after it starts.
//! - An update is delivered once. Serf repeats it in every window until the member has another event.
//! - A member that moves fails at its old address and joins at the new one. Serf's scripts see the same events,
//!   because Serf accepts a new address only after the old one has failed.
//! - A plain memberlist program that leaves causes `member-leave`. Serf reports `member-failed` without a leave intent.
//! - Calls, and the members in a call, are in event order. Serf's order is random.

use core::time::Duration;
use std::rc::Rc;

use crate::collections::sorted_map::SortedMap;
use crate::delivery::inputs::event_kind::MemberEvent;
use crate::limits::SERF_KNOWN_MAX;
use crate::time::{Instant, earliest};

/// The longest time from a window's first change to its end (Serf's `CoalescePeriod`).
const WINDOW_MAX: Duration = Duration::from_secs(3);
/// A window also ends after this time without a change (Serf's `QuiescentPeriod`).
const QUIET: Duration = Duration::from_secs(1);

/// One handler call: the members that had the same event in one window.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberBatch {
    pub event: MemberEvent,
    pub members: Vec<MemberLine>,
}

/// A member and its line on stdin. All handlers share it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberLine {
    pub node: Rc<str>,
    pub text: Rc<[u8]>,
}

/// The result of one window.
#[derive(Default)]
pub struct Flushed {
    pub calls: Vec<MemberBatch>,
    /// The number of changes that were dropped because too many members were known.
    pub dropped: usize,
}

/// Collects the member events of the current window.
#[derive(Default)]
pub struct Coalescer {
    /// All members that are not forgotten, by name.
    known: SortedMap<Rc<str>, KnownMember>,
    /// The number of the next change. The numbers keep the changes in order.
    next: u64,
    window: Option<OpenWindow>,
    /// The number of changes that were dropped in this window, because `known` was full.
    dropped: usize,
}

/// The time window whose changes are being collected.
#[derive(Clone, Copy)]
struct OpenWindow {
    first_change: Instant,
    last_change: Instant,
}

struct KnownMember {
    /// The member's latest line.
    text: Rc<[u8]>,
    /// The last event that was delivered for it.
    delivered: Option<MemberEvent>,
    /// The number and kind of its last change in this window.
    pending: Option<(u64, MemberEvent)>,
    /// The line with its old address, if it moved after handlers saw it alive.
    line_before_move: Option<Rc<[u8]>>,
}

impl Coalescer {
    /// Records an event. `text` is the member's new line, or `None` to keep the last line of a removed member.
    pub fn push(&mut self, now: Instant, event: MemberEvent, node: &str, text: Option<Rc<[u8]>>) {
        let number = self.next;
        if let Some(known) = self.known.get_mut(node) {
            known.push(number, event, text);
        } else {
            let Some(text) = text else { return };
            if self.known.len() >= SERF_KNOWN_MAX {
                self.dropped = self.dropped.saturating_add(1);
                return;
            }
            let pending = Some((number, event));
            self.known
                .insert(node.into(), KnownMember { text, delivered: None, pending, line_before_move: None });
        }
        self.next += 1;
        let first_change = self.window.map_or(now, |window| window.first_change);
        self.window = Some(OpenWindow { first_change, last_change: now });
    }

    /// Returns the end of the open window, if any.
    pub fn deadline(&self) -> Option<Instant> {
        let window = self.window?;
        earliest([Some(window.first_change + WINDOW_MAX), Some(window.last_change + QUIET)])
    }

    /// Returns the window's calls once it has ended.
    pub fn flush(&mut self, now: Instant) -> Flushed {
        if self.deadline().is_none_or(|at| at > now) {
            return Flushed::default();
        }
        self.window = None;
        // Take each member's last change. A member that has moved first fails at its old address, and its update
        // becomes a join.
        let mut changes = Vec::new();
        let mut moved = Vec::new();
        for (node, known) in self.known.iter_mut() {
            let Some((number, mut event)) = known.pending.take() else { continue };
            if let Some(text) = known.line_before_move.take() {
                moved.push(MemberLine { node: node.clone(), text });
                known.delivered = Some(MemberEvent::Failed);
                if event == MemberEvent::Update {
                    event = MemberEvent::Join;
                }
            }
            let is_repeat = known.delivered == Some(event);
            known.delivered = Some(event);
            if !is_repeat || event == MemberEvent::Update {
                changes.push((number, event, MemberLine { node: node.clone(), text: known.text.clone() }));
            }
        }
        // `Reap` means that the member is forgotten.
        self.known.retain(|_, known| known.delivered != Some(MemberEvent::Reap));
        changes.sort_unstable_by_key(|&(number, ..)| number);
        let mut calls: Vec<MemberBatch> = Vec::new();
        // Report the old addresses first. A script that tracks names would drop a member that fails after its join.
        if !moved.is_empty() {
            calls.push(MemberBatch { event: MemberEvent::Failed, members: moved });
        }
        // Make one call for each kind of event.
        for (_, event, line) in changes {
            match calls.iter_mut().find(|call| call.event == event) {
                Some(call) => call.members.push(line),
                None => calls.push(MemberBatch { event, members: vec![line] }),
            }
        }
        Flushed { calls, dropped: core::mem::take(&mut self.dropped) }
    }
}

/// The address in a member's line, which is its second field.
fn address(line: &[u8]) -> Option<&[u8]> {
    line.split(|&byte| byte == b'\t').nth(1)
}

impl KnownMember {
    /// Notes the change with this `number`, and the member's new line if there is one.
    fn push(&mut self, number: u64, event: MemberEvent, text: Option<Rc<[u8]>>) {
        let was_reported_alive = matches!(self.delivered, Some(MemberEvent::Join | MemberEvent::Update));
        if let Some(text) = text {
            let before = core::mem::replace(&mut self.text, text);
            if was_reported_alive
                && self.line_before_move.is_none()
                && address(&before) != address(&self.text)
            {
                self.line_before_move = Some(before);
            }
        }

        // An update does not replace a join that the handlers have not heard of yet.
        let keeps_join = event == MemberEvent::Update
            && !was_reported_alive
            && matches!(self.pending, Some((_, MemberEvent::Join)));
        if !keeps_join {
            self.pending = Some((number, event));
        }
    }
}
