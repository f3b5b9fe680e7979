//! A handler's settings, after the module `config` has read and checked them. picored.json(5) describes them for the
//! operator.

use core::time::Duration;
use std::rc::Rc;

use super::env_file::{self, Variables};
use super::event_kind::{EventKind, MemberEvent};
use crate::encoding::hash::Fnv;
use crate::encoding::names::names;
use crate::safety::addresses::Addresses;

/// The settings of one handler.
#[derive(Clone, Debug, PartialEq)]
pub struct Config {
    pub name: Box<str>,
    /// The program and its arguments.
    pub run: Rc<[Box<str>]>,
    pub mode: Mode,
    /// The handler's apps, sorted.
    pub apps: Vec<Box<str>>,
    pub place: Place,
    /// The events that an `event` handler wants; empty means all.
    pub events: Vec<EventKind>,
    /// The events that a `serf` handler wants; empty means all.
    pub member_events: Vec<MemberEvent>,
    /// How long a run may take before it is terminated.
    pub timeout: Duration,
    /// How long a run waits after it has become due, so that changes close together need only one.
    pub debounce: Duration,
    /// Replaces `debounce` when a run removes an instance that is known to be broken.
    pub removal_debounce: Duration,
    /// The shortest time from the end of one run to the start of the next.
    pub min_interval: Duration,
    /// The average time between the cluster's runs of this program.
    pub spacing: Duration,
    /// How many runs of this program one node may have at once.
    pub parallel: u8,
    /// How often a `sync` handler runs although nothing has changed. Zero means never.
    pub resync: Duration,
    /// Replaces `resync` in one of the halves of an evenly split cluster, usually the half without the voter whose name
    /// sorts first. Both halves write to DNS, and each undoes the other's runs. If both did so at the default `resync`,
    /// they would exceed the 300 writes a day that the provider deSEC allows.
    pub later_half_resync: Duration,
    /// How often an `event` handler is reminded of an outage that continues.
    pub remind: Option<Duration>,
    /// How long an `event` handler collects events for one run.
    pub group: Option<Duration>,
    /// How long an outage must last before an `event` handler gets its alarm.
    pub after: Duration,
    /// How often every node makes a dry run.
    pub retest: Option<Duration>,
    /// The variables of a run: those of the setting `env`, and then those from `env_file`. If both have a name, only
    /// the file's variable is here.
    pub env: Vec<(Rc<str>, Rc<str>)>,
    /// The variables of the setting `env` that `env_file` overrides. They are kept here, so that they apply again when
    /// the file drops them.
    pub own_env: Variables,
    /// The names of the variables from `env_file`. Their values are never shown.
    pub secrets: Vec<Rc<str>>,
    /// The path of a file with secret variables.
    pub env_file: Option<Box<str>>,
    /// The user as whom the handler runs.
    pub user: Option<Box<str>>,
}

