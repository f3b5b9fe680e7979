//! `init SITE`: a finished configuration, which needs no edit. `starter.rs` has the form without a site.

use core::net::IpAddr;

use rustix::fs::{FileType, Mode, fchmod, fstat};

use super::starter::{Nodes, keygen, quote, valid};
use crate::text::typed;

/// The shipped DNS handlers, each with its line for `dns.env` and the words that say what to fill in.
const PROVIDERS: [(&str, &str, &str); 7] = [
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
/// The credentials of the most common providers of dns-lexicon. For any other, the handler's dry run lists them.
const LEXICON: [(&str, &str); 6] = [
    ("inwx", "USERNAME PASSWORD"),
    ("netcup", "CUSTOMER_ID API_KEY API_PASSWORD"),
    ("ovh", "ENTRYPOINT APPLICATION_KEY APPLICATION_SECRET CONSUMER_KEY"),
    ("porkbun", "KEY SECRET"),
    ("route53", "ACCESS_KEY ACCESS_SECRET"),
    ("vultr", "TOKEN"),
];
/// Below a country's domain, these are mostly suffixes and not zones, as in `co.uk`.
const SUFFIXES: [&str; 7] = ["co", "com", "org", "net", "ac", "gov", "edu"];

/// The arguments of `init SITE`.
#[derive(Debug, Default, PartialEq)]
pub struct Site {
    /// A host name, or the URL of the page to check.
    pub site: String,
    pub dns: Option<String>,
    /// The primary name server for `nsupdate`, or the API's URL for `powerdns`.
    pub dns_server: Option<String>,
    pub zone: Option<String>,
    pub mail: Vec<String>,
    pub refuse: bool,
    pub nodes: Nodes,
}

/// What `--dns` names.
struct Provider<'a> {
    handler: &'a str,
    /// The name that dns-lexicon has for it.
    lexicon: Option<&'a str>,
    /// The lines for `dns.env`.
    secrets: String,
    source: String,
}

impl<'a> Provider<'a> {
    fn named(dns: &'a str) -> Result<Self, String> {
        let lexicon = dns.strip_prefix("lexicon:");
        let own = PROVIDERS.into_iter().find(|(name, ..)| *name == lexicon.unwrap_or(dns));
        let is_name = |name: &&str| {
            !name.is_empty() && name.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit())
        };
        match (own, lexicon.filter(is_name)) {
            (Some((handler, secret, source)), None) => {
                Ok(Self { handler, lexicon: None, secrets: secret.into(), source: source.into() })
            }
            // The library reaches PowerDNS too, but needs more settings for that.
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

    fn of_lexicon(name: &'a str) -> Self {
        let known = LEXICON.into_iter().find(|(known, _)| *known == name).map(|(_, words)| words);
        let line = |word| format!("LEXICON_{}_AUTH_{word}=…", name.to_ascii_uppercase());
        let lines: Vec<_> = known.unwrap_or("…").split(' ').map(line).collect();
        let more = if name == "route53" { " and python3-boto3" } else { "" };
        let hint = if known.is_none() { "; the test before the install lists their names" } else { "" };
        let source = format!("your credentials (each server needs python3-lexicon{more}{hint})");
        Self { handler: "lexicon", lexicon: Some(name), secrets: lines.join("\n  "), source }
    }
}

/// Returns the file, and the text that says what is left to do.
pub fn init(site: &Site) -> Result<(String, String), String> {
    let provider = Provider::named(site.dns.as_deref().unwrap_or_default())?;
    let Provider { handler, secrets, source, .. } = &provider;
    if site.nodes.is_empty() {
        return Err("--nodes must list the servers, as in --nodes fra1=203.0.113.10,par1=198.51.100.7".into());
    }
    let (name, app) = app(&site.site)?;
    let mut handlers = vec![format!(
        r#""dns": {{
      "run": ["/etc/picored/handlers/{handler}"], "apps": ["web"], "retest": "1d", "env_file": "/etc/picored/dns.env",
      "env": {{ {} }}
    }}"#,
        env(site, &provider, &name)?
    )];
    handlers.extend(site.refuse.then(|| {
        let port = if site.site.starts_with("http://") { 80 } else { 443 };
        format!(
            r#""door": {{ "run": ["/etc/picored/handlers/refuse", "{port}"], "mode": "fence", "apps": ["web"], "retest": "1d" }}"#
        )
    }));
    let is_of_address = |c: char| c.is_ascii_alphanumeric() || "@._+=-".contains(c);
    if let Some(wrong) = site.mail.iter().find(|it| it.starts_with('-') || !it.chars().all(is_of_address)) {
        return Err(format!("--mail {}: not a mail address", typed(wrong)));
    }
    handlers.extend((!site.mail.is_empty()).then(|| {
        format!(
            r#""mail": {{
      "run": ["/etc/picored/handlers/mail", "{}"],
      "mode": "event", "quorum": "off", "group": "20s", "remind": "1d", "retest": "1d"
    }}"#,
            site.mail.join("\", \"")
        )
    }));
    let text = format!(
        r#"{{
  "nodes": {{
    {}
  }},
  "keys": ["{}"],
  "apps": {{
    "web": {{ {app} }}
  }},
  "handlers": {{
    {}
  }},
  "safety": {{ "witness": [{}"tcp://1.1.1.1:53", "tcp://9.9.9.9:53"] }},
  "log": {{ "file": "/var/log/picored.log" }}
}}
"#,
        super::starter::entries(&site.nodes),
        keygen(None)?,
        handlers.join(",\n    "),
        own_witness(site, handler).map(|addr| format!("\"tcp://{addr}\", ")).unwrap_or_default(),
    );
    let next = format!(
        "Save this as picored.json. Beside it, write the file dns.env with {source}:\n  {secrets}\n\
         Then run: scripts/deploy picored.json\nIt copies dns.env to /etc/picored/dns.env on each server.\n"
    );
    Ok((valid(text)?, next))
}

