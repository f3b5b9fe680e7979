//! Applies a reloaded configuration to the running agent. The driver has read and checked the file, and passes what may
//! change as a [`Reload`]. Apps and handlers keep their state, so that failover goes on without a pause.

use core::net::IpAddr;

use super::addresses::admission::Admission;
use super::commands::keys::KeySource;
use super::logging::event_text;
use super::{Action, Agent, AppConfig, ClientId, CommandResult, OwnApp};
use crate::check::Strain;
use crate::control::{Reloaded, error_line, reply_line};
use crate::delivery::inputs::env_file::Variables;
use crate::history::Page;
use crate::membership::Changeable;
use crate::rng::Rng;
use crate::text::duration;
use crate::time::Instant;
use crate::wire::crypt::KeyRing;
use crate::{delivery, safety};

/// The settings that can change at run time, and the names of those that differ. The agent's `Config` explains the
/// fields that it has too.
#[derive(Clone, Debug, PartialEq)]
pub struct Reload {
    /// The settings of gossip that can change without a restart.
    pub membership: Changeable,
    pub keys: KeyRing,
    pub keys_file: Option<Box<str>>,
    pub tags: Vec<(Box<str>, Box<str>)>,
    pub publish: Vec<IpAddr>,
    pub changing_address: Option<IpAddr>,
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
    pub fn handle_reload(
        &mut self,
        now: Instant,
        client: Option<ClientId>,
        result: CommandResult<Box<Reload>>,
    ) {
        self.before_input(now);
        let line = match result {
            Ok(reload) => {
                let reloaded = self.apply_reload(now, *reload);
                self.outbox.emit(event_text::reloaded(now, &reloaded));
                reply_line(&reloaded)
            }
            Err(error) => {
                self.outbox.emit(event_text::not_reloaded(now, &error));
                error_line(&error)
            }
        };
        if let Some(client) = client {
            self.outbox.reply(client, line);
        }
        self.after_input(now);
    }

    /// Puts the new settings into effect, and returns the report for the operator.
    fn apply_reload(&mut self, now: Instant, reload: Reload) -> Reloaded {
        let Reload { membership, keys, keys_file, tags, publish, apps, handlers, .. } = reload;
        let (changed, at_restart) = (reload.changed, reload.at_restart);
        let mut reloaded = Reloaded { changed, at_restart, notes: reload.notes };

        // The cluster and this node.
        let keys = KeySource { file: keys_file, stored: keys };
        self.key_source.reload(now, keys, &mut reloaded, &mut self.facts.membership, &mut self.outbox);
        self.facts.rules.config = reload.safety;
        self.facts.rules.expected = membership.members.clone();
        self.facts.membership.reconfigure(now, membership);
        self.facts.identity.tags = tags;
        // An address from DNS needs an admission, unless this server has it already.
        if reload.changing_address.is_some_and(|addr| !self.facts.identity.publish.contains(&addr)) {
            self.facts.identity.admission = Admission::Awaited;
        }
        self.facts.identity.changing_address = reload.changing_address;
        self.facts.identity.publish = publish;
        self.facts.identity.setup = reload.setup;
        // The apps. The web server's files may have changed with them, so test the hand-over again.
        self.reload_apps(now, apps);
        self.hand_over.test_soon(now);
        // Write the status page with its new settings soon.
        self.history.page = reload.status_page;
        self.history.hurry(now, self.facts.membership.members().len(), &mut self.rng);
        // The handlers.
        self.facts.delivery.reconfigure(&handlers, now);
        reloaded.notes.append(&mut self.notes_on_changed_handlers());

        // What operators have set: drop the overrides of apps that are gone, and return to the configured log level.
        self.with_overrides(now, |overrides| overrides.drop_orphaned_overrides(now));
        self.with_overrides(now, |overrides| overrides.apply_overrides(now));
        if self.operator.level_changed {
            self.operator.level_changed = false;
            self.outbox.push(Action::LogLevel { level: reload.log_level });
        }
        reloaded
    }

