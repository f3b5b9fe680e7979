//! Finds out what the hand-over does to a site's home page. This is the only part of the test that reaches an application.
//!
//! The page is requested straight from a *peer*, another server of the site, and also through this server's web server, which
//! hands it over to that peer. If the first gives 200 and the second 502, three times in a row, the hand-over is at fault. If
//! the peer's own page fails, nothing is concluded.

use super::{AS_VISITOR, Tester};
use crate::check::attempt::HttpTarget;
use crate::tools::host::page::Page;
use crate::tools::web::facts::book::Peer;
use crate::tools::web::facts::plan::SharedSite;
use crate::tools::web::hand_over::comparison::difference;
use crate::tools::web::marks;
use crate::tools::web::request::{TEST_PATH, TIMEOUT, is_from, request};

/// The number of times that a page must fail when it is handed over, and work when it is not. One time proves nothing,
/// because an overloaded peer fails at random.
const FAILURES_MIN: usize = 3;
/// The advice for a page that fails only when it is handed over. It names the likely cause: picored's line in a block
/// of the web server that visitors do not reach directly.
const INNER_BLOCK: &str = "on both servers, picored's line belongs only in the blocks for ports 80 and 443";

/// What the hand-over to one peer does to the home page.
pub enum PageEffect {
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

impl Tester<'_> {
    /// Compares the home page that is handed over to the peer with the same page straight from that peer. `name` is the
    /// host name to request, and `number` is the peer's place in the site's list.
    pub(super) fn compare_home_page(
        &mut self,
        site: &SharedSite,
        name: &str,
        number: usize,
        peer: &Peer,
    ) -> PageEffect {
        let here = request(site, name, "/", "");
        let there = to_peer(peer, here.clone());
        // This header tells picored's line to hand the request over to the peer with that number.
        let through = request(site, name, "/", &format!("Picored-Step: test{number}\r\n"));
        let requests = HomePageRequests { here, there, through };

        let mut failure = String::new();
        for _ in 0..FAILURES_MIN {
            let Some(direct) = self.fetch_page(&requests.there) else { return PageEffect::None };
            failure = match Page::fetch(&requests.through, TIMEOUT) {
                // A rate limit has hit the test, which says nothing about the hand-over.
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
    /// again. Each `difference(…)?` returns early once no difference is left.
    fn steady_change(&mut self, direct: Page, handed: Page, requests: &HomePageRequests) -> Option<String> {
        let HomePageRequests { here, there, through } = requests;
        let (mut direct, mut handed) = (vec![direct], vec![handed]);
        difference(&direct, &handed)?;

        // The requests go in the order direct, handed, handed, direct. If the application alternates between two
        // workers that answer differently, each list thus gets a page from both.
        handed.push(self.fetch_page(through)?);
        direct.push(self.fetch_page(there)?);
        difference(&direct, &handed)?;

        // A header may name the server that has answered. If this server's own page has another value than the peer's, the
        // header counts as varying, and is not compared.
        direct.push(self.fetch_page(here)?);
        difference(&direct, &handed)
    }

    /// Whether the peer may have the mark `out`. Such a peer refuses the requests that are handed over to it, so a
    /// failed page shows no fault in the set-up.
    ///
    /// This server cannot read the peer's marks, but there are two hints:
    ///
    /// 1. This server is out itself, and the daemon has not chosen that peer to take its visitors.
    /// 2. The peer gets a test request that looks like a visitor's, and does not answer it itself. A peer that is out
    ///    passes visitors on. This hint is missing if the peer has no server to pass them to.
    fn may_be_out(&self, site: &SharedSite, name: &str, peer: &Peer) -> bool {
        let as_visitor = to_peer(peer, request(site, name, TEST_PATH, AS_VISITOR));
        marks::is_out_without(self.plan, site, peer.addr)
            || !Page::fetch(&as_visitor, TIMEOUT).is_ok_and(|page| is_from(&page, &peer.node))
    }

    /// Fetches a home page. Returns `None` if the application is in trouble: it gives no answer, a server error or a
    /// 429. An address that has given no answer is not asked again.
    fn fetch_page(&mut self, request: &HttpTarget) -> Option<Page> {
        if self.hanging_apps.contains(&request.addr.ip()) {
            return None;
        }
        let page = Page::fetch(request, TIMEOUT);
        if page.is_err() {
            self.hanging_apps.push(request.addr.ip());
        }
        page.ok().filter(|page| page.status < 500 && page.status != 429)
    }
}

/// The same request, sent straight to the peer.
fn to_peer(peer: &Peer, request: HttpTarget) -> HttpTarget {
    HttpTarget { addr: (peer.addr, 443).into(), is_published: false, ..request }
}
