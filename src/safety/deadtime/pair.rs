//! The deadtime rule in a cluster of two servers. No third node can confirm that the other server, the *partner*, is
//! silent. So the witnesses do: if they answer, this node's own network works.
//!
//! If only the link between the two is cut, both reach their witnesses, and both act. One of them therefore waits longer.
//! Otherwise each could delete the other's DNS record in the same second.

use core::time::Duration;

use super::Deadtime;

/// The extra wait of the server that acts second.
const LATER_OF_PAIR: Duration = Duration::from_secs(10);

impl Deadtime<'_> {
    /// Whether `node` is the only other voter, and the witnesses may confirm its silence.
    pub fn is_partner(&self, node: &str) -> bool {
        // `pair_deadtime` is the setting that turns the rule on for a pair.
        let has_witness = self.config.pair_deadtime && !self.config.witness.is_empty();
        has_witness && self.votes.is_pair() && self.voters.has_vote(node)
    }

    /// How much longer than `deadtime` this node waits before it removes `node`.
    pub(super) fn delay_in_pair(&self, node: &str) -> Duration {
        if self.is_partner(node) && self.acts_after(node) { LATER_OF_PAIR } else { Duration::ZERO }
    }

    /// Whether this node is the one that acts second.
    fn acts_after(&self, partner: &str) -> bool {
        // A standby acts first. Visitors go to the primary, so removing a dead primary is urgent, and removing a dead
        // standby is not.
        if self.primary == Some(self.me) {
            return true;
        }
        if self.primary == Some(partner) {
            return false;
        }
        // Without a primary, the server whose name sorts first acts first.
        partner < self.me
    }
}
