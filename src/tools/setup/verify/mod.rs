//! The last phase of a set-up: tests whether this server works in its cluster and DNS follows it.
//!
//! There are three tests: [`membership`], [`handlers`] and [`dns`]. Each asks once, and returns what is still missing.
//! `install` and deploy repeat a test until nothing is missing.
//!
//! `status_faults` reads the daemon's status, and `name_servers` compares DNS with it.

mod name_servers;
mod status_faults;
#[cfg(test)]
mod tests;

use serde::Serialize;

use super::daemon;
use super::facts::CONFIG;
use crate::control::{App, Request};
use crate::delivery::Phase;
use crate::encoding::json::objects;
use crate::safety::ranking::site::SiteState;
use crate::tools::roster;
use status_faults::{address_faults, handler_faults, membership_faults};

const NO_ANSWER: &str = "picored does not answer";

objects! {
    /// The state that the change should lead to.
    pub struct Expected {
        /// The name that this server's daemon must have.
        pub node: String,
        /// The servers that must be alive.
        pub members: Vec<String>,
        /// The apps that were down before the change, and may stay so.
        pub broken: Vec<String>,
        /// The addresses that the configuration no longer has. They must leave DNS.
        pub retired: Vec<String>,
    }
}

/// The result of one test after the change. The caller repeats the test while there are faults.
#[derive(Default, Serialize)]
pub struct Outlook {
    /// The things that are not yet as they should be.
    pub faults: Vec<String>,
    /// Whether a handler waits for its provider's rate limit, which is not a failure.
    pub is_postponed: bool,
    /// The lines for the operator about what the name servers have confirmed, and what they have not.
    pub answers: Vec<String>,
    /// How long a slow provider's name servers may take to show a change, or 0.
    pub patience_secs: u64,
}

/// Tests whether this server is a working part of the cluster.
pub fn membership(expected: &Expected) -> Outlook {
    let faults =
        daemon::status().map_or(vec![NO_ANSWER.into()], |status| membership_faults(&status, expected));
    Outlook { faults, ..Outlook::default() }
}

/// Tests the same as [`membership`]. It also tests that the handlers have published everything, and that this server
/// could become their runner.
pub fn handlers(expected: &Expected) -> Outlook {
    let Some(status) = daemon::status() else { return membership(expected) };
    let mut faults = membership_faults(&status, expected);
    if faults.is_empty() {
        faults = handler_faults(&status);
        faults.extend(address_faults(&status, &daemon::ask(&Request::Why { app: None }).unwrap_or_default()));
    }

    // A handler that waits although it has not failed was told to wait by its provider.
    let is_postponed =
        status.handlers.iter().any(|one| one.phase == Phase::Backoff && one.failures_in_a_row == 0);
    Outlook { faults, is_postponed, ..Outlook::default() }
}

/// Tests whether the name servers answer what this server has published.
pub fn dns(expected: &Expected) -> Outlook {
    let (Some(status), Ok((config, _))) = (daemon::status(), roster::load(CONFIG.as_ref())) else {
        return Outlook { faults: vec![NO_ANSWER.into()], ..Outlook::default() };
    };
    name_servers::compare(&config, &status, &expected.retired)
}

/// Whether the site is down and has no desired set, because no server has served it yet. Its handlers do not run then.
fn was_never_served(app: &App) -> bool {
    app.site == SiteState::Down && app.publish.is_none()
}
