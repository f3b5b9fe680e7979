//! What the attempts to join one entry of the setting `join` have shown so far.
//!
//! A host name may have several addresses. An attempt exchanges member lists with each of them, but `status` shows only one
//! error. That is the latest, unless an earlier one is more useful.

use core::net::SocketAddr;

use super::error::JoinError;

/// The results so far for one entry of `join`.
#[derive(Default)]
pub(super) struct Results {
    /// The entry was reached at least once since this process started.
    pub reached: bool,
    /// The addresses whose last exchange succeeded.
    answered: Vec<SocketAddr>,
    /// The error that `status` shows. A successful exchange clears it.
    failure: Option<LastFailure>,
}

/// A failed exchange or lookup.
struct LastFailure {
    /// The address with which the exchange has failed, or `None` if the lookup has failed.
    addr: Option<SocketAddr>,
    error: JoinError,
}

impl Results {
    pub fn error(&self) -> Option<&JoinError> {
        self.failure.as_ref().map(|failure| &failure.error)
    }

    /// Records the result of an exchange with `peer`. `addrs` are the entry's present addresses. Returns true if both this
    /// exchange and the previous one with `peer` succeeded.
    pub fn record_exchange(
        &mut self,
        addrs: &[SocketAddr],
        peer: SocketAddr,
        error: Option<JoinError>,
    ) -> bool {
        let answered_before = self.answered.contains(&peer);
        self.answered.retain(|addr| *addr != peer && addrs.contains(addr));
        if let Some(error) = error {
            self.record_error(addrs, Some(peer), error);
            return false;
        }
        self.failure = None;
        self.answered.push(peer);
        self.reached = true;
        answered_before
    }

    /// Stores `error`, which came from `addr`, or from the lookup if that is `None`.
    ///
    /// A *refusal* is an error from a server that was reachable, but did not accept our request. It tells the operator
    /// more than a timeout does. So a stored refusal from another of `addrs` is replaced only by another refusal.
    pub fn record_error(&mut self, addrs: &[SocketAddr], addr: Option<SocketAddr>, error: JoinError) {
        let another_refuses =
            self.refusing_addr().is_some_and(|refusing| Some(refusing) != addr && addrs.contains(&refusing));
        if error.is_refusal || !another_refuses {
            self.failure = Some(LastFailure { addr, error });
        }
    }

    /// Records that a member runs at one of the entry's addresses. A stored error then stops counting as a refusal.
    /// Otherwise, if that member failed later, the old refusal would hide the new error.
    pub fn record_running_member(&mut self) {
        self.reached = true;
        if let Some(failure) = &mut self.failure {
            failure.error.is_refusal = false;
        }
    }

    /// The address from which the stored error came, if that error is a refusal.
    fn refusing_addr(&self) -> Option<SocketAddr> {
        let failure = self.failure.as_ref()?;
        if failure.error.is_refusal { failure.addr } else { None }
    }
}
