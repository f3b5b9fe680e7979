//! Apache: reads its configuration, and finds the settings that would harm the hand-over (*flaws*). It implements the two
//! traits that each kind of web server has.
//!
//! The configuration is read as a flat list of lines, without its blocks. So a finding in one virtual host counts for all.

mod render;

use std::collections::{BTreeSet, VecDeque};
use std::path::{Path, PathBuf};

use super::adapter::{
    Adapter, Changes, LineAdvice, Reloaded, ServedName, WebInstance, WebServer, is_header_name, outside_of,
    run,
};
use super::reading::ConfigReading;
use super::traces::{LINE, Traces, is_picoreds};
use crate::tools::host::place::process::option;
use crate::tools::web::facts::challenges::{CHALLENGE_WORD, CHALLENGES, Challenges, trimmed};
use crate::tools::web::facts::flaw::Flaw;
use crate::tools::web::facts::plan::Copied;
use crate::tools::web::facts::survey::WebSurvey;
use crate::tools::web::render::hand_over::{HandOverInput, Rendered};
use crate::tools::web::render::relay::RelayInput;

/// The usual paths of the main file: on Debian, on Alpine, on Red Hat's systems, and in the image `httpd`.
const FILES: [&str; 4] = [
    "/etc/apache2/apache2.conf",
    "/etc/apache2/httpd.conf",
    "/etc/httpd/conf/httpd.conf",
    "/usr/local/apache2/conf/httpd.conf",
];

pub struct Apache;

struct ApacheServer {
    instance: WebInstance,
    /// The words of each line in all configuration files, without the comments.
    lines: Vec<Vec<String>>,
    /// The reason why a part of the configuration could not be read, if that is so.
    gap: Option<Flaw>,
    /// The files that mention picored.
    traces: Traces,
}

impl Adapter for Apache {
    fn programs(&self) -> &'static [&'static str] {
        &["apache2", "httpd"]
    }

    fn folders(&self) -> &'static [&'static str] {
        &["/etc/apache2", "/etc/httpd"]
    }

    fn read(&self, instance: WebInstance) -> Box<dyn WebServer> {
        let words = instance.arguments();
        let usual = FILES.into_iter().find(|file| instance.place.has(file)).unwrap_or(FILES[0]);
        // The default for `ServerRoot`, where relative paths begin: the main file's folder, or the one above it if that is
        // `conf`.
        let root = Path::new(usual)
            .parent()
            .map(|folder| folder.join(if folder.ends_with("conf") { ".." } else { "" }));
        let root = option(&words, "-d").map(PathBuf::from).or(root).unwrap_or_default();

        let mut reading = ConfigReading::new(&instance.place);
        let lines = read_lines(&mut reading, &root.join(option(&words, "-f").unwrap_or(usual)), root);
        Box::new(ApacheServer { instance, lines, gap: reading.gap, traces: reading.traces })
    }

    fn render(&self, input: &HandOverInput<'_>) -> Rendered {
        render::hand_over(input)
    }

    fn render_relay(&self, relay: &RelayInput, _: &Copied) -> Rendered {
        render::relay_alone(relay)
    }
}

/// Reads the main file and all that it includes. A missing file is no error, because an `Include` may name a folder, or
/// stand in a condition that is false.
fn read_lines(reading: &mut ConfigReading, file: &Path, mut root: PathBuf) -> Vec<Vec<String>> {
    let (mut lines, mut seen) = (Vec::new(), BTreeSet::new());
    let mut files = VecDeque::from(reading.files(file));

    while let Some((path, text)) = files.pop_front() {
        if !seen.insert(path) {
            continue;
        }
        for line in text.lines().filter(|line| !line.trim_start().starts_with('#')) {
            let words = Vec::from_iter(line.split_whitespace().map(String::from));
            let target = words.get(1).map_or("", |word| word.trim_matches('"'));
            match &*words.first().map(|name| name.to_lowercase()).unwrap_or_default() {
                "serverroot" => root = target.into(),
                "include" | "includeoptional" if !is_picoreds(target) => {
                    files.extend(reading.optional_files(&root.join(target)));
                    files.extend(reading.optional_files(&root.join(target).join("*")));
                }
                _ => {}
            }
            lines.push(words);
        }
    }
    lines
}

impl ApacheServer {
    /// The arguments of each directive of this name.
    fn arguments<'a>(&'a self, directive: &'a str) -> impl Iterator<Item = &'a [String]> {
        let lines = self.lines.iter().filter_map(|words| words.split_first());
        lines.filter(|(name, _)| name.eq_ignore_ascii_case(directive)).map(|(_, arguments)| arguments)
    }

    fn has(&self, directive: &str) -> bool {
        self.arguments(directive).next().is_some()
    }

    fn first_arguments(&self, directive: &str) -> Vec<String> {
        self.arguments(directive).filter_map(|arguments| arguments.first().cloned()).collect()
    }

