//! The rows of `src/cli/commands.md`, and src/cli/syntax.rs and help.txt.

use std::sync::LazyLock;

use picored::cli::usage::SEPARATOR;

use super::table::{self, Field, Row};
use super::{UPDATE, is_up_to_date};

const FIELDS: [&str; 7] = ["section", "summary", "words", "option", "complete", "synopsis", "usage"];

pub static TABLE: LazyLock<Row> = LazyLock::new(|| table::rows("src/cli/commands.md", &FIELDS).remove(0));

/// An option's spellings, the short one first.
pub fn spellings(option: &Field) -> Vec<&str> {
    option.qualifiers.iter().map(String::as_str).filter(|word| word.starts_with('-')).collect()
}

pub fn long_name(option: &Field) -> &str {
    option.qualifiers.iter().find_map(|word| word.strip_prefix("--")).expect("each option has a long name")
}

pub fn value_name(option: &Field) -> Option<&String> {
    option.qualifiers.iter().find(|word| !word.starts_with('-'))
}

/// The words and all options.
pub fn synopsis(command: &Row) -> String {
    let options = command.all("option").map(|option| match value_name(option) {
        Some(value) => format!("[{} {value}]", spellings(option)[0]),
        None => format!("[{}]", spellings(option)[0]),
    });
    Vec::from_iter(command.value("words").map(String::from).into_iter().chain(options)).join(" ")
}

/// The text of `--help`, and the manual's entry.
pub fn texts(command: &Row) -> (&str, &str) {
    let texts = command.text.strip_prefix("```text\n").and_then(|rest| rest.split_once("\n```\n\n"));
    texts.unwrap_or_else(|| panic!("{} needs a fenced help, and an entry for the manual", command.name))
}

const TYPES: &str = "pub struct CommandOption {
    pub command: &'static str,
    pub long: &'static str,
    pub short: Option<char>,
    pub has_value: bool,
}
";

#[test]
fn the_syntax_is_up_to_date() {
    let [mut helps, mut options, mut with_json, mut usages] = [const { Vec::new() }; 4];
    for command in &TABLE.rows {
        let name = &command.name;
        helps.push(help_entry(command));
        for option in command.all("option") {
            match long_name(option) {
                "json" => with_json.push(format!("{name:?}")),
                _ => options.push(option_in_rust(name, option)),
            }
        }
        if command.value("words").is_some() {
            usages.push(format!("({name:?}, {:?})", command.value("usage").unwrap_or(&synopsis(command))));
        }
    }
    let array = |name: &str, of: &str, rows: Vec<String>| {
        format!("pub const {name}: [{of}; {}] = [{}];\n", rows.len(), rows.join(",\n"))
    };
    let parts = [
        format!("//! The commands. Do not edit: this is generated from `commands.md` by\n//! `{UPDATE}`.\n"),
        TYPES.into(),
        array("OPTIONS", "CommandOption", options),
        array("WITH_JSON", "&str", with_json),
        format!("/// The commands that take words.\n{}", array("USAGES", "(&str, &str)", usages)),
    ];
    is_up_to_date("src/cli/syntax.rs", &parts.join("\n"));
    let groups =
        TABLE.all("section").map(|section| format!("\n{}\t{}", section.qualifiers.join(" "), section.value));
    let help =
        format!("Do not edit: `{UPDATE}` writes this.{}{}\n", String::from_iter(groups), helps.concat());
    is_up_to_date("src/cli/help.txt", &help);
}

fn help_entry(command: &Row) -> String {
    let (name, summary) = (&command.name, command.required("summary"));
    let arguments = command.value("synopsis").map_or(synopsis(command), Into::into);
    format!("{SEPARATOR}{name}\t{arguments}\t{summary}\n{}", texts(command).0)
}

fn option_in_rust(command: &str, option: &Field) -> String {
    let (long, has_value) = (long_name(option), value_name(option).is_some());
    let short = spellings(option)[0].chars().nth(1).filter(|&letter| letter != '-');
    format!(
        "CommandOption {{ command: {command:?}, long: {long:?}, short: {short:?}, has_value: {has_value} }}"
    )
}
