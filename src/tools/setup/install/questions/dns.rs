//! The questions about DNS: the provider, its secrets, and the records' TTL. A dry run of the handler tests the secrets.

use super::{Answer, Interview, QuestionResult};
use crate::tools::host::terminal::{ask, ask_secret, confirm, say};
use crate::tools::setup::init::Provider;
use crate::tools::setup::records::TTL_GOOD;

/// The TTL in seconds for records on the operator's own name server.
const OWN_SERVER_TTL: u32 = 30;

impl Interview<'_> {
    /// Asks for the DNS provider, for its server if the operator runs that, and for its secrets. Then it tests them.
    pub fn ask_dns(&mut self) -> QuestionResult {
        say(
            "\nWhere is the site's DNS hosted? Choose cloudflare, desec, digitalocean, gandi, hetzner, powerdns, bind, knot or lexicon:NAME.",
        );
        // If the question is repeated, the earlier answer is proposed. Before the first answer, `dns_secrets` is empty
        // and `options.dns` is only a placeholder.
        let earlier_provider = if self.dns_secrets.is_empty() { None } else { self.options.dns.as_deref() };
        // `zone` has what public DNS says about the site, such as the provider that its name servers belong to.
        let name = ask("DNS provider", earlier_provider.unwrap_or(self.zone.provider))?.to_ascii_lowercase();
        // For a rare provider, picored does not know which secrets to ask for.
        let Some(provider) = Provider::named(&name).ok().filter(Provider::has_known_secrets) else {
            return Ok(Answer::Rejected(
                "name one of those. A rare provider needs a file from `picored init`; see lexicon.md".into(),
            ));
        };

        let earlier_server =
            if earlier_provider == Some(&name) { self.options.dns_server.as_deref() } else { None };
        self.options.dns_server = match provider.handler {
            "nsupdate" => {
                Some(ask("Its primary name server", earlier_server.unwrap_or(&self.zone.name_server))?)
            }
            "powerdns" => Some(ask("The URL of its API", earlier_server.unwrap_or_default())?),
            _ => None,
        };
        self.options.ttl = if self.options.dns_server.is_some() { Some(OWN_SERVER_TTL) } else { None };

        self.dns_secrets = ask_secrets(&provider)?;
        self.options.dns = Some(name);
        Ok(Answer::from_test(self.test_handler("dns").map(|()| say("  ok    the provider accepts it"))))
    }

    /// Offers to lower a long TTL at Cloudflare. The other providers' handlers set the TTL anyway. The question is left
    /// out if DNS shows none of the servers' addresses. That is the case behind Cloudflare's proxy, where the TTL does
    /// not matter.
    pub fn ask_ttl(&mut self) -> QuestionResult {
        let mut addrs = self.options.nodes.iter().flat_map(|node| &node.addrs);
        let is_direct = addrs.any(|addr| self.zone.addresses.contains(addr));

        if self.options.dns.as_deref() == Some("cloudflare") && is_direct && self.zone.ttl > TTL_GOOD {
            say(&format!(
                "\nThe site's records have a TTL of {} s, so visitors can keep a dead address for that long.",
                self.zone.ttl
            ));
            self.options.lowers_ttl = confirm(&format!("Let picored lower it to {TTL_GOOD} s?")).is_ok();
        }
        Ok(Answer::Accepted)
    }
}

/// Asks for the provider's secrets, and returns the content of `dns.env`.
fn ask_secrets(provider: &Provider<'_>) -> Result<String, String> {
    say(&format!("picored needs {}.", provider.source));
    if provider.handler == "nsupdate" {
        say("For another key, write ALGORITHM:NAME:SECRET.");
    }

    let mut lines = String::new();
    // `provider.secrets` is a template of `dns.env`, with a line `VARIABLE=FORM` for each secret.
    for (variable, form) in provider.secrets.lines().filter_map(|line| line.trim().split_once('=')) {
        lines += &secret_line(variable, form, &ask_secret(variable)?);
    }
    Ok(lines)
}

/// Makes a line for `dns.env` from the operator's answer, which may be the secret alone, the whole value or the whole
/// line. `form` is the value with a placeholder at its end, such as `hmac-sha256:picored:SECRET`.
fn secret_line(variable: &str, form: &str, answer: &str) -> String {
    let value = answer.trim_prefix(&format!("{variable}=")).trim_matches('"');
    match form.rsplit_once(':') {
        Some((key, _)) if !value.contains(':') => format!("{variable}={key}:{value}\n"),
        _ => format!("{variable}={value}\n"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_may_be_pasted_in_any_form() {
        for answer in ["YQ==", "\"YQ==\"", "hmac:key:YQ==", "TSIG=hmac:key:YQ=="] {
            assert_eq!(secret_line("TSIG", "hmac:key:SECRET", answer), "TSIG=hmac:key:YQ==\n");
        }
    }
}
