//! Compares the variables that `init` and the manual name with those that the library reads.

use std::process::Command;

use super::{CURRENT, HELPERS, is_installed};

const MANUAL: &str = include_str!("../../../etc/docs/lexicon.md");
const TRIED: &str = include_str!("README.md");
/// OVH's second way to log in. At Route 53, two settings, and other names for the key and its secret.
const OPTIONAL: [&str; 6] = [
    "LEXICON_OVH_AUTH_CLIENT_ID",
    "LEXICON_OVH_AUTH_CLIENT_SECRET",
    "LEXICON_ROUTE53_PRIVATE_ZONE",
    "LEXICON_ROUTE53_ZONE_ID",
    "LEXICON_ROUTE53_AUTH_USERNAME",
    "LEXICON_ROUTE53_AUTH_TOKEN",
];

#[test]
fn init_and_the_manual_name_the_variables_that_the_library_reads() {
    if !is_installed() {
        return;
    }
    let providers = counted_providers();
    let mut python = Command::new(format!("{CURRENT}/python3"));
    let library = output_of(python.arg("-B").arg(format!("{HELPERS}/variables.py")).args(&providers));
    assert!(providers.contains(&"ionos") && library.lines().count() >= providers.len(), "{library}");

    for (provider, line) in providers.into_iter().zip(library.lines()) {
        let needed: Vec<_> = line.split(' ').filter(|variable| !OPTIONAL.contains(variable)).collect();

        assert_eq!(printed_by_init(provider), needed);
        for variable in needed {
            assert!(MANUAL.contains(&format!("`{variable}`")), "lexicon.md lacks {variable}");
        }
    }
}

/// Those in the table of what was tried. For PowerDNS, `init` takes picored's own handler.
fn counted_providers() -> Vec<&'static str> {
    let table = TRIED.lines().skip_while(|line| !line.starts_with("| Provider | Tried against"));
    let first_cells = table.skip(2).map_while(|row| row.split('|').nth(1));
    let names = first_cells.flat_map(|cell| cell.split(',')).map(|name| name.trim_matches([' ', '`']));

    names.filter(|name| *name != "powerdns").collect()
}

fn printed_by_init(provider: &str) -> Vec<String> {
    let mut init = Command::new(env!("CARGO_BIN_EXE_picored"));
    init.args(["init", "www.example.test", "--nodes", "fra1=203.0.113.10,par1=203.0.113.11"]);
    let printed = output_of(init.arg("--dns").arg(format!("lexicon:{provider}")));

    printed.lines().filter_map(|line| line.trim().strip_suffix("=…")).map(String::from).collect()
}

/// Standard output, and then standard error.
fn output_of(command: &mut Command) -> String {
    let output = command.output().expect("it starts");
    let text = String::from_utf8([output.stdout, output.stderr].concat()).expect("text");

    assert!(output.status.success(), "{text}");
    text
}
