//! Applies a reloaded configuration to the running agent. The driver has read and checked the file, and passes what may
//! change as a [`Reload`]. Apps and handlers keep their state, so that failover goes on without a pause.

use core::net::IpAddr;

use crate::agent::inputs::admission::Admission;
use crate::agent::logging::event_text;
use crate::agent::operator::Result;
use crate::agent::operator::keys::KeySource;
use crate::agent::{Action, Agent, AppConfig, ClientId, OwnApp};
use crate::check::Strain;
use crate::control::{Reloaded, error_line, reply_line};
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
    pub fn handle_reload(&mut self, now: Instant, client: Option<ClientId>, result: Result<Box<Reload>>) {
        self.before_input(now);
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
        self.after_input(now);
    }

    /// Puts the new settings into effect, and returns the report for the operator.
    fn apply_reload(&mut self, now: Instant, reload: Reload) -> Reloaded {
        let Reload { membership, keys, keys_file, tags, publish, apps, handlers, .. } = reload;
        let (changed, at_restart) = (reload.changed, reload.at_restart);
        let mut reloaded = Reloaded { changed, at_restart, notes: reload.notes };

        // The cluster and this node.
        self.reload_keys(now, KeySource { file: keys_file, stored: keys }, &mut reloaded);
        self.rules.config = reload.safety;
        self.rules.expected = membership.members.clone();
        self.membership.reconfigure(now, membership);
        self.identity.tags = tags;
        // An address from DNS needs an admission, unless this server has it already.
        if reload.changing_address.is_some_and(|addr| !self.identity.publish.contains(&addr)) {
            self.identity.admission = Admission::Awaited;
        }
        self.identity.changing_address = reload.changing_address;
        self.identity.publish = publish;
        self.identity.setup = reload.setup;
        // The apps. The web server's files may have changed with them, so test the hand-over again.
        self.reload_apps(now, apps);
        self.hand_over.test_soon(now);
        // Write the status page with its new settings soon.
        self.history.page = reload.status_page;
        self.hurry_history(now);
        // The handlers.
        self.delivery.reconfigure(&handlers, now);
        reloaded.notes.append(&mut self.notes_on_changed_handlers());

        // What operators have set: drop the overrides of apps that are gone, and return to the configured log level.
        self.drop_orphaned_overrides(now);
        self.apply_overrides(now);
        if self.operator.level_changed {
            self.operator.level_changed = false;
            self.actions.push_back(Action::LogLevel { level: reload.log_level });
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
