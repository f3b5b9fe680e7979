//! The DNS providers, and the secrets that each needs.
//!
//! Some providers have a handler of their own. The handler `lexicon` reaches the others through the Python library
//! dns-lexicon.

/// The shipped DNS handlers. Each has its name, its line for `dns.env`, and a description of the secret to fill in.
pub const PROVIDERS: [(&str, &str, &str); 7] = [
    ("cloudflare", "CLOUDFLARE_API_TOKEN=TOKEN", "a token with the permissions DNS Edit and Zone Read"),
    ("desec", "DESEC_API_TOKEN=TOKEN", "a token that may write the name's records"),
    ("digitalocean", "DIGITALOCEAN_API_TOKEN=TOKEN", "a token with the scopes domain:read and domain:update"),
    (
        "gandi",
        "GANDI_API_TOKEN=TOKEN",
        "a personal access token that may manage the domain's technical configuration",
    ),
    ("hetzner", "HETZNER_API_TOKEN=TOKEN", "a read and write token of the project that has the zone"),
    ("nsupdate", "DNS_TSIG=hmac-sha256:picored:SECRET", "the secret of a key from `tsig-keygen picored`"),
    ("powerdns", "POWERDNS_API_KEY=KEY", "the api-key from pdns.conf"),
];
/// The providers that the manual page lexicon.md lists, each with the names of its credentials. Those come from the
/// source of dns-lexicon. For any other provider, the operator learns the names from the handler's dry run.
const LEXICON: [(&str, &str); 14] = [
    ("godaddy", "AUTH_KEY AUTH_SECRET"),
    ("inwx", "AUTH_USERNAME AUTH_PASSWORD"),
    ("ionos", "API_KEY"),
    ("linode", "AUTH_TOKEN"),
    ("linode4", "AUTH_TOKEN"),
    ("luadns", "AUTH_USERNAME AUTH_TOKEN"),
    ("misaka", "AUTH_TOKEN"),
    ("namesilo", "AUTH_TOKEN"),
    ("netcup", "AUTH_CUSTOMER_ID AUTH_API_KEY AUTH_API_PASSWORD"),
    ("ovh", "AUTH_ENTRYPOINT AUTH_APPLICATION_KEY AUTH_APPLICATION_SECRET AUTH_CONSUMER_KEY"),
    ("porkbun", "AUTH_KEY AUTH_SECRET"),
    ("route53", "AUTH_ACCESS_KEY AUTH_ACCESS_SECRET"),
    ("scaleway", "AUTH_SECRET_KEY"),
    ("vultr", "AUTH_TOKEN"),
];

/// The DNS provider that `--dns` names.
pub struct Provider<'a> {
    /// The name of the handler's program.
    pub handler: &'a str,
    /// The provider's name in dns-lexicon, if the handler is `lexicon`.
    pub lexicon: Option<&'a str>,
    /// The lines for `dns.env`.
    pub secrets: String,
    /// A description of the secrets for the operator, such as "the api-key from pdns.conf".
    pub source: String,
}

impl<'a> Provider<'a> {
    /// Looks up the value of `--dns`, such as `hetzner`, `route53` or `lexicon:route53`.
    pub fn named(dns: &'a str) -> Result<Self, String> {
        let dns = if ["bind", "knot"].contains(&dns) { "nsupdate" } else { dns };
        let lexicon = match dns.strip_prefix("lexicon:") {
            Some(name) => Some(name),
            None if LEXICON.iter().any(|(name, _)| *name == dns) => Some(dns),
            None => None,
        };
        // picored's own handler for this provider, if it has one.
        let own = PROVIDERS.into_iter().find(|(name, ..)| *name == lexicon.unwrap_or(dns));
        match (own, lexicon.filter(|name| is_lexicon_name(name))) {
            (Some((handler, secret, source)), None) => {
                Ok(Self { handler, lexicon: None, secrets: secret.into(), source: source.into() })
            }
            // `lexicon:NAME` is refused if picored has its own handler. For PowerDNS, lexicon would also need more settings.
            (Some((own, ..)), Some(_)) => {
                Err(format!("picored has its own handler for that: write --dns {own}"))
            }
            (None, Some(name)) => Ok(Self::of_lexicon(name)),
            (None, None) => Err(format!(
                "--dns must be one of {} (for BIND and Knot: nsupdate), or lexicon:NAME for another provider, such as \
                 lexicon:route53",
                PROVIDERS.map(|(name, ..)| name).join(", ")
            )),
        }
    }

    /// Whether the names of this provider's secrets are known, so that `secrets` has no placeholder for a name.
    pub fn has_known_secrets(&self) -> bool {
        self.lexicon.is_none_or(|name| LEXICON.iter().any(|(known, _)| *known == name))
    }

    /// The provider with this name in dns-lexicon.
    fn of_lexicon(name: &'a str) -> Self {
        let known = LEXICON.into_iter().find(|(known, _)| *known == name).map(|(_, words)| words);
        let line = |word| format!("LEXICON_{}_{word}=…", name.to_ascii_uppercase());
        let lines: Vec<_> = known.unwrap_or("…").split(' ').map(line).collect();
        // Some providers need another package, or a newer lexicon.
        let more = match name {
            "route53" => " and python3-boto3",
            "ionos" | "linode" | "scaleway" => ", newer than Debian 12's: see lexicon.md",
            _ => "",
        };
        let hint = if known.is_none() { "; the test before the install lists their names" } else { "" };
        let source = format!("your credentials (each server needs python3-lexicon{more}{hint})");
        Self { handler: "lexicon", lexicon: Some(name), secrets: lines.join("\n  "), source }
    }
}

/// Whether `name` has the form of dns-lexicon's names for providers.
fn is_lexicon_name(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit())
}
