//! Mode `picored1` makes a change one address at a time. Each call is a run.
//!
//! A *round* tries each outstanding call once. If the call for one address fails, the other addresses still get theirs.
//! The failed calls are repeated in the next round, after a backoff. Normally only the addresses that change get a
//! call. `picored sync` requests one for every known address.

use core::net::IpAddr;

use crate::delivery::inputs::config::Place;
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::Occurrence;
use crate::delivery::inputs::world::AppDecision;
use crate::delivery::records::record::Change;
use crate::safety::Decision;
use crate::safety::addresses::{Address, contains, union};

/// One call of a `picored1` handler, which adds or removes one address.
#[derive(Clone)]
pub struct AddressCall {
    pub address: Address,
    /// Whether the call adds the address. Otherwise it removes it.
    up: bool,
}

/// What a `picored1` job remembers between its calls.
#[derive(Default)]
pub struct Calls {
    /// The addresses for which `picored sync` has requested a call, even if they are already published or removed.
    pub requested_by_sync: Vec<Address>,
    /// Calls that failed in this round. They wait for the backoff while the others go ahead.
    failed: Vec<IpAddr>,
}

impl Calls {
    /// Requests a call for every known address, because the operator ran `picored sync`.
    pub fn repeat_all(&mut self, me: &str, place: Place, app: &AppDecision, desired: &[Address]) {
        let known = app.addresses(&|instance| match place {
            Place::One | Place::OnePerSide => true,
            // `may_still_serve` means that only a probe can tell whether the server works, because its picored has
            // failed. This node only probes the servers that it has published. So such a server is left out, or it
            // could get a removal although it works.
            Place::All => !instance.may_still_serve(),
            Place::SelfOnly => *instance.node == *me,
        });
        *self = Self { requested_by_sync: union(desired, &known), failed: Vec::new() };
    }

    /// Adds the calls that `picored sync` has requested to `change`: an addition for each desired address, and a
    /// removal for each other one. An address that the safety rules keep as it is (`decision.held`) gets no removal
    /// until they release it.
    pub fn plan(&mut self, change: &mut Change, desired: &[Address], decision: &Decision) {
        let (up, mut down): (Vec<_>, Vec<_>) =
            self.requested_by_sync.iter().cloned().partition(|it| contains(desired, it.addr));
        down.retain(|address| decision.held.iter().all(|(held, _)| held.addr != address.addr));
        *change = Change { add: union(&change.add, &up), remove: union(&change.remove, &down) };
        // Forget the failed calls that are no longer needed.
        self.failed.retain(|&addr| contains(&change.add, addr) || contains(&change.remove, addr));
    }

    /// The next call. When all have failed, a new round begins.
    pub fn next(&mut self, change: &Change) -> Option<AddressCall> {
        if !self.has_untried(change) {
            self.failed.clear();
        }
        self.untried(change)
    }

    /// Whether `change` has a call that has not failed in this round.
    pub fn has_untried(&self, change: &Change) -> bool {
        self.untried(change).is_some()
    }

    /// The first call that has not failed in this round. Additions come first, because one address too many is better
    /// than one too few.
    fn untried(&self, change: &Change) -> Option<AddressCall> {
        // Each address is paired with the value of `up`.
        let mut calls =
            change.add.iter().map(|it| (it, true)).chain(change.remove.iter().map(|it| (it, false)));
        let (address, up) = calls.find(|(address, _)| !self.failed.contains(&address.addr))?;
        Some(AddressCall { address: address.clone(), up })
    }

    /// Notes the result of `call`.
    pub fn handle_exit(&mut self, call: &AddressCall, succeeded: bool) {
        self.requested_by_sync.retain(|address| address.addr != call.address.addr);
        if !succeeded {
            self.failed.push(call.address.addr);
        }
    }

    pub fn has_failed(&self) -> bool {
        !self.failed.is_empty()
    }
}

impl AddressCall {
    /// The call as a change of the published set.
    pub fn change(&self) -> Change {
        let one = core::slice::from_ref(&self.address);
        if self.up { Change::between(&[], one) } else { Change::between(one, &[]) }
    }

    /// The call as the event that the handler gets: `app-up` or `app-down`.
    pub fn event(self, app: &str) -> Occurrence {
        let kind = if self.up { EventKind::AppUp } else { EventKind::AppDown };
        Occurrence::about(kind, self.address.node, Some(app), vec![self.address.addr])
    }
}
