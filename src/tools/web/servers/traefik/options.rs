//! Traefik's static configuration. It comes from a file, or else from flags, or else from the environment.
//!
//! The readers know only the YAML and TOML that such a file needs. What they miss is reported as missing.
//!
//! These are the options that Traefik reads only at its start. Each form is read into the same flat list, such as
//! `entryPoints.web.address` = `:80`. Missing options are written back in the operator's own form, as advice.

use std::path::PathBuf;

use crate::tools::host::place::Place;
use crate::tools::host::place::process::{Process, option};
use crate::tools::web::servers::reading::ConfigReading;

/// Options as keys and values. A key's parts are joined with dots, and the items of a list with commas.
type OptionList = Vec<(String, String)>;

/// A function that writes one option as a flag or as an environment variable.
type AsLine = fn(&(String, String)) -> String;

const OPTIONS_MAX: usize = 2_000;
const KEY_BYTES_MAX: usize = 300;

#[derive(Default)]
pub struct StaticConfig {
    pairs: OptionList,
    source: OptionSource,
}

#[derive(Default)]
enum OptionSource {
    File(PathBuf),
    #[default]
    Flags,
    Variables,
}

impl StaticConfig {
    pub fn of(process: &Process, reading: &mut ConfigReading) -> Self {
        let words = process.arguments();
        let (mut pairs, source) = if let Some(file) = config_file(process, &words, &reading.place) {
            let text = reading.files(&file).pop().unwrap_or_default().1;
            let is_toml = file.extension().is_some_and(|end| end == "toml");
            (if is_toml { from_toml(&text) } else { from_yaml(&text) }, OptionSource::File(file))
        } else if words.iter().any(|word| word.starts_with("--")) {
            (from_flags(&words), OptionSource::Flags)
        } else {
            (from_variables(&process.variables()), OptionSource::Variables)
        };
        pairs.truncate(OPTIONS_MAX);
        Self { pairs, source }
    }

    pub fn get(&self, key: &str) -> Option<&str> {
        let found = self.pairs.iter().rfind(|(known, _)| known.eq_ignore_ascii_case(key));
        found.map(|(_, value)| value.as_str())
    }

    pub fn is(&self, key: &str, value: &str) -> bool {
        self.get(key).is_some_and(|own| own.eq_ignore_ascii_case(value))
    }

    /// Whether an option or a section is switched on. It is, once it is named with any value but `false`.
    pub fn is_on(&self, key: &str) -> bool {
        (self.get(key).is_some() || !self.names_below(key).is_empty()) && !self.is(key, "false")
    }

    /// The names directly below a section, as they are written. A name that would need quotes is left out.
    pub fn names_below(&self, section: &str) -> Vec<String> {
        let mut names = Vec::new();
        for (key, _) in &self.pairs {
            let Some((start, rest)) = key.split_at_checked(section.len()) else { continue };
            if !start.eq_ignore_ascii_case(section) {
                continue;
            }
            let Some(rest) = rest.strip_prefix('.') else { continue };

            let name = rest.split('.').next().unwrap_or_default().to_owned();
            if name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
                && !names.contains(&name)
            {
                names.push(name);
            }
        }
        names
    }

    /// The lines that tell the operator to set the `missing` options, in the only form that his Traefik reads.
    pub fn advice(&self, missing: &[(String, String)], is_in_container: bool) -> Vec<String> {
        if missing.is_empty() {
            return Vec::new();
        }
        let (key, line): (_, AsLine) = match &self.source {
            OptionSource::File(file) => {
                let is_toml = file.extension().is_some_and(|end| end == "toml");
                let options = if is_toml { as_toml(missing) } else { as_yaml(missing) };
                return [vec![format!("Merge these options into Traefik's {}:", file.display())], options]
                    .concat();
            }
            OptionSource::Flags => ("command", |(key, value)| format!("--{}={value}", as_flag(key))),
            OptionSource::Variables => ("environment", |(key, value)| {
                format!("TRAEFIK_{}={value}", key.to_uppercase().replace('.', "_"))
            }),
        };
        let options = missing.iter().map(line);
        if is_in_container {
            let heading =
                ["Give Traefik's service in the compose file these lines:".into(), format!("  {key}:")];
            heading.into_iter().chain(options.map(|option| format!("    - {option}"))).collect()
        } else {
            let heading = format!("Add these options to Traefik's {key}:");
            [heading].into_iter().chain(options.map(|option| format!("  {option}"))).collect()
        }
    }
}

