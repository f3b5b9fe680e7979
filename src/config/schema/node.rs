//! The keys of an entry in `nodes`. `node.md` describes them.

use super::top;
use crate::config::key::{Format, Key, ObjectKind, UNLIMITED};
use crate::config::setting::{List, Map, Object, Setting, Text, list, text, texts};

pub static PUBLISH: Setting<NodeEntry, List> = top::PUBLISH.repeated();

pub static ADVERTISE: Setting<NodeEntry, Option<Text>> = top::ADVERTISE.repeated();

pub static BIND: Setting<NodeEntry, Option<Text>> = top::BIND.repeated();

pub static TAGS: Setting<NodeEntry, Map> = top::TAGS.repeated();

pub static APPS: Setting<NodeEntry, List> = list("apps", 0..=UNLIMITED, &texts(1..=64, Format::Name));

pub static SSH: Setting<NodeEntry, Option<Text>> = text("ssh", 1..=300, Format::Printable);

pub struct NodeEntry;

impl Object for NodeEntry {
    const KIND: ObjectKind = ObjectKind::Node;
    const KEYS: &'static [&'static Key] =
        &[&PUBLISH.key, &ADVERTISE.key, &BIND.key, &TAGS.key, &APPS.key, &SSH.key];
}

/// The keys of an entry that replace a top-level key for that node.
pub static REPLACEMENTS: [(&Key, &Key); 3] =
    [(&PUBLISH.key, &top::PUBLISH.key), (&ADVERTISE.key, &top::ADVERTISE.key), (&BIND.key, &top::BIND.key)];
