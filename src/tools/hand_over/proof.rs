//! Sends a request the whole way: through this server's web server to each peer's. No application is asked.

use core::net::IpAddr;
use core::ops::Range;
use core::time::Duration;
use std::time::Instant;

use serde::Serialize;

use super::marks;
use super::plan::{Peer, Plan, Site, answer_of};
use super::web_servers::WebServers;
use crate::check::attempt::{Body, HttpTarget, Outcome, Target, Tls};
use crate::driver::blocking;
use crate::safety::hand_over::Protection;

const TIMEOUT: Duration = Duration::from_secs(5);
/// A web server gives up on a dead peer after 2 s.
const SILENCE: Duration = Duration::from_millis(1_900);

#[derive(Default, Serialize)]
pub struct Proof {
    pub app: String,
    pub protection: Protection,
    pub faults: Vec<String>,
    pub lacks_line: bool,
    /// For [`marks::link`]. A name is left out if nothing new is known about it.
    #[serde(skip)]
    pub links: Vec<(String, Option<Vec<IpAddr>>)>,
}

pub struct Tester<'a> {
    plan: &'a Plan,
    web_servers: WebServers,
    /// The peers that have cost their timeout.
    silent: Vec<IpAddr>,
}

/// What has been found about one name.
enum Finding {
    NoAnswer(String),
    /// The name has no application of its own.
    Redirects,
    NoLine,
    /// `ways` keeps the peers that have worked before, and do not answer now.
    Line {
        works: bool,
        ways: Vec<IpAddr>,
        faults: Vec<String>,
    },
}

enum Way {
    Open,
    Silent,
    Wrong(&'static str),
}

impl<'a> Tester<'a> {
    pub fn new(plan: &'a Plan) -> Self {
        Self { plan, web_servers: WebServers::read(), silent: Vec::new() }
    }

    pub fn test(&mut self, site: &Site) -> Proof {
        let mut proof = Proof { app: site.app.clone(), ..Proof::default() };
        let (mut has_line, mut all_work) = (false, true);

        for name in &site.names {
            let finding = self.test_name(site, name);
            proof.note_links(name, &finding);
            all_work &= matches!(finding, Finding::Redirects | Finding::Line { works: true, .. });

            match finding {
                Finding::NoAnswer(why) => {
                    has_line |= marks::had_line(self.plan, name);
                    proof.faults.push(format!("{name} does not answer at port 443: {why}"));
                }
                Finding::Redirects => {}
                Finding::NoLine => {
                    let flaws = self.web_servers.flaws(self.plan, name);
                    has_line |= !flaws.is_empty();
                    proof.lacks_line = true;
                    proof.faults.push(format!("picored's line is not in effect for {name}"));
                    proof.faults.extend(flaws.iter().map(|flaw| format!("{name}: {}", flaw.text())));
                }
                Finding::Line { faults, .. } => {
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
        proof
    }

    /// Whether all visitors of the site now go to a peer that answers.
    pub fn hands_over(&mut self, site: &Site) -> bool {
        let plan = self.plan;
        let mut names = site.names.iter().filter(|name| marks::had_line(plan, name)).peekable();
        let mut has_way = |name: &str| {
            plan.peers_of(site).into_iter().any(|(number, peer)| {
                marks::passes_to(plan, name, peer.addr)
                    && matches!(self.way(site, name, number, peer), Way::Open)
            })
        };
        names.peek().is_some() && names.all(|name| has_way(name))
    }

    fn test_name(&mut self, site: &Site, name: &str) -> Finding {
        let request = Request { site, name, number: 0 };
        match request.expect_node(&self.plan.node) {
            outcome if outcome.passed() => {}
            Outcome::Wrong(_) if request.has_status(300..400) => return Finding::Redirects,
            Outcome::Wrong(_) | Outcome::ServerError(_) => return Finding::NoLine,
            outcome => return Finding::NoAnswer(outcome.text().into()),
        }

        let flaws = self.web_servers.flaws(self.plan, name);
        let mut faults = Vec::from_iter(flaws.iter().map(|flaw| flaw.text().to_owned()));
        let (mut works, mut ways) = (false, Vec::new());
        if flaws.iter().any(|flaw| flaw.forbids()) {
            return Finding::Line { works, ways, faults };
        }

        for (number, peer) in self.plan.peers_of(site) {
            match self.way(site, name, number, peer) {
                Way::Open => {
                    works = true;
                    ways.push(peer.addr);
                }
                Way::Silent => {
                    ways.extend(Some(peer.addr).filter(|addr| marks::had_way(self.plan, name, *addr)));
                    faults.push(format!("no way to {}: {SILENT}", peer.node));
                }
                Way::Wrong(why) => faults.push(format!("no way to {}: {why}", peer.node)),
            }
        }
        Finding::Line { works, ways, faults }
    }

    fn way(&mut self, site: &Site, name: &str, number: usize, peer: &Peer) -> Way {
        if self.silent.contains(&peer.addr) {
            return Way::Silent;
        }

        let (request, began) = (Request { site, name, number }, Instant::now());
        match request.expect_node(&peer.node) {
            outcome if outcome.passed() => Way::Open,
            Outcome::Wrong(_) if request.has_status(409..410) => Way::Wrong(NO_MARKS),
            Outcome::Wrong(_) if request.has_status(412..413) => Way::Wrong(NOT_TRUSTED),
            Outcome::Wrong(_) => Way::Wrong(NO_LINE),
            _ => {
                if began.elapsed() >= SILENCE {
                    self.silent.push(peer.addr);
                }
                Way::Silent
            }
        }
    }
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

struct Request<'a> {
    site: &'a Site,
    name: &'a str,
    /// Of the peer, or 0 for this server.
    number: usize,
}

impl Request<'_> {
    fn expect_node(&self, node: &str) -> Outcome {
        self.send(vec![200], Body::Equals(answer_of(node).into()))
    }

    fn has_status(&self, range: Range<u16>) -> bool {
        self.send(range.collect(), Body::Any).passed()
    }

    /// The checks judge this server's certificate, and the web server judges the peer's.
    fn send(&self, status: Vec<u16>, body: Body) -> Outcome {
        let path = format!("/.picored-web/test/{}", self.number);
        let request = HttpTarget {
            status,
            body,
            is_published: true,
            is_redirected: true,
            tls: Some(Tls { any_certificate: true, ..Tls::default() }.into()),
            ..HttpTarget::new((self.site.addr, 443).into(), self.name, &path)
        };
        blocking::attempt(&Target::Http(request.into()), TIMEOUT)
    }
}

const SILENT: &str =
    "its port 443 is not reached, or its certificate is refused; see the web server's error log";
const NO_MARKS: &str = "one of the two web servers cannot read /var/lib/picored-web; run scripts/deploy";
const NOT_TRUSTED: &str = "it does not let this server name the visitor's address; run scripts/deploy";
const NO_LINE: &str = "it lacks picored's line, or one of the two web servers has not been reloaded";
