//! Tests what the history records, and the figures that the page makes of it. All dates are fixed.

use std::fs;

use serde_json::json;

use super::site::{Site, row};
use super::story::{DAY, DOWN, FAILED, HOUR, Node, REMOVED, START, Story, UP};
use crate::support::{shells, text};

const SERVING: Node =
    Node { flags: &["serves"], why: "failed 9s ago; its public address answers (tested 1s ago)", ..FAILED };

#[test]
fn a_published_address_that_is_down_counts_against_the_site_until_it_is_removed() {
    for shell in shells() {
        let mut story = Story::new();
        story.shell = shell;
        story.run(0, &[UP, UP]);
        story.event(10, "app-down", json!({ "app": "web", "node": "n1" }));
        story.event(11, "publish", json!({ "app": "web", "addrs": "192.0.2.0" }));
        story.event(12, "handler-started", json!({ "app": "web", "handler": "dns", "addrs": "192.0.2.0" }));
        story.event(13, "handler-done", json!({ "app": "web", "handler": "mail" }));
        story.event(17, "handler-done", json!({ "app": "web", "handler": "dns" }));
        story.run(60, &[UP, REMOVED]);
        // Another server runs the handler from here on, and does not get the address out.
        story.event(70, "app-up", json!({ "app": "web", "node": "n1" }));
        story.event(71, "publish", json!({ "app": "web", "addrs": "192.0.2.0,192.0.2.1" }));
        story.event(90, "app-down", json!({ "app": "web", "node": "n1" }));
        story.run(120, &[UP, DOWN]);
        story.event(150, "app-down", json!({ "app": "web", "node": "n0" }));
        story.run(180, &[DOWN, DOWN]);
        assert_eq!(story.spans("n1"), "0-10 up, 10-70 down, 70-90 up, 90-180 down");
        assert_eq!(story.spans(""), "0-10 up, 10-17 partly down, 17-90 up, 90-150 partly down, 150-180 down");
    }
}

#[test]
fn a_planned_reboot_is_no_outage_unless_the_address_stays_published() {
    for (shown, site) in [(false, "0-60 up"), (true, "0-10 up, 30-60 partly down")] {
        let mut story = Story::new();
        story.run(0, &[UP, UP]);
        story.event(10, "app-maint", json!({ "app": "web", "node": "n1" }));
        story.event(30, "node-failed", json!({ "node": "n1" }));
        story.run(60, &[UP, Node { check: "maint", shown: Some(shown), ..FAILED }]);
        assert_eq!(story.spans("n1"), "0-10 up, 10-60 maintenance");
        assert_eq!(story.spans(""), site);
    }
}

#[test]
fn a_server_that_serves_without_its_picored_is_up() {
    let mut story = Story::new();
    story.run(0, &[UP, UP]);
    story.event(10, "node-suspect", json!({ "node": "n1" }));
    story.event(14, "node-failed", json!({ "node": "n1" }));
    story.event(15, "unreachable-but-serving", json!({ "app": "web", "node": "n1" }));
    story.run(60, &[UP, SERVING]);
    story.run(120, &[UP, FAILED]);
    story.run(180, &[UP, FAILED]);
    assert_eq!(story.spans(""), "0-120 up, 120-180 partly down");
}

#[test]
fn a_server_that_is_cut_off_takes_back_only_the_failures_that_led_to_it() {
    let mut story = Story::new();
    story.run(0, &[UP; 3]);
    for (at, kind) in [(10, "node-suspect"), (14, "node-failed"), (20, "node-joined"), (55, "node-failed")] {
        story.event(at, kind, json!({ "node": "n1" }));
    }
    story.run(60, &[UP, FAILED, UP]);
    story.event(62, "node-failed", json!({ "node": "n2" }));
    story.event(63, "no-quorum", json!({ "message": "no quorum" }));
    story.waiting = Some(("no quorum: 1 of 3 alive", "no-quorum"));
    story.run(120, &[UP, FAILED, FAILED]);
    story.waiting = None;
    story.run(180, &[UP; 3]);
    story.run(240, &[UP; 3]);
    assert_eq!(story.spans("n1"), "0-10 up, 10-20 failed, 20-55 up, 180-240 up");
    assert_eq!(story.spans(""), "0-10 up, 10-20 partly down, 20-55 up, 180-240 up");
}

