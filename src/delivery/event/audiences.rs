//! Keeps a separate list of the current outages for each of the two *audiences* of `event` handlers: people and
//! scripts.
//!
//! A handler with the setting `group` collects events into messages for *people*. They should hear nothing about a turn
//! of `maint run` that goes well. A handler without `group` is a *script* that acts on each event, and sees such a turn
//! as ordinary maintenance. So the two audiences can disagree on what is an outage, and each needs its own list.

use super::outages::{Audience, Outages};
use crate::delivery::inputs::config::{Config, Mode};
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::saved_event::SavedEvent;

/// The outages for each kind of `event` handler that is configured.
#[derive(Default)]
pub struct Audiences {
    /// The outages for scripts, or for people if all handlers have `group`.
    pub main: Outages,
    /// The outages for people, if there are handlers of both kinds.
    pub second: Option<Outages>,
}

impl Audiences {
    /// Keeps one list of outages for each audience in `configs`. A new audience starts with a copy of the other's.
    pub fn reconfigure(&mut self, configs: &[Config]) {
        let scripts = self.of(Audience::Scripts).clone_for(Audience::Scripts);
        let people = self.of(Audience::People).clone_for(Audience::People);

        match (has_handler_for(configs, Audience::Scripts), has_handler_for(configs, Audience::People)) {
            (true, true) => *self = Self { main: scripts, second: Some(people) },
            (true, false) => *self = Self { main: scripts, second: None },
            (false, true) => *self = Self { main: people, second: None },
            (false, false) => {
                self.main.clear();
                self.second = None;
            }
        }
    }

    /// Loads the outages from the state file, whose lists `main` and `second` are those of the fields. If the file has
    /// only one list, both audiences get that list.
    pub fn restore(&mut self, main: &[SavedEvent], second: Option<&[SavedEvent]>) {
        for outages in self.iter_mut() {
            let own = if outages.audience == Audience::People { second } else { None };
            outages.restore(own.unwrap_or(main));
        }
    }

    /// Tells all audiences the state of something that only this node knows, such as its quorum. `kind` is the event
    /// that describes the state, and `why` is its cause in words. `key` identifies the cause, so that a new cause can
    /// be told from a new wording. It may be empty.
    pub fn set_own(&mut self, kind: EventKind, app: Option<&str>, why: &str, key: &str) {
        for outages in self.iter_mut() {
            outages.local.set(kind, app, why, key);
        }
    }

    /// The list for `audience`. If there is only one list, it is returned for either audience.
    pub fn of(&self, audience: Audience) -> &Outages {
        self.second.as_ref().filter(|second| second.audience == audience).unwrap_or(&self.main)
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut Outages> {
        core::iter::once(&mut self.main).chain(&mut self.second)
    }
}

fn has_handler_for(configs: &[Config], audience: Audience) -> bool {
    configs.iter().any(|config| config.mode == Mode::Event && Audience::of(config) == audience)
}
