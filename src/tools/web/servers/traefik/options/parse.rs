//! Reads Traefik's static options from flags, environment variables, YAML or TOML into one flat list of keys and values.
//!
//! For example, `address = ":80"` in the TOML section `[entryPoints.web]` becomes `entryPoints.web.address` and `:80`. A section
//! is listed too, with an empty value. The readers know only the YAML and TOML that such a file needs. An option that they
//! overlook is reported to the operator as missing.

use super::{OPTIONS_MAX, OptionList};
use crate::text::without_bom;

/// The limit for the length of a key. An option with a longer key is ignored.
const KEY_BYTES_MAX: usize = 300;

/// Reads `--key=value`, `--key value`, and a bare `--key`, which means `true`.
pub fn from_flags(words: &[String]) -> OptionList {
    let mut pairs = OptionList::new();
    for (position, word) in words.iter().enumerate() {
        let Some(flag) = word.strip_prefix("--") else { continue };
        let next = words.get(position + 1).filter(|next| !next.starts_with('-'));
        let (key, value) = flag.split_once('=').unwrap_or((flag, next.map_or("true", String::as_str)));
        pairs.push((key.into(), value.into()));
    }
    pairs
}

/// Reads variables such as `TRAEFIK_ENTRYPOINTS_WEB_ADDRESS=:80`, and ignores the others.
pub fn from_variables(variables: &[String]) -> OptionList {
    let own = variables.iter().filter_map(|variable| variable.strip_prefix("TRAEFIK_")?.split_once('='));
    own.map(|(key, value)| (key.to_lowercase().replace('_', "."), value.into())).collect()
}

/// Reads a YAML file, in which the indentation shows the sections.
pub fn from_yaml(text: &str) -> OptionList {
    let mut pairs = OptionList::new();
    // The indentation and the full key of each section that the current line may be in, the outermost first.
    let mut sections = Vec::<(usize, String)>::new();

    for line in lines(text) {
        let content = line.trim_start();
        if let Some(item) = content.strip_prefix("- ") {
            add_list_item(&mut pairs, item);
        } else if let Some((name, value)) = yaml_member(content) {
            let indent = line.len() - content.len();
            sections.retain(|(outer_indent, _)| *outer_indent < indent);
            let key = joined(sections.last().map_or("", |(_, key)| key), name);
            add(&mut pairs, &key, value);
            sections.push((indent, key));
        }
    }
    pairs
}

/// Splits `name: value`, or `name:` with an empty value.
fn yaml_member(line: &str) -> Option<(&str, &str)> {
    line.split_once(": ").or(line.strip_suffix(':').map(|name| (name, "")))
}

/// Appends an item to the value of the last option.
fn add_list_item(pairs: &mut OptionList, item: &str) {
    let Some((_, list)) = pairs.last_mut() else { return };
    if !list.is_empty() {
        list.push(',');
    }
    list.push_str(unquoted(item));
}

/// Reads a TOML file. Each line is either `name = value`, or a heading `[section]`.
pub fn from_toml(text: &str) -> OptionList {
    let (mut pairs, mut section) = (OptionList::new(), String::new());
    for line in lines(text) {
        if let Some((name, value)) = line.split_once('=') {
            add(&mut pairs, &joined(&section, name), value);
        } else {
            section = joined("", line.trim().trim_matches(['[', ']']));
            add(&mut pairs, &section, "");
        }
    }
    pairs
}

/// The lines of a file, without comments and blank lines. A list or a table in brackets becomes one line.
fn lines(text: &str) -> Vec<String> {
    let (mut lines, mut open_brackets) = (Vec::<String>::new(), 0);
    // Ten lines for each option leave ample room for comments.
    for line in without_bom(text).lines().take(OPTIONS_MAX * 10) {
        let line = line.split(" #").next().unwrap_or_default().trim_end();
        if line.is_empty() || line.trim_start().starts_with('#') {
            continue;
        }
        match lines.last_mut() {
            Some(last) if open_brackets > 0 => *last += line,
            _ => lines.push(line.into()),
        }
        open_brackets += line.matches(['[', '{']).count();
        open_brackets = open_brackets.saturating_sub(line.matches([']', '}']).count());
    }
    lines
}

/// Adds one option. Its value may be a list, or a table such as `{ address: ":80" }`, whose members are added too.
fn add(pairs: &mut OptionList, key: &str, value: &str) {
    let value = value.trim();
    if key.len() >= KEY_BYTES_MAX || pairs.len() >= OPTIONS_MAX {
        return;
    }
    if let Some(table) = value.strip_circumfix('{', '}') {
        pairs.push((key.into(), String::new()));
        for (name, value) in items(table).into_iter().filter_map(|item| item.split_once([':', '='])) {
            add(pairs, &joined(key, name), value);
        }
    } else if let Some(list) = value.strip_circumfix('[', ']') {
        pairs.push((key.into(), Vec::from_iter(items(list).into_iter().map(unquoted)).join(",")));
    } else {
        pairs.push((key.into(), unquoted(value).into()));
    }
}

/// Splits at the commas outside all brackets.
fn items(text: &str) -> Vec<&str> {
    let mut depth = 0;
    let is_end = move |letter: char| {
        depth += i32::from("[{".contains(letter)) - i32::from("]}".contains(letter));
        letter == ',' && depth == 0
    };
    text.split(is_end).filter(|item| !item.trim().is_empty()).collect()
}

/// The full key of `name` in a section, cut to [`KEY_BYTES_MAX`] characters.
fn joined(section: &str, name: &str) -> String {
    let dot = if section.is_empty() { "" } else { "." };
    [section, dot, unquoted(name)].concat().chars().take(KEY_BYTES_MAX).collect()
}

fn unquoted(text: &str) -> &str {
    text.trim().trim_matches(['"', '\''])
}
