//! The keys of `status_page`. `status_page.md` describes them.

use crate::config::key::{Key, ObjectKind};
use crate::config::setting::{Object, Setting, Text, Words, path, words};
use crate::encoding::names::names;

/// The folder into which the page is written. Without it, there is no page.
pub static FOLDER: Setting<StatusPage, Option<Text>> = path("folder");

/// Whether the page shows the names of the apps, and those of the servers.
pub static SHOW: Setting<StatusPage, Words<Shown>> = words("show");

/// Stands for the `status_page` object in the types of its keys.
pub struct StatusPage;

impl Object for StatusPage {
    const KIND: ObjectKind = ObjectKind::StatusPage;
    const KEYS: &'static [&'static Key] = &[&FOLDER.key, &SHOW.key];
}

names! {
    /// The names that the page may show.
    pub enum Shown {
        Apps = "apps",
        Servers = "servers",
    }
}
