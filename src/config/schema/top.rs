//! The keys of the top level. `top.md` describes them.
//!
//! Each static declares one key: its name in the file, the range of its value or length, and its default. A *profile*
//! is a preset for the timing of gossip, and `.in_profile(…)` gives a key another default in one profile. The keys from
//! `probe_interval` to `reclaim_after` are memberlist's timing parameters.

use core::time::Duration;

use super::log::Log;
use super::safety::Safety;
use super::status_page::StatusPage;
use crate::config::key::{Format, Key, ObjectKind, Type, UNLIMITED, Variant};
use crate::config::setting::{
    List, Map, Object, Setting, Text, duration, flag, list, map, number, object, path, set, socket_path,
    text, texts, word,
};
use crate::config::units::{days, hours, millis, mins, secs};
use crate::encoding::names::names;
use crate::limits::{
    ADDRESSES_PER_INSTANCE_MAX, APPS_MAX, HANDLERS_MAX, KEYS_MAX, MEMBERS_MAX, NAME_MAX, NODES_MAX,
};

pub static SCHEMA: Setting<Top, Option<Text>> = text("$schema", 1..=2048, Format::Printable);

pub static NODE: Setting<Top, Option<Text>> = text("node", 1..=NAME_MAX, Format::NodeName);

pub static CLUSTER: Setting<Top, Text> = text("cluster", 1..=64, Format::ClusterName).default("default");

pub static BIND: Setting<Top, Option<Text>> = text("bind", 1..=64, Format::Socket);

pub static ADVERTISE: Setting<Top, Option<Text>> = text("advertise", 1..=64, Format::Socket);

pub static PUBLISH: Setting<Top, List> =
    set("publish", 0..=ADDRESSES_PER_INSTANCE_MAX, &texts(1..=254, Format::IpOrHost));

pub static JOIN: Setting<Top, List> = set("join", 0..=MEMBERS_MAX, &texts(1..=300, Format::JoinTarget));

pub static MEMBERS: Setting<Top, List> = set("members", 0..=MEMBERS_MAX, &texts(1..=300, Format::NodeName));

pub static NODES: Setting<Top, Map> =
    map("nodes", NODES_MAX, Format::NodeName, &Type::Object(ObjectKind::Node));

pub static POOL: Setting<Top, bool> = flag("pool");

pub static PROFILE: Setting<Top, Profile> = word("profile", Profile::Picored.as_str());

pub static PROBE_INTERVAL: Setting<Top, Duration> = duration("probe_interval", millis(100)..=hours(1))
    .default(secs(3))
    .in_profile(Profile::Lan, secs(1))
    .in_profile(Profile::Local, secs(1))
    .in_profile(Profile::Wan, secs(5));

pub static PROBE_TIMEOUT: Setting<Top, Duration> = duration("probe_timeout", millis(10)..=mins(10))
    .default(millis(1500))
    .in_profile(Profile::Lan, millis(500))
    .in_profile(Profile::Wan, secs(3))
    .in_profile(Profile::Local, millis(200));

pub static GOSSIP_INTERVAL: Setting<Top, Duration> = duration("gossip_interval", millis(10)..=mins(1))
    .default(millis(400))
    .in_profile(Profile::Lan, millis(200))
    .in_profile(Profile::Wan, millis(500))
    .in_profile(Profile::Local, millis(100));

pub static GOSSIP_NODES: Setting<Top, u64> =
    number("gossip_nodes", 1..=100).default(4).in_profile(Profile::Lan, 3).in_profile(Profile::Local, 3);

pub static SUSPICION_MULT: Setting<Top, u64> =
    number("suspicion_mult", 1..=100).default(4).in_profile(Profile::Wan, 6).in_profile(Profile::Local, 3);

pub static INDIRECT_CHECKS: Setting<Top, u64> =
    number("indirect_checks", 0..=100).default(3).in_profile(Profile::Local, 1);

pub static PUSH_PULL_INTERVAL: Setting<Top, Duration> = duration("push_pull_interval", secs(1)..=hours(24))
    .default(mins(1))
    .in_profile(Profile::Lan, secs(30))
    .in_profile(Profile::Local, secs(15));

/// How long a failed member must wait before it may return at a new address.
pub static RECLAIM_AFTER: Setting<Top, Duration> =
    duration("reclaim_after", secs(0)..=days(365)).default(secs(0));

