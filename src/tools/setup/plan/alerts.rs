//! Finds the handlers through which a set-up sends a test alert.
//!
//! Only a real message shows that alerts arrive, but the operator should not get one on every deploy. So a handler is tested
//! when it is new or has changed. `old` is the server's installed configuration, and `facts` tell what runs there.

use crate::config::Config;
use crate::delivery::{self, Mode};
use crate::tools::lookup::providers;
use crate::tools::setup::facts::Facts;

/// The names of picored's own `mail` and `webhook` handlers that must send a test alert. A handler needs one if the
/// running daemon lacks it, if its settings change, or if an earlier set-up has not finished its test.
pub fn untested_handlers(facts: &Facts, old: Option<&Config>, new: &Config) -> Vec<String> {
    let handlers = new.agent.handlers.iter();
    let handlers =
        handlers.filter(|handler| is_shipped_for_alerts(handler) && !is_tested(handler, facts, old));
    handlers.map(|handler| handler.name.to_string()).collect()
}

fn is_shipped_for_alerts(handler: &delivery::Config) -> bool {
    // `providers::name` tells which of picored's own programs the handler runs.
    handler.mode == Mode::Event && ["mail", "webhook"].contains(&providers::name(handler))
}

/// Whether the daemon already runs this handler with the same settings, and no test of it is outstanding.
fn is_tested(handler: &delivery::Config, facts: &Facts, old: Option<&Config>) -> bool {
    let mut running = facts.status.iter().flat_map(|status| &status.handlers);
    let mut installed = old.iter().flat_map(|config| &config.agent.handlers);
    running.any(|known| *known.name == *handler.name)
        && installed.any(|known| known.run == handler.run && known.env == handler.env)
        && facts.untested_alerts.iter().all(|name| **name != *handler.name)
}
