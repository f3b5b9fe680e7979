//! `init`: prints a configuration with a new gossip key. If a site is given, the file is ready to install. Otherwise it
//! is a commented file for the operator to edit.

mod chat;
mod earlier;
mod families;
pub mod nodes;
mod provider;
mod site;

use core::net::IpAddr;
use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use rustix::fs::{FileType, Mode, fchmod, fstat};

use crate::config::Config;
use crate::config::data::{self, Data};
use crate::driver::disk::files::{self, INSTALL_HANDLERS};
use crate::driver::os::console::{fail, print};
use crate::driver::os::exit;
use crate::text::{cut, typed};
use crate::tools::lookup::limits;
use crate::wire::base64;
pub use chat::{Chat, SECRETS as CHAT_SECRETS};
use earlier::{Earlier, SiteNames};
use nodes::Node;
pub use provider::Provider;
use site::SiteUrl;

pub const DNS_SECRETS: &str = "/etc/picored/dns.env";
const PAGE_HINT: &str = r#"The status page says "Site 1" and "Server 1". To show the names, write in "status_page":
  "show": ["apps", "servers"]
"#;

#[derive(Debug, Default, PartialEq)]
pub struct InitOptions {
    /// The site's names. The first may be the URL of the page to check.
    pub names: Vec<String>,
    /// The file to write instead of standard output. If it exists, its gossip key is kept.
    pub output: Option<String>,
    pub dns: Option<String>,
    /// The primary name server for `nsupdate`, or the API's URL for `powerdns`.
    pub dns_server: Option<String>,
    pub zone: Option<String>,
    /// The records' TTL in seconds. The handler's dry run tests whether the provider allows it.
    pub ttl: Option<u32>,
    /// Whether the handler may lower the TTL at Cloudflare. Only `install` sets it, after asking the operator.
    pub lowers_ttl: bool,
    pub mail: Vec<String>,
    pub chat: Option<Chat>,
    /// The text that the check looks for. Only `install` sets it, because it can fetch the page.
    pub body_contains: Option<String>,
    /// Further keys of the check, with their values as JSON. `install` finds out which the site needs.
    pub check_settings: Vec<(&'static str, String)>,
    /// The name of the primary server. The other servers are its read-only standbys.
    pub primary: Option<String>,
    /// The data that the standbys copy from the primary.
    pub copy: Vec<String>,
    /// Whether to add the handler that closes the port while the app is down.
    pub refuse: bool,
    /// Whether each domain among the names is a site of its own.
    pub each: bool,
    /// The folder for the status page.
    pub status_page: Option<String>,
    /// The servers, with their addresses.
    pub nodes: Vec<Node>,
    /// This server's name, by default the host name. Like `join`, it is used only if no site is given.
    pub node: Option<String>,
    pub join: Vec<String>,
}

/// Runs the command, and returns the exit code.
pub fn init(options: &InitOptions) -> u8 {
    let (text, mut next) = match file(options) {
        Ok(made) => made,
        Err(error) => return fail(exit::USAGE, &error),
    };
    if let Some(chat) = &options.chat {
        if let Some(warning) = chat.warning() {
            next += &format!("Warning: {warning}\n");
        }
        match keep_chat_url(chat, options.output.as_deref()) {
            Ok(said) => next.insert_str(0, &said),
            Err(error) => return fail(exit::SYSTEM, &format!("chat.env: {}", files::reason(&error))),
        }
    }
    let mut code = exit::DONE;
    if let Some(path) = &options.output {
        match replace(path, &text) {
            Ok(true) => next += &format!("The gossip key was kept. Your earlier file is now {path}.old.\n"),
            Ok(false) => {}
            Err(error) => return fail(exit::SYSTEM, &format!("{}: {}", typed(path), files::reason(&error))),
        }
    } else {
        if !options.names.is_empty() {
            protect_output();
        }
        code = print(&text);
    }
    let _ = io::stderr().write_all(next.as_bytes());
    code
}

/// Writes the chat's URL to chat.env beside the `output` file, because it is a secret. Returns what to tell the
/// operator.
fn keep_chat_url(chat: &Chat, output: Option<&str>) -> io::Result<String> {
    let Some(output) = output else {
        return Ok("Beside the file, write chat.env with your chat's URL:\n  WEBHOOK_URL=URL\n".into());
    };

    // The operator may have added a token.
    let path = Path::new(output).with_file_name("chat.env");
    if !fs::read_to_string(&path).is_ok_and(|text| text.contains(&chat.secrets())) {
        replace(&path.to_string_lossy(), &chat.secrets())?;
    }
    Ok("The chat's URL is in chat.env, beside the file.\n".into())
}

pub fn write_private(path: &Path, text: &str) -> io::Result<()> {
    OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?.write_all(text.as_bytes())
}

/// The text of a valid configuration with a new key.
pub fn text(options: &InitOptions) -> Result<String, String> {
    file(options).map(|(text, _)| text)
}

/// Returns whether there was an earlier file. That is kept as `PATH.old`.
fn replace(path: &str, text: &str) -> io::Result<bool> {
    let (new, existed) = (format!("{path}.new"), has_content(path));
    let _ = fs::remove_file(&new);
    write_private(new.as_ref(), text)?;
    if existed {
        fs::rename(path, format!("{path}.old"))?;
    }
    fs::rename(new, path).map(|()| existed)
}

fn has_content(path: &str) -> bool {
    Path::new(path).metadata().is_ok_and(|file| file.len() > 0 || !file.is_file())
}

/// Returns a valid file, and the text that says what is left to do.
fn file(options: &InitOptions) -> Result<(String, String), String> {
    let keys = format!("[\"{}\"]", keygen(None)?);
    let earlier = options.output.as_deref().filter(|path| has_content(path));
    let site_names = earlier.and_then(|path| Earlier::read(path).ok()).map(|file| file.site_names());
    let (mut text, mut next) = if options.names.is_empty() {
        (commented_file(options, &keys), String::new())
    } else {
        complete_file(options, &keys, &site_names.unwrap_or_default())?
    };
    for warning in limits::slow_failovers(&validate(&text, &keys)?) {
        next = format!("Warning: {warning}\n{next}");
    }
    let Some(path) = &options.output else { return Ok((text, next)) };

    if has_content(path) {
        let wrong = |why: String| format!("--output {}: {why}; it was not replaced", typed(path));
        let earlier = Earlier::read(path).map_err(wrong)?;
        text = text.replace(&format!("\"keys\": {keys}"), &earlier.key_setting().map_err(wrong)?);
        validate(&text, &keys)?;
        earlier.check_replacement(path, &text)?;
    }
    Ok((earlier::stamped(&text), next))
}

/// Parses the generated `text`. `keys` stands in for the content of a `keys_file`, which exists only on the servers.
fn validate(text: &str, keys: &str) -> Result<Config, String> {
    let mut read_secret =
        |path: &str| Ok(if [DNS_SECRETS, CHAT_SECRETS].contains(&path) { "" } else { keys }.into());
    Config::parse(text, "fra1", Ok(()), &mut read_secret).map_err(|problems| {
        let lines: String = problems.iter().map(|it| format!("\n  {}: {}", it.path, it.text)).collect();
        format!("these options would make an invalid file:{lines}")
    })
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

/// Returns the configuration for the given sites, which needs no edit, and the text that says what is left to do.
fn complete_file(options: &InitOptions, keys: &str, earlier: &SiteNames) -> Result<(String, String), String> {
    let dns = options.dns.as_deref().unwrap_or_default().to_ascii_lowercase();
    let provider = Provider::named(dns.trim())?;
    let handler = provider.handler;
    if options.nodes.is_empty() {
        return Err("--nodes must list the servers, as in --nodes fra1=203.0.113.10,par1=198.51.100.7".into());
    }
    let sites = options.names.iter().map(|name| SiteUrl::parse(name)).collect::<Result<Vec<_>, _>>()?;
    if options.each && options.refuse {
        return Err("with --each, --refuse would close the port for all sites".into());
    }
    let (list, checked) = if options.each {
        separate_sites(&sites, earlier)?
    } else {
        (String::new(), page_to_check(&sites)?.clone())
    };
    let (web, dns) = if options.each { ("{site}", "dns-{site}") } else { ("web", "dns") };

    let mut handlers = vec![format!(
        r#""{dns}": {{
      "run": ["/etc/picored/handlers/{handler}"], "apps": ["{web}"], "retest": "1d", "env_file": "{DNS_SECRETS}",
      "env": {{ {} }}
    }}"#,
        dns_handler_env(options, &provider, &sites)?
    )];
    if options.refuse {
        let port = checked.port;
        handlers.push(format!(
            r#""refuse": {{ "run": ["/etc/picored/handlers/refuse", "{port}"], "mode": "fence", "apps": ["web"], "retest": "1d" }}"#
        ));
    }
    if !options.mail.is_empty() {
        handlers.push(mail_handler(&options.mail)?);
    }
    if let Some(chat) = &options.chat {
        handlers.push(chat.handler()?);
    }

