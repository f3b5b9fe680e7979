//! The Fetch rule: which peer this node asks for its records, and when.
//!
//! A *record* says what a handler has published or sent, and lists each node's last run. A peer is asked when it first
//! appears, and when a tag shows a *missing* run, one that this node's record lacks. The search for such a run ends at its
//! `lost_at`.
//!
//! The request is empty. The answer is a JSON list of [`SharedRecord`], one for each of the peer's `where: one` jobs and
//! `event` handlers. One request is open at a time.

use core::time::Duration;
use std::rc::Rc;

use serde::Serialize;

use crate::delivery::records::alert_log::SavedAlert;
use crate::delivery::records::record::{Record, Said};
use crate::delivery::records::replica::MissingRun;
use crate::delivery::runs::context::Pass;
use crate::delivery::runs::output::Action;
use crate::encoding::json::objects;
use crate::limits::FETCH_PEERS_MAX;
use crate::membership::{Knowledge, Member};
use crate::tags::Name;
use crate::time::Instant;

/// The pause between requests for the same missing run.
const ASK_AGAIN_AFTER: Duration = Duration::from_secs(1);
/// The pause between requests to a new peer that has not answered yet.
const RETRY_PEER_AFTER: Duration = Duration::from_secs(30);

objects! {
    /// One record in the answer to a peer.
    #[derive(Serialize)]
    pub struct SharedRecord requires handler, kind, app, record {
        pub handler: Box<str>,
        /// The handler's mode and `where`, such as `sync one`. A record of another kind is ignored.
        pub kind: Box<str>,
        pub app: Box<str>,
        pub record: Record,
        /// The last line that the job's newest run has printed.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub said: Option<Said>,
        /// The alert log of an `event` handler. The record of such a handler has an empty `app`.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub words: Vec<SavedAlert>,
    }
}

/// The state of this node's requests for records.
#[derive(Default)]
pub struct Fetcher {
    /// A request is open.
    is_asking: bool,
    /// The peers that are asked once when they appear, even if no run is missing. A peer's record may have runs of
    /// nodes that are gone, which no tag shows any more.
    peers: Vec<(Rc<str>, FetchState)>,
}

#[derive(Clone, Copy, PartialEq)]
enum FetchState {
    /// The first request has not been made, or has not ended.
    New,
    Answered,
    /// The last request has failed, and is repeated at `retry_at`.
    Failed {
        retry_at: Instant,
    },
}

impl Fetcher {
    /// Asks the next peer, if there is a reason. `keys` name the tags of this node's shared handlers, such as
    /// `dns.web`. `missing` has each missing run with the node that made it.
    pub fn update<'a>(
        &mut self,
        pass: &mut Pass<'_>,
        keys: &[&str],
        missing: impl Iterator<Item = (&'a Rc<str>, &'a mut MissingRun)>,
    ) {
        let peers: Vec<&Rc<str>> = pass
            .world
            .others()
            .filter(|member| can_answer(member, keys))
            .map(|member| &member.name)
            .collect();
        self.track(pass, &peers);
        if self.is_asking || peers.is_empty() {
            return;
        }
        if let Some(node) = peer_for_missing_run(pass, &peers, missing).or_else(|| self.next_peer(pass)) {
            self.is_asking = true;
            pass.out.actions.push_back(Action::FetchRecords { node });
        }
    }

    /// Forgets the peers that are gone, and picks new ones at random up to the limit.
    fn track(&mut self, pass: &mut Pass<'_>, peers: &[&Rc<str>]) {
        self.peers.retain(|(node, _)| peers.contains(&node));
        while self.peers.len() < peers.len().min(FETCH_PEERS_MAX) {
            let node = peers[pass.out.rng.below(peers.len())];
            if self.peers.iter().all(|(known, _)| known != node) {
                self.peers.push((node.clone(), FetchState::New));
            }
        }
    }

    /// A peer that was never asked, or else one whose failed request is due to be repeated.
    fn next_peer(&self, pass: &mut Pass<'_>) -> Option<Rc<str>> {
        let failed = self.peers.iter().find(|(_, state)| state.is_retry_due(pass)).map(|(node, _)| node);
        self.unasked_peer().or(failed).cloned()
    }

    /// A peer whose first request has not ended. No shared job runs until there is none.
    pub fn unasked_peer(&self) -> Option<&Rc<str>> {
        self.peers.iter().find(|(_, peer)| *peer == FetchState::New).map(|(node, _)| node)
    }

    /// Notes that the request to `node` has ended.
    pub fn handle_answer(&mut self, now: Instant, node: &str, answered: bool) {
        self.is_asking = false;
        if let Some((_, peer)) = self.peers.iter_mut().find(|(known, _)| **known == *node) {
            *peer = if answered {
                FetchState::Answered
            } else {
                FetchState::Failed { retry_at: now + RETRY_PEER_AFTER }
            };
        }
    }

    /// Makes sure that the peers are asked again, after a reload has added a job.
    pub fn forget_peers(&mut self) {
        self.peers.clear();
    }
}

impl FetchState {
    fn is_retry_due(self, pass: &mut Pass<'_>) -> bool {
        matches!(self, Self::Failed { retry_at } if pass.has_reached(retry_at))
    }
}

/// Whether `member` is running, and may have the record for one of the tags' `keys`.
fn can_answer(member: &Member, keys: &[&str]) -> bool {
    if !member.state.is_running() || !member.heard {
        return false;
    }
    // If only some of the member's tags are known, the job may be among the others.
    let may_have_job = keys
        .iter()
        .any(|key| member.knowledge() == Knowledge::Partial || member.tags().has(Name::Handler(key)));
    may_have_job && member.tags().has(Name::Version)
}

/// The peer to ask for a missing run now. The node that made the run is asked first, and after that any peer.
fn peer_for_missing_run<'a>(
    pass: &mut Pass<'_>,
    peers: &[&Rc<str>],
    mut missing: impl Iterator<Item = (&'a Rc<str>, &'a mut MissingRun)>,
) -> Option<Rc<str>> {
    let (node, run) = missing.find(|(_, run)| {
        pass.now < run.lost_at && run.asked_at.is_none_or(|at| pass.has_reached(at + ASK_AGAIN_AFTER))
    })?;
    let is_first = run.asked_at.is_none();
    run.asked_at = Some(pass.now);
    let peer = if is_first && peers.contains(&node) { node } else { peers[pass.out.rng.below(peers.len())] };
    Some(peer.clone())
}
