//! The Overdue rule. The runner is computed from tags, but gossip can miss a node, above all in a partition. Two nodes
//! may then each leave a run to the other. So if the runner does not start a run that is due, the node that is next in
//! line fetches the runner's current tags. They may show that the supposed runner is not available, so that this node
//! takes over.

use core::time::Duration;

use crate::delivery::inputs::config::Config;
use crate::delivery::runs::context::Pass;
use crate::delivery::runs::output::Action;
use crate::time::Instant;

/// The time that the runner gets in addition to the handler's settings `debounce` and `min_interval`. It needs this
/// time to probe failed members, and for gossip to spread the start of its run.
const SLACK: Duration = Duration::from_secs(7);

/// This node's watch on a runner that should start a run.
#[derive(Clone, Copy)]
pub struct Overdue {
    /// When the watch began.
    since: Instant,
    /// When the runner is next asked for its tags. The pause doubles with each request.
    ask_at: Instant,
}

impl Overdue {
    pub fn new(now: Instant, config: &Config) -> Self {
        Self { since: now, ask_at: now + config.debounce.max(config.min_interval) + SLACK }
    }

    /// Asks `runner` for its tags, if the time has come.
    pub fn update(&mut self, pass: &mut Pass<'_>, runner: &str) {
        if pass.has_reached(self.ask_at) {
            pass.out.actions.push_back(Action::FetchTags { node: runner.into() });
            self.ask_at = pass.now + pass.now.since(self.since);
            pass.wake_at(Some(self.ask_at));
        }
    }
}