#[test]
fn reworded_replies_and_those_of_version_0_3_give_the_same_history() {
    let silent = Node { flags: &["unreachable"], why: "silent: the server answers no pings", ..UP };
    let why = "failed 9s ago; a running node now has this address, so its checks decide";
    let reassigned = Node { flags: &["reassigned"], why, ..FAILED };
    let pending = Node { shown: None, flags: &["pending"], why: "down; not yet applied by dns", ..DOWN };
    let waiting = |block: &str, why: &str| json!({ "blocked_by": block, "message": format!("this node makes no changes: {why}") });
    for new in [Story::new, Story::of_version_0_3] {
        for shell in shells() {
            let mut story = new();
            story.shell = shell;
            story.run(0, &[UP, SERVING]);
            story.event(50, "waiting", waiting("pending-quorum", "waiting: 1 of 2 alive"));
            story.waiting = Some(("waiting: 1 of 2 alive", "pending-quorum"));
            story.run(60, &[UP, silent]);
            story.waiting = None;
            story.run(120, &[UP, pending]);
            story.run(180, &[UP, reassigned]);
            story.run(240, &[UP, UP]);
            story.event(290, "waiting", waiting("stall", "self-check failed: picored stalled"));
            story.run(300, &[UP, UP]);
            assert_eq!(story.spans(""), "0-60 up, 60-180 partly down, 180-240 up", "{}", story.shell.name);
        }
    }
}

#[test]
fn a_wrong_clock_neither_erases_time_nor_counts_it_twice() {
    for wrong in [-10_000 * DAY, -30, 10_000 * DAY] {
        let story = Story::new();
        for (at, node) in [(0, DOWN), (60, UP), (wrong, UP), (wrong + 60, UP), (240, UP), (300, UP)] {
            story.run(at, &[node]);
        }
        assert_eq!(story.spans(""), "0-60 down, 240-300 up", "{wrong}");
    }
}

