//! Keeps the gossip keys in use and their file in step, after a reload or a `serf keys` query.

use crate::agent::Action;
use crate::agent::logging::{Outbox, event_text};
use crate::control::Reloaded;
use crate::limits::REASON_MAX;
use crate::membership::{Membership, QueryId};
use crate::text::cut;
use crate::time::Instant;
use crate::wire::crypt::KeyRing;

/// The key file, if any, and the keys that were last read or written.
pub struct KeySource {
    pub file: Option<Box<str>>,
    pub stored: KeyRing,
}

impl KeySource {
    /// Returns a message for the operator if the keys in use differ from the stored ones.
    pub fn problem(&self, in_use: &KeyRing) -> Option<String> {
        let Self { file, stored } = self;
        if in_use == stored {
            return None;
        }
        let todo = match file {
            Some(path) => format!(
                "fix the error with {path} (see event=keys-not-stored in the log) and repeat the last `serf \
                 keys`, or write them there and run `picored reload`"
            ),
            None => "write them into \"keys\" of the configuration and run `picored reload`".into(),
        };
        Some(format!(
            "the gossip keys in use are not stored, and a restart would cut this node off: `serf keys -list` shows \
             them; {todo}"
        ))
    }

    /// Applies the keys and the name of their file from a reloaded configuration: both, or neither. `reloaded` collects
    /// what to tell the operator.
    pub fn reload(
        &mut self,
        now: Instant,
        new: Self,
        reloaded: &mut Reloaded,
        membership: &mut Membership,
        outbox: &mut Outbox,
    ) {
        let KeySource { file, stored: keys } = new;
        let before = membership.keys().clone();
        if keys != before && keys == self.stored {
            // The configuration has not changed, but `serf keys` has set newer keys that could not be stored. Going
            // back to the older ones would cut this node off.
            reloaded.notes.push(KEYS_NOT_STORED.into());
            return;
        }
        if keys != before {
            // This fails if the change would turn encryption on or off.
            if !membership.set_keys(now, keys.clone()) {
                reloaded.at_restart.push("keys".into());
                reloaded.notes.push(FIRST_OR_LAST_KEY.into());
                return;
            }
            reloaded.changed.push("keys".into());
            outbox.emit(event_text::keys_reloaded(now, &before, &keys));
        }
        if file != self.file {
            reloaded.changed.push("keys_file".into());
        }
        *self = Self { file, stored: keys };
    }

    /// Stores the current keys, so that they survive a restart. The `serf keys` query `id`, which has changed them, is
    /// answered only afterwards.
    pub fn store(&mut self, now: Instant, id: QueryId, membership: &mut Membership, outbox: &mut Outbox) {
        let keys = membership.keys();
        if *keys == self.stored {
            // There is nothing to store. `Ok` carries a remark for the operator, which is empty here.
            return membership.handle_keys_stored(now, id, Ok(""));
        }
        if let Some(path) = self.file.clone() {
            let known = self.stored.clone();
            outbox.push(Action::WriteKeys { id, path, keys: keys.clone(), known });
            return;
        }
        let why = "they are in the configuration file, which picored never writes";
        outbox.emit(event_text::keys_not_stored(now, why));
        let warning = "in use, but not stored: put it into the configuration";
        membership.handle_keys_stored(now, id, Ok(warning));
    }

    /// Takes the result of [`Action::WriteKeys`]. A success may carry a warning.
    pub fn handle_written(
        &mut self,
        now: Instant,
        id: QueryId,
        keys: KeyRing,
        result: Result<Option<String>, String>,
        membership: &mut Membership,
        outbox: &mut Outbox,
    ) {
        match &result {
            Ok(warning) => {
                self.stored = keys;
                if let Some(warning) = warning {
                    outbox.emit(event_text::keys_stored_with_warning(now, warning));
                }
            }
            Err(why) => outbox.emit(event_text::keys_not_stored(now, why)),
        }
        // Answer the query with the warning, which may be empty, or with the error.
        let answer = result.map(Option::unwrap_or_default);
        let answer = answer.map_err(|why| format!("in use, but not stored: {why}"));
        let cut = |text| cut(text, REASON_MAX);
        membership.handle_keys_stored(now, id, answer.as_deref().map(cut).map_err(|why| cut(why)));
    }
}

/// The note on a reload that would bring back older keys.
const KEYS_NOT_STORED: &str = "the keys set by `serf keys` stay in use: they could not be stored, and the \
     configured keys are older; write them into the configuration, or make the key file writable \
     and repeat the last `serf keys`";
/// The note on a reload that adds the first key or removes the last one.
const FIRST_OR_LAST_KEY: &str = "turning encryption on or off takes a restart of all nodes: nodes with and without \
     keys cannot talk to each other";
