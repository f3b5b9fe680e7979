//! The values that the templates of all web servers have. None of them changes when a member comes or goes.
//!
//! A *sender* is a server that may hand visitors over to this one.

use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::relay::{RelayInput, TIMEOUT_SECS};
use super::template::{merged, only_if, places};
use crate::tools::web::facts::book::Peer;
use crate::tools::web::facts::learned::Learned;
use crate::tools::web::facts::plan::{HandOverPlan, SharedSite};
use crate::tools::web::facts::survey::{CHOICE_FILE, WebSurvey};
use crate::tools::web::marks::{self, ANY_APP, ANY_NAME, READ_ONLY_FOLDER};

/// The source address of a request that nginx sends to itself, as it does to try the peers after its application has
/// failed. It is an arbitrary loopback address, so nginx can recognize such a request. 127.0.0.1 would not do, because a
/// tunnel on the same machine brings visitors from there.
pub const HOP: &str = "127.112.105.99";
/// The visitor's address in a test. It is reserved for documentation, so no server has it.
const TEST_VISITOR: &str = "192.0.2.255";
/// A pattern for an odd last digit of the visitor's address, in decimal or hex. It splits the visitors into two halves,
/// which try different peers first. So two peers share the load, and each visitor stays with one.
pub const ODD: &str = "[13579bdf]";
/// The opposite of [`ODD`].
const EVEN: &str = "[^13579bdf]";
/// The most idle connections that are kept for one name and one peer.
pub const KEPT_MAX: usize = 32;
/// The most peers to which nginx and Apache keep connections. Each needs a pool for each host name.
const POOLED_MAX: usize = 8;
/// How long an idle connection to a peer is kept.
pub const IDLE_SECS: usize = 10;
/// The value of the `Retry-After` header with which a read-only standby refuses a write.
const RETRY_AFTER_SECS: usize = 30;
/// The longest regular expression for a list of addresses or names, in bytes. nginx reads at most 4,096 bytes of a parameter,
/// and the templates add up to 500. Apache's limit is higher: PCRE compiles a pattern into at most 64 KiB.
const PATTERN_BYTES_MAX: usize = 3_500;

/// Rendered files: each one's name in picored's folder, and its content.
pub type Rendered = Vec<(&'static str, String)>;

/// The input from which one server's files for the hand-over are rendered, for each kind of web server.
#[derive(Clone, Copy)]
pub struct HandOverInput<'a> {
    /// What was found on this server: its sites, their peers, and the web server's settings.
    pub own: &'a WebSurvey,
    /// What deploy has found on the other servers.
    pub learned: &'a Learned,
    /// The input for the relay, which the hand-over's files may include.
    pub relay: &'a RelayInput,
    /// The folder that the files will be in.
    pub folder: &'a str,
    /// The hash of the files, which the web server sends in its answer to a test.
    pub files_id: &'a str,
}

