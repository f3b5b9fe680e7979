//! Decides whether a probed node serves although it gives an answer that the app's check would reject.
//!
//! The app's own server may forbid `/health` to remote clients, or only redirect. But the answer may also come from an
//! unrelated server that took over the address, which would then stay in DNS forever. So the probe asks healthy servers one
//! by one, and the node counts as serving if one of them answers the same way, for example also with 403. For a 5xx status,
//! none may answer otherwise: a server that counts as healthy can be broken too, and visitors would go on getting the
//! error.

use crate::check::attempt::Outcome;

/// The answers that one probe has got: first those of the probed node, and then those of healthy servers.
#[derive(Default)]
pub(super) struct Comparison {
    /// The probed node's unexpected answers.
    unexpected: Vec<Outcome>,
    /// One of the probed node's addresses has given the expected answer.
    has_passed: bool,
    /// The probed node has sent a page without the expected text.
    lacks_text: bool,
    /// How many healthy servers have been asked. While this is 0, outcomes are the probed node's own.
    pub(super) peers_asked: usize,
    /// A healthy server answered differently.
    peer_differs: bool,
    /// A healthy server gave the same 5xx status.
    pub(super) peer_shares_error: bool,
}

impl Comparison {
    /// Takes the outcome of a connection. Returns true as soon as the probed node is known to serve.
    pub(super) fn handle(&mut self, outcome: &Outcome) -> bool {
        match outcome {
            Outcome::Fail(_) | Outcome::Closed(_) | Outcome::NotTried(_) | Outcome::NoResources(_) => false,
            // Only the error's text is compared, because each server may have a certificate of its own.
            Outcome::Mismatch(text, _) => {
                self.lacks_text |= self.is_asking_node();
                self.handle(&Outcome::Wrong(text.clone()))
            }
            _ if self.is_asking_node() => self.handle_node_answer(outcome),
            _ => self.handle_peer_answer(outcome),
        }
    }

    fn handle_node_answer(&mut self, answer: &Outcome) -> bool {
        if matches!(answer, Outcome::Pass(_) | Outcome::PassWith(..)) {
            self.has_passed = true;
            return true;
        }
        self.unexpected.push(answer.clone());
        false
    }

    fn handle_peer_answer(&mut self, answer: &Outcome) -> bool {
        let is_same = self.unexpected.contains(answer);
        match answer {
            Outcome::ServerError(_) if is_same => self.peer_shares_error = true,
            // A healthy server that fails under load does not show whether its own page has the text.
            Outcome::ServerError(_) if self.lacks_text => {}
            _ if is_same => return true,
            _ => self.peer_differs = true,
        }
        false
    }

    /// Like [`Comparison::handle`], for the HTTPS request that follows a successful plain connection.
    pub(super) fn handle_https(&mut self, outcome: &Outcome) -> bool {
        match outcome {
            // The request could not be started. The probed node's open port then counts as an answer.
            _ if !outcome.was_tried() => self.is_asking_node(),
            Outcome::Fail(_) | Outcome::Closed(_) => self.handle_no_https_reply(),
            answer => self.handle(answer),
        }
    }

    /// Handles an HTTPS request that failed or timed out at an open port. All such failures count as the same answer,
    /// because this node's clock, trust store or link may be the cause.
    pub(super) fn handle_no_https_reply(&mut self) -> bool {
        // If only the healthy server fails in this way, that says nothing about the probed node.
        if !self.is_asking_node() && !self.unexpected.contains(&no_reply()) {
            return false;
        }
        self.handle(&no_reply())
    }

    /// The result after all healthy servers were asked. If none answered, anything but a 5xx status counts as serving.
    pub(super) fn serves(&self) -> bool {
        let is_server_error = |answer: &Outcome| matches!(answer, Outcome::ServerError(_));
        !self.peer_differs
            && self.unexpected.iter().any(|answer| self.peer_shares_error || !is_server_error(answer))
    }

    pub(super) fn is_asking_node(&self) -> bool {
        self.peers_asked == 0
    }

    pub(super) fn has_unexpected_answer(&self) -> bool {
        !self.unexpected.is_empty()
    }

    /// Whether the probed node has sent an unexpected reply. An open port without a reply does not count.
    pub(super) fn has_unexpected_reply(&self) -> bool {
        self.unexpected.iter().any(|outcome| *outcome != no_reply())
    }

    /// Whether the probed node's port was open, but no HTTPS request got a reply.
    pub(super) fn is_only_open(&self) -> bool {
        self.has_unexpected_answer() && !self.has_unexpected_reply() && !self.has_passed
    }

    /// Whether the probed node has sent a page without the expected text, and none with it.
    pub(super) fn lacks_text(&self) -> bool {
        self.lacks_text && !self.has_passed
    }
}

/// The outcome that a [`Comparison`] records for an HTTPS request that got no reply from an open port.
fn no_reply() -> Outcome {
    Outcome::Wrong("".into())
}
