//! Keeps the choice of addresses in `src/safety/ranking/`, and the reports on `ServerStatus`.

use std::fs;
use std::path::Path;

use crate::tokens::{tokens, without_tests};

const REPORTS: [&str; 4] = ["delivery/event/", "agent/status/", "agent/history/", "agent/logging/"];

/// The shipped files in `src` that have this code, sorted.
fn files_with(code: &str) -> Vec<String> {
    let src = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let wanted = tokens(code);
    let mut files = Vec::new();
    crate::collect(&src, &mut files);
    files.sort();

    let mut found = Vec::new();
    for file in files {
        let name = file.strip_prefix(&src).unwrap();
        let shipped = without_tests(&tokens(&fs::read_to_string(&file).unwrap()));
        if !crate::module_of(name).contains(&"tests".into())
            && shipped.windows(wanted.len()).any(|part| part == wanted)
        {
            found.push(name.display().to_string());
        }
    }
    found
}

#[test]
fn reports_read_only_the_server_status() {
    for method in [".verdict()", "reported_verdict", ".strain()", "is_good", "is_overloaded"] {
        let mut files = files_with(method);
        assert!(files.contains(&"delivery/inputs/server_status.rs".into()), "{method} has a new name");

        files.retain(|file| REPORTS.iter().any(|folder| file.starts_with(folder)));
        assert_eq!(files, [""; 0], "use `app.status(server)` instead of {method}");
    }
}

/// `config/tags.rs` only keeps the operator from using their names.
#[test]
fn one_file_reads_and_writes_the_tags_of_the_ranking() {
    for tag in ["Name::Finding", "Name::Strain", "Name::Latest", "Name::Unexpected", "Name::HeldOut"] {
        assert_eq!(files_with(tag), ["config/tags.rs", "safety/ranking/tags.rs"], "{tag}");
    }
}

#[test]
fn no_server_is_changed_after_it_was_built() {
    for code in ["&mut Instance", "&mut [Instance]", "&mut Vec<Instance>", "instances.iter_mut"] {
        assert_eq!(files_with(code), [""; 0], "{code}");
    }
}

#[test]
fn only_the_wiring_has_methods_of_the_agent_and_asks_for_a_pass() {
    let wiring =
        ["handle", "members", "mod", "pacing", "pass", "poll", "reload", "requests", "start", "stopping"];
    let wiring = wiring.map(|name| format!("agent/{name}.rs"));
    assert_eq!(files_with("impl Agent {"), wiring);
    assert!(files_with("self.needs_pass").iter().all(|file| wiring.contains(file)));
    assert_eq!(files_with("&mut Agent").into_iter().find(|file| file.starts_with("agent/")), None);
}

#[test]
fn no_safety_rule_changes_a_check() {
    for code in ["&mut check::App", "&mut App"] {
        assert_eq!(files_with(code).into_iter().find(|file| file.starts_with("safety/")), None, "{code}");
    }
}
