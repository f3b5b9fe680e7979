//! Decides whether a new server may be published for the first time, from the results of a set-up's tests, its *findings*.
//!
//! There are two conditions. Another server must reach the new server's web port (`ports.rs`). And the new server's
//! home page must resemble that of a *live* server, one that visitors get now (`pages.rs`).
//!
//! If no other server could test the port, the set-up may go on. The new server then *awaits admission*: it stays out
//! of DNS until a running peer has reached the port.

mod pages;
mod ports;

use serde::Serialize;

use crate::encoding::json::objects;
use crate::tools::setup::doctor::DoctorFinding;
use crate::tools::visit::HomePage;

objects! {
    /// The input of [`judge`]: the test results of all servers. `install` has only its own server.
    pub struct Trial {
        pub servers: Vec<Tested>,
        /// Set by `--any-page`: a new server may show a different home page than the live servers.
        pub admits_any_page: bool,
    }

    /// What the tests have found on one server.
    #[derive(Serialize)]
    pub struct Tested {
        pub name: String,
        /// Whether another server must reach this server's web port before it may be published.
        pub must_answer: bool,
        /// The apps that this server would serve for the first time.
        pub new_apps: Vec<String>,
        /// Set by [`judge`] if no other server has tested the web port, so that the daemon must wait for that test.
        pub awaits_admission: bool,
        /// The results of `doctor`'s tests on this server.
        pub findings: Vec<DoctorFinding>,
        /// The home pages that this server has fetched, one entry for each site.
        pub visits: Vec<Visit>,
    }

    /// The home page of one site, as one server has seen it.
    #[derive(Serialize)]
    pub struct Visit {
        pub app: String,
        /// The page that this server shows itself.
        pub own: HomePage,
        /// Whether DNS has this server already.
        pub is_published: bool,
        /// Whether this server is a standby that has yet to get its data.
        pub awaits_copy: bool,
        /// The other servers that visitors get now, with their pages.
        pub live: Vec<(String, HomePage)>,
    }
}

/// Judges whether each new server may be published. It adds its conclusions to each server's `findings`, and sets
/// `awaits_admission`. The `visits` are cleared in the result.
pub fn judge(Trial { mut servers, admits_any_page }: Trial) -> Vec<Tested> {
    let page_findings = Vec::from_iter(servers.iter().map(|server| pages::findings(server, &servers)));
    ports::judge(&mut servers);

    for (server, page_findings) in servers.iter_mut().zip(page_findings) {
        if !admits_any_page {
            server.findings.extend(page_findings);
        }
        server.visits.clear();
    }
    servers
}
