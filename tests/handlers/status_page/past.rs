//! What the page makes of a long history. All dates are fixed.

use std::fs;

use picored::history::archive::History;
use picored::history::archive::page::{FORMER_SERVER, PageData};
use picored::history::row::{DAY, HOUR, Row};
use picored::history::span::{Authority, Observation, Span, State};
use serde_json::json;

use super::site::{ASSETS, SOURCE, Site, make_page_folder};
use crate::support::Folder;

/// 2028-02-29 00:00:00 UTC.
pub const NOW: u32 = 1_835_395_200;
pub const UP: Observation = Observation::new(Authority::Majority, State::Up);
/// One of two servers.
const DOWN: Observation = Observation { state: State::Down, published: Some(2), ttl: 3600, ..UP };
const REMOVED: Observation = Observation { published: Some(0), ttl: 0, ..DOWN };

/// Each change is the seconds before [`NOW`], and the observation from then on. `None` is not seen.
pub fn add(history: &mut History, app: &str, node: &str, changes: &[(u32, Option<Observation>)]) {
    let ends = changes.iter().skip(1).map(|change| change.0).chain([0]);
    let span = |(&(from, observation), to): (&(u32, Option<Observation>), u32)| {
        Some(Span { from: NOW - from, to: NOW - to, observation: observation? })
    };
    let spans = changes.iter().zip(ends).filter_map(span).collect();
    history.restore(Row { app: app.into(), node: node.into(), spans, ..Row::default() });
}

/// Writes `status.json` as the daemon would have at `now`.
fn write(folder: &Folder, history: &mut History, now: u32) {
    history.merge("", now);
    let text = serde_json::to_string(&PageData::new(history, now, now.into())).expect("JSON");
    fs::write(folder.file("picored/status.json"), text).expect("own folder");
}

pub fn show(folder: &Folder, history: &mut History, now: u32) -> Option<Site> {
    write(folder, history, now);
    let mut site = Site::start(folder)?;
    site.set_clock(now.into());
    site.open();
    Some(site)
}

pub fn page_folder() -> Folder {
    let folder = Folder::new();
    make_page_folder(&folder);
    for name in ASSETS {
        fs::copy(format!("{SOURCE}/{name}"), folder.file("picored").join(name)).expect("own folder");
    }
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
        site.outages(),
        "28 Feb, 06:00; n1 was down for 3 h; visitors lost 45 min|9 Feb, 00:00; n1 was down for 2 days"
    );
    assert!(site.browser.text("#counted").contains("TTL"));

    site.browser.eval("document.querySelector('nav a').click()");
    site.wait_for_text(".axis span", "24 hours ago|now");
    assert_eq!(site.bar(1), "uuuuuuuooommm------uuuuuu");
    assert_eq!(site.cells("summary .bar"), "uuuuuuupuuuuu------uuuuuu");
    let shape = "it.offsetHeight + getComputedStyle(it).backgroundImage.split('(')[0]";
    let mut shapes: Vec<String> =
        serde_json::from_value(site.browser.each("#legend i", shape)).expect("texts");
    shapes.sort();
    shapes.dedup();
    assert_eq!(shapes.len(), 6, "each state has its own look: {shapes:?}");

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
    assert!(site.outages().starts_with("28 Feb, 00:00; n1 was down for 6 h"));
    let is_drawn = "it.checkVisibility() && it.lastChild.offsetWidth > 1 && it.lastChild.offsetHeight > 9";
    assert_eq!(
        site.browser.each(".app .bar", is_drawn),
        json!(vec![true; 64]),
        "each bar shows without a click"
    );
    assert_eq!(site.cells(".app:first-child .bar"), "p".repeat(91), "sums look as spans do");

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

/// Adds a site with two servers, which was well for ten hours. `last` has the last hour of the site and its servers.
fn add_site(history: &mut History, app: &str, last: [Observation; 3]) {
    for (node, observation) in ["", "n0", "n1"].into_iter().zip(last) {
        add(history, app, node, &[(11 * HOUR, Some(UP)), (HOUR, Some(observation))]);
    }
}

#[test]
fn each_state_of_a_site_has_its_headline_its_cell_and_one_line() {
    let folder = page_folder();
    let Some(mut site) = Site::start_with_policy(&folder, "") else { return };
    site.set_clock(i64::from(NOW + 300));

    let [dead, overloaded, maintenance] =
        [State::Down, State::Overloaded, State::Maintenance].map(|state| Observation { state, ..UP });
    let flaky = Observation { state: State::Flaky, failed_permille: 300, ..DOWN };
    let suspected = Observation { state: State::Up, ..flaky };
    let cases = [
        ([dead, DOWN, DOWN], "<b>shop is down", "uo", "<b>shop was down"),
        ([overloaded, flaky, flaky], "<b>shop is overloaded", "up", "<b>shop was overloaded"),
        ([overloaded, flaky, DOWN], "<b>shop is overloaded", "up", "n1 was down|<b>shop was overloaded"),
        ([UP, UP, flaky], "<b>shop is partly down", "up", "n1 failed some requests"),
        ([UP, UP, REMOVED], "Running on fewer servers", "uu", "n1 was down"),
        ([UP, UP, suspected], "All is well", "up", ""),
        ([maintenance; 3], "<b>shop is in maintenance", "um", ""),
    ];

    for (last, headline, last_cells, line) in cases {
        let mut history = History::default();
        add_site(&mut history, "<b>shop", last);
        write(&folder, &mut history, NOW);

        assert_eq!(site.open(), headline);
        assert!(site.cells("summary .bar").ends_with(last_cells), "{headline}");
        assert_eq!(site.browser.text("#outages time + span").replace(" for 1 h 5 min so far", ""), line);
    }

    let mut history = History::default();
    add_site(&mut history, "blog", [UP; 3]);
    add_site(&mut history, "shop", [overloaded, flaky, flaky]);
    write(&folder, &mut history, NOW);
    site.open();
    assert_eq!(
        site.browser.text(".state"),
        "overloaded|flaky|flaky|up|up|up",
        "the site with a fault is first"
    );
}

#[test]
fn a_former_server_has_no_bar_but_its_loss_still_counts() {
    let mut history = History::default();
    add(&mut history, "web", "", &[(DAY, Some(UP))]);
    let past = [(DAY, UP), (9 * HOUR, DOWN), (8 * HOUR, UP), (5 * HOUR, REMOVED), (4 * HOUR, UP)];
    add(&mut history, "web", FORMER_SERVER, &past.map(|(at, observation)| (at, Some(observation))));

    let page = json!(PageData::new(&history, NOW, 0));
    let incidents = &page["report"]["incidents"];
    assert!(page["rows"][1].is_null(), "{page}");
    assert!(incidents[0]["began"] == NOW - 9 * HOUR && incidents[1].is_null(), "{incidents}");
    assert_eq!(page["report"]["apps"][0]["periods"][0]["lost_ms"], 1000 * HOUR / 2);
}

#[test]
fn the_bar_counts_a_dead_site_once_when_its_servers_are_summed() {
    let daily = |fault: Observation| -> Vec<_> {
        (1..=80).rev().flat_map(|day| [(day * DAY, Some(fault)), (day * DAY - HOUR, Some(UP))]).collect()
    };
    let mut history = History::default();
    add(&mut history, "web", "", &daily(REMOVED));
    add(&mut history, "web", "n0", &daily(DOWN));
    add(&mut history, "web", "n1", &daily(DOWN));
    history.merge("", NOW);

    assert_eq!(super::upgrade::totals(&json!(PageData::new(&history, NOW, 0)))[""][1], 80 * HOUR);
}
