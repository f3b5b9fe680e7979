//! Tests the hand-over of one host name, to each of the site's other servers, its *peers*.
//!
//! picored's line answers certain test paths with the server's name. The first request shows whether the line is in effect
//! here. Then there is one request for each peer, whose path has that peer's number and makes the web server hand it over. If
//! the peer's name comes back, the home page is tried on the same route.
//!
//! A *flaw* is a problem that is found by reading the web server's configuration.

use core::net::IpAddr;
use core::time::Duration;
use std::time::Instant;

use super::Tester;
use super::home_page::PageEffect;
use crate::tools::host::page::Page;
use crate::tools::web::facts::book::Peer;
use crate::tools::web::facts::flaw::Flaw;
use crate::tools::web::facts::plan::SharedSite;
use crate::tools::web::marks;
use crate::tools::web::request::{TEST_PATH, TIMEOUT, is_from, peer_test_path, request};

/// The time after which a failed request counts as a timeout at a dead peer. It is just below the 2 s for which the web
/// server tries to connect.
const DEAD_PEER_DELAY: Duration = Duration::from_millis(1_900);

/// The result of testing one name of a site.
pub enum NameResult {
    /// This server's web server does not answer, for this reason.
    NoAnswer(String),
    /// The name only redirects, so it has no application of its own.
    Redirects,
    /// The web server answers, but picored's line is not in effect for the name.
    NoLine,
    /// picored's line is in effect for the name.
    Line(LineResult),
}

/// What the test has found for a name that has picored's line.
#[derive(Default)]
pub struct LineResult {
    /// Set if the hand-over to at least one peer has worked in this test.
    pub has_working_peer: bool,
    /// Set if the web server keeps no connections to the peers open.
    pub lacks_pools: bool,
    /// The peers that may get the visitors. A peer that has worked before stays while it does not answer.
    pub usable_peers: Vec<IpAddr>,
    /// The text of each problem, for the operator.
    pub faults: Vec<String>,
}

/// The result of sending a test request through this server's web server to one peer.
enum PeerResult {
    /// The peer has answered with its name.
    Reached,
    /// No answer has arrived, or only a server error.
    NoAnswer,
    /// The answer shows this fault in the set-up.
    Misconfigured(&'static str),
}

impl Tester<'_> {
    /// Tests one host name of the site: first picored's line here, then the web server's configuration, and then each
    /// peer.
    pub(super) fn test_name(&mut self, site: &SharedSite, name: &str) -> NameResult {
        let lacks_pools = match Page::fetch(&request(site, name, TEST_PATH, ""), TIMEOUT) {
            // This server has answered, so the line is in effect. nginx also sends the header `Picored-Pools`, which is
            // `()` if nginx keeps no connections to the peers open.
            Ok(page) if is_from(&page, &self.plan.node) => page.header("picored-pools") == Some("()"),
            Ok(page) if page.status / 100 == 3 => return NameResult::Redirects,
            Ok(_) => return NameResult::NoLine,
            Err(why) => return NameResult::NoAnswer(why),
        };

        // `true` says that the line is known to be in effect for this name.
        let flaws = self.web_servers.flaws(self.plan, name, true);
        let faults = Vec::from_iter(flaws.iter().map(|flaw| flaw.text().to_owned()));
        let mut result = LineResult { lacks_pools, faults, ..LineResult::default() };
        if self.forbids_hand_over(name, &flaws) {
            return NameResult::Line(result);
        }

        if site.peers.is_empty() {
            result.faults.push("no other server of this site has joined yet".into());
        }
        for (number, peer) in self.plan.peers_of(site) {
            match self.test_peer(site, name, number, peer) {
                PeerResult::Reached => {
                    result.add_reached_peer(peer, self.compare_home_page(site, name, number, peer))
                }
                PeerResult::NoAnswer => {
                    // The peer may only be down for now. If an earlier test has reached it, it stays usable.
                    if marks::was_reached(self.plan, name, peer.addr) {
                        result.usable_peers.push(peer.addr);
                    }
                    // `PageFirst` means that the site's own error page comes before picored's. The test then ends at
                    // that page and never asks the peer, so the peer is not to blame.
                    if !flaws.contains(&Flaw::PageFirst) {
                        result.faults.push(format!("no way to {}: {NO_ANSWER}", peer.node));
                    }
                }
                PeerResult::Misconfigured(why) => {
                    result.faults.push(format!("no way to {}: {why}", peer.node))
                }
            }
        }
        NameResult::Line(result)
    }

    /// Whether a flaw makes it unsafe to hand this name over. If this user cannot read the web server's configuration, the
    /// finding of the last install still applies.
    fn forbids_hand_over(&self, name: &str, flaws: &[Flaw]) -> bool {
        let was_forbidden = self.plan.forbidden.iter().any(|forbidden| forbidden == name);
        (was_forbidden && flaws.contains(&Flaw::Unreadable)) || flaws.iter().any(|flaw| flaw.forbids())
    }

    /// Sends a test request that this server's web server hands over to the peer with this `number`.
    fn test_peer(&mut self, site: &SharedSite, name: &str, number: usize, peer: &Peer) -> PeerResult {
        if self.timed_out_peers.contains(&peer.addr) {
            return PeerResult::NoAnswer;
        }

        let began = Instant::now();
        match Page::fetch(&request(site, name, &peer_test_path(number), ""), TIMEOUT) {
            Ok(page) if is_from(&page, &peer.node) => PeerResult::Reached,
            // picored's own rules answer 409 if the web server cannot read the marks, and 412 if the peer does not
            // trust this server. Any other status below 500 comes from the site itself, so the request has missed
            // picored's line.
            Ok(Page { status: 409, .. }) => PeerResult::Misconfigured(NO_MARKS),
            Ok(Page { status: 412, .. }) => PeerResult::Misconfigured(NOT_TRUSTED),
            Ok(Page { status: ..500, .. }) => PeerResult::Misconfigured(NO_LINE),
            _ => {
                if began.elapsed() >= DEAD_PEER_DELAY {
                    self.timed_out_peers.push(peer.addr);
                }
                PeerResult::NoAnswer
            }
        }
    }
}

impl LineResult {
    /// Records a peer that the test request has reached. It is usable, unless the hand-over makes the home page fail.
    fn add_reached_peer(&mut self, peer: &Peer, effect: PageEffect) {
        if !matches!(effect, PageEffect::Fails(_)) {
            self.has_working_peer = true;
            self.usable_peers.push(peer.addr);
        }
        if let PageEffect::Changes(what) | PageEffect::Fails(what) = effect {
            let node = &peer.node;
            self.faults
                .push(format!("when it is handed over to {node}, the home page {what}; see web-servers.md"));
        }
    }
}

const NO_ANSWER: &str =
    "its port 443 is not reached, or its certificate is refused; see the web server's error log";
const NO_MARKS: &str = "one of the two web servers cannot read /var/lib/picored-web; run `picored install` or scripts/deploy, \
                        and do what that says. Move any `disable_symlinks on` into the locations";
const NOT_TRUSTED: &str =
    "it does not let this server name the visitor's address; run `picored install` or scripts/deploy there";
const NO_LINE: &str = "it lacks picored's line, or one of the two web servers has not been reloaded";
