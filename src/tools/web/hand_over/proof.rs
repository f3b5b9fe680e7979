//! Sends requests the whole way: through this server's web server to each peer's. Only the home page reaches an application.
//!
//! This is the test of the hand-over. A *peer* is another server of the site, and its *number* is the one that the web
//! server's files give it. The *plan* lists this server's sites, their host names and their peers. Each name is tested in
//! three steps:
//!
//! - picored's line answers a test path with the server's name. That shows whether the line is in effect here.
//! - Another test path is handed over to one chosen peer. Its answer shows that there is a *way* to that peer.
//! - The home page is requested both through the hand-over and straight from the peer, and the two are compared.
//!
//! A *flaw* is a problem that is found by reading the web server's configuration. A *fault* is the text of any problem.

use core::net::IpAddr;
use core::time::Duration;
use std::time::Instant;

use serde::Serialize;

use super::comparison::difference;
use super::selinux;
use super::standby::{self, Writes};
use crate::check::attempt::HttpTarget;
use crate::safety::hand_over::Protection;
use crate::tools::host::page::Page;
use crate::tools::web::facts::flaw::Flaw;
use crate::tools::web::facts::plan::{HandOverPlan, Peer, SharedSite};
use crate::tools::web::marks;
use crate::tools::web::request::{TEST_PATH, TIMEOUT, is_from, peer_test_path, request};
use crate::tools::web::servers::WebServers;

/// The headers that make a request from this server look like that of a visitor who comes through a tunnel.
const AS_VISITOR: &str = "User-Agent: Mozilla/5.0 (picored)\r\nX-Forwarded-For: 192.0.2.255\r\n";
/// A request that fails after this long has met a dead peer, on which a web server gives up after 2 s.
const SILENCE: Duration = Duration::from_millis(1_900);
/// The number of times that a page must fail when it is handed over, and work when it is not. One time proves nothing,
/// because an overloaded peer fails at random.
const FAILURES_MIN: usize = 3;

/// The full result of testing one site's hand-over.
#[derive(Default, Serialize)]
pub struct Proof {
    pub app: String,
    /// The summary: whether the hand-over is off, broken, partly working or on.
    pub protection: Protection,
    pub faults: Vec<String>,
    /// Set if the operator still has to add picored's line.
    pub lacks_line: bool,
    /// Set if the web server hands over only once picored has noticed a fault.
    pub needs_mark: bool,
    /// Set if the web server makes a new connection for each request that it hands over.
    pub lacks_pools: bool,
    /// What this server does with writes as a standby. `None` if it is none.
    #[serde(skip)]
    pub writes: Option<Writes>,
    /// The notice that install and deploy print about `writes`.
    pub about_writes: Option<String>,
    /// Each name with its usable peers, or with `None` if it lacks picored's line. [`marks::link`] makes the links from
    /// this, without which the web server sees no mark for a peer. A name that has not answered is left out, and so keeps
    /// its links.
    #[serde(skip)]
    pub links: Vec<(String, Option<Vec<IpAddr>>)>,
}

/// Tests one site after another, and remembers the servers that time out.
pub struct Tester<'a> {
    plan: &'a HandOverPlan,
    /// The web servers that listen at `addr`.
    web_servers: WebServers,
    /// The address of the site that is being tested.
    addr: Option<IpAddr>,
    /// The peers whose test has timed out. They are not asked again.
    silent: Vec<IpAddr>,
    /// The servers whose home page has not arrived. They are not asked for it again.
    hanging: Vec<IpAddr>,
}

/// The result of testing one name of a site.
enum NameResult {
    /// This server's web server does not answer, for this reason.
    NoAnswer(String),
    /// The name only redirects, so it has no application of its own.
    Redirects,
    /// The web server answers, but picored's line is not in effect for the name.
    NoLine,
    /// picored's line is in effect for the name.
    Line {
        /// Set if the hand-over to at least one peer has worked in this test.
        has_working_peer: bool,
        lacks_pools: bool,
        /// The peers that may get the visitors. A peer that has worked before stays while it does not answer.
        usable_peers: Vec<IpAddr>,
        faults: Vec<String>,
    },
}

