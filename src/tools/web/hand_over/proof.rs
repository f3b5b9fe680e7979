//! Sends requests the whole way: through this server's web server to each peer's. Only the home page reaches an application.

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
use crate::tools::web::facts::plan::{Peer, Plan, Site};
use crate::tools::web::marks;
use crate::tools::web::request::{TIMEOUT, is_from, request, test_path};
use crate::tools::web::servers::WebServers;

/// With these headers, a request from this server counts as a visitor's who comes through a tunnel.
const AS_VISITOR: &str = "User-Agent: Mozilla/5.0 (picored)\r\nX-Forwarded-For: 192.0.2.255\r\n";
/// A web server gives up on a dead peer after 2 s.
const SILENCE: Duration = Duration::from_millis(1_900);
/// So often must a page fail when it is handed over, and work when it is not. An overloaded peer fails either at random.
const FAILURES_MIN: usize = 3;

#[derive(Default, Serialize)]
pub struct Proof {
    pub app: String,
    pub protection: Protection,
    pub faults: Vec<String>,
    pub lacks_line: bool,
    /// The web server hands over only once picored has noticed a fault.
    pub needs_mark: bool,
    /// It makes a new connection for each request.
    pub lacks_pools: bool,
    #[serde(skip)]
    pub writes: Option<Writes>,
    /// What install and deploy say about that.
    pub about_writes: Option<String>,
    /// For [`marks::link`]. A name is left out if nothing new is known about it.
    #[serde(skip)]
    pub links: Vec<(String, Option<Vec<IpAddr>>)>,
}

pub struct Tester<'a> {
    plan: &'a Plan,
    /// Those that serve this address.
    web_servers: WebServers,
    addr: Option<IpAddr>,
    /// The peers that have cost their timeout.
    silent: Vec<IpAddr>,
    /// The servers whose home page has done that.
    hanging: Vec<IpAddr>,
}

/// What has been found about one name.
enum Finding {
    NoAnswer(String),
    /// The name has no application of its own.
    Redirects,
    NoLine,
    /// `ways` keeps the peers that have worked before, and do not answer now.
    Line {
        /// A peer has answered.
        is_open: bool,
        lacks_pools: bool,
        ways: Vec<IpAddr>,
        faults: Vec<String>,
    },
}

enum Way {
    Open,
    Silent,
    Wrong(&'static str),
}

/// What the hand-over to one peer does to the home page.
enum Effect {
    /// Nothing, or the peer's application is in trouble, which is for the checks to find.
    None,
    Changes(String),
    Fails(String),
}

impl<'a> Tester<'a> {
    pub fn new(plan: &'a Plan) -> Self {
        let addr = plan.addr();
        Self { plan, web_servers: WebServers::find(addr), addr, silent: Vec::new(), hanging: Vec::new() }
    }

