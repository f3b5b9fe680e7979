//! Adds up the test results of a site's host names to one result for its hand-over. A *peer* is another server of the
//! site.
//!
//! The hand-over is *off* if no name has picored's line, and *broken* if some name reaches no peer. Otherwise it is *on*, or
//! *partly* on if there are faults. For example, a site is partly on if each name reaches only one of its two peers.

use core::net::IpAddr;

use super::Proof;
use super::host_name::NameResult;
use crate::safety::hand_over::Protection;
use crate::tools::web::facts::flaw::Flaw;
use crate::tools::web::facts::plan::{HandOverPlan, SharedSite};
use crate::tools::web::marks;
use crate::tools::web::servers::WebServers;

/// What the names of one site have shown so far.
#[derive(Default)]
pub struct Tally {
    /// Set if picored's line is known to be there for some name.
    has_line: bool,
    /// Set if the operator has to add the line for some name.
    lacks_line: bool,
    /// Set if some name can be handed over to no peer. A name that only redirects does not count.
    has_broken_name: bool,
    /// Set if the web server keeps no connections to the peers open.
    lacks_pools: bool,
    faults: Vec<String>,
    /// See [`Proof::links`].
    links: Vec<(String, Option<Vec<IpAddr>>)>,
}

impl Tally {
    /// Adds the result of one host name. It reads the `plan` for what earlier tests have found, and `web_servers` for
    /// problems in the configuration.
    pub fn add_name(
        &mut self,
        plan: &HandOverPlan,
        web_servers: &WebServers,
        name: &str,
        result: &NameResult,
    ) {
        self.add_links(name, result);
        match result {
            NameResult::Redirects => {}
            NameResult::NoAnswer(why) => {
                self.has_broken_name = true;
                // Without an answer, the finding of the previous test applies.
                self.has_line |= marks::had_line(plan, name);
                self.faults.push(format!("{name} does not answer at port 443: {why}"));
            }
            NameResult::NoLine => {
                self.has_broken_name = true;
                // `false` says that no request has shown the line to be in effect.
                self.add_unreached_line(name, &web_servers.flaws(plan, name, false));
            }
            NameResult::Line(result) => {
                self.has_broken_name |= !result.has_working_peer;
                self.has_line = true;
                self.lacks_pools |= result.lacks_pools;
                self.faults.extend(result.faults.iter().map(|fault| format!("{name}: {fault}")));
            }
        }
    }

    /// Adds a name whose test has not reached picored's line. `flaws` are the problems that show in the web server's
    /// configuration.
    fn add_unreached_line(&mut self, name: &str, flaws: &[Flaw]) {
        // Flaws are only found in blocks that have the line, so they show that the line is there. The exception is
        // `Unreadable`, which says only that this user may not read the configuration.
        self.has_line |= flaws.iter().any(|flaw| *flaw != Flaw::Unreadable);
        // A web server that demands a client certificate refuses the test, even if it has the line.
        if !flaws.contains(&Flaw::ClientCertificates) {
            self.lacks_line = true;
            self.faults.push(format!("picored's line is not in effect for {name}"));
        }
        self.faults.extend(flaws.iter().map(|flaw| format!("{name}: {}", flaw.text())));
    }

    /// Records only which peers may get this name's visitors.
    pub fn add_links(&mut self, name: &str, result: &NameResult) {
        match result {
            NameResult::NoAnswer(_) => {}
            NameResult::Redirects | NameResult::NoLine => self.links.push((name.into(), None)),
            NameResult::Line(result) => self.links.push((name.into(), Some(result.usable_peers.clone()))),
        }
    }

    pub fn has_line(&self) -> bool {
        self.has_line
    }

    /// The result for the whole site. `needs_mark` says that the web server hands over only once picored has set a
    /// mark.
    pub fn into_proof(self, site: &SharedSite, needs_mark: bool) -> Proof {
        // If every name has answered with a redirect, the operator is asked to add the line. Some name must serve the
        // site, and its application may just redirect every unknown path, such as that of the test.
        let all_names_redirect = !self.has_line && !self.has_broken_name;
        Proof {
            app: site.app.clone(),
            protection: self.protection(),
            faults: self.faults,
            lacks_line: self.lacks_line || all_names_redirect,
            needs_mark,
            lacks_pools: self.lacks_pools,
            links: self.links,
            ..Proof::default()
        }
    }

    fn protection(&self) -> Protection {
        if !self.has_line {
            Protection::Off
        } else if self.has_broken_name {
            Protection::Broken
        } else if self.faults.is_empty() {
            Protection::On
        } else {
            Protection::Partly
        }
    }
}
