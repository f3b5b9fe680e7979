//! `init`: prints a configuration with a new gossip key. With a site it needs no edit. Without one it is a commented
//! file to edit.

use core::net::IpAddr;
use std::io::{self, Write};

use rustix::fs::{FileType, Mode, fchmod, fstat};

use super::{exit, fail, print};
use crate::config::{Config, address};
use crate::driver::disk::files::INSTALL_HANDLERS;
use crate::text::typed;
use crate::wire::base64;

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

#[derive(Debug, Default, PartialEq)]
pub struct Options {
    /// A host name, or the URL of the page to check.
    pub site: Option<String>,
    pub dns: Option<String>,
    /// The primary name server for `nsupdate`, or the API's URL for `powerdns`.
    pub dns_server: Option<String>,
    pub zone: Option<String>,
    pub mail: Vec<String>,
    pub refuse: bool,
    /// The servers, with their addresses.
    pub nodes: Nodes,
    /// Only without a site, like `join`. The default is the host name.
    pub node: Option<String>,
    pub join: Vec<String>,
}

type Nodes = Vec<(String, Vec<IpAddr>)>;

/// Returns the exit code.
pub fn init(options: &Options) -> u8 {
    let (text, next) = match file(options) {
        Ok(made) => made,
        Err(error) => return fail(exit::USAGE, &error),
    };
    if options.site.is_some() {
        protect_output();
    }
    let code = print(&text);
    let _ = io::stderr().write_all(next.as_bytes());
    code
}

/// Returns a valid file, and the text that says what is left to do.
fn file(options: &Options) -> Result<(String, String), String> {
    let (text, next) = match &options.site {
        Some(site) => finished(options, site)?,
        None => (commented(options)?, String::new()),
    };
    let Err(problems) = Config::parse(&text, "fra1", Ok(()), &mut |_| Ok(String::new())) else {
        return Ok((text, next));
    };
    let lines: String = problems.iter().map(|it| format!("\n  {}: {}", it.path, it.text)).collect();
    Err(format!("these options would make an invalid file:{lines}"))
}

/// Parses entries such as `fra1=203.0.113.10`. A name may come again with another address.
pub fn nodes(entries: &[String]) -> Result<Nodes, String> {
    let mut nodes = Nodes::new();
    for entry in entries {
        let wrong = |why: String| format!("--nodes {}: {why}", typed(entry));
        let (name, addr) = entry
            .split_once('=')
            .ok_or_else(|| wrong("write NAME=ADDRESS, and repeat the name for a second address".into()))?;
        address::node_name(name).map_err(wrong)?;
        let addr = address::public_ip(addr).map_err(wrong)?;
        if nodes.iter().any(|(_, addrs)| addrs.contains(&addr)) {
            return Err(wrong("this address is listed twice".into()));
        }
        match nodes.iter_mut().find(|(known, _)| known == name) {
            Some((_, addrs)) => addrs.push(addr),
            None => nodes.push((name.into(), vec![addr])),
        }
    }
    Ok(nodes)
}

/// A key in base64: 32 random bytes, or the bytes of `from_raw`, as the original PicoRed's
/// configuration had them (16, 24 or 32 characters).
pub fn keygen(from_raw: Option<&str>) -> Result<String, String> {
    if let Some(raw) = from_raw {
        return match raw.len() {
            16 | 24 | 32 => Ok(base64::encode(raw.as_bytes())),
            n => Err(format!("the raw key is {n} bytes long; keys have 16, 24 or 32")),
        };
    }
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).map_err(|error| format!("the kernel gave no random bytes: {error}"))?;
    Ok(base64::encode(&bytes))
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