/// The file with Traefik's static configuration: the one in its `arguments`, or else the first in the usual places.
fn config_file(process: &Process, arguments: &[String], place: &Place) -> Option<PathBuf> {
    let home = process.variable("HOME").unwrap_or_default();
    let config_home = process.variable("XDG_CONFIG_HOME").unwrap_or_default();
    let folders = ["/etc/traefik", &config_home, &(home + "/.config"), "."];

    let named = option(arguments, "--configfile").map(String::from);
    let usual = folders
        .iter()
        .flat_map(|folder| ["toml", "yaml", "yml"].map(|end| format!("{folder}/traefik.{end}")));
    named.into_iter().chain(usual).map(|file| process.absolute(&file)).find(|file| place.has(file))
}

fn as_yaml(options: &[(String, String)]) -> Vec<String> {
    let (mut lines, mut last) = (Vec::new(), Vec::new());
    for (key, value) in options {
        let parts = Vec::from_iter(key.split('.'));
        // The sections that this key shares with the previous one are already written.
        let shared = parts.iter().zip(&last).take_while(|(part, earlier)| part == earlier).count();
        for (depth, part) in parts.iter().enumerate().skip(shared) {
            let value =
                if depth + 1 == parts.len() { format!(" {}", literal(key, value)) } else { String::new() };
            lines.push(format!("{}{part}:{value}", "  ".repeat(depth + 1)));
        }
        last = parts;
    }
    lines
}

fn as_toml(options: &[(String, String)]) -> Vec<String> {
    let lines = options.iter().flat_map(|(key, value)| {
        let (table, name) = key.rsplit_once('.').unwrap_or_default();
        [format!("  [{table}]"), format!("    {name} = {}", literal(key, value))]
    });
    lines.collect()
}

/// An option's value, written so that it is valid in both YAML and TOML.
fn literal(key: &str, value: &str) -> String {
    match value {
        "true" => value.into(),
        number if key.ends_with("priority") => number.into(),
        list if key.ends_with("IPs") => format!("{:?}", Vec::from_iter(list.split(','))),
        text => format!("{text:?}"),
    }
}

/// A key in lower case, as flags have it. The name of an entry point keeps its case.
fn as_flag(key: &str) -> String {
    let parts = key
        .split('.')
        .zip(0..)
        .map(|(part, position)| if position == 1 { part.into() } else { part.to_lowercase() });
    Vec::from_iter(parts).join(".")
}

fn from_flags(words: &[String]) -> OptionList {
    let mut pairs = OptionList::new();
    for (position, word) in words.iter().enumerate() {
        let Some(flag) = word.strip_prefix("--") else { continue };
        let next = words.get(position + 1).filter(|next| !next.starts_with('-'));
        let (key, value) = flag.split_once('=').unwrap_or((flag, next.map_or("true", String::as_str)));
        pairs.push((key.into(), value.into()));
    }
    pairs
}

fn from_variables(variables: &[String]) -> OptionList {
    let own = variables.iter().filter_map(|variable| variable.strip_prefix("TRAEFIK_")?.split_once('='));
    own.map(|(key, value)| (key.to_lowercase().replace('_', "."), value.into())).collect()
}

fn from_yaml(text: &str) -> OptionList {
    let (mut pairs, mut sections) = (OptionList::new(), Vec::<(usize, String)>::new());

    for line in lines(text) {
        let content = line.trim_start();
        if let Some(item) = content.strip_prefix("- ") {
            if let Some((_, list)) = pairs.last_mut() {
                *list += &format!("{}{}", if list.is_empty() { "" } else { "," }, unquoted(item));
            }
        } else if let Some((name, value)) =
            content.split_once(": ").or(content.strip_suffix(':').zip(Some("")))
        {
            let depth = line.len() - content.len();
            sections.retain(|(outer, _)| *outer < depth);
            let key = joined(sections.last().map_or("", |(_, key)| key), name);
            add(&mut pairs, &key, value);
            sections.push((depth, key));
        }
    }
    pairs
}

