//! The README and the other pages agree with the program and with each other.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use crate::support::skip;
use picored::config::Config;

#[test]
fn the_readmes_init_writes_a_valid_file() {
    let text = crate::support::readme_configuration();
    let mut secrets = |path: &str| match path {
        "/etc/picored/dns.env" => Ok("CLOUDFLARE_API_TOKEN=x\n".to_owned()),
        other => Err(format!("the README does not say how {other} is made")),
    };
    let config = Config::parse(&text, "fra1", Ok(()), &mut secrets);
    let config = config.unwrap_or_else(|problems| panic!("{problems:#?}"));
    assert_eq!(config.agent.handlers.len(), 2);
    assert!(config.log.file.is_some(), "cron starts it, so without a file the log would be nowhere");
    let notes: Vec<_> = config.notes.iter().map(ToString::to_string).collect();
    assert!(matches!(notes.as_slice(), [only] if only.contains("write your own")), "{notes:#?}");
}

fn files_in(directory: &str) -> Vec<PathBuf> {
    fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()).collect()
}

#[test]
fn every_shipped_handler_has_an_example() {
    let pages = [
        include_str!("../../etc/docs/dns.md"),
        include_str!("../../etc/docs/alerts.md"),
        include_str!("../../etc/docs/handlers.md"),
        include_str!("../../etc/docs/lexicon.md"),
        include_str!("../../etc/docs/refuse.md"),
    ]
    .concat();
    for handler in files_in("etc/handlers").iter().filter(|file| file.extension().is_none()) {
        let name = handler.file_name().unwrap().display();
        // `tests/handlers/examples.rs` runs each provider of the table in dns.md.
        let (path, row) = (format!("\"/etc/picored/handlers/{name}\""), format!("\n| `{name}` |"));
        assert!(pages.contains(&path) || pages.contains(&row), "{name}");
    }
}

/// The anchor that Markdown viewers give a heading.
fn anchor(heading: &str) -> String {
    let words = heading.trim_start_matches(['#', ' ']).to_lowercase().replace(' ', "-");
    words.chars().filter(|&c| c.is_alphanumeric() || "-_".contains(c)).collect()
}

#[test]
fn every_link_leads_to_a_file_and_a_heading() {
    let mut pages = files_in("etc/docs");
    pages.retain(|page| page.extension().is_some_and(|it| it == "md"));
    let others = ["README.md", "src/README.md", "src/dns/README.md", "tests/README.md", "tests/FIGURES.md"];
    pages.extend(others.map(PathBuf::from));
    pages.extend([".github/CONTRIBUTING.md", ".github/SECURITY.md"].map(PathBuf::from));
    let beside_code = [
        "changing",
        "tags",
        "delivery/README",
        "driver/README",
        "safety/README",
        "safety/ranking/README",
        "safety/role/README",
        "tools/standby/README",
    ];
    pages.extend(beside_code.map(|page| PathBuf::from(format!("src/{page}.md"))));
    for page in pages {
        let text = fs::read_to_string(&page).unwrap();
        let links = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        for link in links.filter(|link| !link.contains("://")) {
            let (file, wanted) = link.split_once('#').unwrap_or((link, ""));
            let file = if file.is_empty() { page.clone() } else { page.with_file_name(file) };
            let target = fs::read(file).unwrap_or_else(|error| panic!("{page:?}: {link}: {error}"));
            let target = String::from_utf8_lossy(&target);
            let mut anchors = target.lines().filter(|line| line.starts_with('#')).map(anchor);
            assert!(wanted.is_empty() || anchors.any(|found| found == wanted), "{page:?}: {link}");
        }
    }
}

#[test]
fn the_benchmark_passes_its_self_test() {
    let home = env!("CARGO_MANIFEST_DIR");
    let done = Command::new("python3").args(["scripts/dev/bench", "--self-test"]).current_dir(home).output();
    let Ok(done) = done else { return skip("python3 is not installed; scripts/dev/setup does it") };
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
}