#[test]
fn a_damaged_file_loses_nothing() {
    let story = Story::new();
    story.run(0, &[DOWN]);
    story.run(60, &[UP]);
    let damages: [fn(String) -> String; 4] = [
        |_| String::new(),
        |file| file[..file.len() / 2].into(),
        |file| "\0".repeat(file.len()),
        |file| file.replace(",60,", ",50,"),
    ];
    for (damage, at) in damages.into_iter().zip([120, 180, 240, 300]) {
        story.folder.write("picored/status.json", &damage(story.file()));
        story.run(at, &[UP]);
        assert_eq!(story.spans(""), format!("0-60 down, 60-{at} up"));
    }

    // Both files are damaged, each in another row.
    let broken =
        [r#""node":"n0","state""#, r#""node":"","state""#].map(|row| story.file().replace(row, "\0"));
    story.folder.write("picored/status.json", &broken[0]);
    story.folder.write("picored/.status.copy", &broken[1]);
    let mail = text(&story.try_run(360, &[UP]));
    assert_eq!([story.spans(""), story.spans("n0")], ["0-60 down, 60-300 up"; 2]);
    let (_, kept) = mail.trim().split_once("keeping all in ").expect("a message");
    assert_eq!(fs::read_to_string(kept).expect("a file"), broken.concat());
}

/// The script of commit e3c170b wrote `one-day.json` beside three real daemons. The times below are read from its records.
#[test]
fn the_history_of_the_version_that_kept_one_day_opens_whole() {
    let written = 1_798_344_058;
    let mut story = Story::new();
    let Some(mut site) = Site::start(&story.folder) else { return };
    site.set_clock(written + 60);
    for shell in shells() {
        story.shell = shell;
        drop(fs::remove_file(story.folder.file("picored/.status.copy")));
        story.folder.write("picored/status.json", include_str!("one-day.json"));
        assert_eq!(site.open(), "Degraded");
        story.run(written + 60 - START, &[UP]);
        site.open();
        assert_eq!(site.browser.text(".app .row h3"), "fra1|n0|nyc1|par1");
        assert_eq!(site.bar(2), ["unknown", "up", "outage", "up", "unknown", "up", "planned", "unknown"]);
        // 82 s: 10 before the first sample, 12 around a restart, and 60 since the last run.
        assert_eq!(
            site.browser.text(&row(2, "li")),
            "27 Dec, 04:00: maintenance for 8 s|27 Dec, 03:59: down for 10 s|not seen for 1 min in all"
        );
        assert!(site.browser.text(&row(3, "li")).starts_with("27 Dec, 04:00: failed for 14 s"));
        // Each was seen for 54 s. nyc1 was up for 36 of 46 s, and par1 for 40 of 54 s.
        assert_eq!(site.browser.text(".row .share"), "100 %|no data|78.260 %|74.074 %");
    }
}

#[test]
fn the_table_and_the_bars_show_a_day_30_days_and_90_days() {
    let story = Story::new();
    let Some(mut site) = Site::start(&story.folder) else { return };
    story.begin_with(&[
        (-100 * DAY, vec![DOWN, DOWN]),
        (-89 * DAY, vec![UP, UP]),
        (-20 * DAY, vec![UP, REMOVED]),
        (-18 * DAY, vec![UP, UP]),
        (-18 * HOUR, vec![UP, DOWN]),
        (-15 * HOUR, vec![UP, Node { check: "maint", ..REMOVED }]),
        (-12 * HOUR, vec![]),
        (-6 * HOUR, vec![UP, UP]),
        (0, vec![UP, UP]),
    ]);
    site.set_clock(START);
    site.open();
    // In hours, the site has 15/18, 711/714 and 2127/2154. The servers have 30/33, 1374/1425 and 4206/4305.
    assert_eq!(
        site.table(),
        ["83.333 %|99.579 %|98.746 %", "90.909 %|96.421 %|97.700 %", "3 h|3 h|27 h", "6 h|6 h|6 h"]
    );

    site.browser.eval("document.querySelector('nav a').click()");
    site.wait_for_text(".site .axis span", "24 h ago|12 h ago|now");
    assert_eq!(site.bar(1), ["up", "outage", "planned", "unknown", "up"]);
    let hours = "Math.round(24 * it.offsetLeft / it.parentNode.offsetWidth)";
    assert_eq!(site.browser.each(&row(1, ".bar i"), hours), json!([0, 6, 9, 12, 18]));
    let shape = "it.offsetHeight + getComputedStyle(it).backgroundImage.split('(')[0]";
    let mut shapes: Vec<String> = serde_json::from_value(site.browser.each(".bar i", shape)).expect("texts");
    shapes.sort();
    shapes.dedup();
    assert_eq!(shapes.len(), 4, "each state has its own look: {shapes:?}");

    let papers = ["light", "dark"].map(|scheme| {
        let features = json!({ "features": [{ "name": "prefers-color-scheme", "value": scheme }] });
        site.browser.call("Emulation.setEmulatedMedia", features);
        site.browser.eval("getComputedStyle(document.body).backgroundColor")
    });
    assert_ne!(papers[0], papers[1]);
}

#[test]
fn flapping_on_64_servers_keeps_the_file_small_and_the_figures_exact() {
    let story = Story::new();
    let Some(mut site) = Site::start(&story.folder) else { return };
    // All are down for a quarter of each cycle: daily for 150 days, then every 20 minutes for a day.
    let days = (-151..-1).map(|day| (day * DAY, DAY));
    let cycles = days.chain((-72..0).map(|cycle| (cycle * 1200, 1200)));
    let samples = cycles.flat_map(|(at, secs)| [(at, vec![DOWN; 64]), (at + secs / 4, vec![UP; 64])]);
    story.begin_with(&samples.chain([(0, vec![UP; 64])]).collect::<Vec<_>>());
    assert!(story.file().len() < 300_000, "{}", story.file().len());
    site.set_clock(START);
    site.open();
    let share = "75.000 %|75.000 %|75.000 %";
    assert_eq!(site.table(), [share, share, "6 h|7.5 days|22.5 days", "0 s|0 s|0 s"]);
    assert_eq!(site.browser.eval("document.querySelector('.bar i.outage:nth-last-child(2)').offsetWidth"), 4);
}

#[test]
fn a_retired_server_is_dropped_after_90_days() {
    for (days, is_kept) in [(89, true), (91, false)] {
        let story = Story::new();
        story.begin_with(&[(-DAY, vec![UP, UP]), (0, vec![UP]), (days * DAY, vec![UP])]);
        assert_eq!(story.file().contains("\"n1\""), is_kept);
    }
}

#[test]
fn the_axis_fits_the_data_and_time_without_cron_is_not_seen() {
    let story = Story::new();
    let Some(mut site) = Site::start(&story.folder) else { return };
    story.run(0, &[UP]);
    story.run(120, &[UP]);
    site.set_clock(START + 120);
    site.open();
    assert_eq!(site.bar(0), ["up"]);
    assert_eq!(site.browser.text(".site .axis span"), "2 min ago|1 min ago|now");
    assert_eq!(site.browser.text("th:last-child small"), "2 min so far");

    let later = 120 + 6 * HOUR;
    site.set_clock(START + later);
    assert_eq!(site.open(), "Out of date");
    assert!(site.browser.text("#banner").contains("6 h old"));
    assert_eq!(site.browser.text(".state, .address p"), "unknown|unknown");
    assert_eq!(site.bar(0), ["up", "unknown"]);

    story.run(later, &[UP]);
    story.run(later + 60, &[UP]);
    assert_eq!(site.open(), "All is well");
    assert_eq!(site.bar(0), ["up", "unknown", "up"]);
    assert_eq!(site.table()[3], "6 h|6 h|6 h");
}
