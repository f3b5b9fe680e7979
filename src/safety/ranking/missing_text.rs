//! Handles a site on which no server's page has *the text* that the checks look for. That is more likely a changed page
//! than a broken site. So the checks then go by the HTTP status alone, and failover keeps working among the servers.
//!
//! Ranks compare from best to worst, so `<` means better.

use super::Ranking;
use super::instance::Instance;
use super::site::Site;
use super::verdict::Rank;

impl Ranking<'_> {
    /// Whether the checks should go by the status alone, because no usable server's page has the text.
    ///
    /// The servers without the text then count as up, and all other rules rank them as usual. This mode begins only if
    /// this node may act, and no server may be about to pass its checks. It ends when a usable server has the text.
    pub(super) fn ignores_text(&self, site: &Site<'_>) -> bool {
        let lacking = || site.servers.iter().filter(|server| server.report.lacks_text);
        // Some server that lacks the text must be running, or answer this node's probes.
        if !lacking().any(|server| server.member.is_running() || server.serves_unchecked()) {
            return false;
        }

        // A server without the text normally has the rank `Mismatch`. If one has a better rank, the mode has already
        // begun.
        let has_begun = lacking().any(|server| server.verdict().rank() < Rank::Mismatch);
        // Whether a server that does not lack the text stands in the way of the mode. One that works always does, if
        // visitors can get to it. One that only may serve keeps the mode from beginning, but does not end it. That is a
        // server without a result yet (`Unknown`) whose last check has not failed, or a published one that the operator
        // has taken out (`Excluded`).
        let is_better = |server: &Instance| match server.verdict().rank() {
            Rank::Well | Rank::Impaired => site.has(server) && !self.is_out_on_suspicion(site, server),
            Rank::Unknown => !has_begun && !server.fails_to_start(),
            Rank::Excluded => !has_begun && self.has_in_dns(server) && server.may_serve_though_excluded(),
            Rank::Mismatch | Rank::Failing | Rank::Dead => false,
        };
        let has_better = site.instances.iter().any(|server| !server.report.lacks_text && is_better(server));
        !has_better && (has_begun || self.may_act.is_ok())
    }
}
