//! Orders an app's servers by their last failure. If only `publish_max` servers are published, the steadiest are preferred.
//!
//! The servers' clocks may differ, so counters stand in for times (a Lamport clock): a server that recovers takes a
//! number above all that it sees, and announces it in a tag. The one with the lowest number has gone longest without a
//! failure. For example, all begin with 0. If par1 fails and recovers, it takes 1. If fra1 does so later, it takes 2,
//! and now comes after par1.

use super::instance::Instance;

/// The number that a server announces while its failure lasts. It sorts last.
const FAILING: u32 = u32::MAX;

/// The number of this server's last failure. A new server has none until it has heard the others.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct LastFailure(pub Option<u32>);

impl LastFailure {
    pub fn handle_failure(&mut self) {
        self.0 = Some(FAILING);
    }

    /// Call this while the app is up. If this server has just recovered, it takes a number above those of all
    /// `instances`, which must be current.
    ///
    /// A new server has proved nothing yet, so it does the same. If no server has ever failed, it takes 0 like the
    /// others.
    pub fn handle_up(&mut self, instances: &[Instance]) {
        if matches!(self.0, None | Some(FAILING)) {
            let numbers = instances.iter().filter_map(|instance| instance.last_failure);
            let latest = numbers.filter(|&number| number < FAILING).max().unwrap_or(0);
            self.0 = Some(if self.0.is_none() && latest == 0 { 0 } else { latest + 1 });
        }
    }

    pub fn number(self) -> u32 {
        self.0.unwrap_or(0)
    }
}

/// Returns a function that gives the number of each node's last failure. A running node that announces no number may
/// have no `publish_max` in its file yet. All nodes must choose alike, so then all servers get the same
/// number, and the name decides.
pub fn order(instances: &[Instance]) -> impl Fn(&str) -> u32 {
    let is_agreed = instances.iter().all(|it| it.last_failure.is_some() || !it.member.is_running());
    move |node| match instances.binary_search_by(|instance| (*instance.node).cmp(node)) {
        Ok(index) if is_agreed => instances[index].last_failure.unwrap_or(FAILING),
        _ => FAILING,
    }
}
