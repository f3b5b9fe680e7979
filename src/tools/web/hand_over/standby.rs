//! Tests that a read-only standby refuses writes, with an empty POST to a path that no application has.
//!
//! picored's line refuses such a write with status 503 and the header `Picored-Read-Only`. The *plan* lists this
//! server's sites.

use crate::tools::host::page::Page;
use crate::tools::web::facts::plan::{HandOverPlan, SharedSite};
use crate::tools::web::request::{TEST_PATH, fetch_at_any_port, request};

/// What a standby does with writes.
#[derive(PartialEq)]
pub enum Writes {
    /// The standby takes writes, and the configuration allows that.
    Taken,
    Refused,
    /// The standby should refuse writes, but the test has failed for this reason.
    Unproven(String),
}

impl Writes {
    /// The notice for the operator. It names no site, so that many sites can share one notice.
    pub fn notice(&self, node: &str) -> String {
        match self {
            Self::Taken => "Note: with \"publish_max\": 1, a backup takes writes, also while the primary only restarts. If you copy\n      \
                 the data one way, they are lost: set \"standby\": \"read-only\". See standby.md."
                .into(),
            Self::Refused => format!("The standby {node} refuses writes."),
            Self::Unproven(why) => {
                format!("WARNING: the standby {node} may accept writes, so it stays out of DNS: {why}.")
            }
        }
    }
}

/// Finds out what this server does with writes as a standby. Returns `None` for a site without a primary, and on the
/// primary of read-only standbys.
pub fn test(plan: &HandOverPlan, site: &SharedSite) -> Option<Writes> {
    // `only_writer` is set only if the site's standbys are read-only. Otherwise there is nothing to test.
    if site.only_writer.is_none() {
        return if site.has_primary { Some(Writes::Taken) } else { None };
    }
    // The primary is not tested. A promotion may have changed the roles, so a server that is marked read-only is tested
    // in any case.
    if plan.seems_to_take_writes(site) && !plan.is_marked_read_only(site) {
        return None;
    }

    // This result stays if every host name redirects.
    let mut writes = Writes::Unproven("it redirects a test write, so it lacks picored's line".into());
    for name in &site.names {
        match post(site, name) {
            Ok(page) if is_refusal(&page) => writes = Writes::Refused,
            // A name that only redirects has no application of its own, and so takes no write.
            Ok(page) if page.status / 100 == 3 => {}
            Ok(page) => {
                return Some(Writes::Unproven(format!("{name} answers a test write with {}", page.status)));
            }
            Err(why) => return Some(Writes::Unproven(format!("{name} does not answer a test write: {why}"))),
        }
    }
    Some(writes)
}

impl SharedSite {
    /// Whether any of the site's names lets a test write through. A name that redirects or does not answer lets none through.
    pub fn takes_test_write(&self) -> bool {
        let mut pages = self.names.iter().filter_map(|name| post(self, name).ok());
        pages.any(|page| !is_refusal(&page) && page.status / 100 != 3)
    }
}

/// Whether the page is the answer with which picored's line refuses a write.
fn is_refusal(page: &Page) -> bool {
    page.status == 503 && page.header("picored-read-only").is_some()
}

/// Sends the test write to this server's web server, for one host name of the site.
fn post(site: &SharedSite, name: &str) -> Result<Page, String> {
    let mut secure = request(site, name, TEST_PATH, "Content-Length: 0\r\n");
    secure.extras.is_post = true;
    fetch_at_any_port(&secure)
}
