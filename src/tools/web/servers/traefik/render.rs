//! Makes the text of picored's file for Traefik, in two steps.
//!
//! In the first step, `install` or deploy stores the template's fixed values as JSON. The second step runs whenever a
//! mark changes. It adds the values that depend on the marks, and fills in the template.
//!
//! An *entry point* is a port that Traefik listens at.

use core::net::IpAddr;
use std::collections::BTreeSet;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::tools::web::facts::book::PeerBook;
use crate::tools::web::facts::plan::{HandOverPlan, SharedSite};
use crate::tools::web::marks::{NameMarks, in_url};
use crate::tools::web::render::hand_over::{HandOverInput, Rendered, one_of};
use crate::tools::web::render::relay::is_plain_name;
use crate::tools::web::render::template::{Templates, merged, only_if, templates};

/// The key under which `plan.json` stores [`TraefikSettings`].
pub const KEY: &str = "traefik";
/// The file in picored's folder with the template's values that do not depend on the marks.
pub const VALUES_FILE: &str = "traefik.json";
/// The file in picored's folder that is copied into Traefik's at a boot.
pub const BOOT_FILE: &str = "traefik-boot.yml";
const TEMPLATES: Templates = templates! { "traefik-boot.yml" "traefik-read-only.yml" "traefik.yml" };
/// A rule that matches no request, because a request's path is never empty.
const NEVER: &str = "PathRegexp(`^$`)";
/// The rule for a write. A WebSocket counts as one.
const WRITE: &str =
    "(!(Method(`GET`) || Method(`HEAD`) || Method(`OPTIONS`)) || HeaderRegexp(`Upgrade`, `(?i)websocket`))";

/// The facts about the operator's Traefik that picored's file depends on.
#[derive(Serialize, Deserialize)]
pub struct TraefikSettings {
    /// The host's path of the folder that Traefik watches.
    pub folder: PathBuf,
    /// The names of all entry points for TCP, without the dashboard's.
    pub entry_points: Vec<String>,
    /// The entry point that gets the site's connections.
    pub secure: Option<String>,
    /// The entry points that get HTTP-01 challenges.
    pub challenges: Vec<String>,
}

/// The first step: renders [`VALUES_FILE`]. A server without Traefik gets no file.
pub fn hand_over(input: &HandOverInput<'_>) -> Rendered {
    let plan = &input.own.plan;
    let Some(settings) = plan.copied.get::<TraefikSettings>(KEY) else { return Rendered::new() };
    let hands_over = input.own.wants_hand_over == Some(true) && settings.secure.is_some();

    let values = input.values(json!({
        "hosts": hosts(plan.sites.iter().flat_map(SharedSite::all_names)),
        "first_name": plan.sites.iter().flat_map(|site| &site.names).find(|name| is_plain_name(name)),
        "entry_points": settings.entry_points,
        "secure": Vec::from_iter(&settings.secure),
        "challenges": settings.challenges,
        "hands_over": only_if(hands_over),
        "fixed_senders": input.fixed_senders(),
        "write": WRITE,
        // The certificates by which Traefik verifies the peers, if a site names CAs of its own.
        "authorities": Vec::from_iter(input.own.trust.private()),
    }));

    let guarded = plan.sites.iter().filter(|site| site.only_writer.is_some()).flat_map(SharedSite::all_names);
    let at_boot = merged(&values, json!({ "read_only": [{ "label": "boot", "host": hosts(guarded) }] }));
    vec![
        (VALUES_FILE, serde_json::to_string_pretty(&values).unwrap_or_default() + "\n"),
        (BOOT_FILE, TEMPLATES.file(BOOT_FILE, &at_boot)),
    ]
}

/// Adds the values that depend on the other servers of the moment to those of the first step.
pub fn with_book(
    values: &Value,
    plan: &HandOverPlan,
    book: &PeerBook,
    has_lease: &dyn Fn(IpAddr) -> bool,
) -> Value {
    let servers = book.senders.iter().chain(&book.own).map(|addr| format!(" || ClientIP(`{addr}`)"));
    // The operator's `trustedIPs` keeps an address after picored has dropped it, or has been uninstalled.
    let mut unleased: BTreeSet<IpAddr> =
        serde_json::from_value(values["fixed_senders"].clone()).unwrap_or_default();
    unleased.extend(&book.senders);
    unleased.retain(|addr| !has_lease(*addr));
    // Traefik sets X-Real-Ip to the client's address, unless a trusted client has sent one.
    let claims = Vec::from_iter(unleased.iter().map(|addr| {
        format!(
            "ClientIP(`{addr}`) && (HeaderRegexp(`X-Forwarded-For`, `.`) || !Header(`X-Real-Ip`, `{addr}`))"
        )
    }));

    let current = json!({
        // A rule for a request that one of our servers has made itself, and not on behalf of a visitor.
        "from_server": format!(
            "(ClientIP(`127.0.0.1`) || ClientIP(`::1`){}) && !HeaderRegexp(`X-Forwarded-For`, `.`)",
            String::from_iter(servers)
        ),
        "forgeries": only_if(!claims.is_empty() && values["hands_over"] == only_if(true)),
        "names_visitor": claims.join(" || "),
        "secret": book.secret(),
        // Go's regular expressions have no `(?!)`. This one matches nothing either.
        "secrets": if book.secrets.is_empty() { "$.".into() } else { book.secrets.join("|") },
    });
    merged(&merged(values, current), relay_values(values, plan, book, has_lease))
}

