//! The wording of the events about a reload of the configuration, and about storing the gossip keys.

use crate::agent::logging::events::Event;
use crate::agent::logging::names::LogEvent;
use crate::control::{Level, Reloaded};
use crate::time::Instant;
use crate::wire::crypt::KeyRing;

pub fn reloaded(now: Instant, reloaded: &Reloaded) -> Event {
    // The settings that have changed now, those that change only at the next restart, and the warnings.
    let Reloaded { changed, at_restart, notes } = reloaded;
    let level = if notes.is_empty() { Level::Info } else { Level::Warn };
    let text = format!("configuration reloaded: {}", reloaded.sentences().join("; "));
    let mut event = Event::new(now, level, LogEvent::Reload, text).with("result", "done");
    for (name, keys) in [("changed", changed), ("at_restart", at_restart)] {
        if !keys.is_empty() {
            event = event.with(name, &keys.join(","));
        }
    }
    event
}

pub fn not_reloaded(now: Instant, error: &str) -> Event {
    let text =
        format!("reload refused (`picored check-config` lists all problems): {}", error.replace('\n', ";"));
    Event::new(now, Level::Error, LogEvent::Reload, text).with("result", "refused")
}

/// A reload has changed the gossip keys. The text names keys by their fingerprints only.
pub fn keys_reloaded(now: Instant, before: &KeyRing, after: &KeyRing) -> Event {
    let text = format!("gossip keys reloaded: {}", key_changes(before, after));
    Event::info(now, LogEvent::KeysReload, text).with("keys", &after.keys.len().to_string())
}

/// Describes the difference between two key rings, for example `1a2b3c4d encrypts`.
fn key_changes(before: &KeyRing, after: &KeyRing) -> String {
    let new = after.keys.iter().filter(|key| !before.keys.contains(key));
    let gone = before.keys.iter().filter(|key| !after.keys.contains(key));
    // The first key of a ring is the one that encrypts. It is mentioned if it has changed.
    let first = after.keys.first().filter(|key| before.keys.first() != Some(key));
    let mut parts: Vec<String> = new.map(|key| format!("{} is new", key.fingerprint())).collect();
    parts.extend(first.map(|key| format!("{} encrypts", key.fingerprint())));
    parts.extend(gone.map(|key| format!("{} is removed", key.fingerprint())));
    if parts.is_empty() { "the order of the secondary keys changed".into() } else { parts.join(", ") }
}

/// The gossip keys have changed, but could not be written to their file.
pub fn keys_not_stored(now: Instant, why: &str) -> Event {
    let text = format!(
        "the keys are in memory only, and a restart would cut this node off: {why}; fix that and repeat \
         the last `serf keys`, or store the keys by hand, the one in use first"
    );
    Event::new(now, Level::Error, LogEvent::KeysNotStored, text)
}

/// The keys were written, but might not survive a power cut.
pub fn keys_stored_with_warning(now: Instant, why: &str) -> Event {
    Event::warn(now, LogEvent::KeysStored, format!("the keys are stored: {why}"))
}
