//! Finds out for how long an app's visitors keep an address after its removal from DNS.
//!
//! The history of uptime needs that to count a failover's downtime. It is the longest TTL that the name servers give for any of
//! the app's names.

use core::cell::LazyCell;
use core::time::Duration;
use std::path::Path;
use std::time::Instant;

use super::client::DnsClient;
use super::managed::{managed, shared_handlers, variable};
use crate::collections::sorted_map::SortedMap;
use crate::config::Config;
use crate::delivery;
use crate::driver::disk::files;

/// The default of `DNS_TTL` in the shipped handlers.
const TTL_DEFAULT: u32 = 60;
/// The time for all look-ups of [`ttls`] together. It must stay well below the minute that the daemon gives the child
/// process in which they run.
const TTLS_TIME_MAX: Duration = Duration::from_secs(30);

/// Returns a function that takes an app's name, and says for how many seconds visitors keep a removed address of that
/// app.
///
/// The configuration at `path` is loaded only at the first call. If no name server answers, the handler's setting
/// `DNS_TTL` is used. The result is 0 if the configuration is invalid, or no shared handler publishes the app.
pub fn ttls(path: &Path) -> impl FnMut(&str) -> u32 {
    let config = LazyCell::new(|| files::load(path).ok());
    let deadline = Instant::now() + TTLS_TIME_MAX;
    let mut client = None;
    let mut known = SortedMap::<String, u32>::default();

    move |app| {
        let Some(config) = &*config else { return 0 };
        if let Some(&ttl) = known.get(app) {
            return ttl;
        }

        let client = client.get_or_insert_with(|| DnsClient::until(deadline));
        let handlers = shared_handlers(config).filter(|handler| handler.has_app(app));
        let ttl = handlers.map(|handler| longest_ttl(client, config, handler)).max().unwrap_or(0);
        known.insert(app.into(), ttl);
        ttl
    }
}

/// The longest TTL among the handler's names.
fn longest_ttl(client: &mut DnsClient, config: &Config, handler: &delivery::Config) -> u32 {
    let configured = variable(handler, "DNS_TTL").parse().unwrap_or(TTL_DEFAULT);

    let mut longest = None;
    for name in managed(config).iter().filter(|name| name.handler.name == handler.name) {
        let ttl = match client.look_up(name) {
            Some(answer) if answer.addresses.is_empty() => continue,
            Some(answer) => answer.kept_secs() as u32,
            None => configured,
        };
        longest = longest.max(Some(ttl));
    }
    longest.unwrap_or(configured)
}
