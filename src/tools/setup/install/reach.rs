//! Keeps a new server out of DNS if a firewall blocks its web port.
//!
//! Only another server can find that out, and only once this one is a member. In a pair the daemons would only warn.

use super::outcome::{SHORT_PATIENCE, retry};
use super::server::{self, Server};
use crate::config::Config;
use crate::control::Member;
use crate::safety::outside;
use crate::tags::Name;

/// Call it only if this server reaches another's web port. Otherwise the firewalls may admit only a CDN.
pub fn withdraw_if_blocked(server: &mut Server, config: &Config) -> Result<(), String> {
    let node = &config.agent.membership.node;
    let observed =
        config.agent.apps.iter().filter(|app| app.policy.outside.is_some() && app.check.is_served());
    let apps = Vec::from_iter(observed.map(|app| &*app.check.name));

    let reached = retry(SHORT_PATIENCE, || {
        let peers = server::peers();
        let results: Option<Vec<bool>> = apps.iter().map(|app| is_reached(&peers, app, node)).collect();
        results.ok_or_else(String::new)
    });
    if !reached.unwrap_or_default().contains(&false) {
        return Ok(());
    }

    let fault = "no other server reaches its web port";
    let withdrawal = server.shell.call(&["ask", "maint", "on", "--for", "365d", "--reason", fault]);
    withdrawal.map_err(|why| format!("{fault}, and it may be in DNS: {why}"))?;
    Err(format!(
        "{fault}, so it is in maintenance and out of DNS. Open that port in this server's firewall and its \
         provider's, and run `picored maint off`"
    ))
}

/// `None` while no observer has a result.
fn is_reached(peers: &[Member], app: &str, node: &str) -> Option<bool> {
    let name = Name::Observer(app).to_string();
    let tags = peers.iter().filter(|peer| server::is_running(peer)).filter_map(|peer| peer.tags.get(&name));
    tags.map(|tag| outside::has_answered(tag, node)).max()
}
