//! Takes the README's picture of the page, from a made-up history.

use std::fs;

use picored::history::archive::History;
use picored::history::row::{DAY, HOUR};
use picored::history::span::{Observation, State};
use picored::wire::base64;
use serde_json::json;

use super::past::{NOW, UP, add, page_folder, show};

const PICTURE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/etc/docs/status-page.png");
const WIDTH: u32 = 760;
const START: (u32, Option<Observation>) = (100 * DAY, Some(UP));
const FAILOVER_SECS: u32 = 12;

/// The server, the app or "" for all, the state, the seconds ago, and the length. The oldest comes first.
const FAULTS: [(&str, &str, State, u32, u32); 6] = [
    ("par1", "", State::Failed, 71 * DAY + 20_100, 9 * HOUR),
    ("fra1", "", State::Maintenance, 58 * DAY + 7000, 900),
    ("nyc1", "", State::Maintenance, 57 * DAY + 7000, 900),
    ("nyc1", "blog", State::Down, 40 * DAY + 51_000, 2300),
    ("fra1", "shop", State::Down, 23 * DAY + 33_300, 5100),
    ("par1", "", State::Failed, 9 * DAY + 70_500, 3 * HOUR),
];

fn add_server(history: &mut History, app: &str, node: &str) {
    let mut changes = vec![START];
    for (server, of_app, state, ago, secs) in FAULTS {
        if server == node && ["", app].contains(&of_app) {
            changes.push((ago, Some(Observation { state, published: Some(3), ttl: 60, ..UP })));
            changes.push((ago - FAILOVER_SECS, Some(Observation { state, published: Some(0), ..UP })));
            changes.push((ago - secs, Some(UP)));
        }
    }
    add(history, app, node, &changes);
}

#[test]
#[ignore = "make picture"]
fn for_the_readme() {
    let (folder, mut history) = (page_folder(), History::default());
    for app in ["blog", "docs", "forum", "shop"] {
        add(&mut history, app, "", &[START]);
        for node in ["fra1", "nyc1", "par1"] {
            add_server(&mut history, app, node);
        }
    }

    let Some(mut site) = show(&folder, &mut history, NOW) else { return };
    let screen = json!({ "width": WIDTH, "height": 1600, "deviceScaleFactor": 2, "mobile": false });
    site.browser.call("Emulation.setDeviceMetricsOverride", screen);
    site.browser.eval("document.getElementById('app/shop').open = true");
    site.wait_for_text("h3", "fra1|nyc1|par1");

    let height = site.browser.eval("document.querySelector('footer').offsetTop");
    let clip = json!({ "x": 0, "y": 0, "width": WIDTH, "height": height, "scale": 1 });
    let shot = site.browser.call("Page.captureScreenshot", json!({ "clip": clip }));
    let png = base64::decode(shot["data"].as_str().expect("text")).expect("base64");
    fs::write(PICTURE, png).expect("the source tree is writable");
}