/// Returns the site's host name, and the settings of its app.
fn app(site: &str) -> Result<(String, String), String> {
    let (scheme, rest) = site.split_once("://").unwrap_or(("https", site));
    let (name, path) = rest.split_once('/').unwrap_or((rest, ""));
    let name = name.trim_end_matches('.').to_ascii_lowercase();
    let is_label =
        |label: &str| !label.is_empty() && label.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-');
    let is_name = name.contains('.') && name.split('.').all(is_label) && name.parse::<IpAddr>().is_err();
    let app = match scheme {
        "https" if is_name => {
            format!(r#""checks": [{{ "https": {} }}]"#, quote(&format!("https://{name}/{path}")))
        }
        "http" if is_name => {
            format!(
                r#""checks": [{{ "http": {}, "host": "{name}" }}]"#,
                quote(&format!("http://127.0.0.1/{path}"))
            )
        }
        _ => {
            let site = typed(&crate::text::passwords::hidden(site));
            return Err(format!(
                "{site}: write the site's name in ASCII, or a URL such as https://www.example.com/health"
            ));
        }
    };
    Ok((name, app))
}

fn env(site: &Site, provider: &Provider<'_>, name: &str) -> Result<String, String> {
    let labels: Vec<&str> = name.split('.').collect();
    let has_suffix =
        matches!(labels[..], [_, .., second, last] if last.len() == 2 && SUFFIXES.contains(&second));
    let guess = labels[labels.len() - 2 - usize::from(has_suffix)..].join(".");
    let zone = site.zone.as_ref().map_or(guess, |zone| zone.trim_end_matches('.').to_ascii_lowercase());
    if name != zone && !name.ends_with(&format!(".{zone}")) {
        return Err(format!("--zone {}: {name} is not in this zone", typed(&zone)));
    }
    let server = match (provider.handler, site.dns_server.as_deref()) {
        ("nsupdate", None) => {
            return Err("--dns nsupdate needs --dns-server, the address of the primary name server".into());
        }
        ("powerdns", None) => return Err("--dns powerdns needs --dns-server, the URL of its API".into()),
        ("nsupdate", Some(server)) => format!("\"DNS_SERVER\": {}, ", quote(server)),
        ("powerdns", Some(url)) => format!("\"POWERDNS_URL\": {}, ", quote(url)),
        (_, Some(_)) => return Err(format!("--dns {} takes no --dns-server", provider.handler)),
        (_, None) => {
            provider.lexicon.map(|name| format!("\"LEXICON_PROVIDER\": \"{name}\", ")).unwrap_or_default()
        }
    };
    // A type for which no server has an address is left alone. Otherwise its records would be deleted.
    let has =
        |is_ipv4: bool| site.nodes.iter().flat_map(|(_, addrs)| addrs).any(|addr| addr.is_ipv4() == is_ipv4);
    let types = match (has(true), has(false)) {
        (true, true) => "A AAAA",
        (true, false) => "A",
        (false, _) => "AAAA",
    };
    Ok(format!(r#"{server}"DNS_ZONE": "{zone}", "DNS_NAME": "{name}", "DNS_TYPES": "{types}""#))
}

/// The name server makes a good witness, unless it is one of the servers.
fn own_witness(site: &Site, provider: &str) -> Option<core::net::SocketAddr> {
    let addr: IpAddr = site.dns_server.as_ref().filter(|_| provider == "nsupdate")?.parse().ok()?;
    let is_outside = !addr.is_loopback() && site.nodes.iter().all(|(_, addrs)| !addrs.contains(&addr));
    is_outside.then(|| (addr, 53).into())
}

/// The configuration has a key, so a file that it is written to becomes private.
pub fn protect_output() {
    let out = std::io::stdout();
    if fstat(&out).is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode) == FileType::RegularFile) {
        let _ = fchmod(&out, Mode::from_raw_mode(0o600));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;

    fn site(name: &str, nodes: &str) -> Site {
        let nodes =
            super::super::starter::nodes(&nodes.split(',').map(str::to_owned).collect::<Vec<_>>()).unwrap();
        let (dns, mail) = (Some("cloudflare".into()), vec!["you@shop.test".into()]);
        Site { site: name.into(), dns, mail, nodes, ..Site::default() }
    }

    fn variables(site: &Site) -> String {
        let (text, _) = init(site).unwrap();
        let config = Config::parse(&text, "fra1", Ok(()), &mut |_| Ok(String::new())).unwrap();
        assert!(!text.contains("\"//") && text.lines().count() < 25 && config.notes.is_empty(), "{text}");
        assert_eq!(super::super::advice::notes(&config), []);
        config.agent.handlers[0].env.iter().map(|(name, value)| format!("{name}={value} ")).collect()
    }

    #[test]
    fn the_file_needs_no_edit_and_keeps_records_for_which_no_server_has_an_address() {
        let both = "fra1=203.0.113.10,par1=198.51.100.7";
        for (name, nodes, expected) in [
            ("www.shop.test", both, "DNS_ZONE=shop.test DNS_NAME=www.shop.test DNS_TYPES=A "),
            ("http://Shop.test./health", both, "DNS_ZONE=shop.test DNS_NAME=shop.test DNS_TYPES=A "),
            (
                "a.shop.co.uk",
                "fra1=203.0.113.10,fra1=2001:db8::1",
                "DNS_ZONE=shop.co.uk DNS_NAME=a.shop.co.uk DNS_TYPES=A AAAA ",
            ),
        ] {
            let sorted =
                |text: &str| text.split(' ').map(str::to_owned).collect::<std::collections::BTreeSet<_>>();
            assert_eq!(sorted(&variables(&site(name, nodes))), sorted(expected));
        }
    }

    #[test]
    fn each_provider_names_the_variable_that_its_handler_reads() {
        for (provider, secret, _) in PROVIDERS {
            let script = std::fs::read_to_string(format!("etc/handlers/{provider}")).unwrap();
            assert!(script.contains(secret.split('=').next().unwrap()), "{provider}");
        }
    }

    #[test]
    fn the_door_comes_only_by_its_flag_and_has_the_sites_port() {
        for (name, port) in [("www.shop.test", "443"), ("http://www.shop.test/", "80")] {
            let plain = site(name, "fra1=203.0.113.10,par1=198.51.100.7");
            assert!(!init(&plain).unwrap().0.contains("fence"));
            let fenced = Site { refuse: true, ..plain };
            assert!(variables(&fenced).contains("DNS_NAME"));
            assert!(init(&fenced).unwrap().0.contains(&format!(r#"/refuse", "{port}"], "mode": "fence""#)));
        }
    }

    #[test]
    fn any_provider_of_lexicon_can_be_named() {
        let with = |dns: &str| Site { dns: Some(dns.into()), ..site("www.shop.test", "fra1=203.0.113.10") };
        assert!(variables(&with("lexicon:route53")).contains("LEXICON_PROVIDER=route53 "));
        let (text, next) = init(&with("lexicon:porkbun")).unwrap();
        assert!(
            text.contains("/handlers/lexicon") && next.contains("\n  LEXICON_PORKBUN_AUTH_SECRET="),
            "{next}"
        );
        assert!(init(&with("lexicon:njalla")).unwrap().1.contains("lists their names"));
        for (dns, said) in
            [("lexicon", "lexicon:NAME"), ("lexicon:a\"", "lexicon:NAME"), ("lexicon:gandi", "--dns gandi")]
        {
            assert!(init(&with(dns)).unwrap_err().contains(said), "{dns}");
        }
    }

    #[test]
    fn what_is_missing_or_wrong_is_named() {
        let good = || site("www.shop.test", "fra1=203.0.113.10");
        for (site, said) in [
            (Site { dns: None, ..good() }, "--dns must be one of"),
            (Site { dns: Some("nsupdate".into()), ..good() }, "needs --dns-server"),
            (Site { zone: Some("other.test".into()), ..good() }, "not in this zone"),
            (Site { mail: vec!["a\"b".into()], ..good() }, "not a mail address"),
            (Site { site: "bücher.test".into(), ..good() }, "in ASCII"),
            (Site { nodes: Vec::new(), ..good() }, "--nodes must list"),
        ] {
            assert!(init(&site).unwrap_err().contains(said), "{said}");
        }
    }
}
