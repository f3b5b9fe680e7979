//! The hand-over, as configuration for nginx, Apache and Caddy. `../hand_over/README.md` explains it.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::learned::Learned;
use super::relay::{Relay, TIMEOUT_SECS, captures, in_url};
use super::template::{self, indented, merged, only_if, rows};
use crate::tools::web::hand_over::marks::{ANY_NAME, READ_ONLY_FOLDER};
use crate::tools::web::hand_over::plan::Site;
use crate::tools::web::hand_over::{HASHED_FOLDER, Survey};

/// nginx connects to itself from this address. A tunnel on the same machine brings visitors from 127.0.0.1.
const HOP: &str = "127.112.105.99";
/// An address for documentation, which no server has.
const TEST_VISITOR: &str = "192.0.2.255";
/// The last digit of half of all addresses.
const ODD: &str = "[13579bdf]";
const EVEN: &str = "[^13579bdf]";
/// For nginx, a visitor comes by HTTPS to port 443 without a client certificate, and is neither a check nor a server. A
/// tunnel on a server sends X-Forwarded-For.
const VISITOR_FACTS: &str =
    "$https $server_port $ssl_client_verify $realip_remote_addr $http_x_forwarded_for|$http_user_agent";
const VISITOR_PATTERN: &str = r"on\s443\sNONE\s(?!(?:SERVERS)\s\|)[^|]*\|(?!picored)";
/// Kept connections for one name and one peer, and in all. nginx counts them against `worker_connections`, often 768.
const KEPT_MAX: usize = 32;
const ALL_KEPT_MAX: usize = 256;
const IDLE_SECS: usize = 10;
const RETRY_AFTER_SECS: usize = 30;
/// Caddy needs rules for each name to keep its connections, and every site has them all.
const CADDY_KEPT_NAMES_MAX: usize = 2;

pub struct HandOver<'a> {
    pub own: &'a Survey,
    pub learned: &'a Learned,
    pub relay: &'a Relay,
    pub folder: &'a str,
}

