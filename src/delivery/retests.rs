//! Starts the periodic dry runs of the handlers that have the setting `retest`.
//!
//! A dry run shows that a node could take over, for example that its key for the DNS provider still works. `runs/retest/`
//! says when one is due, and judges its result. This file waits for a good moment, and builds the same run as
//! `picored test-handler` does.

use super::Delivery;
use super::handler::{Handler, ShutdownState};
use super::inputs::config::Config;
use super::inputs::world::World;
use super::runs::context::Pass;
use super::runs::pace::Purpose;
use super::test_run::TestRequest;
use crate::tags::Name;
use crate::time::Instant;

impl Delivery {
    /// Starts the dry runs that are due, and kills those that are no longer wanted.
    pub(super) fn start_retests(&mut self, now: Instant, world: &World<'_>) {
        // The last Unix time at which a peer's settings or secrets changed. A new key on a peer may mean that this
        // node's key is revoked, so it triggers a dry run.
        let changes = world.others().filter_map(|member| member.tags().get(Name::Changed)?.parse().ok());
        let last_change = changes.max().unwrap_or(0);

        for index in 0..self.handlers.len() {
            let handler = &mut self.handlers[index];
            if self.shutdown != ShutdownState::Running {
                handler.cancel_retest(&mut self.out);
                continue;
            }
            if handler.config.retest.is_none() {
                // A reload may have removed the setting.
                handler.cancel_retest(&mut self.out);
                handler.retest = None;
                continue;
            }

            let mut pass = Pass { now, world, out: &mut self.out };
            let due = handler.retest.get_or_insert_default().poll(&mut pass, &handler.config, last_change);
            if let Some(app_index) = due {
                self.try_retest(now, world, index, app_index);
            }
        }
    }

    /// Starts a dry run that is due, for one of the handler's apps. If it cannot start now, it stays due.
    fn try_retest(&mut self, now: Instant, world: &World<'_>, handler_index: usize, app_index: usize) {
        let Handler { config, child, .. } = &self.handlers[handler_index];
        let app = config.apps.get(app_index).map(|app| &**app);
        // Wait while a real run is under way, while this node has just started and does not know its peers, or while
        // there is nothing to publish.
        if child.is_some() || !world.is_past_settle || lacks_addresses(world, config, app) {
            return;
        }
        // Dry runs count towards the limits on how often the handler's program starts.
        if let Err(until) = self.out.pace.admit(now, config, Purpose::Retest) {
            Pass { now, world, out: &mut self.out }.wake_at(until);
            return;
        }

        let test = TestRequest { handler: &config.name, event: None, app, node: None, sends: false };
        let Ok(mut run) = self.test_run(now, world, test) else { return };
        let Handler { retest: Some(retest), config, .. } = &mut self.handlers[handler_index] else { return };
        // These two tell `picored-dns` how much of the provider's rate limit the run may use.
        run.set("PICORED_PURPOSE", Purpose::Retest.as_str().into());
        run.set("PICORED_SHARE", self.out.pace.share(config));
        retest.start(&mut Pass { now, world, out: &mut self.out }, config, run);
    }
}

/// Whether the handler publishes addresses, and `app` has none to give it.
fn lacks_addresses(world: &World<'_>, config: &Config, app: Option<&str>) -> bool {
    let desired = app.and_then(|app| world.app(app)?.decision_for(&config.name).desired.as_ref());
    config.mode.publishes() && desired.is_none_or(|set| set.is_empty())
}
