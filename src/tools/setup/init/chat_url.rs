//! Recognizes a chat service by its URL, so that `init --chat` can choose the format of the alerts, the webhook's *template*.
//!
//! For example, `https://hooks.slack.com/services/…` gets the template `slack`. The notification service ntfy can run
//! under any host name. Unless that begins with `ntfy.`, it can only be recognized by asking the server.

use core::time::Duration;
use std::net::ToSocketAddrs;

use crate::check::attempt::HttpTarget;
use crate::encoding::json;
use crate::tools::host::page::Page;

/// The timeout for asking one address of a server whether it runs ntfy.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// How many of the server's addresses are tried.
const PROBED_ADDRESSES_MAX: usize = 3;
/// The domains of Microsoft Teams: those of Workflows, also in the national clouds, and those of the older connectors.
const TEAMS: [&str; 8] = [
    "logic.azure.com",
    "logic.azure.us",
    "logic.azure.cn",
    "powerplatform.com",
    "powerplatform.us",
    "webhook.office.com",
    "webhook.office365.us",
    "outlook.office.com",
];
/// The ID of a hook has 26 letters and digits at Mattermost, and 17 or 24 at Rocket.Chat.
const HOOK_ID_LENGTHS: [usize; 3] = [17, 24, 26];

/// The parts of a chat's URL.
pub struct ChatUrl<'a> {
    is_https: bool,
    /// The host and the port, without a login.
    server: &'a str,
    path: &'a str,
    query: &'a str,
}

impl<'a> ChatUrl<'a> {
    pub fn parse(text: &'a str) -> Result<Self, &'static str> {
        let rest = text.strip_prefix("https://").or(text.strip_prefix("http://")).unwrap_or_default();
        let rest = rest.split('#').next().unwrap_or_default();
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let server = authority.rsplit('@').next().unwrap_or_default();

        let url =
            Self { is_https: text.starts_with("https"), server, path: path.trim_end_matches('/'), query };
        let is_plain = text.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'"' && byte != b'\\');
        if url.host().is_empty() || !is_plain {
            return Err("a chat's URL begins with https:// or http://, and has no spaces or quotes");
        }
        Ok(url)
    }

    /// The template that can be told from the URL alone, or `None` for an unknown service. Fails if the service needs
    /// more than this URL provides.
    pub fn known_template(&self) -> Result<Option<&'static str>, &'static str> {
        if self.is_in(&["pagerduty.com"]) {
            return Err("PagerDuty needs a key beside its URL, so add its handler by hand; see alerts.md");
        }
        if self.is_in(&["api.telegram.org"]) {
            let is_complete =
                self.path.to_ascii_lowercase().ends_with("/sendmessage") && self.has_parameter("chat_id");
            if !is_complete {
                return Err(
                    "Telegram's URL must be like https://api.telegram.org/botTOKEN/sendMessage?chat_id=CHAT",
                );
            }
            // Telegram reads the field `text`, and ignores the others.
            return Ok(Some("json"));
        }

        Ok(if self.host().starts_with("ntfy.") {
            Some("ntfy")
        } else if self.takes_slack_messages() {
            Some("slack")
        } else if self.is_in(&["discord.com", "discordapp.com"]) {
            Some("discord")
        } else if self.is_in(&["chat.googleapis.com"]) {
            Some("googlechat")
        } else if self.is_in(&TEAMS) {
            Some("teams")
        } else if self.path.ends_with("/message") && self.has_parameter("token") {
            Some("gotify")
        } else {
            None
        })
    }

    /// Whether the service accepts Slack's format. Mattermost and Rocket.Chat do at `/hooks/`, which may be below a
    /// folder, and Discord does at `/slack`.
    fn takes_slack_messages(&self) -> bool {
        let id =
            self.path.split_once("/hooks/").and_then(|(_, rest)| rest.split('/').next()).unwrap_or_default();
        let has_hook_id =
            HOOK_ID_LENGTHS.contains(&id.len()) && id.bytes().all(|byte| byte.is_ascii_alphanumeric());

        self.is_in(&["slack.com", "slack-gov.com"])
            || self.path.starts_with("/hooks/")
            || has_hook_id
            || self.path.ends_with("/slack")
    }

    /// Whether the path is one word, as ntfy's topics are.
    pub fn is_like_topic(&self) -> bool {
        let is_of_topic = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        self.path.strip_prefix('/').is_some_and(|topic| topic.bytes().all(is_of_topic))
    }

    /// Whether the server answers `/v1/health` as ntfy does. That page needs no login, so the request has no secret in
    /// it.
    pub fn answers_as_ntfy(&self) -> bool {
        // An IPv6 address in brackets has colons too, so only what follows it counts.
        let has_port = self.server.rsplit(']').next().is_some_and(|end| end.contains(':'));
        let default_port = if self.is_https { 443 } else { 80 };
        let place = if has_port { self.server.into() } else { format!("{}:{default_port}", self.server) };

        let mut addrs = place.to_socket_addrs().into_iter().flatten().take(PROBED_ADDRESSES_MAX);
        let page = addrs.find_map(|addr| {
            let request = HttpTarget {
                tls: self.is_https.then(Box::default),
                ..HttpTarget::new(addr, self.server, "/v1/health")
            };
            Page::fetch(&request, PROBE_TIMEOUT).ok()
        });

        let health = page.and_then(|page| json::read::<serde_json::Value>(&page.body).ok());
        health.is_some_and(|health| health["healthy"].is_boolean())
    }

    /// The host name in lower case, without the port.
    fn host(&self) -> String {
        self.server.split(':').next().unwrap_or_default().to_ascii_lowercase()
    }

    /// Whether the host is one of the `domains`, or below one.
    fn is_in(&self, domains: &[&str]) -> bool {
        let host = format!(".{}", self.host());
        domains.iter().any(|domain| host.ends_with(&format!(".{domain}")))
    }

    fn has_parameter(&self, name: &str) -> bool {
        self.query
            .split('&')
            .filter_map(|pair| pair.split_once('='))
            .any(|(key, value)| key == name && !value.is_empty())
    }
}
