//! Apache: reads its configuration, and answers the questions that picored asks of each kind of web server.
//!
//! A *flaw* is a setting that would harm the hand-over. `config.rs` reads the configuration as a flat list of lines, without its
//! blocks. So a finding in one virtual host counts for all.

mod config;
mod render;

use std::collections::BTreeSet;

use super::adapter::{
    Adapter, Changes, LineAdvice, Reloaded, ServedName, WebInstance, WebServer, is_header_name, outside_of,
    run,
};
use super::reading::ConfigReading;
use super::traces::{LINE, Traces};
use crate::tools::web::facts::challenges::{CHALLENGE_WORD, CHALLENGES, Challenges, trimmed};
use crate::tools::web::facts::flaw::Flaw;
use crate::tools::web::facts::plan::Copied;
use crate::tools::web::facts::survey::WebSurvey;
use crate::tools::web::render::hand_over::{HandOverInput, Rendered};
use config::ApacheConfig;

/// The adapter, which finds and reads Apache and renders picored's files for it.
pub struct Apache;

/// One Apache whose configuration was read.
struct ApacheServer {
    instance: WebInstance,
    config: ApacheConfig,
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
        let mut reading = ConfigReading::new(&instance.place);
        let config = ApacheConfig::read(&instance, &mut reading);
        Box::new(ApacheServer { instance, config, gap: reading.gap, traces: reading.traces })
    }

    fn render(&self, input: &HandOverInput<'_>) -> Rendered {
        render::hand_over(input)
    }

    fn render_relay(&self, input: &HandOverInput<'_>) -> Rendered {
        render::relay_alone(input)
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
        self.config.mentions(folder)
    }

    fn traces(&self) -> Traces {
        self.traces.clone()
    }

    fn gap(&self) -> Option<Flaw> {
        self.gap
    }

    fn copy_settings(&self, copied: &mut Copied) {
        copied.set(render::ADDRESS_HEADER_KEY, &self.config.first_arguments("RemoteIPHeader").first());
        copied.set(render::PROXY_PROTOCOL_KEY, &self.config.has("RemoteIPProxyProtocol"));
        copied.set(render::HEADERS_KEY, &self.header_names());
    }

    fn flaws(&self, _: &ServedName<'_>) -> Option<Vec<Flaw>> {
        // `LINE` is the text by which picored's line is recognized.
        if !self.includes(LINE) {
            return None;
        }
        Some(if self.uses_connection() { vec![Flaw::RuleForPeer] } else { Vec::new() })
    }

    fn changes(&self, survey: &WebSurvey) -> Changes {
        let mut notes = Vec::new();
        // Once the line is there, `flaws` reports this instead.
        if !self.includes(LINE) && self.uses_connection() {
            notes.push(Flaw::RuleForPeer.text().into());
        }
        let untrusted = self.untrusted_servers(survey).join(" ");
        if !untrusted.is_empty() {
            notes.push(format!(
                "Apache would refuse the visitors of other servers; add `RemoteIPInternalProxy {untrusted}` beside the \
                 proxies that it trusts already"
            ));
        }
        if self.config.first_arguments("KeepAliveTimeout").iter().any(|secs| ["1", "2"].contains(&&**secs)) {
            notes.push("Apache may close a connection just as another server reuses it; set KeepAliveTimeout to 3 or more".into());
        }
        Changes { diff: Vec::new(), notes }
    }

    fn test(&self) -> Result<(), String> {
        self.instance.require_host()?;
        run(&[self.program(), "-t"]).map(drop)
    }

    /// Reloads Apache on the host. In a container, that is left to the operator: a graceful restart with a wrong file ends
    /// Apache, and only its own program could test the file first.
    fn reload(&self) -> Result<Reloaded, String> {
        if self.instance.place.is_container() {
            return Ok(Reloaded::ByOperator);
        }
        self.test()?;
        run(&[self.program(), "-k", "graceful"]).map(|_| Reloaded::Done)
    }

    fn names(&self) -> Vec<String> {
        [self.config.first_arguments("ServerName"), self.config.first_arguments("ServerAlias")].concat()
    }

    fn aliases(&self) -> Vec<String> {
        self.config.first_arguments("Alias")
    }

    fn add_challenges(&self, challenges: &mut Challenges) {
        challenges.webroots.extend(self.config.document_roots());
        for words in self.config.lines_with(CHALLENGE_WORD) {
            match Vec::from_iter(words.iter().map(|word| trimmed(word)))[..] {
                // The folder from which Apache serves the ACME client's tokens.
                ["Alias", CHALLENGES, folder] => challenges.folders.push(folder.into()),
                // These lines give no answer of their own. They exempt the challenges from other rules, as `ProxyPass
                // PATH !` and `RewriteRule PATTERN -` do, or allow access to the folder.
                ["RewriteCond" | "<Directory", ..] | [_, _, "!" | "-", ..] => {}
                _ => challenges.has_rules = true,
            }
        }
    }

    /// Apache cannot repeat a request that has failed, so it hands over only once picored has set a mark.
    fn needs_mark(&self) -> bool {
        self.includes(LINE)
    }
}

impl ApacheServer {
    /// The program that tests and reloads Apache.
    fn program(&self) -> &'static str {
        if self.instance.name == "httpd" { "httpd" } else { "apache2ctl" }
    }

    /// Whether a rule uses the connection's address. After a hand-over, that is the sending server's and not the
    /// visitor's.
    fn uses_connection(&self) -> bool {
        self.config.mentions("CONN_REMOTE_ADDR")
    }

    /// The addresses of our servers that Apache would not trust to pass on a visitor's address. That can happen only if
    /// the operator has set a `RemoteIPHeader` and a list of trusted proxies. Without such a list, Apache trusts every
    /// client.
    fn untrusted_servers(&self, survey: &WebSurvey) -> Vec<String> {
        let lists = self
            .config
            .arguments("RemoteIPInternalProxy")
            .chain(self.config.arguments("RemoteIPTrustedProxy"));
        let trusted = Vec::from_iter(lists.flatten().cloned());

        let has_list = !trusted.is_empty() || self.config.has("RemoteIPTrustedProxyList");
        // picored does not read the file that `RemoteIPInternalProxyList` names, and it may list the servers.
        if !self.config.has("RemoteIPHeader") || !has_list || self.config.has("RemoteIPInternalProxyList") {
            return Vec::new();
        }
        outside_of(&trusted, &survey.servers)
    }

    /// The response headers that `Header always` sets.
    fn header_names(&self) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        for arguments in self.config.arguments("Header") {
            let [when, action, name, ..] = arguments else { continue };
            // The actions `echo`, `edit` and `unset` add no header.
            let adds_header = !action.starts_with(['e', 'u']);
            let name = name.trim_matches(['"', ':']);
            if when.eq_ignore_ascii_case("always") && adds_header && is_header_name(name) {
                names.insert(name.into());
            }
        }
        names
    }
}
