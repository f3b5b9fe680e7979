//! Handlers with `group` and those without see a turn of `maint run` differently, so each kind has its own outages.

use super::outages::{Audience, Outages};
use crate::delivery::inputs::config::{Config, Mode};
use crate::delivery::inputs::event_kind::EventKind;
use crate::delivery::inputs::occurrence::SavedEvent;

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
        let scripts = self.of(Audience::Scripts).copy_for(Audience::Scripts);
        let people = self.of(Audience::People).copy_for(Audience::People);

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

    /// Loads the outages from the state file. If it has only one list, both audiences get that list.
    pub fn restore(&mut self, main: &[SavedEvent], second: Option<&[SavedEvent]>) {
        for outages in self.iter_mut() {
            let own = if outages.audience == Audience::People { second } else { None };
            outages.restore(own.unwrap_or(main));
        }
    }

    pub fn set_own(&mut self, kind: EventKind, app: Option<&str>, why: &str, key: &str) {
        for outages in self.iter_mut() {
            outages.set_own(kind, app, why, key);
        }
    }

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
