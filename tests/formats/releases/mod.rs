//! The stored files of each release open whole. Do not edit them.
//!
//! Each folder has what that release wrote as n1 of three real daemons, after `web` had failed on n2, n3 had been killed,
//! and `api` had been put into maintenance. The alert handler always failed, so its events are still queued.
//! `picored.json` is the output of that release's `init`.

use std::fs;
use std::path::{Path, PathBuf};

use picored::config::Config;
use picored::history::archive::History;
use picored::history::row::Row;
use picored::migrations;
use serde_json::{Value, json};

/// The releases' files of this name, of which there must be `count`.
fn files(name: &str, count: usize) -> Vec<(PathBuf, String)> {
    let folders = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/formats/releases")).unwrap();
    let paths = folders.map(|folder| folder.unwrap().path().join(name));
    let found = Vec::from_iter(paths.filter_map(|path| Some((path.clone(), fs::read_to_string(path).ok()?))));
    assert_eq!(found.len(), count, "{name}");
    found
}

/// Fails unless `new` has each value of `old` in the same place.
#[track_caller]
fn assert_has_all(new: &Value, old: &Value, place: &str) {
    match old {
        Value::Object(fields) => {
            fields.iter().for_each(|(key, value)| assert_has_all(&new[key], value, &format!("{place}/{key}")))
        }
        Value::Array(items) => items
            .iter()
            .enumerate()
            .for_each(|(at, item)| assert_has_all(&new[at], item, &format!("{place}/{at}"))),
        _ => assert_eq!(new, old, "{place}"),
    }
}

#[test]
fn each_state_file_keeps_all_its_values() {
    for (path, text) in files("state.json", 10) {
        let mut old: Value = serde_json::from_str(&text).unwrap();
        let new = json!(migrations::state(&text).unwrap());
        // `../state/` tests the conversion of this part.
        if old["v"] == 1 {
            old["delivery"] = json!({});
        }
        assert_has_all(&new, &old, &path.display().to_string());
        assert_eq!(new["membership"]["members"].as_array().map(Vec::len), Some(2), "{path:?}");
    }
}

#[test]
fn each_history_keeps_all_its_rows() {
    for (path, text) in files("state.json.history", 7) {
        let (head, rows) = text.split_at(text.find('\n').unwrap() + 1);
        assert!(History::with_head(head).is_some() && rows.lines().count() >= 6, "{path:?}");
        for line in rows.split_inclusive('\n') {
            assert_eq!(
                Row::parse(line).map(|row| row.to_string().trim_end().to_owned()).as_deref(),
                Some(line.trim_end())
            );
        }
    }
}

#[test]
fn each_configuration_keeps_its_apps_and_handlers() {
    for (path, text) in files("picored.json", 10) {
        let old: Value = serde_json::from_str(&text).unwrap();
        let config = Config::parse(&text, "fra1", Ok(()), &mut |_| Ok("TOKEN=secret\n".into()))
            .unwrap_or_else(|problems| panic!("{path:?}: {problems:?}"));

        assert_eq!(&*config.agent.apps[0].check.name, "web", "{path:?}");
        let dns = config.agent.handlers.iter().find(|handler| &*handler.name == "dns").unwrap();
        assert_eq!(json!(dns.run[0]), old["handlers"]["dns"]["run"][0], "{path:?}");
    }
}
