//! Every test has a target that runs it. The tests are found in the source, so that no suite has to be built.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::collect;

struct Test {
    suite: String,
    /// With its modules, as cargo lists it.
    name: String,
    /// The text of its `#[ignore]`.
    ignored_for: Option<String>,
}

#[test]
fn every_suite_has_a_target() {
    let metadata = output(env!("CARGO"), &["metadata", "--no-deps", "--format-version=1", "--offline"], "");
    let metadata: Value = serde_json::from_str(&metadata).expect("JSON");
    let targets = metadata["packages"][0]["targets"].as_array().expect("a list");
    let suites = targets
        .iter()
        .filter(|target| target["kind"][0] == "test")
        .filter_map(|target| target["name"].as_str());

    let known = tiers(&["--suites"], "");
    let without_target = Vec::from_iter(suites.filter(|suite| !known.contains(*suite)));
    assert_eq!(
        without_target,
        ["crowd"],
        "only the program that scripts/dev/rss runs is no suite of the runner"
    );
}

#[test]
fn every_ignored_test_names_a_target_that_runs_it() {
    let tests = all_tests();
    let ignored = Vec::from_iter(tests.iter().filter_map(|test| Some((test, test.ignored_for.as_ref()?))));
    assert!(!ignored.is_empty());

    for (test, target) in ignored {
        let commands = commands_of(target);
        let is_filter = |word: &str| match word.ends_with("::") {
            true => test.name.contains(word),
            false => test.name.ends_with(&format!("::{word}")),
        };
        let is_run = commands
            .lines()
            .filter(|line| line.contains("-ignored"))
            .any(|line| line.split(|c: char| !c.is_alphanumeric() && !"_:".contains(c)).any(is_filter));
        assert!(is_run, "{} {} is ignored for {target:?}, which does not run it", test.suite, test.name);
    }
}

#[test]
fn the_tiers_and_the_shares_together_have_each_test_once() {
    let tests = all_tests();
    let all = BTreeSet::from_iter(tests.iter().map(|test| format!("{} {}", test.suite, test.name)));
    let input = Vec::from_iter(all.iter().map(String::as_str)).join("\n");
    let commits = (0..64).map(|number| format!("{number:07x}abc"));
    let shares = BTreeSet::from_iter(commits.flat_map(|commit| tiers(&["--share-of", &commit], "")));

    let mut left = all.clone();
    let fixed = ["test", "ci", "servers", "sim", "interop"].map(String::from);
    for tier in fixed.into_iter().chain(shares.iter().map(|share| format!("share-{share}"))) {
        let chosen = tiers(&[&tier], &input);
        assert!(!chosen.is_empty(), "{tier} has no test");
        for test in chosen {
            assert!(left.remove(&test), "{test} is in {tier}, and in another tier");
        }
    }
    assert!(left.is_empty(), "no target runs {left:#?}");

    // Each of these targets runs its whole suite, and no other.
    for suite in ["servers", "sim", "interop"] {
        assert!(tiers(&[suite], &input).iter().all(|test| test.starts_with(&format!("{suite} "))));
    }
}

/// Otherwise a renamed test would leave its tier unnoticed.
#[test]
fn every_name_in_the_table_of_tiers_matches_a_test() {
    let tests = all_tests();
    for line in include_str!("../tiers").lines().filter(|line| line.starts_with(char::is_alphabetic)) {
        let words = Vec::from_iter(line.split_whitespace());
        let [_tier, suite, names @ ..] = words.as_slice() else {
            panic!("tests/tiers: no suite in {line:?}")
        };

        for name in names.iter().chain(&[""]) {
            let is_found = tests.iter().any(|test| test.suite == *suite && test.name.contains(name));
            assert!(is_found, "tests/tiers: the suite {suite} has no test {name}");
        }
    }
}

/// The recipe of `make TARGET` together with the scripts that it calls, or the text of one script.
fn commands_of(target: &str) -> String {
    let recipe = match target.strip_prefix("make ") {
        Some(goal) => output("make", &["--dry-run", goal], ""),
        None => target.to_owned(),
    };
    let scripts = recipe.split_whitespace().filter(|word| word.starts_with("scripts/"));
    let texts = String::from_iter(scripts.filter_map(|script| fs::read_to_string(script).ok()));

    let is_command = |line: &&str| !line.trim_start().starts_with('#');
    Vec::from_iter(recipe.lines().chain(texts.lines()).filter(is_command)).join("\n")
}

fn all_tests() -> Vec<Test> {
    let mut tests = Vec::new();
    for suite in tiers(&["--suites"], "") {
        let folder = if suite == "unit" { "src".into() } else { Path::new("tests").join(&suite) };
        let mut files = Vec::new();
        collect(&folder, &mut files);

        for file in files {
            let path = file.strip_prefix(&folder).expect("below it").with_extension("");
            let modules =
                path.iter().filter_map(|part| part.to_str()).filter(|part| !["mod", "main"].contains(part));
            let prefix = String::from_iter(modules.map(|module| format!("{module}::")));
            tests.extend(tests_in(&suite, &prefix, &fs::read_to_string(&file).expect("source")));
        }
    }
    tests
}

fn tests_in(suite: &str, prefix: &str, source: &str) -> Vec<Test> {
    let test =
        |name: &str, ignored_for| Test { suite: suite.into(), name: format!("{prefix}{name}"), ignored_for };
    let mut tests = Vec::new();
    let (mut is_test, mut ignored_for) = (false, None);

    for line in source.lines().map(str::trim) {
        if line == "#[test]" {
            is_test = true;
        } else if line.starts_with("#[ignore") || (line.starts_with("#[cfg_attr") && line.contains(" ignore"))
        {
            ignored_for = Some(line.split('"').nth(1).unwrap_or_default().to_owned());
        } else if let Some((name, _)) = line.strip_prefix("fn ").and_then(|rest| rest.split_once('('))
            && is_test
        {
            tests.push(test(name, ignored_for.take()));
            is_test = false;
        }
    }

    // A cell of the interop suite is a module with two tests.
    for arguments in source.split("\ncell!(").skip(1) {
        let name = arguments.split(',').next().unwrap_or_default().trim();
        tests.extend(["plain", "encrypted"].map(|setting| test(&format!("{name}::{setting}"), None)));
    }
    tests
}

fn tiers(arguments: &[&str], input: &str) -> BTreeSet<String> {
    output("scripts/dev/tiers", arguments, input).lines().map(Into::into).collect()
}

fn output(program: &str, arguments: &[&str], input: &str) -> String {
    let mut command = Command::new(program);
    command.args(arguments).env_remove("MAKEFLAGS").stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = command.spawn().expect("it starts");
    child.stdin.take().expect("piped").write_all(input.as_bytes()).expect("it reads all input first");

    let done = child.wait_with_output().expect("it ends");
    assert!(done.status.success(), "{program} {arguments:?} failed");
    String::from_utf8(done.stdout).expect("text")
}