    let mut page = String::new();
    if let Some(folder) = &options.status_page {
        let folder = quote(folder.trim_end_matches('/'));
        page = format!("\n  \"status_page\": {{ \"folder\": {folder}, \"show\": [] }},");
    }
    let name_server: Option<IpAddr> = options.dns_server.as_ref().and_then(|server| server.parse().ok());
    let text = format!(
        r#"{{
  "nodes": {{
    {}
  }},
  "keys": {keys},{list}
  "apps": {{
    "{web}": {{ {} }}
  }},
  "handlers": {{
    {}
  }},
  "safety": {{ "witness": [{}] }},{page}
  "log": {{ "file": "/var/log/picored.log" }}
}}
"#,
        node_entries(&options.nodes),
        app_settings(&checked, options) + &standby_settings(options)?,
        handlers.join(",\n    "),
        families::witnesses(&options.nodes, name_server),
    );
    let warnings = families::warnings(&options.nodes, name_server);
    Ok((text, warnings + &next_steps(options, &provider, &sites, &checked)))
}

/// The entry of `handlers` that sends alerts to these mail addresses.
fn mail_handler(recipients: &[String]) -> Result<String, String> {
    for recipient in recipients {
        let is_plain =
            recipient.chars().all(|letter| letter.is_ascii_alphanumeric() || "@._+=-".contains(letter));
        if recipient.starts_with('-') || !is_plain {
            return Err(format!("--mail {}: not a mail address", typed(recipient)));
        }
    }
    Ok(format!(
        r#""mail": {{
      "run": ["/etc/picored/handlers/mail", "{}"],
      "mode": "event", "quorum": "off", "group": "20s", "remind": "1d", "retest": "1d"
    }}"#,
        recipients.join("\", \"")
    ))
}

