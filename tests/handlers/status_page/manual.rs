//! Compares the example in `uptime.md` with what `picored uptime` prints for that history.

use std::fs;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use picored::history::row::{DAY, HOUR, Row};
use picored::history::span::{Observation, Span, State};
use picored::text::rfc3339;
use serde_json::json;

use super::past::UP;
use crate::support::{Daemon, text};

const PAGE: &str = include_str!("../../../etc/docs/uptime.md");
/// The start of the outage on the page.
const BEGAN: &str = "2027-03-02 04:10:31";

#[test]
fn uptime_prints_the_example_of_the_manual() {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("a clock").as_secs() as u32;
    let died = now - 5 * HOUR;
    // The history ends in the future, so that no time is unseen when the command runs.
    let (start, end) = (now - 100 * DAY, now + HOUR);

    let published = Observation { state: State::Failed, published: Some(3), ttl: 60, ..UP };
    let removed = Observation { published: Some(0), ttl: 0, ..published };
    let span = |from, to, observation| Span { from, to, observation };
    let healthy = vec![span(start, end, UP)];
    let interrupted = vec![
        span(start, died, UP),
        span(died, died + 12, published),
        span(died + 12, died + 1800, removed),
        span(died + 1800, end, UP),
    ];

    let mut history = String::new();
    for (node, spans) in [("", &healthy), ("fra1", &healthy), ("nyc1", &healthy), ("par1", &interrupted)] {
        let row = Row { app: "web".into(), node: node.into(), spans: spans.clone(), ..Row::default() };
        history += &format!("{row}\n");
    }
    let node = Daemon::new("fra1", json!({}));
    fs::create_dir_all(node.folder.file("state")).expect("own folder");
    node.folder.write("state/state.json.history", &history);

    let began = rfc3339(Duration::from_secs(died.into()))[..BEGAN.len()].replace('T', " ");
    let printed = text(&node.run(&["uptime"])).replace(&began, BEGAN);
    let shown = PAGE.split("```").find_map(|block| block.strip_prefix("text\n$ picored uptime\n"));
    assert!(printed.starts_with(shown.expect("an example")), "{printed}");
}