/// The template's values for the relay.
///
/// If a server answers that it lacks the CA's token, Traefik cannot try another one. So the servers form a ring, in the
/// order of their addresses, and a challenge travels around it. The header Picored-Relay counts the servers that have
/// lacked the token, so that the challenge stops after one round.
///
/// Each server passes the challenge to the next one in the ring. If that one is down, it uses the one after it, and so
/// on.
///
/// There is a row, a *hop*, for each other server. Hop N has the `url` of the server that is N places further on, and
/// a `fallback`, which is the service to use if that server is down. Its rule `asked` matches a challenge for which
/// this server is the Nth to be asked: one without the header for hop 1, and with the value N - 1 for the others.
fn relay_values(
    values: &Value,
    plan: &HandOverPlan,
    book: &PeerBook,
    has_lease: &dyn Fn(IpAddr) -> bool,
) -> Value {
    let own = plan.addr();
    let doors = doors(values);
    let mut ring = if doors.is_empty() { Vec::new() } else { book.relayed.clone() };
    // The ring begins after this server's own address.
    ring.sort_by_key(|addr| (Some(*addr) < own, *addr));

    let count = ring.len();
    // The name of the service that uses the first live server from hop `number` on. The last hop has no fallback, so
    // there it is that server's own service.
    let service =
        |number: usize| format!("picored-relay-{}{number}", if number < count { "from-" } else { "" });
    let numbered = ring.iter().zip(1..).map(|(addr, number)| {
        let asked = if number == 1 {
            "!HeaderRegexp(`Picored-Relay`, `.`)".into()
        } else {
            format!("Header(`Picored-Relay`, `{}`)", number - 1)
        };
        // A stranger could get a certificate by answering. So a server without a lease must show the site's certificate.
        let url = format!("{}://{}", if has_lease(*addr) { "http" } else { "https" }, in_url(*addr));
        json!({ "number": number, "url": url, "asked": asked, "fallback": service(number + 1) })
    });
    let hops = Vec::from_iter(numbered);

    json!({
        "hop_doors": Vec::from_iter(hops.iter().flat_map(|hop| doors.iter().map(|door| merged(hop, door.clone())))),
        "relay_doors": doors,
        "relay_service": service(1),
        // Whether there is any other server to ask.
        "asks": only_if(count > 0),
        // With several hops, Traefik runs a health check on each to find those that are down. A single one needs none.
        "only_hop": if count == 1 { &hops[..] } else { &[] },
        "watched_hops": if count > 1 { &hops[..] } else { &[] },
        "hops_with_fallback": hops[..count.saturating_sub(1)],
        "hops": hops,
    })
}

/// The template's rows for the ways on which a challenge arrives: by HTTP, and from another server also by HTTPS.
fn doors(values: &Value) -> Vec<Value> {
    let plain = json!({ "door": "", "door_points": values["challenges"], "tls": "", "only_relayed": "" });
    let secure = json!({
        "door": "-tls", "door_points": values["secure"], "tls": "tls: {}",
        "only_relayed": " && HeaderRegexp(`Picored-Relay`, `.`)",
    });
    [plain, secure].into_iter().take_while(|door| door["door_points"] != json!([])).collect()
}

/// The second step: renders Traefik's file from the `values` in [`VALUES_FILE`] and from each host name's marks.
/// `revision` identifies this text, and Traefik sends it in a header once it has loaded the file.
pub fn with_marks(
    plan: &HandOverPlan,
    values: &Value,
    revision: &str,
    marks_of: &dyn Fn(&SharedSite, &str) -> NameMarks,
) -> String {
    let hands_over = values["hands_over"] == only_if(true);
    // The template's rows. `ways` has one for each combination of a host name and a peer. The others have one for each
    // name that has a chosen peer (`passing`), that refuses the visitors of other servers (`out`), or that refuses
    // writes.
    let [mut ways, mut passing, mut out, mut read_only] = [const { Vec::new() }; 4];

    for site in &plan.sites {
        for name in site.all_names().filter(|name| is_plain_name(name)) {
            let marks = marks_of(site, name);
            let row = json!({ "name": name, "label": name.replace('.', "_"), "host": hosts([name]) });
            if marks.is_read_only {
                read_only.push(row.clone());
            }
            if !hands_over {
                continue;
            }

            for (number, peer) in plan.peers_of(site) {
                ways.push(merged(&row, json!({ "number": number, "peer": in_url(peer.addr) })));
            }
            if marks.is_out {
                out.push(row.clone());
            }
            if let Some(number) = marks.peer {
                let passes_writes = marks.passes_writes || marks.is_read_only;
                let passes = json!({ "number": number, "passes_all": marks.passes_all, "passes_writes": passes_writes });
                passing.push(merged(&row, passes));
            }
        }
    }

    let with = |flag: &str| Vec::from_iter(passing.iter().filter(|row| row[flag] == true));
    let rows = json!({
    "ways": ways, "passing": passing, "passing_all": with("passes_all"), "passing_writes": with("passes_writes"),
    "out": out, "read_only": read_only, "revision": revision,
    // A rule for a visitor's request: it was not handed over, is no health check, and was not made by one of our
    // servers.
    "visitor": format!(
        "!HeaderRegexp(`Picored-Step`, `.`) && !HeaderRegexp(`User-Agent`, `^picored`) && !({})",
        values["from_server"].as_str().unwrap_or(NEVER)
    ),
        });
    TEMPLATES.file("traefik.yml", &merged(values, rows))
}

/// A rule that matches these host names. It uses `HostRegexp()`, because a second router with the same `Host()` would
/// conflict with the site's TLS options, and Traefik would then stop demanding client certificates.
fn hosts<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    let names = Vec::from_iter(names.into_iter().filter(|name| is_plain_name(name)));
    if names.is_empty() { NEVER.into() } else { format!("HostRegexp(`(?i)^({})[.]?$`)", one_of(names)) }
}
