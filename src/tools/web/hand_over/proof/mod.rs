//! The test of the hand-over, which sends real requests through this server's web server to those of its peers.
//!
//! A *peer* is another server of the site. The *plan* lists this server's sites, their host names and their peers. A [`Tester`]
//! tests each host name of a site (`host_name`), and that compares the home page on each peer (`home_page`). The results add up
//! to one [`Proof`] for the site (`tally`). `install`, deploy, `doctor` and the daemon's child all run this test.

mod home_page;
mod host_name;
mod tally;

use core::net::IpAddr;
use core::time::Duration;
use std::time::Instant;

use serde::Serialize;

use super::selinux;
use super::standby::{self, Writes};
use crate::safety::hand_over::Protection;
use crate::tools::host::page::Page;
use crate::tools::web::facts::plan::{HandOverPlan, SharedSite};
use crate::tools::web::marks;
use crate::tools::web::request::{TEST_PATH, TIMEOUT, is_from, request};
use crate::tools::web::servers::WebServers;
use tally::Tally;

/// The headers that make a request from this server look like that of a visitor who comes through a tunnel.
const AS_VISITOR: &str = "User-Agent: Mozilla/5.0 (picored)\r\nX-Forwarded-For: 192.0.2.255\r\n";
/// The fault of a site that is served by a program for which picored has no hand-over.
const OTHER_PROXY: &str = "picored cannot make this site's proxy hand visitors over, or relay certificate renewals. To do \
                           without both, add \"without\": [\"hand-over\", \"relay\"] to \"safety\", and run `picored install`";

/// The full result of testing one site's hand-over.
#[derive(Default, Serialize)]
pub struct Proof {
    pub app: String,
    /// The summary: whether the hand-over is off, broken, partly working or on.
    pub protection: Protection,
    /// The text of each problem, for the operator.
    pub faults: Vec<String>,
    /// Set if the operator still has to add picored's line.
    pub lacks_line: bool,
    /// Set if the web server hands over only once picored has noticed a failure and set a mark, as Apache does.
    pub needs_mark: bool,
    /// Set if the web server makes a new connection for each request that it hands over.
    pub lacks_pools: bool,
    /// What this server does with writes as a standby. `None` if it is not a standby.
    #[serde(skip)]
    pub writes: Option<Writes>,
    /// The notice that install and deploy print about `writes`.
    pub about_writes: Option<String>,
    /// Each host name with the peers that may get its visitors, or with `None` if the name lacks picored's line.
    ///
    /// [`marks::link`] makes a symbolic link for each such peer, and the web server uses only the peers that have one.
    /// A name that has not answered is left out here, so that its links stay as they are.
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
    timed_out_peers: Vec<IpAddr>,
    /// The servers whose home page has not arrived. They are not asked for it again.
    hanging_apps: Vec<IpAddr>,
}

impl HandOverPlan {
    /// Finds the web server, so that the plan's sites can be tested.
    pub fn tester(&self) -> Tester<'_> {
        let addr = self.addr();
        Tester {
            plan: self,
            web_servers: WebServers::find(addr),
            addr,
            timed_out_peers: Vec::new(),
            hanging_apps: Vec::new(),
        }
    }
}

impl Tester<'_> {
    /// Tests one site: the hand-over of each host name and, on a standby, that writes are refused.
    pub fn test(&mut self, site: &SharedSite) -> Proof {
        if self.addr != Some(site.addr) {
            self.addr = Some(site.addr);
            self.web_servers = WebServers::find(self.addr);
        }
        let needs_mark = self.web_servers.needs_mark();
        let mut proof = self.test_all_names(site).into_proof(site, needs_mark);

        if proof.protection == Protection::Broken {
            proof.faults.extend(selinux::advice(selinux::FILE_SYSTEM.as_ref()).map(String::from));
        }
        // No hand-over normally means only that the operator has yet to add the line. It is a fault if the site's proxy
        // cannot hand over at all, and the plan says that the first install has found such a proxy too.
        if proof.protection == Protection::Off
            && self.plan.has_other_proxy
            && self.web_servers.has_other_proxy()
        {
            proof.protection = Protection::Broken;
            proof.faults = vec![OTHER_PROXY.into()];
        }
        // If the operator has chosen to do without the hand-over, its faults are not reported.
        if self.plan.is_waived && proof.protection != Protection::On {
            proof = Proof { app: proof.app, links: proof.links, ..Proof::default() };
        }

        proof.writes = self.test_writes(site);
        proof.about_writes = proof.writes.as_ref().map(|writes| writes.notice(&self.plan.node));
        proof
    }

    /// Tests the site's host names and their aliases, and adds the results up.
    fn test_all_names(&mut self, site: &SharedSite) -> Tally {
        let mut tally = Tally::default();
        for name in &site.names {
            let result = self.test_name(site, name);
            tally.add_name(self.plan, &self.web_servers, name, &result);
        }

        // An alias is a host name with `www.` added or removed. The site need not serve it, so its test only finds the
        // usable peers, and reports no fault. It is tested if the site has picored's line, or if the alias had the line
        // in an earlier test.
        for alias in &site.aliases {
            if tally.has_line() || marks::had_line(self.plan, alias) {
                let result = self.test_name(site, alias);
                tally.add_links(alias, &result);
            }
        }
        tally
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

    /// How long it can take until all of the web server's processes follow a new mark.
    pub fn mark_delay(&self, site: &SharedSite) -> Duration {
        site.names.iter().map(|name| self.web_servers.mark_delay(self.plan, name)).max().unwrap_or_default()
    }

    /// Whether the site's visitors are now answered by a peer. That must be so for each host name that has picored's
    /// line, and there must be such a name.
    pub fn hands_over(&self, site: &SharedSite) -> bool {
        let plan = self.plan;
        let mut names = site.names.iter().filter(|name| marks::had_line(plan, name)).peekable();
        names.peek().is_some() && names.all(|name| self.hands_name_over(site, name))
    }

    /// Whether a visitor of this name is now answered by a peer.
    fn hands_name_over(&self, site: &SharedSite, name: &str) -> bool {
        let mut peers = self.plan.peers_of(site);
        // Keep the peers to which the current marks send this name's visitors.
        peers.retain(|(_, peer)| marks::passes_to(self.plan, name, peer.addr));
        if peers.is_empty() {
            return false;
        }

        let answer = Page::fetch(&request(site, name, TEST_PATH, AS_VISITOR), TIMEOUT);
        answer.is_ok_and(|page| peers.iter().any(|(_, peer)| is_from(&page, &peer.node)))
    }
}
