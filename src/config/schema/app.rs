//! The keys of an app. `app.md` describes them.
//!
//! Each static declares one key: its name in the file, the range of its value or length, and its default. A *word* is
//! one of a key's fixed strings, and `.or_word()` accepts those beside the key's own type.

use core::time::Duration;

use super::top;
use crate::config::key::{Format, Key, ObjectKind, Type, UNLIMITED};
use crate::config::setting::{
    List, Object, Setting, Text, WordOr, duration, list, number, number_or_percentage, set, text, texts, word,
};
use crate::config::units::{hours, millis, secs};
use crate::encoding::names::names;
use crate::limits::{CHECKS_MAX, MEMBERS_MAX};
use crate::safety::ranking::publish_limit::Standby;

/// The time between two runs of a check.
pub static INTERVAL: Setting<App, Duration> = duration("interval", millis(100)..=hours(24)).default(secs(10));

/// The default of [`FASTINTER`].
pub const FASTINTER_DEFAULT: Duration = secs(3);
/// The shorter interval that applies while a check's state is about to change.
pub static FASTINTER: Setting<App, Duration> =
    duration("fastinter", millis(100)..=hours(24)).default(FASTINTER_DEFAULT);

/// How long a run of a check may take.
pub static TIMEOUT: Setting<App, Duration> = duration("timeout", millis(10)..=hours(1)).default(secs(5));

/// How many passes in a row make a check up.
pub static RISE: Setting<App, u64> = number("rise", 1..=1000).default(2);

/// How many failures in a row make a check down.
pub static FALL: Setting<App, u64> = number("fall", 1..=1000).default(3);

/// How long failures are ignored after a start.
pub static GRACE: Setting<App, Duration> = duration("grace", secs(0)..=hours(24)).default(secs(30));

pub static CHECKS: Setting<App, WordOr<ChecksWord, List>> =
    list("checks", 0..=CHECKS_MAX, &Type::Object(ObjectKind::Check)).or_word().required();

/// The site's DNS names whose certificates are not tested.
pub static UNTESTED_NAMES: Setting<App, List> =
    list("untested_names", 0..=UNLIMITED, &texts(1..=254, Format::Anything));

/// The file or page that tells which release of the site a server has.
pub static VERSION: Setting<App, Option<Text>> = text("version", 1..=512, Format::PathOrUrl);

/// The endpoint at which other nodes test the app of a failed node.
pub static VERIFY: Setting<App, Option<Text>> = text("verify", 1..=512, Format::Verify);

/// How often observers test whether visitors can reach the app.
pub static OUTSIDE: Setting<App, WordOr<OutsideWord, Option<Duration>>> =
    duration("outside", secs(1)..=hours(24)).or_word().default(OutsideWord::Off.as_str());

/// The length of the hold before a recovered instance returns to DNS.
pub static HOLD_UP: Setting<App, Duration> = duration("hold_up", secs(0)..=hours(24)).default(secs(15));

pub static FLAKY: Setting<App, FlakyWord> = word("flaky", FlakyWord::Remove.as_str());

pub static OVERLOAD: Setting<App, OverloadWord> = word("overload", OverloadWord::Keep.as_str());

/// The least number of servers that stay in DNS.
pub static MIN_UP: Setting<App, u64> = number_or_percentage("min_up", 0..=MEMBERS_MAX).default(1);

/// What is published when no server is up.
pub static ALL_DOWN: Setting<App, WordOr<AllDownWord, List>> =
    set("all_down", 1..=UNLIMITED, &texts(1..=64, Format::Ip)).or_word().default(AllDownWord::Best.as_str());

/// The most servers that are in DNS at once.
pub static PUBLISH_MAX: Setting<App, Option<u64>> = number("publish_max", 1..=MEMBERS_MAX);

/// The order in which servers are chosen for `publish_max`.
pub static PREFER: Setting<App, List> = set("prefer", 0..=MEMBERS_MAX, &texts(1..=300, Format::NodeName));

/// Whether the servers other than the primary take writes.
pub static STANDBY: Setting<App, Standby> = word("standby", Standby::Writable.as_str());

/// The folders and databases that a standby copies from the primary.
pub static COPY: Setting<App, List> = set("copy", 0..=64, &texts(1..=512, Format::Data));

/// How long a standby keeps the data that its copies have replaced.
pub static COPY_RETENTION: Setting<App, Duration> =
    duration("copy_retention", secs(0)..=hours(30 * 24)).default(hours(7 * 24));

/// The shell command that makes the application follow a change of its server's role.
pub static ROLE_COMMAND: Setting<App, Option<Text>> = text("role_command", 1..=512, Format::Printable);

/// The addresses to publish for this app. The key is declared like the one at the top level.
pub static PUBLISH: Setting<App, List> = top::PUBLISH.repeated();

/// Stands for an app's object in the types of its keys.
pub struct App;

impl Object for App {
    const KIND: ObjectKind = ObjectKind::App;
    const KEYS: &'static [&'static Key] = &[
        &INTERVAL.key,
        &FASTINTER.key,
        &TIMEOUT.key,
        &RISE.key,
        &FALL.key,
        &GRACE.key,
        &CHECKS.key,
        &UNTESTED_NAMES.key,
        &VERSION.key,
        &VERIFY.key,
        &OUTSIDE.key,
        &HOLD_UP.key,
        &FLAKY.key,
        &OVERLOAD.key,
        &MIN_UP.key,
        &ALL_DOWN.key,
        &PUBLISH_MAX.key,
        &PREFER.key,
        &STANDBY.key,
        &COPY.key,
        &COPY_RETENTION.key,
        &ROLE_COMMAND.key,
        &PUBLISH.key,
    ];
}

names! {
    /// What `checks` takes instead of a list.
    pub enum ChecksWord {
        AlwaysUp = "always_up",
    }
}

names! {
    /// What `outside` takes instead of an interval.
    pub enum OutsideWord {
        Off = "off",
        Auto = "auto",
        Warn = "warn",
    }
}

names! {
    /// Whether a *flaky* app, which fails too large a share of its checks, is removed from DNS.
    pub enum FlakyWord {
        Remove = "remove",
        Off = "off",
    }
}

names! {
    /// Whether the servers that still answer are kept in DNS when most servers fail repeatedly or answer late.
    pub enum OverloadWord {
        Keep = "keep",
        Off = "off",
    }
}

names! {
    /// What `all_down` takes instead of a list.
    pub enum AllDownWord {
        Best = "best",
        Keep = "keep",
        All = "all",
        Empty = "empty",
    }
}
