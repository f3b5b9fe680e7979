//! Before a server refuses its visitors, it confirms that a substitute can take them.
//!
//! Gossip and check results may be old. So every three seconds a *round* begins: the check is repeated, and one
//! substitute is asked for a push/pull, gossip's exchange of the whole member list. The answer brings the substitute's
//! current tags. Only such an answer starts a run of the handler, which closes the door or keeps it closed for a few
//! more seconds.
//!
//! This has two effects. If all servers break one after another, the last one learns that no substitute is healthy, and
//! does not refuse visitors. And in a partition no answer comes, so the door soon opens again.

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
    /// The peer that has last answered a push/pull in this round. It is cleared when `confirm` has looked at it.
    answer: Option<SocketAddr>,
}

impl Fence {
    /// Begins a round when one is due. If a substitute has answered in the current round, returns the time at which
    /// that round began.
    pub(super) fn confirm(
        &mut self,
        pass: &mut Pass<'_>,
        config: &Config,
        substitutes: &[Address],
    ) -> Option<Instant> {
        // The gossip addresses of the substitutes.
        let mut peers: Vec<SocketAddr> = Vec::new();
        for member in substitutes.iter().filter_map(|address| pass.world.member(&address.node)) {
            if !peers.contains(&member.addr) {
                peers.push(member.addr);
            }
        }
        // Nobody is asked during the backoff after a failed run.
        if peers.is_empty() || self.state.retry.retry_at.is_some_and(|at| !pass.has_reached(at)) {
            return None;
        }
        if let Some(round) = &mut self.round
            && !pass.has_reached(round.began + ROUND)
        {
            // The round is still open. An answer only counts if it is from a substitute. That one is asked again in the
            // next round.
            let answer = round.answer.take()?;
            self.next_substitute = peers.iter().position(|peer| *peer == answer)?;
            return Some(round.began);
        }
        // Begin a new round. The substitutes are asked in turn until one answers.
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