/// The result of sending a test request through this server's web server to one peer.
enum PeerResult {
    Reached,
    /// No answer has arrived, or only a server error.
    Silent,
    /// The answer shows this fault in the set-up.
    Misconfigured(&'static str),
}

/// What the hand-over to one peer does to the home page.
enum PageEffect {
    /// The page is the same, or the peer's application is in trouble, which the health checks will find.
    None,
    /// The page arrives, with this difference.
    Changes(String),
    /// The page works on the peer, but fails in this way when it is handed over.
    Fails(String),
}

/// Three ways to request the same home page.
struct HomePageRequests {
    /// A request to this server's own application.
    here: HttpTarget,
    /// A request straight to the peer.
    there: HttpTarget,
    /// A request that this server's web server hands over to the peer.
    through: HttpTarget,
}

impl HandOverPlan {
    /// Finds the web server, so that the plan's sites can be tested.
    pub fn tester(&self) -> Tester<'_> {
        let addr = self.addr();
        Tester {
            plan: self,
            web_servers: WebServers::find(addr),
            addr,
            silent: Vec::new(),
            hanging: Vec::new(),
        }
    }
}

impl Tester<'_> {
    pub fn test(&mut self, site: &SharedSite) -> Proof {
        if self.addr != Some(site.addr) {
            self.addr = Some(site.addr);
            self.web_servers = WebServers::find(self.addr);
        }
        let mut proof =
            Proof { app: site.app.clone(), needs_mark: self.web_servers.needs_mark(), ..Proof::default() };
        let (mut has_line, mut all_work) = (false, true);

        for name in &site.names {
            let result = self.test_name(site, name);
            proof.note_links(name, &result);
            all_work &=
                matches!(result, NameResult::Redirects | NameResult::Line { has_working_peer: true, .. });

            match result {
                NameResult::NoAnswer(why) => {
                    has_line |= marks::had_line(self.plan, name);
                    proof.faults.push(format!("{name} does not answer at port 443: {why}"));
                }
                NameResult::Redirects => {}
                NameResult::NoLine => {
                    let flaws = self.web_servers.flaws(self.plan, name, false);
                    // Flaws are only found in blocks that have the line. So the line is there, although the test has not
                    // reached it.
                    has_line |= flaws.iter().any(|flaw| *flaw != Flaw::Unreadable);
                    // A web server that demands a client certificate refuses the test, even if it has the line.
                    if !flaws.contains(&Flaw::ClientCertificates) {
                        proof.lacks_line = true;
                        proof.faults.push(format!("picored's line is not in effect for {name}"));
                    }
                    proof.faults.extend(flaws.iter().map(|flaw| format!("{name}: {}", flaw.text())));
                }
                NameResult::Line { faults, lacks_pools, .. } => {
                    proof.lacks_pools |= lacks_pools;
                    has_line = true;
                    proof.faults.extend(faults.iter().map(|fault| format!("{name}: {fault}")));
                }
            }
        }
        // All names have redirected the test. An application may redirect every unknown page, so that does not show that
        // the line is unnecessary.
        proof.lacks_line |= !has_line && all_work;

        // An alias is a name with or without `www`, which the site need not serve. It gets links, but causes no fault.
        for alias in site.aliases.iter().filter(|alias| has_line || marks::had_line(self.plan, alias)) {
            let result = self.test_name(site, alias);
            proof.note_links(alias, &result);
        }

        proof.protection = match (has_line, all_work) {
            (false, _) => Protection::Off,
            (true, false) => Protection::Broken,
            (true, true) if proof.faults.is_empty() => Protection::On,
            (true, true) => Protection::Partly,
        };
        if proof.protection == Protection::Broken {
            proof.faults.extend(selinux::advice(selinux::FILE_SYSTEM.as_ref()).map(String::from));
        }
        if !has_line && self.plan.has_other_proxy && self.web_servers.has_other_proxy() {
            proof.protection = Protection::Broken;
            proof.faults = vec![OTHER_PROXY.into()];
        }
        // The operator has chosen to do without the hand-over, so its faults are not reported.
        if self.plan.is_waived && proof.protection != Protection::On {
            proof = Proof { app: proof.app, links: proof.links, ..Proof::default() };
        }
        proof.writes = self.test_writes(site);
        proof.about_writes = proof.writes.as_ref().map(|writes| writes.notice(&self.plan.node));
        proof
    }

    /// Tests that a standby refuses writes. It tries again for a while, because the server may have become a standby only a
    /// moment ago.
    fn test_writes(&self, site: &SharedSite) -> Option<Writes> {
        let deadline = Instant::now() + (2 * self.mark_delay(site)).min(TIMEOUT);
        loop {
            match standby::test(self.plan, site) {
                Some(Writes::Unproven(_)) if Instant::now() < deadline => std::thread::sleep(TIMEOUT / 10),
                writes => return writes,
            }
        }
    }

    /// Whether a visitor of each name is now answered by a peer.
    pub fn hands_over(&mut self, site: &SharedSite) -> bool {
        let plan = self.plan;
        let mut names = site.names.iter().filter(|name| marks::had_line(plan, name)).peekable();
        names.peek().is_some() && names.all(|name| self.hands_name_over(site, name))
    }

    /// How long it can take until all of the web server's processes follow a new mark.
    pub fn mark_delay(&self, site: &SharedSite) -> Duration {
        site.names.iter().map(|name| self.web_servers.mark_delay(self.plan, name)).max().unwrap_or_default()
    }

    /// Whether a visitor of this name is now answered by a peer. With the files of version 0.6, it only tests that a chosen
    /// peer can be reached.
    fn hands_name_over(&mut self, site: &SharedSite, name: &str) -> bool {
        let mut peers = self.plan.peers_of(site);
        peers.retain(|(_, peer)| marks::passes_to(self.plan, name, peer.addr));
        if !self.plan.has_real_tests || peers.is_empty() {
            return peers.iter().any(|(number, peer)| {
                matches!(self.test_peer(site, name, *number, peer), PeerResult::Reached)
            });
        }

        let answer = Page::fetch(&request(site, name, TEST_PATH, AS_VISITOR), TIMEOUT);
        answer.is_ok_and(|page| peers.iter().any(|(_, peer)| is_from(&page, &peer.node)))
    }

    fn test_name(&mut self, site: &SharedSite, name: &str) -> NameResult {
        let lacks_pools = match Page::fetch(&request(site, name, TEST_PATH, ""), TIMEOUT) {
            // nginx puts a variable between these parentheses. It is empty if nginx has no pools of connections to the
            // peers.
            Ok(page) if is_from(&page, &self.plan.node) => page.header("picored-pools") == Some("()"),
            Ok(page) if page.status / 100 == 3 => return NameResult::Redirects,
            Ok(_) => return NameResult::NoLine,
            Err(why) => return NameResult::NoAnswer(why),
        };

        let flaws = self.web_servers.flaws(self.plan, name, true);
        let mut faults = Vec::from_iter(flaws.iter().map(|flaw| flaw.text().to_owned()));
        let (mut has_working_peer, mut usable_peers) = (false, Vec::new());
        // If this user cannot read the configuration, what the last install has found in it still holds.
        let was_forbidden =
            flaws.contains(&Flaw::Unreadable) && self.plan.forbidden.iter().any(|one| one == name);
        if was_forbidden || flaws.iter().any(|flaw| flaw.forbids()) {
            return NameResult::Line { has_working_peer, lacks_pools, usable_peers, faults };
        }

        for (number, peer) in self.plan.peers_of(site) {
            match self.test_peer(site, name, number, peer) {
                PeerResult::Reached => {
                    let effect = self.compare(site, name, number, peer);
                    if !matches!(effect, PageEffect::Fails(_)) {
                        has_working_peer = true;
                        usable_peers.push(peer.addr);
                    }
                    if let PageEffect::Changes(what) | PageEffect::Fails(what) = effect {
                        let node = &peer.node;
                        faults.push(format!(
                            "when it is handed over to {node}, the home page {what}; see web-servers.md"
                        ));
                    }
                }
                PeerResult::Silent => {
                    if marks::had_way(self.plan, name, peer.addr) {
                        usable_peers.push(peer.addr);
                    }
                    // With that flaw, the test ends at the site's error page, and never asks the peer.
                    if !flaws.contains(&Flaw::PageFirst) {
                        faults.push(format!("no way to {}: {SILENT}", peer.node));
                    }
                }
                PeerResult::Misconfigured(why) => faults.push(format!("no way to {}: {why}", peer.node)),
            }
        }
        NameResult::Line { has_working_peer, lacks_pools, usable_peers, faults }
    }

    fn test_peer(&mut self, site: &SharedSite, name: &str, number: usize, peer: &Peer) -> PeerResult {
        if self.silent.contains(&peer.addr) {
            return PeerResult::Silent;
        }

        let began = Instant::now();
        match Page::fetch(&request(site, name, &peer_test_path(number), ""), TIMEOUT) {
            Ok(page) if is_from(&page, &peer.node) => PeerResult::Reached,
            // picored's own rules in the web servers answer with 409 and 412. Any other status below 500 is not from those
            // rules.
            Ok(Page { status: 409, .. }) => PeerResult::Misconfigured(NO_MARKS),
            Ok(Page { status: 412, .. }) => PeerResult::Misconfigured(NOT_TRUSTED),
            Ok(Page { status: ..500, .. }) => PeerResult::Misconfigured(NO_LINE),
            _ => {
                if began.elapsed() >= SILENCE {
                    self.silent.push(peer.addr);
                }
                PeerResult::Silent
            }
        }
    }

    /// Compares the home page that is handed over to the peer with the same page straight from that peer.
    fn compare(&mut self, site: &SharedSite, name: &str, number: usize, peer: &Peer) -> PageEffect {
        let here = request(site, name, "/", "");
        let there = to_peer(peer, here.clone());
        let through = request(site, name, "/", &format!("Picored-Step: test{number}\r\n"));
        let requests = HomePageRequests { here, there, through };
        if !self.plan.has_real_tests {
            return PageEffect::None;
        }

        let mut failure = String::new();
        for _ in 0..FAILURES_MIN {
            let Some(direct) = self.home_page(&requests.there) else { return PageEffect::None };
            failure = match Page::fetch(&requests.through, TIMEOUT) {
                Ok(Page { status: 429, .. }) => return PageEffect::None,
                Ok(handed @ Page { status: ..500, .. }) => {
                    let change = self.steady_change(direct, handed, &requests);
                    return change.map_or(PageEffect::None, PageEffect::Changes);
                }
                Ok(Page { status, .. }) => format!("has the status {status} instead of {}", direct.status),
                Err(why) => format!("does not arrive ({why})"),
            };
            if self.may_be_out(site, name, peer) {
                return PageEffect::None;
            }
        }
        PageEffect::Fails(format!("{failure}; {INNER_BLOCK}"))
    }

    /// Describes how the `handed` page differs from the `direct` one, if the difference remains when both are requested
    /// again.
    fn steady_change(&mut self, direct: Page, handed: Page, requests: &HomePageRequests) -> Option<String> {
        let HomePageRequests { here, there, through } = requests;
        let (mut direct, mut handed) = (vec![direct], vec![handed]);
        difference(&direct, &handed)?;

        // The requests go direct, handed, handed, direct. If the application has two workers that take turns and answer
        // differently, each list thus gets a page from both.
        handed.push(self.home_page(through)?);
        direct.push(self.home_page(there)?);
        difference(&direct, &handed)?;

        // A header may name the server that has answered. If this server's own page has another value than the peer's, the
        // header counts as varying, and is not compared.
        direct.push(self.home_page(here)?);
        difference(&direct, &handed)
    }

    /// Whether the peer may have the mark `out`. It then refuses what it is handed, so a failed page shows no fault in the
    /// set-up.
    ///
    /// Such a peer passes a visitor's request on, so a test that looks like a visitor is answered by another server. But a
    /// peer that has no taker answers itself. The only hint is then that this server is out too, and has not chosen that
    /// peer.
    fn may_be_out(&self, site: &SharedSite, name: &str, peer: &Peer) -> bool {
        let as_visitor = to_peer(peer, request(site, name, TEST_PATH, AS_VISITOR));
        marks::is_out_without(self.plan, site, peer.addr)
            || !Page::fetch(&as_visitor, TIMEOUT).is_ok_and(|page| is_from(&page, &peer.node))
    }

    /// Fetches a home page. Returns `None` if the application is in trouble.
    fn home_page(&mut self, request: &HttpTarget) -> Option<Page> {
        if self.hanging.contains(&request.addr.ip()) {
            return None;
        }
        let page = Page::fetch(request, TIMEOUT);
        if page.is_err() {
            self.hanging.push(request.addr.ip());
        }
        page.ok().filter(|page| page.status < 500 && page.status != 429)
    }
}

