//! The simulator's judges do not look into an agent, and do not use the rules that they judge.

use std::fs;
use std::path::Path;

use crate::tokens::tokens;

const FORBIDDEN: [&str; 6] = [".agent", "safety::", ".view(", ".record(", ".disk", ".offers_to_run("];

/// Also finds `waiting`, the field of `status` that says why a node may not act.
fn forbidden_in(source: &str) -> Vec<&'static str> {
    let code = tokens(source);
    let is_used = |words: &&str| code.windows(tokens(words).len()).any(|part| part == tokens(words));
    FORBIDDEN
        .into_iter()
        .filter(is_used)
        .chain(source.contains("[\"waiting\"]").then_some("waiting"))
        .collect()
}

#[test]
fn the_judges_see_only_what_an_operator_could() {
    let mut files = Vec::new();
    crate::collect(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/sim/promises"), &mut files);
    assert!(!files.is_empty());

    for file in files {
        assert_eq!(forbidden_in(&fs::read_to_string(&file).unwrap()), [""; 0], "{}", file.display());
    }
}

#[test]
fn a_look_into_an_agent_is_found() {
    assert_eq!(forbidden_in("use picored::safety::AllDown; // node.agent"), ["safety::"]);
    assert_eq!(forbidden_in(r#"node.agent.is_some() && status["waiting"].is_null()"#), [".agent", "waiting"]);
}
