//! etc/man: the parts between the lines BEGIN GENERATED and END GENERATED.

use picored::config::key::ObjectKind;
use picored::delivery::Mode;

use super::commands::{self, TABLE};
use super::is_up_to_date;
use super::settings::{self, Entry, OBJECTS};
use super::table::Row;
use crate::facts::{exit_codes, read};

#[test]
fn the_keys_in_the_manual_are_up_to_date() {
    let path = "etc/man/picored.json.5";
    let mut page = read(path);
    for object in OBJECTS.iter() {
        fill(&mut page, object.kind.as_str(), &object.entries.iter().map(key_entry).collect::<String>());
    }
    let reloaded = settings::object(ObjectKind::Top)
        .entries
        .iter()
        .filter(|key| key.prose.value("reload") == Some("yes"));
    fill(&mut page, "reload", &roff(&format!("{}.", listed(reloaded.map(|key| key.name()).collect()))));
    is_up_to_date(path, &page);
}

fn key_entry(key: &Entry) -> String {
    let mut text = key.description();
    if key.object == ObjectKind::Handler {
        text += &about_modes(&key.only());
    }
    format!(".TP\n\\fB{}\\fR ({})\n{}", key.name(), key.type_and_default(), roff(&text))
}

fn about_modes(only: &[&str]) -> String {
    let mut others = Mode::NAMES.to_vec();
    others.retain(|mode| !only.contains(mode));
    match (only, &others[..]) {
        ([], _) => String::new(),
        ([mode], _) => format!("\nThis key applies only in mode `{mode}`."),
        (_, [mode]) => format!("\nThis key has no effect in mode `{mode}`."),
        _ => format!("\nThis key has no effect in the modes {}.", listed(others)),
    }
}

fn listed(names: Vec<&str>) -> String {
    let (last, others) = names.split_last().expect("there are several names");
    format!("`{}` and `{last}`", others.join("`, `"))
}

#[test]
fn the_commands_in_the_manual_are_up_to_date() {
    let path = "etc/man/picored.8";
    let (mut page, mut text) = (read(path), String::new());
    for section in TABLE.all("section") {
        text += &format!(".SS {}\n", section.qualifiers.join(" "));
        for name in section.value.split(' ') {
            text += &command_entry(TABLE.rows.iter().find(|command| command.name == name).expect(name));
        }
    }
    fill(&mut page, "commands", &text);
    is_up_to_date(path, &page);
}

fn command_entry(command: &Row) -> String {
    let (help, text) = commands::texts(command);
    let synopsis = with_fonts(format!("{} {}", command.name, commands::synopsis(command)).trim_end());
    let mut entry = format!(".TP\n{}\n{}", inline(&synopsis), roff(text));
    if !text.contains("\nExit status: ") {
        let codes: Vec<String> = exit_codes(help).iter().map(u8::to_string).collect();
        entry += &format!(".IP\nExit status: {}.\n", codes.join(", "));
    }
    entry
}

/// Marks placeholders as emphasis, and the other words of a synopsis as code.
fn with_fonts(synopsis: &str) -> String {
    let is_separator = |c: char| !c.is_ascii_alphabetic() && c != '-';
    let marked = synopsis.split_inclusive(is_separator).map(|part| {
        match part.split_at(part.find(is_separator).unwrap_or(part.len())) {
            ("", rest) => rest.to_owned(),
            (word, rest) if word.starts_with(char::is_uppercase) => format!("*{word}*{rest}"),
            (word, rest) => format!("`{word}`{rest}"),
        }
    });
    marked.collect()
}

/// Replaces the generated part called `name`.
fn fill(page: &mut String, name: &str, text: &str) {
    let mark = format!(".\\\" BEGIN GENERATED {name}\n");
    let start = page.find(&mark).unwrap_or_else(|| panic!("the page lacks the line {mark}")) + mark.len();
    let length = page[start..].find(".\\\" END GENERATED\n").expect("each part has an end");
    page.replace_range(start..start + length, text);
}

/// Converts the paragraphs and bulleted lists of an entry.
fn roff(markdown: &str) -> String {
    let mut out = String::new();
    for block in markdown.split("\n\n") {
        let Some(list) = block.strip_prefix("- ") else {
            out += if out.is_empty() { "" } else { ".IP\n" };
            out += &(inline(block) + "\n");
            continue;
        };
        let item = |item: &str| format!(".IP \\(bu 2\n{}\n", inline(&item.replace("\n  ", "\n")));
        let items: Vec<String> = list.split("\n- ").map(item).collect();
        out += &format!(".RS\n{}.PD 0\n{}.PD\n.RE\n", items[0], items[1..].concat());
    }
    out
}

/// Converts code and strong text to bold, and emphasis to italics.
fn inline(markdown: &str) -> String {
    let escaped = markdown.replace("\\*", "\0").replace('\\', "\\e").replace('¦', "\\(bb");
    let mut text = unbroken(&escaped).replace("\n.", "\n\\&.").replace("\n'", "\n\\&'");
    for (mark, font) in [("`", 'B'), ("**", 'B'), ("*", 'I')] {
        assert!(text.matches(mark).count().is_multiple_of(2), "a {mark} is not closed in: {markdown}");
        let parts = text.split(mark).enumerate().map(|(index, part)| match index % 2 {
            0 => part.to_owned(),
            _ => format!("\\f{font}{}\\fR", part.replace('-', "\\-")),
        });
        text = parts.collect();
    }
    text.replace('\0', "*")
}

/// Keeps `5 s` and `"where": "one"` on one line.
fn unbroken(text: &str) -> String {
    let mut out = String::new();
    for (index, word) in text.split(' ').enumerate() {
        let is_seconds = word.split(|c: char| !c.is_alphabetic()).next() == Some("s");
        if index > 0 {
            out += if is_seconds || out.ends_with("\":") { "\\ " } else { " " };
        }
        out += word;
    }
    out
}
