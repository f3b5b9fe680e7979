//! The keys of a handler. `handler.md` describes them.
//!
//! Each static declares one key: its name in the file, the range of its value or length, and its default. `.only(…)`
//! limits a key to some modes of handler, and `.in_mode(…)` gives it another default in one mode.

use core::time::Duration;

use super::safety::Quorum;
use crate::config::key::{Format, Key, ObjectKind, Type, UNLIMITED, Variant};
use crate::config::setting::{
    Command, List, Map, Object, Setting, Text, command, duration, map, number, path, set, text, texts, word,
};
use crate::config::units::{days, hours, millis, mins, secs};
use crate::delivery::{Mode, Where};
use crate::limits::PARALLEL_MAX;

pub static RUN: Setting<Handler, Command> = command("run").required();

/// What the handler is for. `sync` and `picored1` publish addresses, `event` and `serf` are told of events, and a
/// `fence` makes its own server refuse visitors.
pub static MODE: Setting<Handler, Mode> = word("mode", Mode::Sync.as_str());

pub static APPS: Setting<Handler, List> = set("apps", 0..=UNLIMITED, &texts(1..=64, Format::Name)).only(&[
    Mode::Sync,
    Mode::Event,
    Mode::Picored1,
    Mode::Fence,
]);

/// Which nodes run the handler.
pub static WHERE: Setting<Handler, Where> = word::<_, Where>("where", Where::One.as_str())
    .in_mode(Mode::Picored1, Where::All)
    .in_mode(Mode::Serf, Where::All)
    .in_mode(Mode::Fence, Where::SelfOnly);

pub static QUORUM: Setting<Handler, Quorum> = word("quorum", Quorum::Auto.as_str());

pub static TIMEOUT: Setting<Handler, Duration> =
    duration("timeout", millis(100)..=hours(24)).default(secs(30)).in_mode(Mode::Fence, secs(5));

/// How long a run waits after a change, in case more changes follow.
pub static DEBOUNCE: Setting<Handler, Duration> =
    duration("debounce", secs(0)..=hours(1)).default(secs(3)).only(&[Mode::Sync, Mode::Picored1]);

pub static MIN_INTERVAL: Setting<Handler, Duration> = duration("min_interval", secs(0)..=hours(24))
    .default(secs(5))
    .in_mode(Mode::Event, secs(0))
    .only(&[Mode::Sync, Mode::Event, Mode::Picored1]);

/// The average time between two runs of this program in the whole cluster.
pub static SPACING: Setting<Handler, Duration> =
    duration("spacing", secs(0)..=mins(1)).default(millis(100)).only(&[Mode::Sync]);

/// How many runs may be under way at once.
pub static PARALLEL: Setting<Handler, Option<u64>> = number("parallel", 1..=PARALLEL_MAX).only(&[Mode::Sync]);

/// How often the handler runs when nothing has changed.
pub static RESYNC: Setting<Handler, Duration> =
    duration("resync", secs(1)..=days(30)).default(mins(10)).only(&[Mode::Sync]);

/// How often the handler runs again for an outage that goes on.
pub static REMIND: Setting<Handler, Option<Duration>> =
    duration("remind", secs(1)..=days(30)).only(&[Mode::Event]);

/// How long events are collected for one run.
pub static GROUP: Setting<Handler, Option<Duration>> =
    duration("group", secs(1)..=hours(1)).only(&[Mode::Event]);

/// How long an outage must last before the handler is told of it.
pub static AFTER: Setting<Handler, Duration> =
    duration("after", secs(0)..=hours(24)).default(secs(0)).only(&[Mode::Event]);

/// How often every node tests the handler with a dry run.
pub static RETEST: Setting<Handler, Option<Duration>> =
    duration("retest", secs(1)..=days(30)).only(&[Mode::Sync, Mode::Event, Mode::Picored1, Mode::Fence]);

pub static EVENTS: Setting<Handler, List> = set("events", 1..=UNLIMITED, &Type::Event);

pub static ENV: Setting<Handler, Map> =
    map("env", UNLIMITED, Format::Variable, &texts(0..=UNLIMITED, Format::WithoutNul));

pub static ENV_FILE: Setting<Handler, Option<Text>> = path("env_file");

pub static USER: Setting<Handler, Option<Text>> = text("user", 1..=64, Format::User);

/// Stands for a handler's object in the types of its keys.
pub struct Handler;

impl Object for Handler {
    const KIND: ObjectKind = ObjectKind::Handler;
    const KEYS: &'static [&'static Key] = &[
        &RUN.key,
        &MODE.key,
        &APPS.key,
        &WHERE.key,
        &QUORUM.key,
        &TIMEOUT.key,
        &DEBOUNCE.key,
        &MIN_INTERVAL.key,
        &SPACING.key,
        &PARALLEL.key,
        &RESYNC.key,
        &REMIND.key,
        &GROUP.key,
        &AFTER.key,
        &RETEST.key,
        &EVENTS.key,
        &ENV.key,
        &ENV_FILE.key,
        &USER.key,
    ];
}

impl<T> Setting<Handler, T> {
    /// Limits the key to these modes. In any other mode it has no effect, and causes a warning.
    const fn only(self, modes: &[Mode]) -> Self {
        // This recurses, because a `const fn` cannot use a `for` loop.
        match modes {
            [] => self,
            [mode, others @ ..] => self.used_by(*mode as Variant).only(others),
        }
    }
}

impl Setting<Handler, Duration> {
    const fn in_mode(self, mode: Mode, default: Duration) -> Self {
        self.variant_default(mode as Variant, default.as_millis() as u64)
    }
}

impl Setting<Handler, Where> {
    const fn in_mode(self, mode: Mode, default: Where) -> Self {
        self.variant_default(mode as Variant, default as u64)
    }
}
