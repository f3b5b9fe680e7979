//! The names at which an app is served.

use std::collections::BTreeSet;

use crate::check::attempt::{HttpTarget, Target};
use crate::config::Config;
use crate::tools::lookup;

/// The DNS names that the app's handlers update, and the hosts of its HTTPS checks. Those count too, because an operator's
/// own handler need not have `DNS_NAME`.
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

pub fn https_checks<'a>(config: &'a Config, app: &str) -> Vec<&'a HttpTarget> {
    let apps = config.agent.apps.iter().filter(|other| *other.check.name == *app);
    let requests = apps.flat_map(|app| &app.check.checks).filter_map(|check| match &check.target {
        Target::Http(request) if request.tls.is_some() => Some(&**request),
        _ => None,
    });
    requests.collect()
}