impl HandOverInput<'_> {
    /// The files that belong to no single web server: the text with which this server answers a test, the trusted
    /// certificates, and the operator's choice of the hand-over.
    pub fn common_files(&self) -> Rendered {
        let mut files = self.certificate_files();
        files.push(("answer", self.own.answer.clone()));
        if let Some(is_wanted) = self.own.wants_hand_over {
            let choice = if is_wanted { "yes\n" } else { "no\n" };
            files.push((CHOICE_FILE, choice.into()));
        }
        files
    }

    /// The files with the trusted certificates, unless the web server uses the system's.
    pub fn certificate_files(&self) -> Rendered {
        let trust = &self.own.trust;
        let files = [("private.pem", trust.private()), ("bundle.pem", trust.copy())];
        files.into_iter().filter_map(|(name, pem)| Some((name, pem?.into()))).collect()
    }

    /// The text of `plan.json`.
    pub fn plan_file(&self) -> String {
        let (files_id, relayed) = (Some(self.files_id.into()), self.relay.peers.clone());
        let plan = HandOverPlan { files_id, relayed, ..self.own.plan.clone() };
        serde_json::to_string_pretty(&plan).unwrap_or_default() + "\n"
    }

    /// Adds the common values to those of one web server. `only_if` makes a value with which a template keeps or drops
    /// some lines.
    pub fn values(&self, own_values: Value) -> Value {
        let Self { own, folder, files_id, .. } = *self;
        let common = json!({
            "folder": folder,
            "files_id": files_id,
            "marks": own.plan.marks,
            "answer": own.answer,
            "port": self.port(),
            // Whether any site has a primary, and whether any has read-only standbys.
            "primaries": only_if(own.plan.sites.iter().any(|site| site.has_primary)),
            "standbys": only_if(own.plan.sites.iter().any(|site| site.only_writer.is_some())),
            "read_only": format!("apps/{READ_ONLY_FOLDER}"),
            "any_name": ANY_NAME,
            "guarded": self.guarded(),
            "grants": marks::grants_on_disk(&own.plan),
            "grants_in_memory": marks::grants_in_memory(&own.plan),
            "retry_after": RETRY_AFTER_SECS,
            "read_only_text": "This site is read-only for now, so nothing was saved. Please try again later.",
            "ca_file": self.ca_file(),
            "private_ca": only_if(own.trust.private().is_some()),
            "places": self.places(),
            "attempts": attempts(&self.places()),
            // The relay's rules, if picored's line is to bring them too.
            "relays": only_if(self.relay.is_in_line),
            "test_visitor": TEST_VISITOR,
            "timeout": TIMEOUT_SECS,
            "idle": IDLE_SECS,
        });
        merged(&merged(&self.relay.values, common), own_values)
    }

    /// The port at which the web server itself listens for HTTPS.
    pub fn port(&self) -> u16 {
        self.own.plan.container.as_ref().map_or(443, |container| container.port)
    }

    /// The file with the CAs by which the web server verifies its peers. The first choice is `private.pem`, which
    /// exists if a site names CAs of its own. The next is `bundle.pem`, a container's copy of the system's CAs.
    /// Otherwise it is the system's file.
    fn ca_file(&self) -> String {
        let Self { own, folder, .. } = *self;
        match (own.trust.private(), own.trust.copy()) {
            (Some(_), _) => format!("{folder}/private.pem"),
            (None, Some(_)) => format!("{folder}/bundle.pem"),
            (None, None) => own.trust.bundle.clone(),
        }
    }

    /// The addresses that the configuration fixes for the other servers, and those from which deploy has seen these connect.
    pub fn fixed_senders(&self) -> Vec<IpAddr> {
        let fixed = &self.own.fixed_senders;
        let sources = self.learned.sources.iter().filter(|source| fixed.contains(&source.server));
        let senders = BTreeSet::from_iter(fixed.iter().copied().chain(sources.map(|source| source.addr)));
        // A tunnel on this machine brings visitors from there.
        senders
            .into_iter()
            .filter(|addr| *addr != Ipv4Addr::LOCALHOST && *addr != Ipv6Addr::LOCALHOST)
            .collect()
    }

    /// The peers to which connections can be kept, because their addresses are fixed.
    pub fn pooled(&self) -> &[Peer] {
        let peers = &self.own.plan.peers;
        &peers[..peers.len().min(POOLED_MAX)]
    }

    /// The template's rows for the places in the sites' lists of peers.
    pub fn places(&self) -> Vec<Value> {
        let sites = self.own.plan.sites.iter();
        places(sites.map(|site| site.places.max(site.peers.len())).max().unwrap_or_default())
    }

    /// Whether unknown host names need a grant too, because all sites have read-only standbys.
    pub fn guards_all_names(&self) -> bool {
        self.own.plan.sites.iter().all(|site| site.only_writer.is_some())
    }

    /// The template's rows for the host names that take writes only with a grant. The last row that matches counts.
    fn guarded(&self) -> Vec<Value> {
        let mut rows = Vec::new();
        if self.guards_all_names() {
            rows.push(json!({ "pattern": ".*", "grant": ANY_APP }));
        }
        for site in self.own.plan.sites.iter().filter(|site| site.only_writer.is_some()) {
            rows.extend(
                patterns(site.all_names()).iter().map(|names| json!({ "pattern": names, "grant": site.app })),
            );
        }
        rows
    }
}

/// Regular expressions that together match these texts, each short enough for a web server.
pub fn patterns(texts: impl IntoIterator<Item: ToString>) -> Vec<String> {
    let mut patterns: Vec<String> = Vec::new();
    for text in texts.into_iter().map(|text| escaped(&text.to_string())) {
        match patterns.last_mut() {
            Some(last) if last.len() + text.len() < PATTERN_BYTES_MAX => *last += &format!("|{text}"),
            _ => patterns.push(text),
        }
    }
    patterns
}

/// Whether the site's connections to its peers are kept open. They are not if the site has a primary. Its standbys hand
/// requests over all the time, and when the primary dies, a request on a kept connection would wait longer than one on
/// a new connection.
pub fn keeps_connections(site: &SharedSite) -> bool {
    !site.has_primary
}

/// The rows for the attempts to reach a peer, in order. `visitors` is a pattern for the last digit of the addresses that an
/// attempt applies to.
///
/// With the peers A, B and C, the rows are B (odd), A (all), B (even) and C (all). So a visitor with an odd address tries
/// B, A, C, and any other tries A, B, C.
pub fn attempts(peers: &[Value]) -> Vec<Value> {
    // The pattern `.` matches every digit, and so all visitors.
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

/// A regular expression that matches any of these texts. Without texts, it matches nothing.
pub fn one_of<'a>(texts: impl IntoIterator<Item = &'a String>) -> String {
    let patterns = Vec::from_iter(texts.into_iter().map(|text| escaped(text)));
    if patterns.is_empty() { "(?!)".into() } else { patterns.join("|") }
}

/// Escapes a text for use in a regular expression.
pub fn escaped(text: &str) -> String {
    let mut pattern = String::new();
    for letter in text.chars() {
        if r"()[]{}?*+-|^$\.&~#".contains(letter) || letter.is_ascii_whitespace() {
            pattern.push('\\');
        }
        pattern.push(letter);
    }
    pattern
}
