//! Applies a change of a handler's secrets file (`env_file`), which takes effect without a reload.

use crate::agent::Agent;
use crate::agent::logging::event_text;
use crate::control::Reloaded;
use crate::delivery;
use crate::delivery::inputs::env_file::Variables;
use crate::time::Instant;

impl Agent {
    /// Takes the current content of a handler's secrets file. A change acts like a reload. So a handler that has given
    /// up, for example because its token was revoked, tries again.
    pub fn handle_secrets(&mut self, now: Instant, handler: &str, variables: &Variables) {
        self.before_input(now);
        let mut configs: Vec<delivery::Config> = self.delivery.configs().cloned().collect();
        if let Some(config) = configs.iter_mut().find(|config| *config.name == *handler)
            && replace_secrets(config, variables)
        {
            self.delivery.reconfigure(&configs, now);
            self.needs_pass = true;
            let changed = vec![format!("handlers.{handler}.env_file")];
            self.emit(event_text::reloaded(now, &Reloaded { changed, ..Reloaded::default() }));
        }
        self.after_input(now);
    }

    /// The current settings of a handler, including the values from its secrets file.
    pub fn handler(&self, name: &str) -> Option<&delivery::Config> {
        self.delivery.configs().find(|config| *config.name == *name)
    }
}

/// Puts the secrets into the handler's environment. Returns whether that has changed it.
fn replace_secrets(config: &mut delivery::Config, variables: &Variables) -> bool {
    let before = config.env.clone();
    config.set_secrets(variables);
    config.env != before
}
