//! Makes Traefik's file in two steps. `install` and deploy write the values that they know, and the marks add the rest.
//!
//! The first step stores its values as JSON. The second runs whenever a mark changes, and fills in the template. A list of
//! *rows* repeats a part of the template, once for each row. An *entry point* is a port that Traefik listens at, and a
//! *peer* is a server that can take this one's visitors.

use core::net::IpAddr;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::tools::web::facts::plan::{HandOverPlan, SharedSite};
use crate::tools::web::marks::NameMarks;
use crate::tools::web::render::hand_over::{HandOverInput, Rendered, one_of};
use crate::tools::web::render::relay::{in_url, is_plain_name};
use crate::tools::web::render::template::{Templates, merged, only_if, templates};

/// The plan's key for [`TraefikSettings`].
pub const KEY: &str = "traefik";
/// The file in picored's folder with the template's values that do not depend on the marks.
pub const VALUES_FILE: &str = "traefik.json";
const TEMPLATES: Templates = templates! { "traefik.yml" };
/// A rule that matches no request, because a request's path is never empty.
const NEVER: &str = "PathRegexp(`^$`)";

#[derive(Serialize, Deserialize)]
pub struct TraefikSettings {
    /// The host's path of the folder that Traefik watches.
    pub folder: PathBuf,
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
    let clients = Vec::from_iter(input.servers().iter().map(|addr| format!("ClientIP(`{addr}`)")));

    let mut values = input.values(json!({
        "hosts": hosts(plan.sites.iter().flat_map(SharedSite::all_names)),
        "first_name": plan.sites.iter().flat_map(|site| &site.names).find(|name| is_plain_name(name)),
        "watched_folder": settings.folder,
        "entry_points": settings.entry_points,
        "secure": Vec::from_iter(&settings.secure),
        "hands_over": only_if(hands_over),
        "from_server": format!("({}) && !HeaderRegexp(`X-Forwarded-For`, `.`)", clients.join(" || ")),
        "authorities": Vec::from_iter(input.own.trust.private()),
    }));
    values = merged(&values, relay_values(input, &settings));
    vec![(VALUES_FILE, serde_json::to_string_pretty(&values).unwrap_or_default() + "\n")]
}

/// The template's values for the relay. Traefik cannot try the next server after an answer without the token, so the
/// servers form a ring: each asks only the next one that answers, and that asks its own next. All servers must agree on the
/// order, so it is by address.
///
/// A *hop* is the row of one other server, numbered by its distance in the ring. Its `asked` is a rule on the header
/// Picored-Relay: hop 1 is for a request without that header, and hop N for one with the value N - 1. Its `fallback` is the
/// service for the later hops, which takes over if this server does not answer.
fn relay_values(input: &HandOverInput<'_>, settings: &TraefikSettings) -> Value {
    let own = input.own.plan.addr();
    let mut ring: Vec<IpAddr> =
        if settings.challenges.is_empty() { Vec::new() } else { input.relay.peers.clone() };
    // The ring begins after this server's own address.
    ring.sort_by_key(|addr| (Some(*addr) < own, *addr));

    let count = ring.len();
    let service =
        |number: usize| format!("picored-relay-{}{number}", if number < count { "from-" } else { "" });
    let numbered = ring.iter().zip(1..).map(|(addr, number)| {
        let asked = if number == 1 {
            "!HeaderRegexp(`Picored-Relay`, `.`)".into()
        } else {
            format!("Header(`Picored-Relay`, `{}`)", number - 1)
        };
        json!({ "number": number, "host": in_url(*addr), "asked": asked, "fallback": service(number + 1) })
    });
    let hops = Vec::from_iter(numbered);

    json!({
        "challenges": settings.challenges,
        "relays": only_if(!settings.challenges.is_empty()),
        "relay_service": service(1),
        "asks": only_if(count > 0),
        "only_hop": if count == 1 { &hops[..] } else { &[] },
        "watched_hops": if count > 1 { &hops[..] } else { &[] },
        "hops_with_fallback": hops[..count.saturating_sub(1)],
        "hops": hops,
    })
}

/// Renders Traefik's file from the `values` in [`VALUES_FILE`] and from each name's marks.
pub fn with_marks(
    plan: &HandOverPlan,
    values: &Value,
    revision: &str,
    marks_of: &dyn Fn(&SharedSite, &str) -> NameMarks,
) -> String {
    let hands_over = values["hands_over"] == only_if(true);
    // The template's rows: each name with each peer, and the names that pass requests on, are out, or refuse writes.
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
        "visitor": format!(
            "!HeaderRegexp(`Picored-Step`, `.`) && !HeaderRegexp(`User-Agent`, `^picored`) && !({})",
            values["from_server"].as_str().unwrap_or(NEVER)
        ),
        "write": "(!(Method(`GET`) || Method(`HEAD`) || Method(`OPTIONS`)) || HeaderRegexp(`Upgrade`, `(?i)websocket`))",
    });
    TEMPLATES.file("traefik.yml", &merged(values, rows))
}

/// A rule that matches these names. It is no `Host()`, because that would conflict with the site's TLS options, and Traefik
/// would stop demanding client certificates.
fn hosts<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    let names = Vec::from_iter(names.into_iter().filter(|name| is_plain_name(name)));
    if names.is_empty() { NEVER.into() } else { format!("HostRegexp(`(?i)^({})[.]?$`)", one_of(names)) }
}
