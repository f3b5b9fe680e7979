//! The histories of versions 0.2 and 0.3 open whole, and an upgrade keeps the operator's page.
//!
//! The script of commit e3c170b wrote `one-day.json` beside three real daemons. That of a82651d wrote
//! `ninety-days.json` from made-up replies, because real ones would take 40 days.

use std::fs;

use picored::history::archive::History;
use picored::history::archive::page::PageData;
use picored::history::archive::report::UptimeReport;
use picored::history::row::Row;
use picored::history::span::State;
use serde_json::{Value, json};

use super::past::{NOW, page_folder, show};
use super::site::{Cluster, SCRIPT, SOON, Site};
use crate::support::{Folder, Shell, executable, shells, text, wait_for};

const ONE_DAY: &str = include_str!("one-day.json");
const NINETY_DAYS: &str = include_str!("ninety-days.json");

/// Runs the script without picored, and reads what it would hand over.
fn converted(shell: &Shell, files: &[(&str, &str)], now: u32) -> (Folder, History) {
    let (folder, mut history) = (page_folder(), History::default());
    files.iter().for_each(|(name, content)| drop(folder.write(&format!("picored/{name}"), content)));
    let done = shell.command().arg(SCRIPT).arg(folder.file("picored")).env("PICORED", "true").output();
    assert_eq!(text(&done.expect("the shell starts")), "");
    let lines = folder.read("picored/.status.import");
    assert!(lines.split_inclusive('\n').all(|line| Row::parse(line).is_some()), "{lines}");
    history.merge(&lines, now);
    (folder, history)
}

/// The seconds up, down and in maintenance of each row of a `status.json`.
pub fn totals(file: &Value) -> Value {
    let of_row = |row: &Value| {
        let (mut totals, list) = ([0; 3], |key: &str| row[key].as_array().cloned().expect("a list"));
        let number = |value: &Value| value.as_u64().expect("a number");
        for sum in [list("days"), list("hours")].concat() {
            (0..3).for_each(|kind| totals[kind] += number(&sum[kind + 1]));
        }
        for span in list("spans") {
            let state = span[2].as_str().and_then(State::parse).expect("a state");
            totals[if state.is_planned() { 2 } else { state.fails().into() }] += number(&span[1]);
        }
        (row["node"].as_str().expect("a name").to_owned(), json!(totals))
    };
    file["rows"].as_array().expect("rows").iter().map(of_row).collect()
}

fn as_page(history: &History, now: u32) -> Value {
    json!(PageData::new(history, now, now.into()))
}

#[test]
fn the_history_of_version_0_2_opens_whole() {
    let now = 1_798_344_058;
    for shell in shells() {
        let (_, history) = converted(&shell, &[("status.json", ONE_DAY)], now);
        // These are read from the file's records. Each server was seen for 54 s.
        let wanted = json!({ "fra1": [54, 0, 0], "nyc1": [36, 10, 8], "par1": [40, 14, 0] });
        assert_eq!(totals(&as_page(&history, now)), wanted, "{}", shell.name);
    }
    let (folder, mut history) = converted(&shells()[0], &[("status.json", ONE_DAY)], now);
    let Some(mut site) = show(&folder, &mut history, now) else { return };
    assert_eq!(site.outages(), "27 Dec, 04:00; par1 was down for 14 s|27 Dec, 03:59; nyc1 was down for 10 s");
}

#[test]
fn the_history_of_version_0_3_opens_whole_also_if_it_is_damaged() {
    let old: Value = serde_json::from_str(NINETY_DAYS).expect("JSON");
    let damaged =
        ["fra1", "par1"].map(|node| NINETY_DAYS.replace(&format!(r#""node":"{node}","state""#), "\0"));
    let edited = NINETY_DAYS.replace(",600,", ",900,");
    let cases: [&[(&str, &str)]; 4] = [
        &[("status.json", NINETY_DAYS)],
        &[(".status.copy", NINETY_DAYS)],
        &[("status.json", &edited), (".status.copy", NINETY_DAYS)],
        &[("status.json", &damaged[0]), (".status.copy", &damaged[1])],
    ];
    for (shell, files) in shells().iter().flat_map(|shell| cases.map(|files| (shell, files))) {
        let (_, history) = converted(shell, files, NOW);
        let new = as_page(&history, NOW);
        assert_eq!(totals(&new), totals(&old), "{}", shell.name);
        assert_eq!(new["rows"][2]["spans"], old["rows"][1]["spans"]);
        // The site was down for 10 minutes once, and for 20 s in each of the last 60 hours.
        let figures = &UptimeReport::new(&history, NOW).apps[0].periods;
        assert_eq!(
            [figures[0].lost_ms, figures[2].lost_ms, figures[2].unseen_secs],
            [480_000, 1_800_000, 7200]
        );
    }
}

#[test]
fn the_old_cron_line_hands_its_history_to_all_servers_and_keeps_the_old_files() {
    let cluster = Cluster::start(2);
    let [page, old_page] = ["picored/index.html", "picored/.index.old"];
    fs::remove_file(cluster.folder.file(page)).expect("own link");
    executable(&cluster.folder.file(page), "<!-- picored's status page. history.awk describes its rows. -->");
    cluster.folder.write("picored/status.json", ONE_DAY);
    cluster.write_status();
    assert_eq!(cluster.folder.read("picored/.status.old"), ONE_DAY);
    assert!(cluster.folder.read(old_page).contains("history.awk"));
    assert!(!cluster.folder.file("picored/.status.import").exists());
    // Idle servers would take ten minutes.
    cluster.fail_check(0, "");
    let file =
        |index: usize| fs::read_to_string(cluster.nodes[index].folder.file("state/state.json.history"));
    let has_it = |index| file(index).is_ok_and(|file| file.contains("1798344013 1798344027 0 8 "));
    wait_for("both to have the old outage", SOON, || has_it(0) && has_it(1));
    let Some(mut site) = Site::start(&cluster.folder) else { return };
    assert_eq!(site.open(), "All is well");
}

#[test]
fn the_script_is_replaced_and_the_operators_page_stays() {
    let mut cluster = Cluster::start(1);
    let current = include_str!("../../../etc/status/index.html");
    let edited = current.replace(">Uptime<", ">Our shop<");
    let [index, script] = ["picored/index.html", "picored/picored.js"];
    fs::remove_file(cluster.folder.file(index)).expect("own link");

    let install = |folder: &Folder, page: &str| {
        folder.write(index, page);
        folder.write(script, "// An older script of picored's status page.");
    };
    let has_current_script =
        |folder: &Folder| folder.read(script) == include_str!("../../../etc/status/picored.js");

    install(&cluster.folder, &edited);
    cluster.write_status();
    assert!(has_current_script(&cluster.folder));
    assert_eq!(cluster.folder.read(index), edited);

    fs::remove_file(cluster.status_path()).expect("own file");
    cluster.set_page(&[]);
    assert!(cluster.nodes[0].run(&["stop"]).status.success());
    // A power cut can leave an empty file.
    for (before, after) in [(&*edited, &*edited), ("", current)] {
        install(&cluster.folder, before);
        cluster.nodes[0].start();
        wait_for("the current script", SOON, || has_current_script(&cluster.folder));
        assert!(cluster.nodes[0].run(&["stop"]).status.success());
        assert_eq!(cluster.folder.read(index), after);
    }
}
