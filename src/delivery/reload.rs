//! Applies a configuration to the handlers, at the start and at each reload.
//!
//! A handler with the same name and the same *kind* (its mode and `where`) as before keeps its state. One that is gone
//! is *retired*: it starts nothing more, but stays until its current run has ended.

use super::Delivery;
use super::handler::Handler;
use super::inputs::config::{Config, Mode};
use crate::time::Instant;

impl Delivery {
    /// Applies a reloaded configuration. Handlers keep what they know to be published, and their unsent events, and
    /// current runs go on.
    pub fn reconfigure(&mut self, configs: &[Config], now: Instant) {
        let mut old = core::mem::replace(&mut self.handlers, Vec::with_capacity(configs.len()));
        let mut has_new_event_handler = false;
        for config in configs {
            let kept = take_matching(&mut old, config);
            has_new_event_handler |= kept.is_none() && config.mode == Mode::Event;

            let mut handler = kept.unwrap_or_else(|| Handler::new(&self.me, config, now));
            handler.reconfigure(&self.me, config, now);
            // Neighbouring handlers often have the same program and nearly the same variables. Sharing the strings saves memory.
            if let Some(previous) = self.handlers.last() {
                handler.config.share_with(&previous.config);
            }
            self.handlers.push(handler);
        }
        self.retire(old);

        // The peers may have had a new handler for longer, and may already have run it. So all are asked again what
        // they have published and sent.
        let has_new_shared_job = self.jobs().any(|(config, job)| config.place.is_one() && job.is_new(now));
        if has_new_event_handler || has_new_shared_job {
            self.fetcher.forget_peers();
        }

        // Keep the lists of outages only for `event` handlers, and collect member events only for `serf` handlers.
        self.outages.reconfigure(configs);
        if configs.iter().any(|config| config.mode == Mode::Serf) {
            self.member_events.get_or_insert_default();
        } else {
            self.member_events = None;
        }
    }

    /// Kills the dry runs of the removed `handlers`, and keeps those handlers whose real run is still under way.
    fn retire(&mut self, mut handlers: Vec<Handler>) {
        for handler in &mut handlers {
            handler.cancel_retest(&mut self.out);
        }
        self.retired.extend(handlers.into_iter().filter(|handler| handler.child.is_some()));
    }
}

/// Removes and returns the handler that can go on under `config`.
fn take_matching(handlers: &mut Vec<Handler>, config: &Config) -> Option<Handler> {
    let index = handlers
        .iter()
        .position(|old| old.config.name == config.name && old.config.kind() == config.kind())?;
    Some(handlers.remove(index))
}