fn finished(options: &Options, site: &str) -> Result<(String, String), String> {
    let provider = Provider::named(options.dns.as_deref().unwrap_or_default())?;
    let Provider { handler, secrets, source, .. } = &provider;
    if options.nodes.is_empty() {
        return Err("--nodes must list the servers, as in --nodes fra1=203.0.113.10,par1=198.51.100.7".into());
    }
    let (name, check) = check(site)?;
    let mut handlers = vec![format!(
        r#""dns": {{
      "run": ["/etc/picored/handlers/{handler}"], "apps": ["web"], "retest": "1d", "env_file": "/etc/picored/dns.env",
      "env": {{ {} }}
    }}"#,
        env(options, &provider, &name)?
    )];
    handlers.extend(options.refuse.then(|| {
        let port = if site.starts_with("http://") { 80 } else { 443 };
        format!(
            r#""door": {{ "run": ["/etc/picored/handlers/refuse", "{port}"], "mode": "fence", "apps": ["web"], "retest": "1d" }}"#
        )
    }));
    let is_of_address = |c: char| c.is_ascii_alphanumeric() || "@._+=-".contains(c);
    if let Some(wrong) = options.mail.iter().find(|it| it.starts_with('-') || !it.chars().all(is_of_address))
    {
        return Err(format!("--mail {}: not a mail address", typed(wrong)));
    }
    handlers.extend((!options.mail.is_empty()).then(|| {
        format!(
            r#""mail": {{
      "run": ["/etc/picored/handlers/mail", "{}"],
      "mode": "event", "quorum": "off", "group": "20s", "remind": "1d", "retest": "1d"
    }}"#,
            options.mail.join("\", \"")
        )
    }));
    let text = format!(
        r#"{{
  "nodes": {{
    {}
  }},
  "keys": ["{}"],
  "apps": {{
    "web": {{ "checks": [{{ {check} }}] }}
  }},
  "handlers": {{
    {}
  }},
  "safety": {{ "witness": [{}"tcp://1.1.1.1:53", "tcp://9.9.9.9:53"] }},
  "log": {{ "file": "/var/log/picored.log" }}
}}
"#,
        entries(&options.nodes),
        keygen(None)?,
        handlers.join(",\n    "),
        own_witness(options, handler).map(|addr| format!("\"tcp://{addr}\", ")).unwrap_or_default(),
    );
    let next = format!(
        "Save this as picored.json. Beside it, write the file dns.env with {source}:\n  {secrets}\n\
         Then run: scripts/deploy picored.json\nIt copies dns.env to /etc/picored/dns.env on each server.\n"
    );
    Ok((text, next))
}

