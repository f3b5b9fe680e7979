//! The keys of `safety`. `safety.md` describes them.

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

pub static WITNESS_MIN: Setting<Safety, u64> = number("witness_min", 1..=WITNESSES_MAX).default(1);

pub static HALF_DELAY: Setting<Safety, Duration> =
    duration("half_delay", secs(0)..=hours(24)).default(secs(15));

pub static MINORITY_DELAY: Setting<Safety, WordOr<Never, Option<Duration>>> =
    duration("minority_delay", secs(0)..=hours(24)).or_word().default(Never::Never.as_str());

pub static ON_NO_QUORUM: Setting<Safety, OnNoQuorum> = word("on_no_quorum", OnNoQuorum::Freeze.as_str());

pub static NODE_DOWN_AFTER: Setting<Safety, Duration> =
    duration("node_down_after", secs(0)..=hours(24)).default(secs(5));

pub static DEADTIME: Setting<Safety, WordOr<Off, Duration>> =
    duration("deadtime", secs(1)..=hours(24)).default(secs(8)).or_word();

pub static SETTLE: Setting<Safety, Duration> = duration("settle", secs(0)..=hours(1)).default(secs(20));

pub static MAX_REMOVE: Setting<Safety, WordOr<Off, Percentage>> =
    percentage("max_remove").or_word().default(Off::Off.as_str());

pub static RETIRED: Setting<Safety, List> =
    set("retired", 0..=MEMBERS_MAX, &texts(1..=300, Format::NodeName));

pub static WITHOUT: Setting<Safety, Words<Waiver>> = words("without");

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
    /// Stands for an endless delay.
    pub enum Never {
        Never = "never",
    }
}

names! {
    /// Turns a rule off.
    pub enum Off {
        Off = "off",
    }
}