    /// Whether a rule uses the connection's address, which is a server's after a hand-over.
    fn uses_connection(&self) -> bool {
        self.lines.iter().flatten().any(|word| word.contains("CONN_REMOTE_ADDR"))
    }

    /// The servers that Apache does not allow to name a visitor in the operator's `RemoteIPHeader`. Without a list of
    /// proxies, it allows all.
    fn untrusted(&self, survey: &WebSurvey) -> Vec<String> {
        let lists = self.arguments("RemoteIPInternalProxy").chain(self.arguments("RemoteIPTrustedProxy"));
        let trusted = Vec::from_iter(lists.flatten().cloned());

        let has_list = !trusted.is_empty() || self.has("RemoteIPTrustedProxyList");
        // picored does not read the file that `RemoteIPInternalProxyList` names, and it may list the servers.
        if !self.has("RemoteIPHeader") || !has_list || self.has("RemoteIPInternalProxyList") {
            return Vec::new();
        }
        outside_of(&trusted, &survey.servers)
    }

    /// The response headers that `Header always` sets.
    fn header_names(&self) -> BTreeSet<String> {
        let names = self.arguments("Header").filter_map(|arguments| match arguments {
            // The actions `echo`, `edit` and `unset` add no header.
            [when, action, name, ..]
                if when.eq_ignore_ascii_case("always") && !action.starts_with(['e', 'u']) =>
            {
                Some(name.trim_matches(['"', ':']))
            }
            _ => None,
        });
        names.filter(|name| is_header_name(name)).map(String::from).collect()
    }
}

impl WebServer for ApacheServer {
    fn instance(&self) -> &WebInstance {
        &self.instance
    }

    fn line(&self) -> Option<LineAdvice> {
        Some(LineAdvice {
            advice: "Apache, after `a2enmod rewrite headers proxy_http remoteip`, first in the site's <VirtualHost> for \
                     ports 80 and 443: Include /etc/picored-web/apache.conf",
            relay_alone: "Include /etc/picored-acme/apache.conf",
        })
    }

    fn includes(&self, folder: &str) -> bool {
        self.lines.iter().flatten().any(|word| word.contains(folder))
    }

    fn traces(&self) -> Traces {
        self.traces.clone()
    }

    fn gap(&self) -> Option<Flaw> {
        self.gap
    }

    fn copy_settings(&self, copied: &mut Copied) {
        copied.set(render::ADDRESS_HEADER_KEY, &self.first_arguments("RemoteIPHeader").first());
        copied.set(render::HEADERS_KEY, &self.header_names());
    }

    fn flaws(&self, _: &ServedName<'_>) -> Option<Vec<Flaw>> {
        if !self.includes(LINE) {
            return None;
        }
        Some(if self.uses_connection() { vec![Flaw::RuleForPeer] } else { Vec::new() })
    }

    fn changes(&self, survey: &WebSurvey) -> Changes {
        let mut notes = Vec::new();
        if !self.includes(LINE) && self.uses_connection() {
            notes.push(Flaw::RuleForPeer.text().into());
        }
        let untrusted = self.untrusted(survey).join(" ");
        if !untrusted.is_empty() {
            notes.push(format!(
                "Apache would refuse the visitors of other servers; add `RemoteIPInternalProxy {untrusted}` beside the \
                 proxies that it trusts already"
            ));
        }
        if self.first_arguments("KeepAliveTimeout").iter().any(|secs| ["1", "2"].contains(&&**secs)) {
            notes.push("Apache may close a connection just as another server reuses it; set KeepAliveTimeout to 3 or more".into());
        }
        Changes { diff: Vec::new(), notes }
    }

    /// Reloads Apache on the host. In a container, that is left to the operator: a graceful restart with a wrong file ends
    /// Apache, and only its own program could test the file first.
    fn reload(&self) -> Result<Reloaded, String> {
        if self.instance.place.is_container() {
            return Ok(Reloaded::ByOperator);
        }
        let program = if self.instance.name == "httpd" { "httpd" } else { "apache2ctl" };
        run(&[program, "-t"])?;
        run(&[program, "-k", "graceful"]).map(|_| Reloaded::Done)
    }

    fn names(&self) -> Vec<String> {
        [self.first_arguments("ServerName"), self.first_arguments("ServerAlias")].concat()
    }

    fn aliases(&self) -> Vec<String> {
        self.first_arguments("Alias")
    }

    fn add_challenges(&self, challenges: &mut Challenges) {
        for words in self.lines.iter().filter(|words| words.iter().any(|word| word.contains(CHALLENGE_WORD)))
        {
            match Vec::from_iter(words.iter().map(|word| trimmed(word)))[..] {
                ["Alias", CHALLENGES, folder] => challenges.folders.push(folder.into()),
                // These only exempt the challenges from other rules.
                ["RewriteCond" | "<Directory", ..] | [_, _, "!" | "-", ..] => {}
                _ => challenges.has_rules = true,
            }
        }
    }

    fn needs_mark(&self) -> bool {
        self.includes(LINE)
    }
}
