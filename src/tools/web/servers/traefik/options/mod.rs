//! Traefik's static configuration: the options that it reads only at its start.
//!
//! They come from a YAML or TOML file, or else from flags, or else from the environment. `parse.rs` reads each form into the same
//! flat list, such as `entryPoints.web.address` = `:80`. `print.rs` writes missing options back in the operator's own form, as
//! advice.

mod parse;
mod print;

use std::path::{Path, PathBuf};

use crate::tools::host::place::Place;
use crate::tools::host::place::process::{Process, option};
use crate::tools::web::servers::reading::ConfigReading;
use parse::{from_flags, from_toml, from_variables, from_yaml};
use print::{as_flag, as_toml, as_variable, as_yaml};

/// Options as keys and values. A key's parts are joined with dots, and the items of a list with commas.
type OptionList = Vec<(String, String)>;

/// The most options that are read.
const OPTIONS_MAX: usize = 2_000;

/// The static options of one Traefik.
#[derive(Default)]
pub struct StaticConfig {
    pairs: OptionList,
    source: OptionSource,
}

/// Where Traefik has its options from. It uses only one source.
#[derive(Default)]
enum OptionSource {
    File(PathBuf),
    #[default]
    Flags,
    /// The environment variables that begin with `TRAEFIK_`.
    Variables,
}

impl StaticConfig {
    /// Reads the options of a running Traefik. `reading` reads its file, and notes if that fails.
    pub fn of(process: &Process, reading: &mut ConfigReading) -> Self {
        let words = process.arguments();
        let (mut pairs, source) = if let Some(file) = config_file(process, &words, &reading.place) {
            let (_, text) = reading.files(&file).pop().unwrap_or_default();
            let pairs = if is_toml(&file) { from_toml(&text) } else { from_yaml(&text) };
            (pairs, OptionSource::File(file))
        } else if words.iter().any(|word| word.starts_with("--")) {
            (from_flags(&words), OptionSource::Flags)
        } else {
            (from_variables(&process.variables()), OptionSource::Variables)
        };
        pairs.truncate(OPTIONS_MAX);
        Self { pairs, source }
    }

    /// The value of an option. The key's letter case does not matter, and the last of several values counts.
    pub fn get(&self, key: &str) -> Option<&str> {
        let found = self.pairs.iter().rfind(|(known, _)| known.eq_ignore_ascii_case(key));
        found.map(|(_, value)| value.as_str())
    }

    /// Whether the option has this value, in any letter case.
    pub fn is(&self, key: &str, value: &str) -> bool {
        self.get(key).is_some_and(|own| own.eq_ignore_ascii_case(value))
    }

    /// Whether an option or a section is switched on. That is so if it is set to anything but `false`, or if any option
    /// below it is set.
    pub fn is_on(&self, key: &str) -> bool {
        (self.get(key).is_some() || !self.names_below(key).is_empty()) && !self.is(key, "false")
    }

    /// The names directly below a section, each once. For `entrypoints`, the key `entryPoints.web.address` gives `web`.
    /// A name with other characters than letters, digits, `-` and `_` is left out, because it would need quotes in
    /// picored's file.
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

    /// The lines that tell the operator to set the `missing` options, in the form that this Traefik reads.
    pub fn advice(&self, missing: &[(String, String)], is_in_container: bool) -> Vec<String> {
        if missing.is_empty() {
            return Vec::new();
        }
        match &self.source {
            OptionSource::File(file) => {
                let mut lines = vec![format!("Merge these options into Traefik's {}:", file.display())];
                lines.extend(if is_toml(file) { as_toml(missing) } else { as_yaml(missing) });
                lines
            }
            OptionSource::Flags => print::list("command", missing, as_flag, is_in_container),
            OptionSource::Variables => print::list("environment", missing, as_variable, is_in_container),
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

fn is_toml(file: &Path) -> bool {
    file.extension().is_some_and(|end| end == "toml")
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
