//! The keys of a check. `check.md` describes them.
//!
//! Each static declares one key: its name in the file, and the range of its value or length. `.only(…)` limits a key to
//! some kinds of check. `.inherited()` repeats a key of the app, whose value applies unless the check sets its own.

use core::time::Duration;

use super::app;
use crate::config::key::{Format, Key, ObjectKind, Type, UNLIMITED, Variant};
use crate::config::setting::{
    Command, List, Map, Object, Setting, Text, command, flag, list, map, path, socket_path, text, texts,
};
use crate::encoding::names::names;
use crate::limits::BODY_TEXT_MAX;

pub static HTTP: Setting<Check, Option<Text>> = text(CheckKind::Http.as_str(), 1..=2048, Format::HttpUrl);

pub static HTTPS: Setting<Check, Option<Text>> = text(CheckKind::Https.as_str(), 1..=2048, Format::HttpsUrl);

pub static TCP: Setting<Check, Option<Text>> = text(CheckKind::Tcp.as_str(), 1..=256, Format::Tcp);

pub static UNIX: Setting<Check, Option<Text>> = socket_path(CheckKind::Unix.as_str());

pub static EXEC: Setting<Check, Command> = command(CheckKind::Exec.as_str());

pub static HOST: Setting<Check, Option<Text>> =
    text("host", 1..=256, Format::HostHeader).only(&[CheckKind::Http]);

pub static STATUS: Setting<Check, List> = list("status", 1..=UNLIMITED, &Type::Number { min: 100, max: 599 })
    .only(&[CheckKind::Http, CheckKind::Https]);

pub static HEADERS: Setting<Check, Map> =
    map("headers", 16, Format::HeaderName, &texts(0..=UNLIMITED, Format::Printable))
        .only(&[CheckKind::Http, CheckKind::Https]);

pub static PROXY_PROTOCOL: Setting<Check, bool> =
    flag("proxy_protocol").only(&[CheckKind::Http, CheckKind::Https]);

pub static BODY_CONTAINS: Setting<Check, Option<Text>> =
    text("body_contains", 1..=BODY_TEXT_MAX, Format::Anything).only(&[CheckKind::Http, CheckKind::Https]);

pub static BODY_EQUALS: Setting<Check, Option<Text>> =
    text("body_equals", 0..=BODY_TEXT_MAX, Format::Anything).only(&[CheckKind::Http, CheckKind::Https]);

/// Where an HTTPS check connects to, in place of the default from its URL.
pub static ADDRESS: Setting<Check, Option<Text>> =
    text("address", 1..=64, Format::CheckAddress).only(&[CheckKind::Https]);

pub static CA_FILE: Setting<Check, Option<Text>> = path("ca_file").only(&[CheckKind::Https]);

pub static CLIENT_CERT: Setting<Check, Option<Text>> = path("client_cert").only(&[CheckKind::Https]);

pub static ANY_CERTIFICATE: Setting<Check, bool> = flag("any_certificate").only(&[CheckKind::Https]);

/// Whether exit code 1, a Nagios plugin's warning, passes.
pub static WARN_OK: Setting<Check, bool> = flag("warn_ok").only(&[CheckKind::Exec]);

pub static INTERVAL: Setting<Check, Option<Duration>> = app::INTERVAL.inherited();

/// The shorter interval that applies while the check's state is about to change.
pub static FASTINTER: Setting<Check, Option<Duration>> = app::FASTINTER.inherited();

pub static TIMEOUT: Setting<Check, Option<Duration>> = app::TIMEOUT.inherited();

/// How many passes in a row make the check up.
pub static RISE: Setting<Check, Option<u64>> = app::RISE.inherited();

/// How many failures in a row make the check down.
pub static FALL: Setting<Check, Option<u64>> = app::FALL.inherited();

/// Stands for a check's object in the types of its keys.
pub struct Check;

impl Object for Check {
    const KIND: ObjectKind = ObjectKind::Check;
    const KEYS: &'static [&'static Key] = &[
        &HTTP.key,
        &HTTPS.key,
        &TCP.key,
        &UNIX.key,
        &EXEC.key,
        &HOST.key,
        &STATUS.key,
        &HEADERS.key,
        &PROXY_PROTOCOL.key,
        &BODY_CONTAINS.key,
        &BODY_EQUALS.key,
        &ADDRESS.key,
        &CA_FILE.key,
        &CLIENT_CERT.key,
        &ANY_CERTIFICATE.key,
        &WARN_OK.key,
        &INTERVAL.key,
        &FASTINTER.key,
        &TIMEOUT.key,
        &RISE.key,
        &FALL.key,
    ];
}

names! {
    /// Each kind has a key of its name, and a check sets exactly one of those.
    pub enum CheckKind {
        Http = "http",
        Https = "https",
        Tcp = "tcp",
        Unix = "unix",
        Exec = "exec",
    }
}

impl<T> Setting<Check, T> {
    /// Limits the key to these kinds of check. It is an error in any other kind.
    const fn only(self, kinds: &[CheckKind]) -> Self {
        // This recurses, because a `const fn` cannot use a `for` loop.
        match kinds {
            [] => self,
            [kind, others @ ..] => self.used_by(*kind as Variant).only(others),
        }
    }
}
