//! The keys of `safety`. `safety.md` describes them.
//!
//! Each static declares one key: its name in the file, the range of its value or length, and its default. `.or_word()`
//! also accepts a fixed string, such as `"off"`.

use core::time::Duration;

use crate::config::key::{Format, Key, ObjectKind};
use crate::config::setting::{
    List, Object, Percentage, Setting, WordOr, Words, duration, list, number, percentage, set, texts, word,
    words,
};
use crate::config::units::{hours, secs};
use crate::encoding::names::names;
use crate::limits::{MEMBERS_MAX, WITNESSES_MAX};
use crate::safety::{OnNoQuorum, Waiver};

pub static QUORUM: Setting<Safety, Quorum> = word("quorum", Quorum::Auto.as_str());

pub static WITNESS: Setting<Safety, List> =
    list("witness", 0..=WITNESSES_MAX, &texts(1..=512, Format::Witness));

/// How many witnesses must answer.
pub static WITNESS_MIN: Setting<Safety, u64> = number("witness_min", 1..=WITNESSES_MAX).default(1);

/// How long exactly half of the cluster waits before it acts.
pub static HALF_DELAY: Setting<Safety, Duration> =
    duration("half_delay", secs(0)..=hours(24)).default(secs(15));

/// How long a minority of the cluster waits before it acts.
pub static MINORITY_DELAY: Setting<Safety, WordOr<NoDelay, Option<Duration>>> =
    duration("minority_delay", secs(0)..=hours(24)).or_word().default(NoDelay::Auto.as_str());

/// What a node does while it has no quorum.
pub static ON_NO_QUORUM: Setting<Safety, OnNoQuorum> = word("on_no_quorum", OnNoQuorum::Freeze.as_str());

/// How long picored waits after a node has failed, before it may remove that node's addresses from DNS.
pub static NODE_DOWN_AFTER: Setting<Safety, Duration> =
    duration("node_down_after", secs(0)..=hours(24)).default(secs(5));

pub static DEADTIME: Setting<Safety, WordOr<Off, Duration>> =
    duration("deadtime", secs(1)..=hours(24)).default(secs(8)).or_word();

/// How long a node may wait for its peers after its start, before it acts.
pub static SETTLE: Setting<Safety, Duration> = duration("settle", secs(0)..=hours(1)).default(secs(20));

/// The largest share of an app's addresses that may be removed from DNS within 5 minutes.
pub static MAX_REMOVE: Setting<Safety, WordOr<Off, Percentage>> =
    percentage("max_remove").or_word().default(Off::Off.as_str());

/// The names of former servers, which are kept in maintenance if they come back.
pub static RETIRED: Setting<Safety, List> =
    set("retired", 0..=MEMBERS_MAX, &texts(1..=300, Format::NodeName));

/// The protections that the operator does without, so that picored does not warn about them.
pub static WITHOUT: Setting<Safety, Words<Waiver>> = words("without");

/// Stands for the `safety` object in the types of its keys.
pub struct Safety;

impl Object for Safety {
    const KIND: ObjectKind = ObjectKind::Safety;
    const KEYS: &'static [&'static Key] = &[
        &QUORUM.key,
        &WITNESS.key,
        &WITNESS_MIN.key,
        &HALF_DELAY.key,
        &MINORITY_DELAY.key,
        &ON_NO_QUORUM.key,
        &NODE_DOWN_AFTER.key,
        &DEADTIME.key,
        &SETTLE.key,
        &MAX_REMOVE.key,
        &RETIRED.key,
        &WITHOUT.key,
    ];
}

names! {
    /// Whether a node needs quorum to act.
    pub enum Quorum {
        Auto = "auto",
        Off = "off",
    }
}

names! {
    /// What a minority does instead of acting after a delay.
    pub enum NoDelay {
        Auto = "auto",
        Never = "never",
    }
}

names! {
    /// Turns a rule off.
    pub enum Off {
        Off = "off",
    }
}