impl HandOver<'_> {
    /// Their names and contents.
    pub fn files(&self) -> Vec<(&'static str, String)> {
        let Survey { answer, plan, trust, .. } = self.own;
        let common = self.common_values();
        let [nginx, caddy, apache] = [self.nginx_values(), self.caddy_values(), self.apache_values()]
            .map(|values| merged(&common, values));

        let mut files = vec![
            ("Caddyfile", template::file("caddy.conf", &caddy)),
            ("apache.conf", template::file("apache.conf", &apache)),
            ("answer", answer.clone()),
            ("plan.json", serde_json::to_string_pretty(plan).unwrap_or_default() + "\n"),
        ];
        for name in ["nginx-proxy.conf", "nginx-http.conf", "nginx.conf"] {
            files.push((name, template::file(name, &nginx)));
        }
        for name in ["caddy-proxy", "caddy-ask", "caddy-pass", "caddy-requests", "caddy-errors"] {
            files.push((name, self.for_this_caddy(template::file(&format!("{name}.conf"), &caddy))));
        }
        files.extend(trust.private().map(|pem| ("private.pem", pem.into())));
        files.extend(trust.unhashed().map(|pem| ("unhashed.pem", pem.into())));
        files
    }

    fn common_values(&self) -> Value {
        let Self { own, folder, .. } = *self;
        let private = own.trust.private().map(|_| format!("{folder}/private.pem"));
        json!({
            "folder": folder,
            "marks": own.plan.marks,
            "answer": own.answer,
            "primaries": only_if(own.plan.sites.iter().any(|site| site.has_primary)),
            "standbys": only_if(own.plan.sites.iter().any(|site| site.only_writer.is_some())),
            "read_only": format!("apps/{READ_ONLY_FOLDER}"),
            "any_name": ANY_NAME,
            "retry_after": RETRY_AFTER_SECS,
            "read_only_text": "This site is read-only for now, so nothing was saved. Please try again later.",
            "ca_file": private.as_ref().unwrap_or(&own.trust.bundle),
            "senders": self.senders().join(" "),
            "servers": self.servers().join(" "),
            "servers_pattern": one_of(&self.servers()),
            "peers": self.peers(),
            "attempts": attempts(&self.peers()),
            "test_visitor": TEST_VISITOR,
            "timeout": TIMEOUT_SECS,
        })
    }

    /// The addresses that may hand a request over. The web servers take no empty list.
    fn senders(&self) -> Vec<String> {
        let sources = self.learned.sources.iter().map(|source| &source.addr);
        let mut senders =
            BTreeSet::from_iter(self.own.servers.iter().chain(sources).map(ToString::to_string));
        senders.retain(|addr| addr != "127.0.0.1" && addr != "::1");
        if senders.is_empty() { vec![HOP.into()] } else { Vec::from_iter(senders) }
    }

    fn servers(&self) -> Vec<String> {
        [vec!["127.0.0.1".into(), "::1".into()], self.senders()].concat()
    }

    fn hosts(&self) -> Vec<String> {
        self.own.plan.peers.iter().map(|peer| in_url(peer.addr)).collect()
    }

    fn peers(&self) -> Vec<Value> {
        let numbered = self.own.plan.peers.iter().zip(1..);
        numbered
            .map(
                |(peer, number)| json!({ "number": number, "address": peer.addr, "host": in_url(peer.addr) }),
            )
            .collect()
    }

    fn nginx_values(&self) -> Value {
        let copied = &self.own.plan.nginx;
        let pools = self.nginx_pools(&keeps_connections);
        let numbered = self.hosts().into_iter().zip(1..).map(|(host, number)| format!("{number}={host} "));
        let trusted = [HOP.into()].into_iter().chain(self.senders()).chain(copied.trusted.clone());
        let pages = copied.pages.iter();
        let pages = pages.map(|(page, names)| json!({ "page": page, "names_pattern": one_of(names) }));

        let mut values = json!({
            "pools": pools,
            "unkept_pools": self.nginx_pools(&|site| !keeps_connections(site)),
            "kept": (ALL_KEPT_MAX / pools.len().max(1)).clamp(1, KEPT_MAX),
            "idle": IDLE_SECS,
            "all_peers": String::from_iter(numbered),
            "hop": HOP,
            "hop_pattern": escaped(HOP),
            "local": self.own.local,
            "odd": ODD,
            "visitor_facts": VISITOR_FACTS,
            "visitor_pattern": VISITOR_PATTERN.replace("SERVERS", &one_of(&self.servers())),
            "trusted": rows("network", trusted),
            "address_headers": rows("header", &copied.address_headers),
            "resets": rows("directive", &copied.resets),
            "hashed_folders": [],
            "body_max": copied.body_max,
            "pages": Value::from_iter(pages),
            "pages_pattern": one_of(copied.pages.values().flatten()),
            "relay": self.relay.text("nginx-relay.conf", "picored_web"),
            "captures": captures(copied.captures),
        });
        if self.own.trust.unhashed().is_some() {
            values["ca_file"] = format!("{}/unhashed.pem", self.folder).into();
            values["hashed_folders"] = rows("hashed_folder", [HASHED_FOLDER]);
        }
        values
    }

    /// One for each name and peer.
    fn nginx_pools(&self, counts: &dyn Fn(&Site) -> bool) -> Vec<Value> {
        let peers = self.peers();
        let mut pools = Vec::new();
        for site in self.own.plan.sites.iter().filter(|site| counts(site)) {
            for name in site.names.iter().chain(&site.aliases) {
                let of_site = site.peers.iter().filter_map(|&position| peers.get(position));
                pools.extend(of_site.map(|peer| merged(peer, json!({ "name": name }))));
            }
        }
        pools
    }

    fn apache_values(&self) -> Value {
        let header = self.own.plan.apache_header.as_deref();
        json!({
            "relays": rows("relay", self.relay.is_in_line.then(|| self.relay.text("apache-relay.conf", "picored"))),
            "hosts_pattern": one_of(&self.hosts()),
            "own_header": only_if(header.is_none()),
            "apache_header": header.unwrap_or("Picored-Visitor"),
        })
    }

    fn caddy_values(&self) -> Value {
        let relay = indented(&self.relay.text("caddy-relay.conf", "picored"), "\t\t");
        let tokens = if self.relay.is_in_line { "|[.]well-known/acme-challenge/[A-Za-z0-9_-]+$" } else { "" };
        let names = Vec::from_iter(
            self.own
                .plan
                .sites
                .iter()
                .filter(|site| keeps_connections(site))
                .flat_map(|site| site.names.clone()),
        );
        json!({
            "relays": rows("relay", self.relay.is_in_line.then_some(relay.trim())),
            "own_paths": format!("[.]picored-web/{tokens}"),
            "private_ca": only_if(self.own.trust.private().is_some()),
            "caddy_2_10": only_if(self.own.caddy_version >= vec![2, 10]),
            "transports": caddy_transports(if names.len() <= CADDY_KEPT_NAMES_MAX { &names } else { &[] }),
            "kept": KEPT_MAX,
            "spellings": self.caddy_spellings(),
        })
    }

    /// The lines of a `map` from a read-only site's names to its first. Caddy's `{host}` is as the visitor has written it.
    fn caddy_spellings(&self) -> String {
        let sites = self.own.plan.sites.iter().filter(|site| site.only_writer.is_some());
        let line = |site: &Site| {
            Some(format!(
                "~(?i)^({})[.]?$ {}",
                one_of(site.names.iter().chain(&site.aliases)),
                site.names.first()?
            ))
        };
        Vec::from_iter(sites.filter_map(line)).join("\n\t")
    }

    /// Caddy 2.7 has changed the spelling of an import's arguments.
    fn for_this_caddy(&self, mut text: String) -> String {
        if self.own.caddy_version < vec![2, 7] {
            for digit in 0..10 {
                text = text.replace(&format!("{{args[{digit}]}}"), &format!("{{args.{digit}}}"));
            }
        }
        text
    }
}

