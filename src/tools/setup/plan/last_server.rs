//! Refuses a configuration file that would retire the only servers on which a site works.
//!
//! For example, the shop is up only on par1, and the new file no longer lists par1. That makes par1 a *former* server, which
//! the set-up would take out of DNS.

use super::members::Former;
use super::request::{PlanRequest, Surveyed};
use crate::check::AppState;
use crate::config::Config;
use crate::control::{App, Instance};
use crate::membership::State;
use crate::safety::ranking::Verdict;

/// Fails if a site would lose its only working servers. That is allowed if the site also gets a new server, because
/// that one is tested before the change.
pub fn refuse_loss(request: &PlanRequest, new: &Config, former: &[Former]) -> Result<(), String> {
    // The apps as the running daemons report them, on all servers that this set-up has inspected.
    let apps = request.surveyed().flat_map(|server| &server.facts.status).flat_map(|status| &status.apps);

    for app in apps {
        let working = Vec::from_iter(app.instances.iter().filter(|instance| works(instance)));
        // The name of a working server, for the message.
        let Some(last) = working.first().map(|instance| &instance.node) else { continue };

        let site_stays = new.servers.iter().any(|server| serves(new, &server.name, &app.name));
        let all_leave = working.iter().all(|instance| leaves(instance, former));
        let gets_new_server = request.servers.iter().any(|server| is_new_to_site(server, new, app));
        if site_stays && all_leave && !gets_new_server {
            return Err(format!(
                "{last} leaves the file, but no server that stays has a working {}. Repair or add one first; see `picored why`",
                app.name
            ));
        }
    }
    Ok(())
}

/// Whether the instance's server is alive, its app is up, and observers have not found it unreachable.
fn works(instance: &Instance) -> bool {
    instance.member == State::Alive
        && instance.state == AppState::Up
        && instance.verdict != Verdict::Unreachable
}

/// Whether the instance's server leaves the cluster, and does not just get another name.
fn leaves(instance: &Instance, former: &[Former]) -> bool {
    former.iter().any(|server| server.name == instance.node && !server.is_replaced)
}

/// Whether `config` gives the server `node` an address for the app.
fn serves(config: &Config, node: &str, app: &str) -> bool {
    config.servers.iter().any(|server| *server.name == *node && server.serves(app))
}

/// Whether the server will serve the app with the `new` file, and does not do so yet.
fn is_new_to_site(server: &Surveyed, new: &Config, app: &App) -> bool {
    let is_known = server.facts.status.is_some() && app.instances.iter().any(|one| one.node == server.name);
    serves(new, &server.name, &app.name) && !is_known
}
