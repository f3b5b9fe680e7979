//! `init --chat URL`: makes the entry for the handler `webhook`, which posts alerts to a chat.
//!
//! The handler's *template* is the format of its messages, such as `slack`, and is chosen by the URL. The URL is as
//! secret as a password, so it goes into a file of its own, and no message shows it.

use core::cell::OnceCell;

use super::chat_url::ChatUrl;

/// The file on the servers that holds the URL.
pub const SECRETS: &str = "/etc/picored/chat.env";

/// The value of `--chat`.
#[derive(Debug, PartialEq)]
pub struct Chat {
    url: String,
    /// Whether the URL's server runs ntfy, a service for notifications. The answer is kept, because `install` generates
    /// the configuration several times, and should ask the server only once.
    is_ntfy: OnceCell<bool>,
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
        // picored refuses a `$` in a file of secrets, which a shell would expand, unless the value is in single quotes.
        let quote = if self.url.contains('$') { "'" } else { "" };
        format!("WEBHOOK_URL={quote}{}{quote}\n", self.url)
    }

    /// A line for the operator if the service is unknown.
    pub fn warning(&self) -> Option<&'static str> {
        let text = "picored does not recognize the chat's service, so it will post JSON. For another format, such as \
                    ntfy's, change WEBHOOK_TEMPLATE in the file.";
        (self.template() == Ok(None)).then_some(text)
    }

    /// The value for `WEBHOOK_TEMPLATE`, or `None` for an unknown service.
    ///
    /// ntfy can run under any host name, and would show JSON as raw text. So if the URL's path could be a topic of
    /// ntfy, the server is asked whether it is one.
    fn template(&self) -> Result<Option<&'static str>, &'static str> {
        let url = ChatUrl::parse(&self.url)?;
        let known = url.known_template()?;
        let is_ntfy = known != Some("ntfy")
            && url.is_like_topic()
            && *self.is_ntfy.get_or_init(|| url.answers_as_ntfy());
        Ok(if is_ntfy { Some("ntfy") } else { known })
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
