//! One probe, from its start to its end. It connects to all addresses of its endpoint together, and ends at the first right
//! answer. If it gets only unexpected answers, it asks healthy servers one by one, and a [`Comparison`] decides whether the
//! probed node serves.

use super::PROBE_TIMEOUT;
use super::comparison::Comparison;
use super::connections::{ConnectionKind, Connections, OpenConnection, ProbeId};
use super::wanted::WantedProbe;
use crate::check::attempt::Outcome;
use crate::time::Instant;

/// A probe that is under way.
pub(super) struct RunningProbe {
    pub(super) began: Instant,
    /// When the open connections time out.
    pub(super) timeout_at: Instant,
    /// The connections that have no outcome yet.
    pub(super) open: Vec<OpenConnection>,
    /// The answers so far.
    pub(super) comparison: Comparison,
    /// The number of connections that could be started. Some addresses may always be unreachable from here, such as IPv6
    /// ones. The probe has no result only if this is zero.
    pub(super) connections_made: usize,
    /// A handler's run is waiting for this probe.
    pub(super) is_awaited: bool,
}

/// Where a probe stands after one of its connections has ended.
pub(super) enum Progress {
    /// The endpoint is known to serve.
    Serves,
    /// The port is open, and the HTTPS request has taken the connection's place.
    HttpsRequested,
    /// Other connections may still bring an answer.
    OthersOpen,
    /// No connection is left, and none has shown that the endpoint serves.
    AllEnded,
}

/// What follows once a probe's connections have ended or timed out.
pub(super) enum Continuation {
    AsksHealthyServer,
    Ends { serves: bool },
}

impl RunningProbe {
    /// Opens one connection to each address of the endpoint.
    pub(super) fn start(
        now: Instant,
        wanted: &WantedProbe,
        is_awaited: bool,
        connections: &mut Connections,
    ) -> Self {
        Self {
            began: now,
            timeout_at: now + PROBE_TIMEOUT,
            open: wanted
                .targets
                .iter()
                .map(|target| connections.connect(&wanted.with_request(target)))
                .collect(),
            comparison: Comparison::default(),
            connections_made: wanted.targets.len(),
            is_awaited,
        }
    }

    /// Takes the outcome of one of this probe's connections.
    pub(super) fn handle_outcome(
        &mut self,
        now: Instant,
        id: ProbeId,
        outcome: &Outcome,
        connections: &mut Connections,
    ) -> Progress {
        let Some(position) = self.open.iter().position(|connection| connection.id == id) else {
            return Progress::OthersOpen;
        };

        let serves = match self.open.remove(position).kind {
            // An HTTPS probe first makes a plain connection. That has succeeded, so the request itself follows.
            ConnectionKind::BeforeHttps(target) if outcome.passed() => {
                self.open.push(connections.start(target, ConnectionKind::Https));
                self.timeout_at = now + PROBE_TIMEOUT;
                return Progress::HttpsRequested;
            }
            ConnectionKind::Https => self.comparison.handle_https(outcome),
            ConnectionKind::Plain | ConnectionKind::BeforeHttps(_) => {
                // This machine could not even start a connection to the probed node.
                if self.comparison.is_asking_node() && !outcome.was_tried() {
                    self.connections_made = self.connections_made.saturating_sub(1);
                }
                self.comparison.handle(outcome)
            }
        };

        if serves {
            Progress::Serves
        } else if self.open.is_empty() {
            Progress::AllEnded
        } else {
            Progress::OthersOpen
        }
    }

    /// Stops waiting for the open connections. Asks the next healthy server if there is an answer to compare.
    pub(super) fn go_on(
        &mut self,
        now: Instant,
        wanted: &WantedProbe,
        connections: &mut Connections,
    ) -> Continuation {
        // An HTTPS request that is still open has timed out at an open port. That is compared like an unexpected
        // answer.
        if self.has_open_https_request() {
            let serves = self.comparison.handle_no_https_reply();
            if serves {
                return Continuation::Ends { serves };
            }
        }
        let peer = match wanted.healthy_peers.get(self.comparison.peers_asked) {
            Some(peer) if self.comparison.has_unexpected_answer() => peer,
            _ => return Continuation::Ends { serves: self.comparison.serves() },
        };

        self.comparison.peers_asked += 1;
        self.timeout_at = now + PROBE_TIMEOUT;
        connections.abort_all(&mut self.open);
        self.open.push(connections.connect(&wanted.with_request(peer)));
        Continuation::AsksHealthyServer
    }

    fn has_open_https_request(&self) -> bool {
        self.open.iter().any(|connection| matches!(connection.kind, ConnectionKind::Https))
    }
}
