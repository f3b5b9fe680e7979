//! `0.4.history` is the file of one of three daemons of version 0.4, after 26 outages, a maintenance and a crash.
//! `0.4.json` is what its `picored uptime --json` made of that file.

use picored::history::archive::History;
use picored::history::archive::report::UptimeReport;
use picored::history::row::Row;
use serde_json::{Value, json};

const FILE: &str = include_str!("0.4.history");

#[test]
fn the_history_of_version_0_4_opens_whole() {
    let mut lines = FILE.split_inclusive('\n');
    let mut history = lines.next().and_then(History::with_head).expect("the first line");
    for line in lines {
        let row = Row::parse(line).expect("a row");
        assert_eq!(row.to_string().trim_end(), line.trim_end());
        history.restore(row);
    }

    let old: Value = serde_json::from_str(include_str!("0.4.json")).expect("JSON");
    let now = old["now"].as_u64().expect("a time") as u32;
    history.merge("", now);

    let text = json!(UptimeReport::new(&history, now)).to_string();
    let new: Value = serde_json::from_str(&text).expect("JSON");
    assert_eq!(new["outages"], old["outages"]);
    assert_eq!(new["apps"], old["apps"]);
}
