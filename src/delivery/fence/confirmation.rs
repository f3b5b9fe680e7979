//! Before a server refuses its visitors, it confirms that a substitute can take them.
//!
//! Gossip and check results may be old. So every three seconds a *round* begins: the check is repeated, and one
//! substitute is asked for a push/pull, gossip's exchange of the whole member list. Only its answer starts a run. The
//! server that breaks last finds no substitute that way, and a partition ends the renewals at once.

use core::net::SocketAddr;
use core::time::Duration;

use super::{Fence, app};
use crate::delivery::inputs::config::Config;
use crate::delivery::runs::context::Pass;
use crate::delivery::runs::output::Action;
use crate::safety::Address;
use crate::time::Instant;

/// How often a substitute is asked while the door should be closed.
const ROUND: Duration = Duration::from_secs(3);

/// One attempt to confirm that a substitute can take this server's visitors.
pub(super) struct ConfirmationRound {
    began: Instant,
    /// The peer of the last push/pull, until a run follows.
    answer: Option<SocketAddr>,
}

impl Fence {
    /// Begins a round when one is due. Returns when the current one began, if a substitute has answered in it.
    pub(super) fn confirm(
        &mut self,
        pass: &mut Pass<'_>,
        config: &Config,
        substitutes: &[Address],
    ) -> Option<Instant> {
        let mut peers: Vec<SocketAddr> = Vec::new();
        for member in substitutes.iter().filter_map(|address| pass.world.member(&address.node)) {
            if !peers.contains(&member.addr) {
                peers.push(member.addr);
            }
        }
        if peers.is_empty() || self.state.retry.retry_at.is_some_and(|at| !pass.has_reached(at)) {
            return None;
        }
        if let Some(round) = &mut self.round
            && !pass.has_reached(round.began + ROUND)
        {
            // The round is still open. A substitute that has answered is asked again in the next one.
            let answer = round.answer.take()?;
            self.next_substitute = peers.iter().position(|peer| *peer == answer)?;
            return Some(round.began);
        }
        let position = self.next_substitute % peers.len();
        pass.out.actions.push_back(Action::Confirm { app: app(config)?.into(), peer: peers[position] });
        self.round = Some(ConfirmationRound { began: pass.now, answer: None });
        self.next_substitute = position + 1;
        pass.wake_at(Some(pass.now + ROUND));
        None
    }

    /// Notes that `peer` has answered a push/pull, gossip's exchange of the whole member list. So its tags are current.
    pub fn handle_sync(&mut self, peer: SocketAddr) {
        if let Some(round) = &mut self.round {
            round.answer = Some(peer);
        }
    }
}