fn to_peer(peer: &Peer, request: HttpTarget) -> HttpTarget {
    HttpTarget { addr: (peer.addr, 443).into(), is_published: false, ..request }
}

impl Proof {
    fn note_links(&mut self, name: &str, result: &NameResult) {
        match result {
            NameResult::NoAnswer(_) => {}
            NameResult::Redirects | NameResult::NoLine => self.links.push((name.into(), None)),
            NameResult::Line { usable_peers, .. } => {
                self.links.push((name.into(), Some(usable_peers.clone())))
            }
        }
    }
}

const SILENT: &str =
    "its port 443 is not reached, or its certificate is refused; see the web server's error log";
const NO_MARKS: &str = "one of the two web servers cannot read /var/lib/picored-web; run `picored install` or scripts/deploy, \
                        and do what that says. Move any `disable_symlinks on` into the locations";
const NOT_TRUSTED: &str =
    "it does not let this server name the visitor's address; run `picored install` or scripts/deploy there";
const OTHER_PROXY: &str = "picored cannot make this site's proxy hand visitors over, or relay certificate renewals. To do \
                           without both, add \"without\": [\"hand-over\", \"relay\"] to \"safety\", and run `picored install`";
const INNER_BLOCK: &str = "on both servers, picored's line belongs only in the blocks for ports 80 and 443";
const NO_LINE: &str = "it lacks picored's line, or one of the two web servers has not been reloaded";