impl Config {
    /// The mode and `where`, such as `sync one`. What a handler has saved or sent to its peers is only used by a
    /// handler of the same kind.
    pub fn kind(&self) -> &'static str {
        match (self.mode, self.place) {
            (Mode::Sync, Place::One | Place::OnePerSide) => "sync one",
            (Mode::Sync, _) => "sync all",
            (Mode::Event, Place::One | Place::OnePerSide) => "event one",
            (Mode::Event, _) => "event all",
            (Mode::Picored1, Place::One | Place::OnePerSide) => "picored1 one",
            (Mode::Picored1, Place::All) => "picored1 all",
            (Mode::Picored1, Place::SelfOnly) => "picored1 self",
            (Mode::Serf, Place::One | Place::OnePerSide) => "serf one",
            (Mode::Serf, _) => "serf all",
            (Mode::Fence, _) => "fence self",
        }
    }

    /// A hash of the program, its arguments and its variables, without the secrets. If it changes, the handler may
    /// write somewhere else, such as to another DNS name.
    pub fn settings_hash(&self) -> u32 {
        let mut hash = Fnv::start();
        for part in self.run.iter() {
            hash.field(part.as_bytes());
        }
        for (name, value) in self.env.iter().filter(|(name, _)| !self.secrets.contains(name)) {
            hash.field(name.as_bytes()).field(value.as_bytes());
        }
        hash.hash()
    }

    /// Replaces the variables from `env_file` with `variables`, the file's new content.
    pub fn set_secrets(&mut self, variables: &Variables) {
        // The names in the new file and in the old one.
        let names = env_file::set(&mut variables.iter().map(|(name, _)| &**name));
        let before = env_file::set(&mut self.secrets.iter().map(|name| &**name));
        // Recover the setting `env`: take out the old file's variables, and put back those that it had overridden.
        let mut own = self.variables();
        own.retain(|(name, _)| !before.contains(&**name));
        own.append(&mut self.own_env);

        // Apply the new file: set aside the variables that it overrides, and append its own.
        let (overridden, kept): (Variables, Variables) =
            own.into_iter().partition(|(name, _)| names.contains(&**name));
        self.own_env = overridden;
        self.env =
            kept.iter().chain(variables).map(|(name, value)| ((**name).into(), (**value).into())).collect();
        self.secrets = names.iter().copied().map(Into::into).collect();
    }

    /// A copy of `env` for a run.
    pub fn variables(&self) -> Variables {
        self.env.iter().map(|(name, value)| ((**name).into(), (**value).into())).collect()
    }

    /// Saves memory by sharing `run` and the strings of `env` that `other` has too. The handlers of many sites often
    /// differ in only one value.
    pub fn share_with(&mut self, other: &Self) {
        if self.run == other.run {
            self.run = other.run.clone();
        }
        for ((name, value), (its_name, its_value)) in self.env.iter_mut().zip(&other.env) {
            for (text, its) in [(name, its_name), (value, its_value)] {
                if text == its {
                    text.clone_from(its);
                }
            }
        }
    }

    /// How long to wait for a run on another node, or for one from before a restart: its timeout, plus 10 s for TERM
    /// and KILL to take effect.
    pub fn patience(&self) -> Duration {
        self.timeout + Duration::from_secs(10)
    }

    pub fn has_app(&self, app: &str) -> bool {
        self.apps.iter().any(|name| **name == *app)
    }

    /// The part of `set` that the handler publishes when it runs on `node`.
    pub fn own_part(&self, node: &str, set: &Addresses) -> Addresses {
        match self.place {
            Place::SelfOnly => set.iter().filter(|address| *address.node == *node).cloned().collect(),
            Place::One | Place::OnePerSide | Place::All => set.clone(),
        }
    }
}

names! {
    /// The setting `mode`: what a run is given.
    pub enum Mode {
        /// All addresses to publish.
        Sync = "sync",
        /// An event, such as `app-down`.
        Event = "event",
        /// One address to add or remove, as the original PicoRed gave it.
        Picored1 = "picored1",
        /// A member event, in Serf's format.
        Serf = "serf",
        /// Whether this server should refuse visitors.
        Fence = "fence",
    }
}

impl Mode {
    /// Whether handlers of this mode publish addresses.
    pub fn publishes(self) -> bool {
        matches!(self, Self::Sync | Self::Picored1)
    }
}

names! {
    /// The setting `where`.
    pub enum Where {
        One = "one",
        SelfOnly = "self",
        All = "all",
    }
}

/// Where a handler runs. This combines the settings `where` and `quorum`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// One node, the runner, runs the handler for the whole cluster.
    One,
    /// For alerts (`"quorum": "off"`): like [`Place::One`], but each side of a partition has a runner.
    OnePerSide,
    /// Every node runs the handler, only about itself.
    SelfOnly,
    /// Every node runs the handler, about all nodes.
    All,
}

impl Place {
    /// The value of the setting `where`.
    pub fn configured(self) -> Where {
        match self {
            Self::One | Self::OnePerSide => Where::One,
            Self::SelfOnly => Where::SelfOnly,
            Self::All => Where::All,
        }
    }

    /// Whether the nodes elect one runner for the handler.
    pub fn is_one(self) -> bool {
        matches!(self, Self::One | Self::OnePerSide)
    }
}
