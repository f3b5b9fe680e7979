//! The runner watches DNS for the address of a failed member.
//!
//! That member may be alive and cut off. It then adds its address as a trial, and takes the name for itself if nobody undoes
//! that within a minute (`minority.rs`). The resyncs alone are too slow for that after the first 15 minutes of a split.

use core::net::IpAddr;
use core::time::Duration;

use crate::delivery::inputs::world::AppDecision;
use crate::delivery::runs::context::Pass;
use crate::safety::addresses::{Address, contains};
use crate::time::Instant;

/// This and one run must take less than [`crate::safety::quorum::QUIET_TIME`].
const ASK_EVERY: Duration = Duration::from_secs(30);

/// One job's watch. It exists while this node is the runner, and a member has failed.
#[derive(Default)]
pub struct TrialWatch {
    next_question: Instant,
    /// The name servers' answer, until the next pass has judged it.
    answer: Option<Box<[IpAddr]>>,
    state: Seen,
}

/// What DNS has shown since the last run.
#[derive(Clone, Copy, Default, PartialEq)]
enum Seen {
    /// The name servers may not have followed that run yet.
    #[default]
    Nothing,
    PublishedSet,
    Trial,
}

impl TrialWatch {
    /// Whether the name servers are to be asked now.
    pub fn poll_question(&mut self, pass: &mut Pass<'_>) -> bool {
        let is_due = pass.has_reached(self.next_question);
        if is_due {
            self.next_question = pass.now + ASK_EVERY;
            pass.wake_at(Some(self.next_question));
        }
        is_due
    }

    pub fn handle_answer(&mut self, addresses: Option<&[IpAddr]>) {
        self.answer = addresses.map(Box::from);
    }

    /// Judges the last answer. A trial keeps the published servers, and adds a failed one. An answer without any published
    /// server is from a side that has a quorum too, and is left to the resyncs.
    pub fn update(&mut self, app: &AppDecision, published: &[Address]) {
        let Some(answer) = self.answer.take() else { return };
        let is_added = |addr: &IpAddr| answer.contains(addr) && !contains(published, *addr);
        let mut failed = app.instances.iter().filter(|server| !server.member.is_running());

        if !failed.any(|server| server.addrs.iter().any(is_added)) {
            self.state = Seen::PublishedSet;
        } else if self.state == Seen::PublishedSet && published.iter().any(|it| answer.contains(&it.addr)) {
            self.state = Seen::Trial;
        }
    }

    /// Whether a run must undo a trial.
    pub fn has_seen_trial(&self) -> bool {
        self.state == Seen::Trial
    }

    pub fn handle_run(&mut self) {
        self.state = Seen::Nothing;
    }
}
