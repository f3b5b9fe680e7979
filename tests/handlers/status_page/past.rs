//! What the page makes of a long history. All dates are fixed.

use std::fs;

use picored::history::archive::History;
use picored::history::archive::page::PageData;
use picored::history::row::{DAY, HOUR, Row};
use picored::history::span::{Authority, Observation, Span, State};
use serde_json::json;

use super::site::{Site, make_page_folder, row};
use crate::support::Folder;

/// 2028-02-29 00:00:00 UTC.
pub const NOW: u32 = 1_835_395_200;
const UP: Observation = Observation::new(Authority::Majority, State::Up);
/// One of two servers.
const DOWN: Observation = Observation { state: State::Down, published: Some(2), ttl: 3600, ..UP };
const REMOVED: Observation = Observation { published: Some(0), ttl: 0, ..DOWN };

/// Each change is the seconds before [`NOW`], and the observation from then on. `None` is not seen.
fn add(history: &mut History, app: &str, node: &str, changes: &[(u32, Option<Observation>)]) {
    let ends = changes.iter().skip(1).map(|change| change.0).chain([0]);
    let span = |(&(from, observation), to): (&(u32, Option<Observation>), u32)| {
        Some(Span { from: NOW - from, to: NOW - to, observation: observation? })
    };
    let spans = changes.iter().zip(ends).filter_map(span).collect();
    history.restore(Row { app: app.into(), node: node.into(), spans, ..Row::default() });
}

/// Opens the page as the daemon would have written it at `now`.
pub fn show(folder: &Folder, history: &mut History, now: u32) -> Option<Site> {
    history.merge("", now);
    let text = serde_json::to_string(&PageData::new(history, now, now.into())).expect("JSON");
    fs::write(folder.file("picored/status.json"), text).expect("own folder");
    let mut site = Site::start(folder)?;
    site.set_clock(now.into());
    site.open();
    Some(site)
}

pub fn page_folder() -> Folder {
    let folder = Folder::new();
    make_page_folder(&folder);
    folder
}

#[test]
fn the_table_and_the_bars_show_a_day_30_days_and_90_days() {
    let (folder, mut history) = (page_folder(), History::default());
    let watched = [(100 * DAY, Some(UP)), (12 * HOUR, None), (6 * HOUR, Some(UP))];
    add(&mut history, "web", "", &watched);
    add(&mut history, "web", "n0", &watched);
    let maintenance = Observation { state: State::Maintenance, ..UP };
    let past = [
        (100 * DAY, UP),
        (20 * DAY, REMOVED),
        (18 * DAY, UP),
        (18 * HOUR, DOWN),
        (17 * HOUR, REMOVED),
        (15 * HOUR, maintenance),
    ];
    add(&mut history, "web", "n1", &[&past.map(|(at, it)| (at, Some(it))), &watched[1..]].concat());
    let Some(mut site) = show(&folder, &mut history, NOW) else { return };
    // Half of the visitors lose an hour and half of the TTL, of 18, 714 and 2154 hours. In hours, the servers have
    // 30/33, 1374/1425 and 4254/4305.
    assert_eq!(
        site.table(),
        [
            "95.833 %|99.894 %|99.965 %",
            "90.909 %|96.421 %|98.815 %",
            "+4.924 %|+3.474 %|+1.150 %",
            "45 min|45 min|45 min",
            "6 h|6 h|6 h"
        ]
    );
    assert_eq!(
        site.browser.text("#outages li"),
        "28 Feb, 06:00: n1 was down for 3 h; visitors lost 45 min|9 Feb, 00:00: n1 was down for 2 days"
    );
    assert!(site.browser.text("#counted").contains("TTL"));

    site.browser.eval("document.querySelector('nav a').click()");
    site.wait_for_text(".axis span", "24 h ago|12 h ago|now");
    assert_eq!(site.bar(1), ["up", "outage", "planned", "up"]);
    let hours = "Math.round(24 * it.offsetLeft / it.parentNode.offsetWidth)";
    assert_eq!(site.browser.each(&row(1, ".bar i"), hours), json!([0, 6, 9, 18]));
    assert_eq!(site.browser.each(".site .bar i", hours), json!([0, 6, 7, 18]));
    let shape = "it.offsetHeight + getComputedStyle(it).backgroundImage.split('(')[0]";
    let mut shapes: Vec<String> =
        serde_json::from_value(site.browser.each(".bar, .bar i", shape)).expect("texts");
    shapes.sort();
    shapes.dedup();
    assert_eq!(shapes.len(), 4, "each state has its own look: {shapes:?}");

    let papers = ["light", "dark"].map(|scheme| {
        let features = json!({ "features": [{ "name": "prefers-color-scheme", "value": scheme }] });
        site.browser.call("Emulation.setEmulatedMedia", features);
        site.browser.eval("getComputedStyle(document.body).backgroundColor")
    });
    assert_ne!(papers[0], papers[1]);

    site.set_clock(i64::from(NOW + 6 * HOUR));
    assert_eq!(site.open(), "Out of date");
    assert!(site.browser.text("#banner").contains("6 h old"));
    assert_eq!(site.browser.text(".state"), "unknown|unknown|unknown");
}

#[test]
fn sixty_four_sites_fit_a_phone_and_open_by_keyboard() {
    let (folder, mut history) = (page_folder(), History::default());
    // n1 is down for a quarter of each day, so most of its row is summed.
    let days = (1..=100).rev().map(|day| day * DAY);
    let flapping: Vec<_> = days.flat_map(|at| [(at, Some(DOWN)), (at - 6 * HOUR, Some(UP))]).collect();
    for app in (1..=64).map(|n| format!("a-customer-with-a-long-name-{n}-example-com")) {
        ["", "n0"].iter().for_each(|node| add(&mut history, &app, node, &[(100 * DAY, Some(UP))]));
        add(&mut history, &app, "n1", &flapping);
    }
    let Some(mut site) = show(&folder, &mut history, NOW) else { return };
    assert_eq!(site.browser.text(".share"), ["87.500 %"; 64].join("|"));
    assert!(site.browser.text("#outages li").starts_with("28 Feb, 00:00: n1 (64 apps) was down for 6 h"));

    let focus = |site: &mut Site| site.browser.eval("document.activeElement.innerText.split('\\n')[0]");
    (0..2).for_each(|_| site.browser.press("Tab", 9));
    site.browser.press("Enter", 13);
    site.wait_for_text("[aria-current]", "30 days");
    assert_eq!(focus(&mut site), "30 days", "the page is drawn again, and the keyboard keeps its place");
    (0..3).for_each(|_| site.browser.press("Tab", 9));
    assert_eq!(focus(&mut site), "a-customer-with-a-long-name-2-example-com");
    site.browser.press("Enter", 13);
    site.wait_for_text(".row .share", "100 %|75.000 %");
    assert_eq!(site.table()[3], "3 h|3.8 days|11.3 days");
    assert_eq!(site.browser.eval("document.documentElement.scrollWidth"), 360);
}
