//! The settings of an app and of its checks, as the `config` module has read them from the file. `man picored.json`
//! explains them to operators.

use core::net::SocketAddr;
use core::time::Duration;

use super::attempt::{HttpTarget, Target};
use super::names;

/// The settings of one app.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Config {
    pub name: Box<str>,
    pub checks: Vec<CheckConfig>,
    /// Whether this node serves the app without any checks, so that it is always up.
    pub always_up: bool,
    /// Failures do not count for this long after the start.
    pub grace: Duration,
    /// How long the checks must pass before a recovered instance is reported as up. The time doubles for each outage
    /// that follows another within 10 minutes. Doubling stops at 10 minutes.
    pub hold_up: Duration,
    /// Whether a *flaky* app, which fails too large a share of its checks, counts as down (`"flaky": "remove"`).
    pub removes_flaky: bool,
    /// Whether an overloaded app may stay in DNS (`"overload": "keep"`).
    pub keeps_overloaded: bool,
    /// The site's DNS names, and which of them get a test of their certificate.
    pub names: names::Config,
    /// The file or page that tells which release of the site this server has.
    pub version: Option<Target>,
}

impl Config {
    /// Whether this node serves the app.
    pub fn is_served(&self) -> bool {
        self.always_up || !self.checks.is_empty()
    }

    /// The check that requests one of the site's DNS names, with its position in `checks`. If there are several, it is
    /// the first HTTPS check, or else the first HTTP check.
    pub fn site_check(&self) -> Option<(usize, &HttpTarget)> {
        let requests = self.checks.iter().enumerate().filter_map(|(index, check)| match &check.target {
            Target::Http(request) if self.names.is_asked_by(request) => Some((index, &**request)),
            _ => None,
        });
        requests.min_by_key(|(_, request)| request.tls.is_none())
    }

    /// The names whose certificates the daemon tests. There are none unless [`Config::site_check`] uses HTTPS and
    /// verifies the certificate.
    pub(super) fn names_to_test(&self) -> Vec<&str> {
        let tls = self.site_check().and_then(|(_, request)| request.tls.as_ref());
        if tls.is_some_and(|tls| !tls.any_certificate) { self.names.tested().collect() } else { Vec::new() }
    }

    /// The same app on a node that does not serve it.
    pub fn unserved(&self) -> Self {
        Self { checks: Vec::new(), always_up: false, version: None, ..self.clone() }
    }
}

/// One check.
#[derive(Clone, Debug, PartialEq)]
pub struct CheckConfig {
    pub target: Target,
    pub interval: Duration,
    /// The shorter interval that applies while the state is about to change, as after the first failure.
    pub fastinter: Duration,
    /// The check runs early when a listening socket disappears from this address, or returns to it.
    pub listener: Option<SocketAddr>,
    pub timeout: Duration,
    /// How many passes in a row make the check up.
    pub rise: u16,
    /// How many failures in a row make the check down.
    pub fall: u16,
    /// Whether an error response is retried at once if it would be the failure that takes the check down. Only the
    /// result of the retry counts then.
    pub confirms_fall: bool,
}
