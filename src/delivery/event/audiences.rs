//! Keeps the open outages once for each *audience*, which is a kind of `event` handler.
//!
//! Handlers with `group` write to *people*. They should hear nothing of a turn of `maint run` that goes well. Handlers
//! without `group` are *scripts* that act on each event, and get a turn as ordinary maintenance. So the two can
//! disagree on what is an outage, and each needs its own list.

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

    /// Loads the outages from the state file. If it has only one list, both audiences get that list.
    pub fn restore(&mut self, main: &[SavedEvent], second: Option<&[SavedEvent]>) {
        for outages in self.iter_mut() {
            let own = if outages.audience == Audience::People { second } else { None };
            outages.restore(own.unwrap_or(main));
        }
    }

    /// Tells all audiences the state of something that only this node knows, such as its quorum. `why` is the cause in
    /// words, and `key` identifies it.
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
