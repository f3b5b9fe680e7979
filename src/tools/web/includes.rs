//! Makes the files that web servers include from the servers' surveys. `update` puts them into effect.
//!
//! A *survey* is what was found on one server. Each server has two. `sites` describes its sites and its web server, for
//! the hand-over. `renewals` describes its certificates, for the relay.
//!
//! A server's files also depend on the other servers' surveys, which only deploy has. So deploy stores a summary of
//! them, [`Learned`], on each server, and `picored install` uses that summary. An *adapter* is picored's code for one
//! kind of web server.

use std::io;

use serde::Deserialize;

use super::facts::FOLDER;
use super::facts::learned::{self, Learned, Renewals};
use super::facts::survey::WebSurvey;
use super::render::hand_over::HandOverInput;
use super::render::relay::{self, RelayInput};
use super::servers::ADAPTERS;
use super::update::WebUpdate;
use crate::encoding::hash::Fnv;
use crate::encoding::json;
use crate::tools::host::file::Files;

/// The command for `scripts/deploy`. It reads a [`Request`], and prints the [`Files`]. It runs on any machine.
pub const WEB_FILES: &str = "__web-files";

/// The input of [`WEB_FILES`]: the surveys that deploy has collected.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Request {
    /// The renewals of the server that gets the files.
    renewals: Renewals,
    /// The survey of the server that gets the files.
    sites: Option<WebSurvey>,
    /// The renewals of all servers in the configuration.
    all_renewals: Vec<Renewals>,
    /// The surveys of all servers in the configuration.
    all_sites: Vec<WebSurvey>,
    /// A folder to use instead of [`FOLDER`], for the benchmarks, which run several servers on one machine.
    folder: Option<String>,
}

/// Runs [`WEB_FILES`].
pub fn serve() -> Result<String, String> {
    let request = io::read_to_string(io::stdin()).map_err(|error| error.to_string())?;
    let request = json::read(&request).map_err(|error| format!("a server's survey is damaged: {error}"))?;
    Ok(json::text(&with_cluster(&request)) + "\n")
}

/// The files of one server, made from the surveys of all servers. If it has a survey of its sites, they include
/// `learned.json`.
fn with_cluster(request: &Request) -> Files {
    let folder = request.folder.as_deref().unwrap_or(FOLDER);
    let mut learned = Learned::default();
    for other in &request.all_renewals {
        learned.add_renewals(other);
    }
    let Some(own) = &request.sites else { return render(&request.renewals, None, &learned, folder) };
    for other in &request.all_sites {
        learned.add_sources(other, own);
    }

    let mut files = render(&request.renewals, Some(own), &learned, folder);
    files.insert(format!("{folder}/{}", learned::FILE), json::text(&learned) + "\n");
    files
}

impl WebUpdate {
    /// The files that this server should have, made without asking the others.
    pub fn own_files(renewals: &Renewals, sites: Option<&WebSurvey>) -> Files {
        with_learned(renewals, sites, Learned::stored())
    }
}

/// The files of this server, made from its own surveys and from what the last deploy has `stored`.
fn with_learned(renewals: &Renewals, sites: Option<&WebSurvey>, stored: Option<Learned>) -> Files {
    // If deploy has stored nothing, it is unknown whether another server needs the relay, so that is assumed. The
    // exception is a web server with rules of its own for a CA's challenges (`has_rules`), because the relay would hide
    // those.
    let needs_relay = sites.is_some_and(|own| !own.challenges.has_rules);
    let mut learned = stored.unwrap_or(Learned { needs_relay, ..Learned::default() });

    learned.add_renewals(renewals);
    if let Some(own) = sites {
        learned.forget_retired(own);
    }
    render(renewals, sites, &learned, FOLDER)
}

/// Renders the hand-over's files in `folder`, and the relay's if any server needs them. A server without a survey gets none.
fn render(renewals: &Renewals, sites: Option<&WebSurvey>, learned: &Learned, folder: &str) -> Files {
    let Some(own) = sites else { return Files::new() };
    let relay = &RelayInput::new(renewals, own, learned);
    // The token is a file with which `doctor` tests the relay. Its name is empty if this server shares no host name.
    let token = Some(&*renewals.token).filter(|token| learned.needs_relay && !token.is_empty());

    // The hash is a part of the files, so it is that of the files without it.
    let unnamed = HandOverInput { own, learned, relay, folder, files_id: "" };
    let hash = Fnv::start().write(json::text(&web_server_files(&unnamed, token)).as_bytes()).hash();
    let input = HandOverInput { files_id: &format!("{hash:08x}"), ..unnamed };

    let mut files = web_server_files(&input, token);
    files.insert(format!("{folder}/plan.json"), input.plan_file());
    files
}

