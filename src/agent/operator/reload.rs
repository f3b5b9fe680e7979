//! Applies a reloaded configuration and changed handler secrets.

use core::net::IpAddr;

use crate::agent::logging::event_text;
use crate::agent::operator::Result;
use crate::agent::operator::keys::KeySource;
use crate::agent::{Action, Agent, AppConfig, ClientId, OwnApp};
use crate::check::Strain;
use crate::control::{Reloaded, error_line, reply_line};
use crate::delivery::inputs::env_file::Variables;
use crate::history::Page;
use crate::membership::Changeable;
use crate::text::duration;
use crate::time::Instant;
use crate::wire::crypt::KeyRing;
use crate::{delivery, safety};

/// The settings that can change at run time, and the names of those that differ.
#[derive(Clone, Debug, PartialEq)]
pub struct Reload {
    pub membership: Changeable,
    pub keys: KeyRing,
    pub keys_file: Option<Box<str>>,
    pub tags: Vec<(Box<str>, Box<str>)>,
    pub publish: Vec<IpAddr>,
    pub apps: Vec<AppConfig>,
    pub handlers: Vec<delivery::Config>,
    pub safety: safety::Config,
    pub status_page: Option<Page>,
    pub setup: Option<crate::agent::Setup>,
    /// The configured level. It replaces one set by `log-level`.
    pub log_level: log::LevelFilter,
    /// Changed settings that take effect now. The agent compares the gossip keys and their file itself.
    pub changed: Vec<String>,
    /// Changed settings that take effect at the next restart.
    pub at_restart: Vec<String>,
    /// Warnings about the new file that did not apply to the old one.
    pub notes: Vec<String>,
}

impl Agent {
    /// Applies a reload, or reports its error and changes nothing. `client` is `None` if a signal caused it.
    pub fn handle_reload(&mut self, now: Instant, client: Option<ClientId>, result: Result<Box<Reload>>) {
        self.begin(now);
        let line = match result {
            Ok(reload) => {
                let reloaded = self.apply_reload(now, *reload);
                self.emit(event_text::reloaded(now, &reloaded));
                reply_line(&reloaded)
            }
            Err(error) => {
                self.emit(event_text::not_reloaded(now, &error));
                error_line(&error)
            }
        };
        if let Some(client) = client {
            self.reply(client, line);
        }
        self.finish(now);
    }

    fn apply_reload(&mut self, now: Instant, reload: Reload) -> Reloaded {
        let Reload { membership, keys, keys_file, tags, publish, apps, handlers, .. } = reload;
        let (changed, at_restart) = (reload.changed, reload.at_restart);
        let mut reloaded = Reloaded { changed, at_restart, notes: reload.notes };
        self.reload_keys(now, KeySource { file: keys_file, stored: keys }, &mut reloaded);
        self.rules.config = reload.safety;
        self.rules.expected = membership.members.clone();
        self.membership.reconfigure(now, membership);
        (self.identity.tags, self.identity.publish) = (tags, publish);
        self.identity.setup = reload.setup;
        self.reload_apps(now, apps);
        self.hand_over.test_soon(now);
        self.history.page = reload.status_page;
        self.hurry_history(now);
        self.delivery.reconfigure(&handlers, now);
        reloaded.notes.append(&mut self.notes_on_changed_handlers());
        self.drop_orphaned_overrides(now);
        self.apply_overrides(now);
        if self.operator.level_changed {
            self.operator.level_changed = false;
            self.actions.push_back(Action::LogLevel { level: reload.log_level });
        }
        reloaded
    }

    /// Tells the operator when the handlers' new settings take effect. More than three notes are shortened to two.
    fn notes_on_changed_handlers(&self) -> Vec<String> {
        let changed = self.delivery.jobs().filter(|(config, job)| job.has_new_settings(config));
        let mut notes: Vec<String> = changed.map(|(config, _)| new_settings_note(config)).collect();
        notes.dedup();

        if notes.len() > 3 {
            let more = notes.len() - 1;
            notes.truncate(1);
            notes.push(format!("the same holds for {more} more handlers; `picored sync` runs all"));
        }
        notes
    }

    /// The current settings of a handler, including the values from its secrets file.
    pub fn handler(&self, name: &str) -> Option<&delivery::Config> {
        self.delivery.configs().find(|config| *config.name == *name)
    }

    /// Takes the current content of a handler's secrets file. A change acts like a reload, so a handler that gave up
    /// over a revoked secret tries again.
    pub fn handle_secrets(&mut self, now: Instant, handler: &str, variables: &Variables) {
        self.begin(now);
        let mut configs: Vec<delivery::Config> = self.delivery.configs().cloned().collect();
        if let Some(config) = configs.iter_mut().find(|config| *config.name == *handler)
            && replace_secrets(config, variables)
        {
            self.delivery.reconfigure(&configs, now);
            self.dirty = true;
            let changed = vec![format!("handlers.{handler}.env_file")];
            self.emit(event_text::reloaded(now, &Reloaded { changed, ..Reloaded::default() }));
        }
        self.finish(now);
    }

    /// Matches apps by name, so that they keep their state. A removed app is retired until its check programs exit.
    fn reload_apps(&mut self, now: Instant, configs: Vec<AppConfig>) {
        let mut old = core::mem::take(&mut self.apps);
        old.append(&mut self.removed_apps);
        for config in configs {
            let own = match old.iter().position(|own| own.app.config().name == config.check.name) {
                Some(index) => {
                    let mut own = old.remove(index);
                    // Skip unchanged apps, because reconfiguring restarts `grace`.
                    if *own.app.config() != config.check {
                        own.app.reconfigure(config.check, &mut self.rng, now);
                        // Other checks may end a flaky app's failures, but they end no overload.
                        if own.standing.despite_failures.is_in() {
                            own.app.resume(now, Strain::Kept);
                        }
                    }
                    (own.policy, own.publish) = (config.policy, config.publish);
                    own
                }
                None => {
                    self.last_app_number += 1;
                    OwnApp::new(self.last_app_number, config, &mut self.rng, now)
                }
            };
            self.apps.push(own);
        }
        for mut own in old {
            own.app.reconfigure(own.app.config().unserved(), &mut self.rng, now);
            self.removed_apps.push(own);
        }
        self.drain_checks();
    }
}

fn new_settings_note(config: &delivery::Config) -> String {
    format!(
        "handlers.{name}: the new settings apply at the next change, or in {} at the latest; \
         `picored sync {name}` runs it now. Anything written with the old settings stays",
        duration(config.resync),
        name = config.name
    )
}

/// Returns true if the environment changed.
fn replace_secrets(config: &mut delivery::Config, variables: &Variables) -> bool {
    let before = config.env.clone();
    config.set_secrets(variables);
    config.env != before
}
