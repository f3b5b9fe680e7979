//! Converts the files that earlier releases have stored to today's formats. Only the children and commands that read those
//! files call this, and nothing converts back. `tests/formats/` has real files of each release.
//!
//! `etc/status/upgrade.awk` converts the history's formats 1 and 2, because those lie in the status page's folder.

pub(crate) mod handlers_of_format1;

use serde_json::Value;

use crate::agent::state::Saved;
use crate::encoding::json;
use crate::safety::role::SavedRole;

/// Parses a state file of any release. The error is a message for the operator.
pub fn state(text: &str) -> Result<Saved, String> {
    let mut saved = match Saved::format_of(text) {
        Ok(1) => state_of_format1(text).map_err(|error| format!("it is damaged: {error}"))?,
        _ => Saved::parse(text)?,
    };

    // Version 0.8 has saved only a primary's term, and no role.
    for (app, term) in &saved.terms {
        if saved.roles.iter().all(|(known, _)| known != app) {
            saved.roles.push((app.clone(), SavedRole { term: *term, ..SavedRole::default() }));
        }
    }
    Ok(saved)
}

/// Format 1 differs from format 2 only in the part `delivery`.
fn state_of_format1(text: &str) -> serde_json::Result<Saved> {
    let mut file: Value = json::read(text)?;
    let old = file.as_object_mut().and_then(|parts| parts.remove("delivery")).unwrap_or_default();
    let saved: Saved = json::read(&serde_json::to_vec(&file)?)?;
    Ok(Saved { delivery: handlers_of_format1::read(&old, &saved.node)?, ..saved })
}

/// Converts a standby's `record.json`. Format 1 (version 0.9) has the source's term and boot ID once, and not for each entry.
pub fn standby_record(mut record: Value) -> Value {
    for key in ["term", "boot"] {
        let Some(value) = record.as_object_mut().and_then(|fields| fields.remove(key)) else { continue };
        let parts = record.get_mut("parts").and_then(Value::as_object_mut);
        for part in parts.into_iter().flat_map(|parts| parts.values_mut()).filter_map(Value::as_object_mut) {
            part.entry(key).or_insert(value.clone());
        }
    }
    record
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_run_that_failed_in_format_1_leaves_all_addresses_doubtful() {
        let job = json!({
            "app": "web", "record": {"own": "i:3:?", "greatest": [3, "n1", "?"]},
            "outside": [["192.0.2.1", "n1"], ["192.0.2.2", "n2"]], "outside_lc": 2,
        });
        let file = json!({"v": 1, "node": "n1", "delivery": {"handlers": [{"name": "dns", "jobs": [job]}]}});

        let saved = state(&file.to_string()).unwrap();

        let record = &saved.delivery.handlers[0].jobs[0].record;
        assert_eq!((record.certain, record.doubtful.len()), (false, 2));
    }

    #[test]
    fn each_entry_of_a_standbys_record_gets_the_term_and_the_boot() {
        let old = json!({"term": 2, "boot": "b", "parts": {"/srv": {"digest": "d"}, "db": {"term": 1}}});
        let parts = json!({"/srv": {"digest": "d", "term": 2, "boot": "b"}, "db": {"term": 1, "boot": "b"}});
        assert_eq!(standby_record(old), json!({"parts": parts}));
    }
}
