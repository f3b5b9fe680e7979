//! Decides whether a probed node serves although it gives an answer that the app's check would reject.
//!
//! The app's own server may forbid `/health` to remote clients, or only redirect. But the answer may also come from an
//! unrelated server that took over the address, which would then stay in DNS forever. So the probe asks healthy servers
//! one by one, and the node counts as serving if one of them answers the same way, for example also with 403.
//!
//! A 5xx status is judged more strictly: it counts as serving only if no healthy server gives a different answer. One
//! healthy server with the same error is not enough, because it may have just broken too, while others work.

use crate::check::attempt::{Outcome, Unexpected};

/// The answers that one probe has got: first those of the probed node, and then those of healthy servers.
#[derive(Default)]
pub(super) struct Comparison {
    /// The probed node's answers that the app's check would reject.
    unexpected: Vec<Outcome>,
    /// One of the probed node's addresses has given the expected answer.
    has_passed: bool,
    /// The probed node has sent a page without the expected text.
    lacks_text: bool,
    /// An HTTPS request to the probed node has failed before its timeout, as it does for a stranger's certificate.
    was_refused: bool,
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
            // There was no answer.
            Outcome::Fail(_) | Outcome::Closed(_) | Outcome::NotTried(_) | Outcome::NoResources(_) => false,
            // The page lacks the expected text. Only the error message is compared between servers. The remarks that
            // come with it, such as when the certificate expires, may differ for each.
            Outcome::Mismatch(text, _) => {
                self.lacks_text |= self.is_asking_node();
                self.handle(&Outcome::Wrong(text.clone()))
            }
            _ if self.is_asking_node() => self.handle_node_answer(outcome),
            _ => self.handle_peer_answer(outcome),
        }
    }

    /// Takes an answer of the probed node. Returns true if it is the expected one.
    fn handle_node_answer(&mut self, answer: &Outcome) -> bool {
        if matches!(answer, Outcome::Pass(_) | Outcome::PassWith(..)) {
            self.has_passed = true;
            return true;
        }
        self.unexpected.push(answer.clone());
        false
    }

    /// Takes the answer of a healthy server. Returns true if it is the same as the probed node's, and not a 5xx status.
    fn handle_peer_answer(&mut self, answer: &Outcome) -> bool {
        let is_same = self.unexpected.contains(answer);
        match answer {
            Outcome::ServerError(_) if is_same => self.peer_shares_error = true,
            // The probed node's page lacks the text, and this server gives an error, perhaps under load. That does not
            // show whether its page has the text, so it counts neither way.
            Outcome::ServerError(_) if self.lacks_text => {}
            _ if is_same => return true,
            _ => self.peer_differs = true,
        }
        false
    }

    /// Like [`Comparison::handle`], for the HTTPS request that follows a successful plain connection.
    pub(super) fn handle_https(&mut self, outcome: &Outcome) -> bool {
        match outcome {
            // This machine could not start the request. If it was meant for the probed node, that node's open port
            // counts as serving. If it was meant for a healthy server, it shows nothing.
            _ if !outcome.was_tried() => self.is_asking_node(),
            Outcome::Fail(_) | Outcome::Closed(_) => {
                self.was_refused |= self.is_asking_node();
                self.handle_no_https_reply()
            }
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

    /// Whether the probed node serves, after all healthy servers were asked without an early decision. It does not if
    /// any of them answered differently. Otherwise its unexpected answer counts as serving, but a 5xx status only if a
    /// healthy server gave it too.
    pub(super) fn serves(&self) -> bool {
        let is_server_error = |answer: &Outcome| matches!(answer, Outcome::ServerError(_));
        !self.peer_differs
            && self.unexpected.iter().any(|answer| self.peer_shares_error || !is_server_error(answer))
    }

    /// Whether the outcomes still come from the probed node, and not yet from a healthy server.
    pub(super) fn is_asking_node(&self) -> bool {
        self.peers_asked == 0
    }

    /// Whether the probed node has given anything to compare: an unexpected reply, or an open HTTPS port without a
    /// reply.
    pub(super) fn has_unexpected_answer(&self) -> bool {
        !self.unexpected.is_empty()
    }

    /// Like [`Comparison::has_unexpected_answer`], but an open port without a reply does not count.
    pub(super) fn has_unexpected_reply(&self) -> bool {
        self.unexpected.iter().any(|outcome| *outcome != no_reply())
    }

    /// Whether the probed node's port was open, but no HTTPS request got a reply.
    pub(super) fn is_only_open(&self) -> bool {
        self.has_unexpected_answer() && !self.has_unexpected_reply() && !self.has_passed
    }

    /// Whether no HTTPS request got a reply, and one of them has failed in another way than by a timeout.
    pub(super) fn was_only_refused(&self) -> bool {
        self.is_only_open() && self.was_refused
    }

    /// How the probed node's answer differs from the expected one, unless one of its addresses has given that.
    pub(super) fn difference(&self) -> Option<Unexpected> {
        let has_other_status =
            self.unexpected.iter().any(|it| it.unexpected().is_some() && *it != no_reply());
        match (self.lacks_text, has_other_status) {
            _ if self.has_passed => None,
            (true, _) => Some(Unexpected::Text),
            (false, true) => Some(Unexpected::Status),
            (false, false) => None,
        }
    }
}

/// The outcome that a [`Comparison`] records for an HTTPS request that got no reply from an open port.
fn no_reply() -> Outcome {
    Outcome::Wrong("".into())
}
