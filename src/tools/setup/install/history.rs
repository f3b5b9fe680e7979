//! Remembers which settings have been live on this server, so that an old copy of the file cannot undo later changes.

use std::fs;

use serde_json::Value;

use super::changes;
use super::shell::Shell;
use crate::encoding::hash::Fnv;
use crate::encoding::json;
use crate::text::alike;

/// A mark of deploy-here, with one hash in each line and the newest last.
const MARK: &str = "settings";
const PATH: &str = "/etc/picored/.deployed/settings";
const ENTRIES_MAX: usize = 100;

pub struct History(Vec<String>);

impl History {
    pub fn read() -> Self {
        Self(fs::read_to_string(PATH).unwrap_or_default().lines().map(String::from).collect())
    }

    /// Names the changes that `new` would make, if it has been live before and was replaced since.
    pub fn undone_by(&self, live: &Value, new: &Value) -> Option<String> {
        let is_old = live.is_object() && hash(new) != hash(live) && self.0.contains(&hash(new));
        is_old.then(|| alike::few(&changes::between(&shared(live), &shared(new))))
    }

    /// A full disk only loses this guard.
    pub fn record(mut self, shell: &mut Shell, replaced: &Value, live: &Value) {
        for entry in [replaced, live].into_iter().filter(|file| file.is_object()).map(hash) {
            self.0.retain(|earlier| *earlier != entry);
            self.0.push(entry);
        }
        let newest = &self.0[self.0.len().saturating_sub(ENTRIES_MAX)..];
        let _ = shell.call(&["mark", MARK, &newest.join("\n")]);
    }
}

fn hash(settings: &Value) -> String {
    format!("{:08x}", Fnv::start().write(json::text(&shared(settings)).as_bytes()).hash())
}

/// Without what `install` adds for one server.
fn shared(settings: &Value) -> Value {
    let mut shared = settings.clone();
    if let Some(top) = shared.as_object_mut() {
        top.remove("node");
        if let Some(safety) = top.entry("safety").or_insert(serde_json::Map::new().into()).as_object_mut() {
            safety.remove("retired");
        }
    }
    shared
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_file_that_was_replaced_is_old() {
        let first = json!({ "handlers": {} });
        let live = json!({ "node": "a", "handlers": { "mail": {} }, "safety": { "retired": ["b"] } });
        let history = History(vec![hash(&first), hash(&live)]);

        assert_eq!(history.undone_by(&live, &first).as_deref(), Some("remove handlers.mail"));
        assert_eq!(history.undone_by(&live, &json!({ "handlers": { "mail": {} } })), None);
        assert_eq!(history.undone_by(&live, &json!({ "handlers": { "chat": {} } })), None);
        assert_eq!(history.undone_by(&Value::Null, &first), None, "a damaged file may be replaced");
    }
}
