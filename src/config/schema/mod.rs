//! Declares every key of `picored.json`, in one file for each kind of object.
//!
//! The Markdown file beside each has the keys' prose and examples. `README.md` says how to add a key.

pub mod app;
pub mod check;
pub mod handler;
pub mod log;
pub mod node;
pub mod safety;
pub mod status_page;
pub mod top;

use super::key::{Key, ObjectKind};
use super::setting::Object;
pub use app::FASTINTER_DEFAULT;
pub use top::{CONTROL_DEFAULT, STATE_DEFAULT};

/// The keys of a kind of object, in the order of the manual.
pub fn keys(kind: ObjectKind) -> &'static [&'static Key] {
    match kind {
        ObjectKind::Top => top::Top::KEYS,
        ObjectKind::Node => node::NodeEntry::KEYS,
        ObjectKind::App => app::App::KEYS,
        ObjectKind::Check => check::Check::KEYS,
        ObjectKind::Handler => handler::Handler::KEYS,
        ObjectKind::Safety => safety::Safety::KEYS,
        ObjectKind::StatusPage => status_page::StatusPage::KEYS,
        ObjectKind::Log => log::Log::KEYS,
    }
}
