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
    /// This node serves the app although it has no checks.
    pub always_up: bool,
    /// Failures do not count for this long after the start.
    pub grace: Duration,
    /// How long a returning instance must be stable. The time doubles with each flap within 10 minutes, up to 10 minutes.
    pub hold_up: Duration,
    /// Whether a flaky app counts as down (`"flaky": "remove"`).
    pub removes_flaky: bool,
    /// Whether an overloaded app may stay in DNS (`"overload": "keep"`).
    pub keeps_overloaded: bool,
    pub names: names::Config,
    /// The file or page that tells which release of the site this server has.
    pub version: Option<Target>,
}

impl Config {
    /// Whether this node serves the app.
    pub fn is_served(&self) -> bool {
        self.always_up || !self.checks.is_empty()
    }

    /// The first check that asks for one of the site's names, with its position. HTTPS goes before HTTP.
    pub fn site_check(&self) -> Option<(usize, &HttpTarget)> {
        let requests = self.checks.iter().enumerate().filter_map(|(index, check)| match &check.target {
            Target::Http(request) if self.names.is_asked_by(request) => Some((index, &**request)),
            _ => None,
        });
        requests.min_by_key(|(_, request)| request.tls.is_none())
    }

    /// The names whose certificates the daemon tests.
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
    /// The interval to use while the state is about to change.
    pub fastinter: Duration,
    /// The check runs early when a listening socket disappears from this address, or returns to it.
    pub listener: Option<SocketAddr>,
    pub timeout: Duration,
    /// How many passes in a row make the check up.
    pub rise: u16,
    /// How many failures in a row make the check down.
    pub fall: u16,
    /// Whether an error response that would reach `fall` is retried at once. Only the second result counts then.
    pub confirms_fall: bool,
}
