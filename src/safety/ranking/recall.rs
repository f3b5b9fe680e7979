//! Brings a server back into DNS although its picored has failed. For example, picored crashes on par1, whose web server
//! goes on serving. Later par1 fails one probe and leaves DNS. It cannot announce that it is up again, so this node
//! *recalls* it while the site needs it. A recalled server is published as soon as it answers a probe.

use std::rc::Rc;

use super::site::{Site, SiteState};
use super::{Memory, Ranking};
use crate::membership::State;
use crate::safety::Verify;

impl Ranking<'_> {
    /// Case `recall`: returns the failed members that may be published again. Such a server went on serving after its
    /// picored had failed, and has left DNS since. It may return while the site needs it. Also updates
    /// `memory.seen_serving`, the list of failed members that have been seen serving.
    pub(super) fn recalled(&self, site: &Site<'_>, memory: &mut Memory) -> Vec<Rc<str>> {
        // Only a probe that asks for a page can bring a server back. An open port may belong to somebody else by now.
        let asks_for_page = matches!(self.policy.verify.as_deref(), Some(Verify::Http { .. }));
        let seen_before = core::mem::take(&mut memory.seen_serving);
        let mut recalled = Vec::new();

        for server in site.instances.iter().filter(|server| server.member == State::Dead) {
            // Skip a member that has never stayed in DNS by answering probes since it failed.
            if !server.is_kept_by_probe() && !seen_before.contains(&server.node) {
                continue;
            }
            memory.seen_serving.push(server.node.clone());

            if asks_for_page && !self.has_in_dns(server) {
                let need = site.need_for(server, self.policy);
                // `is_short`: too few other servers are well.
                if need.is_short || need.site == SiteState::Overloaded {
                    recalled.push(server.node.clone());
                }
            }
        }
        recalled
    }
}