    /// Matches apps by name, so that they keep their state. A removed app is kept until its check programs have exited.
    fn reload_apps(&mut self, now: Instant, configs: Vec<AppConfig>) {
        let mut old = core::mem::take(&mut self.apps);
        old.append(&mut self.removed_apps);
        for config in configs {
            let own = match old.iter().position(|own| own.checks.config().name == config.check.name) {
                Some(index) => {
                    let mut own = old.remove(index);
                    reconfigure_app(now, &mut own, config, &mut self.rng);
                    own
                }
                None => {
                    self.last_app_number += 1;
                    OwnApp::new(self.last_app_number, config, &mut self.rng, now)
                }
            };
            self.apps.push(own);
        }
        // The remaining apps are no longer configured. Take their checks away, which aborts those that are running.
        for mut own in old {
            own.checks.reconfigure(own.checks.config().unserved(), &mut self.rng, now);
            self.removed_apps.push(own);
        }
        self.drain_checks(now);
    }

    /// The notes that tell the operator when each changed handler's settings take effect. If there are more than three,
    /// only the first is kept, and a second note counts the others.
    fn notes_on_changed_handlers(&self) -> Vec<String> {
        let changed = self.facts.delivery.jobs().filter(|(config, job)| job.has_new_settings(config));
        let mut notes: Vec<String> = changed.map(|(config, _)| new_settings_note(config)).collect();
        notes.dedup();

        if notes.len() > 3 {
            let more = notes.len() - 1;
            notes.truncate(1);
            notes.push(format!("the same holds for {more} more handlers; `picored sync` runs all"));
        }
        notes
    }
}

/// Gives an existing app its new settings.
fn reconfigure_app(now: Instant, own: &mut OwnApp, config: AppConfig, rng: &mut Rng) {
    // Leave unchanged checks alone, because reconfiguring gives the app its time to come up (`grace`) again.
    if *own.checks.config() != config.check {
        if !own.checks.reconfigure(config.check, rng, now) {
            own.standing.handle_new_checks();
        }
        // New checks start without the old ones' failures, because those may have been the checks' own fault. But an
        // overload goes on. So if the app is kept in DNS despite its failures, the new checks begin with that strain.
        if own.standing.despite_failures.is_in() {
            own.checks.resume(now, Strain::Kept);
        }
        own.standing.handle_checks(now, &own.checks);
    }
    own.policy = config.policy;
    own.publish = config.publish;
}

fn new_settings_note(config: &delivery::Config) -> String {
    format!(
        "handlers.{name}: the new settings apply at the next change, or in {} at the latest; \
         `picored sync {name}` runs it now. Anything written with the old settings stays",
        duration(config.resync),
        name = config.name
    )
}

impl Agent {
    /// Takes the current content of a handler's secrets file. A change acts like a reload. So a handler that has given
    /// up, for example because its token was revoked, tries again.
    pub fn handle_secrets(&mut self, now: Instant, handler: &str, variables: &Variables) {
        self.before_input(now);
        let mut configs: Vec<delivery::Config> = self.facts.delivery.configs().cloned().collect();
        if let Some(config) = configs.iter_mut().find(|config| *config.name == *handler)
            && replace_secrets(config, variables)
        {
            self.facts.delivery.reconfigure(&configs, now);
            self.needs_pass = true;
            let changed = vec![format!("handlers.{handler}.env_file")];
            self.outbox.emit(event_text::reloaded(now, &Reloaded { changed, ..Reloaded::default() }));
        }
        self.after_input(now);
    }
}

/// Puts the secrets into the handler's environment. Returns whether that has changed it.
fn replace_secrets(config: &mut delivery::Config, variables: &Variables) -> bool {
    let before = config.env.clone();
    config.set_secrets(variables);
    config.env != before
}
