//! Runs the real script with stand-ins for picored and the clock, so that a test knows every time to the second.
//! The stand-in rewords all sentences, unless it plays version 0.3.

use std::fs;
use std::process::{Command, Output};

use serde_json::{Value, json};

use super::site::SCRIPT;
use crate::support::{Folder, Shell, executable, shells, text};

pub const REWORD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/support/reword.awk");
/// 2028-02-29 00:00:00 UTC. The times of a story are seconds since then.
pub const START: i64 = 1_835_395_200;
pub const HOUR: i64 = 3600;
pub const DAY: i64 = 24 * HOUR;

/// What picored says about the app `web` on one server. The servers are named n0, n1 and so on.
#[derive(Clone, Copy)]
pub struct Node {
    pub member: &'static str,
    pub check: &'static str,
    pub shown: Option<bool>,
    pub flags: &'static [&'static str],
    pub why: &'static str,
}

pub const UP: Node = Node { member: "alive", check: "up", shown: Some(true), flags: &[], why: "up" };
pub const DOWN: Node = Node { check: "down", why: "down", ..UP };
pub const REMOVED: Node = Node { shown: Some(false), ..DOWN };
pub const FAILED: Node = Node { member: "failed", why: "failed 9s ago", ..UP };

pub struct Story {
    pub folder: Folder,
    pub shell: Shell,
    /// Why picored makes no changes: the sentence and `blocked_by`.
    pub waiting: Option<(&'static str, &'static str)>,
    events: String,
}

impl Story {
    pub fn new() -> Self {
        let folder = Folder::new();
        fs::create_dir(folder.file("picored")).expect("own folder");
        executable(&folder.file("replies"), &format!("#!/bin/sh\nawk -f '{REWORD}' \"${{0%/*}}/$1\"\n"));
        folder.write("status", r#"{"ok":true,"code":0,"problems":[],"node":"n0"}"#);
        let mut story = Self { folder, shell: shells().remove(0), waiting: None, events: String::new() };
        story.event(0, "started", json!({ "node": "n0" }));
        story
    }

    /// That version has only the sentences.
    pub fn of_version_0_3() -> Self {
        let story = Self::new();
        let script = r#"sed -E 's/"blocked_by":[^,]*,|"flags":[^]]*\],//g' "${0%/*}/$1""#;
        executable(&story.folder.file("replies"), &format!("#!/bin/sh\n{script}\n"));
        story
    }

    /// `at` must be in the first hour.
    pub fn event(&mut self, at: i64, kind: &str, fields: Value) {
        let time = format!("2028-02-29T00:{:02}:{:02}.000Z", at / 60, at % 60);
        self.events += &format!("{{\"time\":\"{time}\",\"event\":\"{kind}\",{}\n", &fields.to_string()[1..]);
    }

    pub fn try_run(&self, at: i64, nodes: &[Node]) -> Output {
        self.folder.write("events", &self.events);
        self.folder.write("members", &format!(r#"{{"ok":true,{}}}"#, members(nodes)));
        self.folder.write("why", &why(nodes, self.waiting));
        let mut shell = self.shell.command();
        shell.args(["-c", &format!("date() {{ echo {}; }}; . \"$0\"", START + at), SCRIPT]);
        shell.arg(self.folder.file("picored")).env("PICORED", self.folder.file("replies"));
        shell.output().expect("the shell starts")
    }

    pub fn run(&self, at: i64, nodes: &[Node]) {
        let done = self.try_run(at, nodes);
        assert_eq!((done.status.code(), text(&done).as_str()), (Some(0), ""), "{}", self.shell.name);
    }

    /// Begins with a long past. It goes to history.awk at once, because a run for each minute would take hours.
    /// A sample without nodes is a gap.
    pub fn begin_with(&self, samples: &[(i64, Vec<Node>)]) {
        let record = |(at, nodes): &(i64, Vec<Node>)| match (START + at, members(nodes)) {
            (at, _) if nodes.is_empty() => format!("{{\"at\":{at},\"gap\":true}}\n"),
            (at, members) => {
                format!("\"why\":{}\n{{\"at\":{at},{members},\"unreachable\":[]}}\n", why(nodes, None))
            }
        };
        let records = self.folder.write("records", &samples.iter().map(record).collect::<String>());
        let program = SCRIPT.replace("write-status", "history.awk");
        let done = Command::new("awk").args(["-f", &program]).arg(records).output().expect("awk starts");
        // The script takes these lines for the remains of a file, and makes a whole one.
        self.folder.write("picored/status.json", &text(&done));
        let (at, nodes) = samples.last().expect("a sample");
        assert!(self.try_run(*at, nodes).status.success());
    }

    pub fn file(&self) -> String {
        self.folder.read("picored/status.json")
    }

    /// Lists the spans of `node`, or of the site if it is empty.
    pub fn spans(&self, node: &str) -> String {
        let file: Value = serde_json::from_str(&self.file()).expect("JSON");
        let row =
            file["rows"].as_array().expect("rows").iter().find(|row| row["node"] == node).expect("a row");
        let spans: Vec<(i64, i64, String)> = serde_json::from_value(row["spans"].clone()).expect("spans");
        let words = |(from, secs, state): &(i64, i64, String)| {
            format!("{}-{} {state}", from - START, from + secs - START)
        };
        spans.iter().map(words).collect::<Vec<_>>().join(", ")
    }
}

// The script relies on picored's order of keys, which `json!` would change.
fn members(nodes: &[Node]) -> String {
    let list = join(nodes, |index, Node { member, check, .. }| {
        let apps = format!(r#"[{{"name":"web","state":"{check}"}}]"#);
        format!(r#"{{"name":"n{index}","state":"{member}","apps":{apps},"maint":[]}}"#)
    });
    format!(r#""members":[{list}]"#)
}

fn why(nodes: &[Node], waiting: Option<(&str, &str)>) -> String {
    let list = join(nodes, |index, Node { shown, flags, why, .. }| {
        let sets = format!(r#""publish":{},"shown":{},"flags":{}"#, why == "up", json!(shown), json!(flags));
        format!(r#"{{"address":"192.0.2.{index}","node":"n{index}",{sets},"why":"{why}"}}"#)
    });
    let app = format!(r#"{{"name":"web","addresses":[{list}],"jobs":[{{"handler":"dns"}}]}}"#);
    let (waiting, block) = waiting.unzip();
    format!(r#"{{"ok":true,"waiting":{},"blocked_by":{},"apps":[{app}]}}"#, json!(waiting), json!(block))
}

fn join(nodes: &[Node], each: impl Fn(usize, Node) -> String) -> String {
    nodes.iter().enumerate().map(|(index, node)| each(index, *node)).collect::<Vec<_>>().join(",")
}
