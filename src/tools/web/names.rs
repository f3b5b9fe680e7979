//! The names at which an app is served.

use std::collections::BTreeSet;

use crate::check::attempt::{HttpTarget, Target};
use crate::config::Config;
use crate::tools::lookup;

/// The host names of an app: the DNS names that its handlers update, without wildcards, and the hosts of its HTTPS
/// checks.
///
/// picored learns a handler's names from its setting `DNS_NAME`. An operator's own handler need not have that setting,
/// which is why the checks count too.
pub fn names_of_app(config: &Config, app: &str) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for managed in lookup::managed(config) {
        if managed.handler.has_app(app) && !managed.name.starts_with('*') {
            names.insert(managed.name);
        }
    }
    for request in https_checks(config, app) {
        names.extend(request.host.split(':').next().map(str::to_ascii_lowercase));
    }
    names
}

/// The requests of the app's HTTPS checks.
pub fn https_checks<'a>(config: &'a Config, app: &str) -> Vec<&'a HttpTarget> {
    let apps = config.agent.apps.iter().filter(|other| *other.check.name == *app);
    let requests = apps.flat_map(|app| &app.check.checks).filter_map(|check| match &check.target {
        Target::Http(request) if request.tls.is_some() => Some(&**request),
        _ => None,
    });
    requests.collect()
}