fn from_toml(text: &str) -> OptionList {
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

/// The lines of a file, without comments. A list or a table in brackets becomes one line.
fn lines(text: &str) -> Vec<String> {
    let (mut lines, mut open) = (Vec::<String>::new(), 0);
    for line in text.trim_start_matches('\u{feff}').lines().take(OPTIONS_MAX * 10) {
        let line = line.split(" #").next().unwrap_or_default().trim_end();
        if line.is_empty() || line.trim_start().starts_with('#') {
            continue;
        }
        match lines.last_mut() {
            Some(last) if open > 0 => *last += line,
            _ => lines.push(line.into()),
        }
        open = (open + line.matches(['[', '{']).count()).saturating_sub(line.matches([']', '}']).count());
    }
    lines
}

/// Adds one option. Its value may be a list, or a table such as `{ address: ":80" }`, whose members are added too.
fn add(pairs: &mut OptionList, key: &str, value: &str) {
    let value = value.trim();
    if key.len() >= KEY_BYTES_MAX || pairs.len() >= OPTIONS_MAX {
        return;
    }
    if let Some(table) = value.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')) {
        pairs.push((key.into(), String::new()));
        for (name, value) in items(table).into_iter().filter_map(|item| item.split_once([':', '='])) {
            add(pairs, &joined(key, name), value);
        }
    } else if let Some(list) = value.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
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

fn joined(section: &str, name: &str) -> String {
    let dot = if section.is_empty() { "" } else { "." };
    [section, dot, unquoted(name)].concat().chars().take(KEY_BYTES_MAX).collect()
}

fn unquoted(text: &str) -> &str {
    text.trim().trim_matches(['"', '\''])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advice_for_a_file_can_be_read_back() {
        let missing = [
            ("entryPoints.a.allowACMEByPass", "true"),
            ("entryPoints.b.forwardedHeaders.trustedIPs", "::1,::2"),
        ];
        let missing = missing.map(|(key, value)| (key.to_owned(), value.to_owned()));

        for pairs in [from_yaml(&as_yaml(&missing).join("\n")), from_toml(&as_toml(&missing).join("\n"))] {
            assert!(missing.iter().all(|option| pairs.contains(option)), "{pairs:?}");
        }
        assert_eq!(as_yaml(&missing)[..3], ["  entryPoints:", "    a:", "      allowACMEByPass: true"]);
    }

    #[test]
    fn all_four_forms_give_the_same_options() {
        let words = |text: &str| Vec::from_iter(text.split(' ').map(String::from));
        let yaml = "\u{feff}# a: b\r\nentryPoints:\r\n  web: { address: ':80', allowACMEByPass: false }\r\n  \"tls\":\r\n    \
                    address: \":443\" # c\r\n    forwardedHeaders:\r\n      trustedIPs:\r\n      - 192.0.2.0/24\r\n      - \"::1\"\r\n\
                    certificatesResolvers:\n  ca:\n    acme:\n      tlsChallenge: {}\n";
        let toml = "[entryPoints.web]\naddress = \":80\"\n[entryPoints.tls]\n  address = ':443'\n  forwardedHeaders.trustedIPs = [\n\
                    \"192.0.2.0/24\", # c\n\"::1\",\n]\n[certificatesResolvers.ca.acme.tlsChallenge]\n";
        let flags = "traefik --entrypoints.web.address :80 --certificatesresolvers.ca.acme.tlschallenge --entryPoints.tls.address=:443 \
                     --entrypoints.tls.forwardedheaders.trustedips=192.0.2.0/24,::1";
        let variables = "TRAEFIK_ENTRYPOINTS_WEB_ADDRESS=:80 TRAEFIK_ENTRYPOINTS_TLS_ADDRESS=:443 HOME=/ \
                         TRAEFIK_CERTIFICATESRESOLVERS_CA_ACME_TLSCHALLENGE=true TRAEFIK_ENTRYPOINTS_TLS_FORWARDEDHEADERS_TRUSTEDIPS=192.0.2.0/24,::1";

        for pairs in
            [from_yaml(yaml), from_toml(toml), from_flags(&words(flags)), from_variables(&words(variables))]
        {
            let options = StaticConfig { pairs, source: OptionSource::Flags };
            assert_eq!(options.names_below("entrypoints"), ["web", "tls"]);
            assert_eq!(options.get("entrypoints.web.address"), Some(":80"));
            assert_eq!(options.get("entrypoints.tls.forwardedheaders.trustedips"), Some("192.0.2.0/24,::1"));
            assert!(options.is_on("certificatesresolvers.ca.acme.tlschallenge"));
            assert!(!options.is_on("entrypoints.web.allowacmebypass"));
        }
    }
}