/// The text that tells the operator what the new file has, and how to install it.
fn next_steps(
    options: &InitOptions,
    provider: &Provider<'_>,
    sites: &[SiteUrl],
    checked: &SiteUrl,
) -> String {
    let Provider { secrets, source, .. } = provider;
    let (servers, name) = (options.nodes.len(), if options.each { "each site" } else { &checked.name });
    let servers = if servers == 1 { "only one server".into() } else { format!("{servers} servers") };
    let save = if options.output.is_none() { " Save it as picored.json." } else { "" };
    let is_mixed = !options.each && sites.iter().any(|site| site.bare != checked.bare);
    let hint = if is_mixed { " If the other names are separate sites, add --each." } else { "" };
    let page_hint = if options.status_page.is_some() { PAGE_HINT } else { "" };
    format!(
        "The file has {servers}, and checks {name}.{hint}{save}\n{page_hint}Beside it, write the file dns.env with {source}:\n  \
         {secrets}\nThen run on each server: picored install {0}\nOr for all at once: scripts/deploy {0}\n\
         Both copy dns.env to {DNS_SECRETS}.\n",
        options.output.as_deref().unwrap_or("picored.json")
    )
}

/// Groups the names into sites for `--each`. Returns the text of the setting `sites`, and the page to check at each
/// `{host}`.
fn separate_sites(all: &[SiteUrl], earlier: &SiteNames) -> Result<(String, SiteUrl), String> {
    // Names form one site if they have the same `bare` name, which is the name without `www.` or `*.`.
    let mut rest = all.to_vec();
    let mut lines = String::new();
    let mut common: Option<SiteUrl> = None;

    while let Some(SiteUrl { bare, .. }) = rest.first().cloned() {
        let group: Vec<SiteUrl> = rest.iter().filter(|site| site.bare == bare).cloned().collect();
        rest.retain(|site| site.bare != bare);

        // The checked name comes first in the site's line.
        let mut page = page_to_check(&group)?.clone();
        let mut names = core::mem::replace(&mut page.name, "{host}".into());
        let settings = app_settings(&page, &InitOptions::default());
        let first_page = common.get_or_insert(page);
        if settings != app_settings(first_page, &InitOptions::default()) {
            return Err(format!("{names}: with --each, give all sites the same scheme, port and path"));
        }
        for SiteUrl { name, .. } in &group {
            if names.split(' ').all(|known| known != name) {
                names += &format!(" {name}");
            }
        }

        // Choose the site's key in `sites`. Its uptime history is kept under that key, so the earlier file's key is
        // preferred. A new one is made from the domain, with a number if it is taken.
        let is_free = |key: &String| !lines.contains(&quote(key));
        let kept = group.iter().find_map(|site| earlier.get(&site.name)).cloned().filter(is_free);
        let key = kept.unwrap_or_else(|| {
            let key = cut(&bare, 56).replace('.', "-"); // leaves room for `dns-` and a number
            let is_new = is_free(&key) && !earlier.values().any(|known| *known == key);
            if is_new { key } else { format!("{key}_{}", rest.len()) }
        });
        lines += &format!(",\n    {}: \"{names}\"", quote(&key));
    }
    let page = common.ok_or("--each needs the names of the sites")?;
    Ok((format!("\n  \"sites\": {{{}\n  }},", &lines[1..]), page))
}