pub static KEYS_FILE: Setting<Top, Option<Text>> = path("keys_file");

pub static KEYS: Setting<Top, List> = set("keys", 1..=KEYS_MAX, &texts(1..=UNLIMITED, Format::GossipKey));

/// memberlist's label, a prefix of every packet that keeps clusters apart.
pub static LABEL: Setting<Top, Option<Text>> = text("label", 0..=255, Format::Printable);

pub static PEERS: Setting<Top, Peers> = word("peers", Peers::Serf.as_str());

/// Allows gossip without keys on an address other than loopback.
pub static INSECURE: Setting<Top, bool> = flag("insecure");

/// The networks from which gossip is accepted.
pub static ALLOW: Setting<Top, List> = list("allow", 1..=MEMBERS_MAX, &texts(1..=64, Format::Network));

pub static TAGS: Setting<Top, Map> =
    map("tags", UNLIMITED, Format::TagName, &texts(0..=UNLIMITED, Format::Printable));

/// Short names with their DNS names. Each app and handler with `{site}` in its name is copied for each of them.
pub static SITES: Setting<Top, Map> =
    map("sites", APPS_MAX, Format::SiteName, &texts(1..=1024, Format::DnsNames));

pub static APPS: Setting<Top, Map> = map("apps", APPS_MAX, Format::Name, &Type::Object(ObjectKind::App));

pub static HANDLERS: Setting<Top, Map> =
    map("handlers", HANDLERS_MAX, Format::Name, &Type::Object(ObjectKind::Handler));

pub static SAFETY: Setting<Top, Safety> = object("safety");

/// How long a failed member stays in the member list.
pub static FORGET_AFTER: Setting<Top, Duration> =
    duration("forget_after", secs(1)..=days(3650)).default(hours(72));

/// The default path of the state file.
pub const STATE_DEFAULT: &str = "/var/lib/picored/state.json";
pub static STATE: Setting<Top, Text> = path("state").default(STATE_DEFAULT);

/// The default path of the control socket.
pub const CONTROL_DEFAULT: &str = "/run/picored.sock";
pub static CONTROL: Setting<Top, Text> = socket_path("control").default(CONTROL_DEFAULT);

pub static STATUS_PAGE: Setting<Top, StatusPage> = object("status_page");

pub static LOG: Setting<Top, Log> = object("log");

/// Stands for the file's outermost object in the types of its keys.
pub struct Top;

impl Object for Top {
    const KIND: ObjectKind = ObjectKind::Top;
    const KEYS: &'static [&'static Key] = &[
        &SCHEMA.key,
        &NODE.key,
        &CLUSTER.key,
        &BIND.key,
        &ADVERTISE.key,
        &PUBLISH.key,
        &JOIN.key,
        &MEMBERS.key,
        &NODES.key,
        &POOL.key,
        &PROFILE.key,
        &PROBE_INTERVAL.key,
        &PROBE_TIMEOUT.key,
        &GOSSIP_INTERVAL.key,
        &GOSSIP_NODES.key,
        &SUSPICION_MULT.key,
        &INDIRECT_CHECKS.key,
        &PUSH_PULL_INTERVAL.key,
        &RECLAIM_AFTER.key,
        &KEYS_FILE.key,
        &KEYS.key,
        &LABEL.key,
        &PEERS.key,
        &INSECURE.key,
        &ALLOW.key,
        &TAGS.key,
        &SITES.key,
        &APPS.key,
        &HANDLERS.key,
        &SAFETY.key,
        &FORGET_AFTER.key,
        &STATE.key,
        &CONTROL.key,
        &STATUS_PAGE.key,
        &LOG.key,
    ];
}

names! {
    /// A preset for the timing of gossip. `Picored` must come first, because the manual gives the first profile's
    /// values as each key's default.
    pub enum Profile {
        Picored = "picored",
        Lan = "lan",
        Wan = "wan",
        Local = "local",
    }
}

names! {
    /// The other software that may share the cluster.
    pub enum Peers {
        Serf = "serf",
        Memberlist = "memberlist",
    }
}

impl Setting<Top, Duration> {
    const fn in_profile(self, profile: Profile, default: Duration) -> Self {
        self.variant_default(profile as Variant, default.as_millis() as u64)
    }
}

impl Setting<Top, u64> {
    const fn in_profile(self, profile: Profile, default: u64) -> Self {
        self.variant_default(profile as Variant, default)
    }
}