/// Returns the site's host name, and the settings of its check.
fn check(site: &str) -> Result<(String, String), String> {
    let (scheme, rest) = site.split_once("://").unwrap_or(("https", site));
    let (name, path) = rest.split_once('/').unwrap_or((rest, ""));
    let name = name.trim_end_matches('.').to_ascii_lowercase();
    let is_label =
        |label: &str| !label.is_empty() && label.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-');
    let is_name = name.contains('.') && name.split('.').all(is_label) && name.parse::<IpAddr>().is_err();
    let url = |host: &str| quote(&format!("{scheme}://{host}/{path}"));
    let check = match scheme {
        "https" if is_name => format!(r#""https": {}"#, url(&name)),
        "http" if is_name => format!(r#""http": {}, "host": "{name}""#, url("127.0.0.1")),
        _ => {
            let site = typed(&crate::text::passwords::hidden(site));
            return Err(format!(
                "{site}: write the site's name in ASCII, or a URL such as https://www.example.com/health"
            ));
        }
    };
    Ok((name, check))
}

fn env(options: &Options, provider: &Provider<'_>, name: &str) -> Result<String, String> {
    let labels: Vec<&str> = name.split('.').collect();
    let has_suffix =
        matches!(labels[..], [_, .., second, last] if last.len() == 2 && SUFFIXES.contains(&second));
    let guess = labels[labels.len() - 2 - usize::from(has_suffix)..].join(".");
    let zone = options.zone.as_ref().map_or(guess, |zone| zone.trim_end_matches('.').to_ascii_lowercase());
    if name != zone && !name.ends_with(&format!(".{zone}")) {
        return Err(format!("--zone {}: {name} is not in this zone", typed(&zone)));
    }
    let server = match (provider.handler, options.dns_server.as_deref()) {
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
    let has = |is_ipv4: bool| {
        options.nodes.iter().flat_map(|(_, addrs)| addrs).any(|addr| addr.is_ipv4() == is_ipv4)
    };
    let types = match (has(true), has(false)) {
        (true, true) => "A AAAA",
        (true, false) => "A",
        (false, _) => "AAAA",
    };
    Ok(format!(r#"{server}"DNS_ZONE": "{zone}", "DNS_NAME": "{name}", "DNS_TYPES": "{types}""#))
}

/// The name server makes a good witness, unless it is one of the servers.
fn own_witness(options: &Options, provider: &str) -> Option<core::net::SocketAddr> {
    let addr: IpAddr = options.dns_server.as_ref().filter(|_| provider == "nsupdate")?.parse().ok()?;
    let is_outside = !addr.is_loopback() && options.nodes.iter().all(|(_, addrs)| !addrs.contains(&addr));
    is_outside.then(|| (addr, 53).into())
}

/// The configuration has a key, so a file that it is written to becomes private.
fn protect_output() {
    let out = io::stdout();
    if fstat(&out).is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode) == FileType::RegularFile) {
        let _ = fchmod(&out, Mode::from_raw_mode(0o600));
    }
}

fn quote(text: &str) -> String {
    serde_json::to_string(&serde_json::Value::from(text)).unwrap_or_default()
}

/// The lines inside `"nodes": { }`.
fn entries(nodes: &Nodes) -> String {
    let entry = |(name, addrs): &(String, Vec<IpAddr>)| {
        let addrs: Vec<String> = addrs.iter().map(|addr| format!("\"{addr}\"")).collect();
        format!("\"{name}\": {{ \"publish\": [{}] }}", addrs.join(", "))
    };
    nodes.iter().map(entry).collect::<Vec<_>>().join(",\n    ")
}

fn commented(options: &Options) -> Result<String, String> {
    let node = match &options.node {
        Some(node) => format!("\"node\": {},", quote(node)),
        None => "\"//node\": \"fra1\",".into(),
    };
    let join: Vec<String> = options.join.iter().map(|peer| quote(peer)).collect();
    let servers = match options.nodes.is_empty() {
        true => JOIN.replace("@JOIN@", &join.join(", ")),
        false => NODES.replace("@NODES@", &entries(&options.nodes)),
    };
    let text = TEMPLATE.replace("@INSTALL@", INSTALL_HANDLERS).replace("@KEY@", &quote(&keygen(None)?));
    Ok(text.replace("@NODE@", &node).replace("@SERVERS@", &servers))
}

const JOIN: &str = r#""// join": "The addresses or host names of all servers, including this one. A server missing from this list can lose its DNS record.",
  "join": [@JOIN@],

  "// publish": "This server's addresses in DNS. Default: the address at which the other servers reach it. If no server lists an IPv6 address, the DNS handlers delete the name's AAAA records; set \"DNS_TYPES\": \"A\" in their env to keep them.",
  "//publish": ["203.0.113.10", "2001:db8::10"],"#;

const NODES: &str = r#""// nodes": "All servers by host name, with their addresses in DNS. The others reach a server at its first one. If no server lists an IPv6 address, the DNS handlers delete the name's AAAA records; set \"DNS_TYPES\": \"A\" in their env to keep them.",
  "nodes": {
    @NODES@
  },"#;

const TEMPLATE: &str = r#"{
  "// picored": "Keys that begin with // are comments. Test this file with `picored check-config`. It contains a secret key: chmod 600.",

  "// node": "This server's name in the cluster. Default: the host name.",
  @NODE@

  @SERVERS@

  "// keys": "Gossip keys, the same on all servers. The first one encrypts; all of them decrypt.",
  "keys": [@KEY@],

  "apps": {
    "web": {
      "// checks": "All must pass. This one requests the page from the local web server, whatever DNS says. A redirect counts as a failure. Other kinds: {\"tcp\": \"127.0.0.1:5432\"}, {\"unix\": \"/run/app.sock\"}, {\"exec\": [\"/path/program\", \"argument\"]}",
      "checks": [{ "https": "https://www.example.com/" }],
      "// verify": "If picored stops answering on a server, the others repeat the check at this port. The server stays in DNS as long as it answers.",
      "verify": "tcp://{addr}:443",
      "// without HTTPS": "Remove checks and verify above, and remove the // from the next two lines.",
      "//checks": [{ "http": "http://127.0.0.1:80/", "host": "www.example.com" }],
      "//verify": "tcp://{addr}:80",
      "// outside": "The other servers test the verify endpoint at this interval, and take this server out of DNS if they cannot reach it. \"warn\" only reports that.",
      "//outside": "60s",
      "// fastinter": "Checks run every 10s, and at this pace once one has failed. Three failures in a row take the server out, so a restart may last twice this long. Raise it if restarts take longer.",
      "fastinter": "3s",
      "timeout": "5s",
      "rise": 2
    }
  },

  "safety": {
    "// witness": "Endpoints outside the cluster, such as public resolvers. A server that is left alone changes DNS only if it can reach one, because otherwise it may be cut off itself. Two servers need a witness, and so does the last of three.",
    "//witness": ["tcp://1.1.1.1:53", "tcp://9.9.9.9:53"]
  },

  "// handlers": "If /etc/picored/handlers is missing: @INSTALL@.",
  "handlers": {
    "dns": {
      "// run": "One node runs this with the addresses to publish whenever they change. Also shipped: cloudflare, desec, digitalocean, gandi, hetzner, powerdns, and lexicon for others.",
      "run": ["/etc/picored/handlers/nsupdate"],
      "mode": "sync",
      "apps": ["web"],
      "retest": "1d",
      "env": { "DNS_SERVER": "192.0.2.53", "DNS_ZONE": "example.com", "DNS_NAME": "www.example.com." },
      "// env_file": "NAME=value lines for secrets, such as a TSIG key; chmod 600.",
      "//env_file": "/etc/picored/dns.env"
    },
    "//mail": {
      "run": ["/etc/picored/handlers/mail", "root"],
      "mode": "event",
      "quorum": "off",
      "group": "20s",
      "remind": "1d"
    }
  },

  "// log": "Without a file the log goes to stderr, which is discarded under cron. One old file is kept.",
  "log": { "file": "/var/log/picored.log", "level": "info", "max_size": "1MiB" }
}
"#;

#[cfg(test)]
mod tests {
    use super::*;

    fn site(name: &str, nodes: &str) -> Options {
        let nodes = super::nodes(&nodes.split(',').map(str::to_owned).collect::<Vec<_>>()).unwrap();
        let (dns, mail) = (Some("cloudflare".into()), vec!["you@shop.test".into()]);
        Options { site: Some(name.into()), dns, mail, nodes, ..Options::default() }
    }

    fn variables(site: &Options) -> String {
        let (text, _) = file(site).unwrap();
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
            assert!(!file(&plain).unwrap().0.contains("fence"));
            let fenced = Options { refuse: true, ..plain };
            assert!(variables(&fenced).contains("DNS_NAME"));
            assert!(file(&fenced).unwrap().0.contains(&format!(r#"/refuse", "{port}"], "mode": "fence""#)));
        }
    }

    #[test]
    fn any_provider_of_lexicon_can_be_named() {
        let with =
            |dns: &str| Options { dns: Some(dns.into()), ..site("www.shop.test", "fra1=203.0.113.10") };
        assert!(variables(&with("lexicon:route53")).contains("LEXICON_PROVIDER=route53 "));
        let (text, next) = file(&with("lexicon:porkbun")).unwrap();
        assert!(
            text.contains("/handlers/lexicon") && next.contains("\n  LEXICON_PORKBUN_AUTH_SECRET="),
            "{next}"
        );
        assert!(file(&with("lexicon:njalla")).unwrap().1.contains("lists their names"));
        for (dns, said) in
            [("lexicon", "lexicon:NAME"), ("lexicon:a\"", "lexicon:NAME"), ("lexicon:gandi", "--dns gandi")]
        {
            assert!(file(&with(dns)).unwrap_err().contains(said), "{dns}");
        }
    }

    #[test]
    fn what_is_missing_or_wrong_is_named() {
        let good = || site("www.shop.test", "fra1=203.0.113.10");
        for (site, said) in [
            (Options { dns: None, ..good() }, "--dns must be one of"),
            (Options { dns: Some("nsupdate".into()), ..good() }, "needs --dns-server"),
            (Options { zone: Some("other.test".into()), ..good() }, "not in this zone"),
            (Options { mail: vec!["a\"b".into()], ..good() }, "not a mail address"),
            (Options { site: Some("bücher.test".into()), ..good() }, "in ASCII"),
            (Options { nodes: Vec::new(), ..good() }, "--nodes must list"),
        ] {
            assert!(file(&site).unwrap_err().contains(said), "{said}");
        }
    }

    fn without_site(node: Option<&str>, join: &[String], nodes: &Nodes) -> Result<String, String> {
        let options = Options {
            node: node.map(Into::into),
            join: join.into(),
            nodes: nodes.clone(),
            ..Options::default()
        };
        file(&options).map(|(text, _)| text)
    }

    fn parse(text: &str) -> Config {
        let parsed = Config::parse(text, "host1", Ok(()), &mut |_| Err("no file".into()));
        parsed.unwrap_or_else(|problems| panic!("{problems:?}\n{text}"))
    }

    /// Returns the starter file with the example domain replaced.
    fn init(node: Option<&str>, join: &[String]) -> String {
        without_site(node, join, &Nodes::new()).unwrap().replace("example.com", "tiny.test")
    }

    #[test]
    fn init_prints_a_valid_configuration_with_placeholders() {
        let config = parse(&without_site(None, &[], &Nodes::new()).unwrap());
        let [note] = config.notes.as_slice() else { panic!("{:?}", config.notes) };
        assert_eq!(note.path, "apps.web.checks[0].https");
        assert!(note.text.contains("example.com, and so do 2 more places: write your own"), "{}", note.text);
        let config = parse(&init(None, &[]));
        assert_eq!(config.agent.membership.node.as_ref(), "host1");
        assert_eq!((config.agent.apps.len(), config.agent.handlers.len()), (1, 1));
        assert_eq!(config.notes, []);
        // The two alternative lines are for sites without HTTPS.
        let plain = init(None, &[]).replace("\"checks\"", "\"// c\"").replace("\"verify\"", "\"// v\"");
        let plain = parse(&plain.replace("\"//checks\"", "\"checks\"").replace("\"//verify\"", "\"verify\""));
        assert_eq!((plain.agent.apps[0].check.checks.len(), plain.notes), (1, vec![]));
        // With the suggested witness, a cluster of two causes no warning.
        let text = init(None, &["198.51.100.7".into()]);
        let notes = |text: &str| parse(text).notes.into_iter().map(|note| note.path).collect::<Vec<_>>();
        assert_eq!(notes(&text), ["safety.witness"]);
        assert_eq!(notes(&text.replace("\"//witness\"", "\"witness\"")), [""; 0]);
        assert_eq!(config.log.file.as_deref(), Some("/var/log/picored.log"));
        let config = parse(&init(Some("fra1"), &["198.51.100.7".into(), "par1.example.net".into()]));
        assert_eq!(config.agent.membership.node.as_ref(), "fra1");
        assert_eq!(config.agent.membership.join.len(), 2);
    }

    #[test]
    fn init_writes_one_file_for_all_nodes() {
        let list = |text: &str| nodes(&text.split(',').map(str::to_owned).collect::<Vec<_>>());
        let all = list("host1=203.0.113.10,par1=198.51.100.7,host1=2001:db8::10").unwrap();
        let config = parse(&without_site(None, &[], &all).unwrap());
        assert_eq!((config.agent.publish, config.agent.membership.join.len()), (all[0].1.clone(), 2));
        assert_eq!((all[0].1.len(), config.advertise), (2, "203.0.113.10:7946".parse().ok()));
        for wrong in
            ["203.0.113.10", "a b=203.0.113.10", "fra1=fra1", "a=192.0.2.1,b=192.0.2.1", "=192.0.2.1"]
        {
            assert!(list(wrong).unwrap_err().starts_with("--nodes "), "{wrong}");
        }
    }

    #[test]
    fn options_that_would_make_an_invalid_file_are_refused() {
        let twice = ["192.0.2.1".to_owned(), "192.0.2.1".to_owned()];
        for (node, join, key) in [
            (Some("a b"), &[][..], "node:"),
            (None, &["a b".to_owned()], "join[0]:"),
            (None, &twice, "join[1]:"),
        ] {
            let error = without_site(node, join, &Nodes::new()).unwrap_err();
            assert!(error.contains(key), "{error}");
        }
    }

    #[test]
    fn keys_are_fresh_or_the_raw_ones() {
        let (a, b) = (keygen(None).unwrap(), keygen(None).unwrap());
        assert_ne!(a, b);
        assert_eq!(base64::decode(&a).map(|key| key.len()), Some(32));
        assert_eq!(keygen(Some("0123456789abcdef")).unwrap(), "MDEyMzQ1Njc4OWFiY2RlZg==");
        assert!(keygen(Some("short")).unwrap_err().contains("5 bytes"));
    }
}
