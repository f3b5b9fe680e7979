//! The keys of an entry in `nodes`. `node.md` describes them.
//!
//! `nodes` has one entry for each server that shares the file. `.repeated()` declares a key exactly like the one at the
//! top level.

use super::top;
use crate::config::key::{Format, Key, ObjectKind, UNLIMITED};
use crate::config::setting::{List, Map, Object, Setting, Text, list, text, texts};

pub static PUBLISH: Setting<NodeEntry, List> = top::PUBLISH.repeated();

pub static ADVERTISE: Setting<NodeEntry, Option<Text>> = top::ADVERTISE.repeated();

pub static BIND: Setting<NodeEntry, Option<Text>> = top::BIND.repeated();

pub static TAGS: Setting<NodeEntry, Map> = top::TAGS.repeated();

/// The apps that this server serves. Without the key, it serves all.
pub static APPS: Setting<NodeEntry, List> = list("apps", 0..=UNLIMITED, &texts(1..=64, Format::Name));

/// How `scripts/deploy` reaches this server. The daemon does not use it.
pub static SSH: Setting<NodeEntry, Option<Text>> = text("ssh", 1..=300, Format::Printable);

/// Stands for an entry of `nodes` in the types of its keys.
pub struct NodeEntry;

impl Object for NodeEntry {
    const KIND: ObjectKind = ObjectKind::Node;
    const KEYS: &'static [&'static Key] =
        &[&PUBLISH.key, &ADVERTISE.key, &BIND.key, &TAGS.key, &APPS.key, &SSH.key];
}

/// Pairs of an entry's key and the top-level key that it replaces for that node. `tags` is not among them, because an
/// entry's tags are added to the common ones.
pub static REPLACEMENTS: [(&Key, &Key); 3] =
    [(&PUBLISH.key, &top::PUBLISH.key), (&ADVERTISE.key, &top::ADVERTISE.key), (&BIND.key, &top::BIND.key)];