/// The files that the web servers read. `token` is `None` unless the relay gets its own folder.
fn web_server_files(input: &HandOverInput<'_>, token: Option<&str>) -> Files {
    let mut files = Files::new();
    let adapted = ADAPTERS.iter().flat_map(|adapter| adapter.render(input));
    for (name, text) in adapted.chain(input.common_files()) {
        files.insert(format!("{}/{name}", input.folder), text);
    }
    let Some(token) = token else { return files };

    let alone = HandOverInput { folder: relay::FOLDER, ..*input };
    let adapted = ADAPTERS.iter().flat_map(|adapter| adapter.render_relay(&alone));
    for (name, text) in adapted.chain(alone.certificate_files()) {
        files.insert(format!("{}/{name}", relay::FOLDER), text);
    }
    for path in input.relay.token_paths(token) {
        files.insert(path, relay::TOKEN_CONTENT.into());
    }
    files
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const NGINX: &str = "/etc/picored-web/nginx.conf";

    fn survey(addr: &str, source: &str) -> Value {
        json!({
            "plan": {
                "node": "a", "marks": "/marks", "peers": [{ "node": "b", "addr": "192.0.2.2" }],
                "sites": [{ "app": "web", "addr": addr, "names": ["a.test"], "aliases": [], "peers": [0] }],
                "nginx": { "trusted": [], "address_headers": [], "body_max": 1, "pages": {}, "resets": [] },
            },
            "answer": "picored-61", "servers": ["192.0.2.1", "192.0.2.2"], "fixed_senders": ["192.0.2.2"], "sources": [source], "local": addr,
            "trust": { "bundle": "/bundle" }, "lines": [],
        })
    }

    /// The other server sends from 198.51.100.9, and has a webroot.
    fn request() -> Request {
        let own = survey("192.0.2.1", "192.0.2.1");
        let renewal =
            json!({ "client": "lego", "name": "b.test", "source": "/srv/.well-known/acme-challenge" });
        let request = json!({
            "renewals": { "names": ["a.test"], "peers": ["192.0.2.2"], "token": "picored-61" },
            "sites": own,
            "all_renewals": [{ "is_needed": true, "renewals": [renewal] }],
            "all_sites": [own, survey("192.0.2.2", "198.51.100.9")],
        });
        json::read(&request.to_string()).unwrap()
    }

    #[test]
    fn install_keeps_what_deploy_has_learned_until_that_server_is_retired() {
        let mut request = request();
        let mut deployed = with_cluster(&request);
        let stored = deployed.remove("/etc/picored-web/learned.json").unwrap();
        let install =
            |own: &Request| with_learned(&own.renewals, own.sites.as_ref(), json::read(&stored).ok());
        assert!(deployed[NGINX].contains("198.51.100.9") && deployed[NGINX].contains("/srv/.well-known"));
        assert_eq!(install(&request), deployed);

        request.sites.as_mut().unwrap().servers.pop();
        assert!(!install(&request)[NGINX].contains("198.51.100.9"));
    }

    #[test]
    fn no_pattern_outgrows_a_web_server_and_each_address_is_in_all_its_tests() {
        let mut request = request();
        let ipv4 = (0..1_000).map(|n| format!("127.100.{}.{}", 100 + n / 100, 100 + n % 100));
        let ipv6 = (0..1_000).map(|n| format!("2001:db8:aaaa:bbbb:cccc:dddd:eeee:{:x}", 0x1000 + n));
        let addrs = Vec::from_iter(ipv4.chain(ipv6));
        request.sites.as_mut().unwrap().fixed_senders =
            addrs.iter().map(|addr| addr.parse().unwrap()).collect();
        let files = with_learned(&request.renewals, request.sites.as_ref(), None);

        let longest_parameter = files[NGINX].split('"').skip(1).step_by(2).map(str::len).max().unwrap();
        assert!(longest_parameter < 4_090, "{longest_parameter}");
        for (file, tests) in [(NGINX, 1), ("/etc/picored-web/apache.conf", 2)] {
            for addr in addrs.iter().step_by(37).map(|addr| addr.replace('.', r"\.")) {
                let patterns = files[file].split(['|', '(', ')']).map(|part| part.trim_start_matches("?:"));
                assert_eq!(patterns.filter(|part| *part == addr).count(), tests, "{addr} in {file}");
            }
        }
    }

    #[test]
    fn a_peer_gets_the_sites_own_answer_only_while_its_webroot_is_unknown() {
        let mut request = request();
        for is_unread in [false, true] {
            request.sites.as_mut().unwrap().challenges.is_unread = is_unread;
            let files = with_learned(&request.renewals, request.sites.as_ref(), None);
            assert_eq!(files[NGINX].contains("return 404 \"no such token\""), !is_unread);
        }
    }

    #[test]
    fn a_server_alone_gets_the_relay_unless_that_would_hide_a_rule_of_its_site() {
        let mut request = request();
        for has_rules in [false, true] {
            request.sites.as_mut().unwrap().challenges.has_rules = has_rules;
            let files = with_learned(&request.renewals, request.sites.as_ref(), None);
            assert_eq!(files.contains_key("/etc/picored-acme/apache.conf"), !has_rules);
            assert_eq!(files["/etc/picored-web/apache.conf"].contains("Picored-Relay"), !has_rules);
        }
    }
}
