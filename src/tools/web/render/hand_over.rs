//! The values that the hand-over's templates of all web servers have.
//!
//! The values are one JSON object, and a template refers to them by key. A list of objects is a list of *rows*, for each of
//! which the template repeats some lines. A *peer* is a server that this one hands visitors over to, and a *sender* is one
//! that may hand visitors over to this one.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::relay::{RelayInput, TIMEOUT_SECS, in_url};
use super::template::{merged, only_if, rows};
use crate::tools::web::facts::learned::Learned;
use crate::tools::web::facts::plan::SharedSite;
use crate::tools::web::facts::survey::{CHOICE_FILE, WebSurvey};
use crate::tools::web::marks::{ABSENT_FOLDER, ANY_NAME, READ_ONLY_FOLDER};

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
/// How long an idle connection to a peer is kept.
pub const IDLE_SECS: usize = 10;
/// The value of the `Retry-After` header with which a read-only standby refuses a write.
const RETRY_AFTER_SECS: usize = 30;
/// The longest regular expression for the servers' addresses, in bytes. nginx reads at most 4,096 bytes of a parameter,
/// and the templates add up to 500. Apache's limit is higher: PCRE compiles a pattern into at most 64 KiB.
const PATTERN_BYTES_MAX: usize = 3_500;

/// Rendered files: each one's name in picored's folder, and its content.
pub type Rendered = Vec<(&'static str, String)>;

/// The input from which one server's files for the hand-over are rendered, for each kind of web server.
pub struct HandOverInput<'a> {
    /// What was found on this server: its sites, their peers, and the web server's settings.
    pub own: &'a WebSurvey,
    /// What deploy has found on the other servers.
    pub learned: &'a Learned,
    /// The input for the relay, which the hand-over's files may include.
    pub relay: &'a RelayInput,
    /// The folder that the files will be in.
    pub folder: &'a str,
}

impl HandOverInput<'_> {
    /// The files that belong to no single web server: the text with which this server answers a test, the list of its
    /// sites (`plan.json`), the trusted certificates, and the operator's choice of the hand-over.
    pub fn common_files(&self) -> Rendered {
        let WebSurvey { answer, plan, trust, wants_hand_over, .. } = self.own;
        let plan = serde_json::to_string_pretty(plan).unwrap_or_default() + "\n";

        let mut files = vec![("answer", answer.clone()), ("plan.json", plan)];
        if let Some(pem) = trust.private() {
            files.push(("private.pem", pem.into()));
        }
        if let Some(pem) = trust.copy() {
            files.push(("bundle.pem", pem.into()));
        }
        if let Some(is_wanted) = *wants_hand_over {
            let choice = if is_wanted { "yes\n" } else { "no\n" };
            files.push((CHOICE_FILE, choice.into()));
        }
        files
    }

    /// Adds the common values to those of one web server. `only_if` makes a value with which a template keeps or drops
    /// some lines.
    pub fn values(&self, own_values: Value) -> Value {
        let Self { own, folder, .. } = *self;
        let patterns = self.server_patterns();
        let common = json!({
            "folder": folder,
            "marks": own.plan.marks,
            "answer": own.answer,
            "port": self.port(),
            // Whether any site has a primary, and whether any has read-only standbys.
            "primaries": only_if(own.plan.sites.iter().any(|site| site.has_primary)),
            "standbys": only_if(own.plan.sites.iter().any(|site| site.only_writer.is_some())),
            "read_only": format!("apps/{READ_ONLY_FOLDER}"),
            "any_name": ANY_NAME,
            // Whether a sender's address may pass to a stranger, and the folder in which it is then marked.
            "unfixed": only_if(!own.plan.unfixed.is_empty()),
            "absent": format!("apps/{ABSENT_FOLDER}"),
            "retry_after": RETRY_AFTER_SECS,
            "read_only_text": "This site is read-only for now, so nothing was saved. Please try again later.",
            "ca_file": self.ca_file(),
            "senders": self.senders().join(" "),
            "servers": self.servers().join(" "),
            // The first pattern is enough for about 200 addresses. The templates repeat their tests for the others.
            "servers_pattern": patterns[0],
            "more_servers": rows("more_pattern", &patterns[1..]),
            "peers": self.peers(),
            "attempts": attempts(&self.peers()),
            "test_visitor": TEST_VISITOR,
            "timeout": TIMEOUT_SECS,
            "idle": IDLE_SECS,
        });
        merged(&common, own_values)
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

    /// The addresses that may hand a request over to this server: those of all servers in the configuration, and those
    /// from which deploy has seen them connect. The web servers refuse an empty list, so [`HOP`] stands in if there are
    /// none.
    pub fn senders(&self) -> Vec<String> {
        let sources = self.learned.sources.iter().map(|source| &source.addr);
        let mut senders =
            BTreeSet::from_iter(self.own.servers.iter().chain(sources).map(ToString::to_string));
        senders.retain(|addr| addr != "127.0.0.1" && addr != "::1");
        if senders.is_empty() { vec![HOP.into()] } else { Vec::from_iter(senders) }
    }

    /// The senders and the loopback addresses.
    pub fn servers(&self) -> Vec<String> {
        [vec!["127.0.0.1".into(), "::1".into()], self.senders()].concat()
    }

    /// Regular expressions that together match the addresses of [`Self::servers`]. There is at least one.
    pub fn server_patterns(&self) -> Vec<String> {
        let mut patterns: Vec<String> = Vec::new();
        for addr in self.servers().iter().map(|addr| escaped(addr)) {
            match patterns.last_mut() {
                Some(last) if last.len() + addr.len() < PATTERN_BYTES_MAX => *last += &format!("|{addr}"),
                _ => patterns.push(addr),
            }
        }
        patterns
    }

    /// The peers' addresses, as they are written in a URL.
    pub fn hosts(&self) -> Vec<String> {
        self.own.plan.peers.iter().map(|peer| in_url(peer.addr)).collect()
    }

    /// The template's rows for the peers, numbered from 1.
    pub fn peers(&self) -> Vec<Value> {
        let numbered = self.own.plan.peers.iter().zip(1..);
        numbered
            .map(
                |(peer, number)| json!({ "number": number, "address": peer.addr, "host": in_url(peer.addr) }),
            )
            .collect()
    }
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
pub fn attempts(peers: &[Value]) -> Value {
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