/// The URL that gets the health check: the one with a path, or else the first. Of the other names, the daemon tests
/// only the certificates.
fn page_to_check(sites: &[SiteUrl]) -> Result<&SiteUrl, &'static str> {
    let mut plain = sites.iter().filter(|site| !site.name.starts_with('*'));
    let mut pages = plain.clone().filter(|site| site.path != "/");
    let page = pages.next();
    if pages.next().is_some() {
        return Err("give only one URL with a path; you can add further checks to the file");
    }
    page.or(plain.next()).ok_or("a wildcard cannot be checked; add a name that it covers")
}

/// The settings of the site's app.
fn app_settings(site: &SiteUrl, options: &InitOptions) -> String {
    let (name, port, path) = (&site.name, site.port_suffix(), &site.path);
    let origin = if site.is_https { &format!("https://{name}") } else { "http://{addr}" };
    let url = quote(&format!("{origin}{port}{path}"));
    let check = match site.is_https {
        true => format!(r#""https": {url}, "address": "{{addr}}""#),
        false => format!(r#""http": {url}, "host": "{name}{port}""#),
    };
    let text = options.body_contains.as_deref().map(|text| ("body_contains", quote(text)));
    let more = String::from_iter(
        text.iter().chain(&options.check_settings).map(|(key, value)| format!(r#", "{key}": {value}"#)),
    );
    // Only an unusual port needs a `verify` of its own. Otherwise `port` is empty, and so is this text.
    let verify = if port.is_empty() { port } else { format!(r#", "verify": "tcp://{{addr}}{port}""#) };
    format!(r#""checks": [{{ {check}{more} }}]{verify}, "outside": "auto""#)
}

/// The further settings of an app with a primary.
fn standby_settings(options: &InitOptions) -> Result<String, String> {
    let Some(primary) = &options.primary else {
        return if options.copy.is_empty() {
            Ok(String::new())
        } else {
            Err("--copy needs --primary".into())
        };
    };
    if let Some(entry) = options.copy.iter().find(|entry| Data::parse(entry).is_none()) {
        return Err(format!("{} {}", typed(entry), data::FORMS));
    }
    let names = Vec::from_iter(options.nodes.iter().map(|node| &*node.name));
    if !names.contains(&&**primary) {
        return Err(format!(
            "the primary {} is not one of the servers: {}",
            typed(primary),
            names.join(", ")
        ));
    }

    let mut text =
        format!(",\n      \"publish_max\": 1, \"prefer\": [{}], \"standby\": \"read-only\"", quote(primary));
    if !options.copy.is_empty() {
        let entries = Vec::from_iter(options.copy.iter().map(|entry| quote(entry)));
        text += &format!(",\n      \"copy\": [{}]", entries.join(", "));
    }
    Ok(text)
}

/// The entries of the DNS handler's `"env"`.
fn dns_handler_env(
    options: &InitOptions,
    provider: &Provider<'_>,
    sites: &[SiteUrl],
) -> Result<String, String> {
    let mut names: Vec<&str> = Vec::new();
    for site in sites {
        if !names.contains(&&*site.name) {
            names.push(&site.name);
        }
    }
    // Without --zone, the handler asks the provider for each name's zone.
    let mut zone = String::new();
    if let Some(given) = options.zone.as_ref().map(|zone| zone.trim_end_matches('.').to_ascii_lowercase()) {
        if let Some(name) = names.iter().find(|name| **name != given && !name.ends_with(&format!(".{given}")))
        {
            return Err(format!("--zone {}: {name} is not in this zone", typed(&given)));
        }
        zone = format!("\"DNS_ZONE\": \"{given}\", ");
    }
    let lexicon = provider.lexicon.map(|name| format!("\"LEXICON_PROVIDER\": \"{name}\", "));
    let server = match (provider.handler, options.dns_server.as_deref()) {
        ("nsupdate", None) => {
            return Err("--dns nsupdate needs --dns-server, the address of the primary name server".into());
        }
        ("powerdns", None) => return Err("--dns powerdns needs --dns-server, the URL of its API".into()),
        ("nsupdate", Some(server)) => format!("\"DNS_SERVER\": {}, ", quote(server)),
        ("powerdns", Some(url)) => format!("\"POWERDNS_URL\": {}, ", quote(url)),
        (_, Some(_)) => return Err(format!("--dns {} takes no --dns-server", provider.handler)),
        (_, None) => lexicon.unwrap_or_default(),
    };
    let types = families::record_types(&options.nodes);
    // A `www` name may be a CNAME of a bare domain that is not listed. `DNS_FOLLOW_WWW` lets the handler write that domain.
    let lacks_bare =
        names.iter().filter_map(|name| name.strip_prefix("www.")).any(|bare| !names.contains(&bare));
    let follow = if lacks_bare { r#", "DNS_FOLLOW_WWW": "1""# } else { "" };
    let ttl = options.ttl.map(|secs| format!(r#", "DNS_TTL": "{secs}""#)).unwrap_or_default();
    let lower = if options.lowers_ttl { r#", "CLOUDFLARE_LOWER_TTL": "1""# } else { "" };
    let names = if options.each { "{names}".into() } else { names.join(" ") };
    Ok(format!(r#"{server}{zone}"DNS_NAME": "{names}", "DNS_TYPES": "{types}"{ttl}{lower}{follow}"#))
}

/// Makes standard output private if it is a file, because the configuration contains a key.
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
fn node_entries(nodes: &[Node]) -> String {
    let entry = |node: &Node| {
        let Node { name, addrs, ssh } = node;
        let advertise = families::advertise(node, nodes)
            .map(|addr| format!(", \"advertise\": \"{addr}\""))
            .unwrap_or_default();
        let ssh = ssh.as_ref().map(|login| format!(", \"ssh\": {}", quote(login))).unwrap_or_default();
        let addrs: Vec<String> = addrs.iter().map(|addr| format!("\"{addr}\"")).collect();
        format!("\"{name}\": {{ \"publish\": [{}]{advertise}{ssh} }}", addrs.join(", "))
    };
    nodes.iter().map(entry).collect::<Vec<_>>().join(",\n    ")
}

/// The configuration to edit, with a comment for each setting.
fn commented_file(options: &InitOptions, keys: &str) -> String {
    let node = match &options.node {
        Some(node) => format!("\"node\": {},", quote(node)),
        None => "\"//node\": \"fra1\",".into(),
    };
    let join: Vec<String> = options.join.iter().map(|peer| quote(peer)).collect();
    let servers = match options.nodes.is_empty() {
        true => JOIN.replace("@JOIN@", &join.join(", ")),
        false => NODES.replace("@NODES@", &node_entries(&options.nodes)),
    };
    let text = TEMPLATE.replace("@INSTALL@", INSTALL_HANDLERS).replace("@KEY@", keys);
    let text = text.replace("@WITNESSES@", &families::witnesses(&options.nodes, None));
    text.replace("@NODE@", &node).replace("@SERVERS@", &servers)
}

const JOIN: &str = r#""// join": "The addresses or host names of all servers, including this one. A server missing from this list can lose its DNS record.",
  "join": [@JOIN@],

  "// publish": "This server's addresses in DNS. Default: the address at which the other servers reach it. If no server lists an IPv6 address, the DNS handlers delete the name's AAAA records; set \"DNS_TYPES\": \"A\" in their env to keep them.",
  "//publish": ["203.0.113.10", "2001:db8::10"],"#;

const NODES: &str = r#""// nodes": "All servers by host name, with their addresses in DNS. The others reach a server at its first one. If no server lists an IPv6 address, the DNS handlers delete the name's AAAA records; set \"DNS_TYPES\": \"A\" in their env to keep them.",
  "nodes": {
    @NODES@
  },"#;

const TEMPLATE: &str = include_str!("template.txt");

#[cfg(test)]
mod tests;