/// A standby hands over while it is well. On a kept connection, its visitors would hang when the primary dies.
fn keeps_connections(site: &Site) -> bool {
    !site.has_primary
}

/// The order in which the peers are tried. Half of the visitors begin with the second.
fn attempts(peers: &[Value]) -> Value {
    let mut order = Vec::from_iter(peers.iter().map(|peer| (peer, ".")));
    if let Some(second) = peers.get(1) {
        order[1] = (second, EVEN);
        order.insert(0, (second, ODD));
    }

    let numbered = order.into_iter().zip(1..);
    numbered
        .map(|((peer, visitors), number)| merged(peer, json!({ "attempt": number, "visitors": visitors })))
        .collect()
}

/// One that keeps its connections for each name, and one for all other requests.
fn caddy_transports(names: &[String]) -> Vec<Value> {
    let mut transports = Vec::new();
    for name in names {
        transports.push(json!({
            "transport": name,
            "server_name": name,
            "keepalive": format!("{IDLE_SECS}s"),
            "names": format!("host {name}"),
            "requests": format!("host {name}\n\tmethod GET HEAD"),
        }));
    }

    transports.push(json!({
        "transport": "new",
        "server_name": "{host}",
        "keepalive": "off",
        "names": if names.is_empty() { String::new() } else { format!("not host {}", names.join(" ")) },
        "requests": "",
    }));
    transports
}

/// A regular expression, which matches nothing if there is no text.
fn one_of<'a>(texts: impl IntoIterator<Item = &'a String>) -> String {
    let patterns = Vec::from_iter(texts.into_iter().map(|text| escaped(text)));
    if patterns.is_empty() { "(?!)".into() } else { patterns.join("|") }
}

fn escaped(text: &str) -> String {
    let mut pattern = String::new();
    for letter in text.chars() {
        if r"()[]{}?*+-|^$\.&~#".contains(letter) || letter.is_ascii_whitespace() {
            pattern.push('\\');
        }
        pattern.push(letter);
    }
    pattern
}
