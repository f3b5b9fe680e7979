//! Numbers the connections of all probes, and queues the steps that tell the driver to open and abort them.
//!
//! An HTTPS request needs a child process. So a probe first makes a plain connection to the port, and requests the page
//! only if that succeeds.
//!
//! A probe tests whether a witness or another node's app answers, and may need several connections.

use std::collections::VecDeque;

use crate::check::attempt::Target;

/// Identifies one connection of a probe.
pub type ProbeId = u32;

/// An action for the driver.
#[derive(Clone, Debug, PartialEq)]
pub enum ProbeStep {
    Start { id: ProbeId, target: Target },
    Abort { id: ProbeId },
}

/// A connection whose outcome the driver has not reported yet.
pub(super) struct OpenConnection {
    pub(super) id: ProbeId,
    pub(super) kind: ConnectionKind,
}

/// The part that a connection plays in its probe.
pub(super) enum ConnectionKind {
    /// The target is not HTTPS.
    Plain,
    /// A plain connection. If the port accepts it, this HTTPS request follows.
    BeforeHttps(Target),
    /// The HTTPS request itself.
    Https,
}

/// The steps that wait for the driver, and the counter for the ids.
#[derive(Default)]
pub(super) struct Connections {
    steps: VecDeque<ProbeStep>,
    last_id: ProbeId,
}

impl Connections {
    /// Opens the first connection to `target`. For HTTPS, that is the plain one.
    pub(super) fn connect(&mut self, target: &Target) -> OpenConnection {
        match target.addr() {
            Some(addr) if target.is_https() => {
                self.start(Target::Tcp(addr), ConnectionKind::BeforeHttps(target.clone()))
            }
            _ => self.start(target.clone(), ConnectionKind::Plain),
        }
    }

    /// Tells the driver to open one connection to `target`, under a new id.
    pub(super) fn start(&mut self, target: Target, kind: ConnectionKind) -> OpenConnection {
        self.last_id = self.last_id.wrapping_add(1);
        self.steps.push_back(ProbeStep::Start { id: self.last_id, target });
        OpenConnection { id: self.last_id, kind }
    }

    /// Aborts these connections, and empties the list.
    pub(super) fn abort_all(&mut self, open: &mut Vec<OpenConnection>) {
        self.steps.extend(open.drain(..).map(|connection| ProbeStep::Abort { id: connection.id }));
    }

    pub(super) fn poll_step(&mut self) -> Option<ProbeStep> {
        self.steps.pop_front()
    }
}
