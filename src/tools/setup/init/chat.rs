//! `--chat`: the handler `webhook`, with the template that fits a URL. No message shows the URL, which is as secret as
//! a password.

use core::cell::OnceCell;
use core::time::Duration;
use std::net::ToSocketAddrs;

use crate::check::attempt::HttpTarget;
use crate::encoding::json;
use crate::tools::host::page::Page;

pub const SECRETS: &str = "/etc/picored/chat.env";
/// The timeout for asking one address of a server whether it runs ntfy.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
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

#[derive(Debug, PartialEq)]
pub struct Chat {
    url: String,
    /// Whether the server runs ntfy. The answer is kept, because `install` makes its file several times.
    is_ntfy: OnceCell<bool>,
}

struct ChatUrl<'a> {
    is_https: bool,
    /// The host and the port, without a login.
    server: &'a str,
    path: &'a str,
    query: &'a str,
}

impl Chat {
    pub fn new(url: &str) -> Self {
        Self { url: url.trim().into(), is_ntfy: OnceCell::new() }
    }

    /// The entry for `handlers`.
    pub fn handler(&self) -> Result<String, String> {
        Ok(format!(
            r#""chat": {{
      "run": ["/etc/picored/handlers/webhook"], "env": {{ "WEBHOOK_TEMPLATE": "{}" }}, "env_file": "{SECRETS}",
      "mode": "event", "quorum": "off", "group": "20s", "remind": "1d", "retest": "1d"
    }}"#,
            self.template()?.unwrap_or("json")
        ))
    }

    /// The content of the file [`SECRETS`].
    pub fn secrets(&self) -> String {
        // The file's reader refuses what a shell would expand, unless it has single quotes.
        let quote = if self.url.contains('$') { "'" } else { "" };
        format!("WEBHOOK_URL={quote}{}{quote}\n", self.url)
    }

    /// A line for the operator if the service is unknown.
    pub fn warning(&self) -> Option<&'static str> {
        let text = "picored does not recognize the chat's service, so it will post JSON. For another format, such as \
                    ntfy's, change WEBHOOK_TEMPLATE in the file.";
        (self.template() == Ok(None)).then_some(text)
    }

    /// The value for `WEBHOOK_TEMPLATE`, or `None` for an unknown service. ntfy runs under any host name and would show
    /// JSON as raw text, so a server that may be ntfy is asked.
    fn template(&self) -> Result<Option<&'static str>, &'static str> {
        let url = ChatUrl::parse(&self.url)?;
        let known = url.known_template()?;
        let is_ntfy = known != Some("ntfy")
            && url.is_like_topic()
            && *self.is_ntfy.get_or_init(|| url.answers_as_ntfy());
        Ok(if is_ntfy { Some("ntfy") } else { known })
    }
}

impl<'a> ChatUrl<'a> {
    fn parse(text: &'a str) -> Result<Self, &'static str> {
        let rest = text.strip_prefix("https://").or(text.strip_prefix("http://")).unwrap_or_default();
        let rest = rest.split('#').next().unwrap_or_default();
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let server = authority.rsplit('@').next().unwrap_or_default();

        let url =
            Self { is_https: text.starts_with("https"), server, path: path.trim_end_matches('/'), query };
        if url.host().is_empty()
            || !text.bytes().all(|byte| byte.is_ascii_graphic() && !br#""\"#.contains(&byte))
        {
            return Err("a chat's URL begins with https:// or http://, and has no spaces or quotes");
        }
        Ok(url)
    }

    /// The template that the URL alone points to. Fails if the URL is not enough for its service.
    fn known_template(&self) -> Result<Option<&'static str>, &'static str> {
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
    fn is_like_topic(&self) -> bool {
        let is_of_topic = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        self.path.strip_prefix('/').is_some_and(|topic| topic.bytes().all(is_of_topic))
    }

    /// Whether the server answers `/v1/health` as ntfy does. That page needs no login, so the request has no secret in
    /// it.
    fn answers_as_ntfy(&self) -> bool {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_url_chooses_the_template() {
        for (url, expected) in [
            ("https://ntfy.sh/slack", Some("ntfy")),
            ("http://me:secret@NTFY.example.com:8080/topic?auth=key", Some("ntfy")),
            ("https://hooks.slack.com/services/T/B/X", Some("slack")),
            ("https://hooks.slack-gov.com/services/T/B/X", Some("slack")),
            ("https://chat.example.com/hooks/key", Some("slack")),
            ("https://example.com/mattermost/hooks/abcdefghijklmnopqrstuvwxyz", Some("slack")),
            ("https://example.com/api/hooks/picored", None),
            ("https://discord.com/api/webhooks/1/key?thread_id=2", Some("discord")),
            ("https://discord.com/api/webhooks/1/key/slack", Some("slack")),
            ("https://chat.googleapis.com/v1/spaces/A/messages?key=a&token=b%3D", Some("googlechat")),
            ("https://prod-1.westeurope.logic.azure.com:443/workflows/1", Some("teams")),
            (
                "https://a.b.environment.api.powerplatform.com:443/powerautomate/x?sp=%2Frun&sig=a",
                Some("teams"),
            ),
            ("https://firm.webhook.office.com/webhookb2/a@b/IncomingWebhook/c/d", Some("teams")),
            ("https://push.example.com/message?token=key", Some("gotify")),
            ("https://api.telegram.org/bot1:key/sendMessage?chat_id=@room", Some("json")),
            ("https://notslack.com/discord.com", None),
        ] {
            assert_eq!(ChatUrl::parse(url).and_then(|url| url.known_template()), Ok(expected), "{url}");
        }
    }

    #[test]
    fn a_url_that_cannot_work_is_refused() {
        for url in [
            "https://events.pagerduty.com/v2/enqueue",
            "https://api.telegram.org/bot1:key/sendMessage",
            "https://api.telegram.org/bot1:key/getUpdates?chat_id=1",
            "https://ntfy.sh/a\nPATH=/tmp",
            "ntfy.sh/topic",
        ] {
            assert!(ChatUrl::parse(url).and_then(|url| url.known_template()).is_err(), "{url}");
        }
    }
}