    pub fn test(&mut self, site: &Site) -> Proof {
        if self.addr != Some(site.addr) {
            self.addr = Some(site.addr);
            self.web_servers = WebServers::find(self.addr);
        }
        let mut proof =
            Proof { app: site.app.clone(), needs_mark: self.web_servers.needs_mark(), ..Proof::default() };
        let (mut has_line, mut all_work) = (false, true);

        for name in &site.names {
            let finding = self.test_name(site, name);
            proof.note_links(name, &finding);
            all_work &= matches!(finding, Finding::Redirects | Finding::Line { is_open: true, .. });

            match finding {
                Finding::NoAnswer(why) => {
                    has_line |= marks::had_line(self.plan, name);
                    proof.faults.push(format!("{name} does not answer at port 443: {why}"));
                }
                Finding::Redirects => {}
                Finding::NoLine => {
                    let flaws = self.web_servers.flaws(self.plan, name, false);
                    has_line |= flaws.iter().any(|flaw| *flaw != Flaw::Unreadable);
                    // The web server refuses the test itself then.
                    if !flaws.contains(&Flaw::ClientCertificates) {
                        proof.lacks_line = true;
                        proof.faults.push(format!("picored's line is not in effect for {name}"));
                    }
                    proof.faults.extend(flaws.iter().map(|flaw| format!("{name}: {}", flaw.text())));
                }
                Finding::Line { faults, lacks_pools, .. } => {
                    proof.lacks_pools |= lacks_pools;
                    has_line = true;
                    proof.faults.extend(faults.iter().map(|fault| format!("{name}: {fault}")));
                }
            }
        }
        // An application may redirect every unknown page.
        proof.lacks_line |= !has_line && all_work;

        for alias in site.aliases.iter().filter(|alias| has_line || marks::had_line(self.plan, alias)) {
            let finding = self.test_name(site, alias);
            proof.note_links(alias, &finding);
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
        if self.plan.is_waived && proof.protection != Protection::On {
            proof = Proof { app: proof.app, links: proof.links, ..Proof::default() };
        }
        proof.writes = self.test_writes(site);
        proof.about_writes = proof.writes.as_ref().map(|writes| writes.notice(&self.plan.node));
        proof
    }

    /// The server may have become a standby only a moment ago.
    fn test_writes(&self, site: &Site) -> Option<Writes> {
        let deadline = Instant::now() + (2 * self.mark_delay(site)).min(TIMEOUT);
        loop {
            match standby::test(self.plan, site) {
                Some(Writes::Unproven(_)) if Instant::now() < deadline => std::thread::sleep(TIMEOUT / 10),
                writes => return writes,
            }
        }
    }

    /// Whether a visitor of each name is now answered by a peer.
    pub fn hands_over(&mut self, site: &Site) -> bool {
        let plan = self.plan;
        let mut names = site.names.iter().filter(|name| marks::had_line(plan, name)).peekable();
        names.peek().is_some() && names.all(|name| self.hands_name_over(site, name))
    }

    /// How long it can take until all of the web server's processes follow a new mark.
    pub fn mark_delay(&self, site: &Site) -> Duration {
        site.names.iter().map(|name| self.web_servers.mark_delay(self.plan, name)).max().unwrap_or_default()
    }

    fn hands_name_over(&mut self, site: &Site, name: &str) -> bool {
        let mut peers = self.plan.peers_of(site);
        peers.retain(|(_, peer)| marks::passes_to(self.plan, name, peer.addr));
        if !self.plan.has_real_tests || peers.is_empty() {
            return peers
                .iter()
                .any(|(number, peer)| matches!(self.way(site, name, *number, peer), Way::Open));
        }

        let answer = Page::fetch(&request(site, name, &test_path(0), AS_VISITOR), TIMEOUT);
        answer.is_ok_and(|page| peers.iter().any(|(_, peer)| is_from(&page, &peer.node)))
    }

    fn test_name(&mut self, site: &Site, name: &str) -> Finding {
        let lacks_pools = match Page::fetch(&request(site, name, &test_path(0), ""), TIMEOUT) {
            Ok(page) if is_from(&page, &self.plan.node) => page.header("picored-pools") == Some("()"),
            Ok(page) if page.status / 100 == 3 => return Finding::Redirects,
            Ok(_) => return Finding::NoLine,
            Err(why) => return Finding::NoAnswer(why),
        };

        let flaws = self.web_servers.flaws(self.plan, name, true);
        let mut faults = Vec::from_iter(flaws.iter().map(|flaw| flaw.text().to_owned()));
        let (mut is_open, mut ways) = (false, Vec::new());
        let was_forbidden =
            flaws.contains(&Flaw::Unreadable) && self.plan.forbidden.iter().any(|one| one == name);
        if was_forbidden || flaws.iter().any(|flaw| flaw.forbids()) {
            return Finding::Line { is_open, lacks_pools, ways, faults };
        }

        for (number, peer) in self.plan.peers_of(site) {
            match self.way(site, name, number, peer) {
                Way::Open => {
                    let effect = self.compare(site, name, number, peer);
                    if !matches!(effect, Effect::Fails(_)) {
                        is_open = true;
                        ways.push(peer.addr);
                    }
                    if let Effect::Changes(what) | Effect::Fails(what) = effect {
                        let node = &peer.node;
                        faults.push(format!(
                            "when it is handed over to {node}, the home page {what}; see web-servers.md"
                        ));
                    }
                }
                Way::Silent => {
                    ways.extend(Some(peer.addr).filter(|addr| marks::had_way(self.plan, name, *addr)));
                    // With that flaw, the test ends at the site's error page, and never asks the peer.
                    if !flaws.contains(&Flaw::PageFirst) {
                        faults.push(format!("no way to {}: {SILENT}", peer.node));
                    }
                }
                Way::Wrong(why) => faults.push(format!("no way to {}: {why}", peer.node)),
            }
        }
        Finding::Line { is_open, lacks_pools, ways, faults }
    }

    fn way(&mut self, site: &Site, name: &str, number: usize, peer: &Peer) -> Way {
        if self.silent.contains(&peer.addr) {
            return Way::Silent;
        }

        let began = Instant::now();
        match Page::fetch(&request(site, name, &test_path(number), ""), TIMEOUT) {
            Ok(page) if is_from(&page, &peer.node) => Way::Open,
            Ok(Page { status: 409, .. }) => Way::Wrong(NO_MARKS),
            Ok(Page { status: 412, .. }) => Way::Wrong(NOT_TRUSTED),
            Ok(Page { status: ..500, .. }) => Way::Wrong(NO_LINE),
            _ => {
                if began.elapsed() >= SILENCE {
                    self.silent.push(peer.addr);
                }
                Way::Silent
            }
        }
    }

    fn compare(&mut self, site: &Site, name: &str, number: usize, peer: &Peer) -> Effect {
        let here = request(site, name, "/", "");
        let there = to_peer(peer, here.clone());
        let through = request(site, name, "/", &format!("Picored-Step: test{number}\r\n"));
        if !self.plan.has_real_tests {
            return Effect::None;
        }

        let mut failure = String::new();
        for _ in 0..FAILURES_MIN {
            let Some(direct) = self.home_page(&there) else { return Effect::None };
            failure = match Page::fetch(&through, TIMEOUT) {
                Ok(Page { status: 429, .. }) => return Effect::None,
                Ok(handed @ Page { status: ..500, .. }) => {
                    let change = self.steady_change(direct, handed, [&there, &through, &here]);
                    return change.map_or(Effect::None, Effect::Changes);
                }
                Ok(Page { status, .. }) => format!("has the status {status} instead of {}", direct.status),
                Err(why) => format!("does not arrive ({why})"),
            };
            if self.may_be_out(site, name, peer) {
                return Effect::None;
            }
        }
        Effect::Fails(format!("{failure}; {INNER_BLOCK}"))
    }

    /// Asks for the page again: straight from the peer, through this server, and from this server's application.
    fn steady_change(
        &mut self,
        direct: Page,
        handed: Page,
        [there, through, here]: [&HttpTarget; 3],
    ) -> Option<String> {
        let (mut direct, mut handed) = (vec![direct], vec![handed]);
        difference(&direct, &handed)?;

        // In this order, two workers that take turns do not look like a difference.
        handed.push(self.home_page(through)?);
        direct.push(self.home_page(there)?);
        difference(&direct, &handed)?;

        // A header may name the server.
        direct.push(self.home_page(here)?);
        difference(&direct, &handed)
    }

    /// A peer that is out refuses what it is handed. It passes its own visitors on, unless it has no server for them.
    fn may_be_out(&self, site: &Site, name: &str, peer: &Peer) -> bool {
        let as_visitor = to_peer(peer, request(site, name, &test_path(0), AS_VISITOR));
        marks::is_out_without(self.plan, site, peer.addr)
            || !Page::fetch(&as_visitor, TIMEOUT).is_ok_and(|page| is_from(&page, &peer.node))
    }

    /// `None` if the application is in trouble.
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
    fn note_links(&mut self, name: &str, finding: &Finding) {
        match finding {
            Finding::NoAnswer(_) => {}
            Finding::Redirects | Finding::NoLine => self.links.push((name.into(), None)),
            Finding::Line { ways, .. } => self.links.push((name.into(), Some(ways.clone()))),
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
