//! Reads from the daemon's status what is not yet as it should be after a set-up.
//!
//! Each function returns its *faults* as sentences for the operator. What the set-up cannot help is no fault. For example, an
//! app that was down before may stay down, and a spare need not be in DNS.

use super::{Expected, was_never_served};
use crate::check::AppState;
use crate::control::{self, Flag, Status, Why};
use crate::delivery::{Mode, Phase};
use crate::membership::State;
use crate::safety::ranking::site::SiteState;
use crate::safety::versions::VersionState;

/// Lists why this server is not a working member. It may run under the wrong name, fail to see an expected server, be
/// barred from acting by the safety rules, or have an app that is down.
pub fn membership_faults(status: &Status, expected: &Expected) -> Vec<String> {
    if status.node != expected.node {
        return vec![format!("picored runs as {}", status.node)];
    }
    let is_alive =
        |name: &&String| status.servers.iter().any(|one| one.node == **name && one.state == State::Alive);
    let unseen = expected.members.iter().filter(|name| !is_alive(name));
    let mut faults = Vec::from_iter(unseen.map(|name| format!("it does not see {name}")));
    faults.extend(status.waiting.iter().map(|reason| format!("it makes no changes: {reason}")));

    for app in status.apps.iter().filter(|app| app.state == AppState::Down || app.state == AppState::Unknown)
    {
        let has_old_copy = app.copy == Some(VersionState::KeptOut.into());
        let is_overridden = app.forced;
        let was_down_before = expected.broken.contains(&app.name);
        if !is_overridden && !has_old_copy && !was_down_before {
            faults.push(format!("{} is {}: {}", app.name, &*app.state, app.summary));
        }
    }
    faults
}

/// Lists the handlers that are not done, and says if this server could not take over as the runner.
pub fn handler_faults(status: &Status) -> Vec<String> {
    let mut faults = Vec::new();
    // `code` is the exit code of `picored status`: 0 for healthy, 1 for degraded, and 2 for critical.
    let is_critical = status.code > 1;
    if is_critical && !is_critical_anyway(status) {
        faults.push(status.summary.clone());
    }

    for handler in &status.handlers {
        // A handler has nothing to publish for a site that no server has served yet.
        let is_needless =
            status.apps.iter().any(|app| handler.app.as_ref() == Some(&app.name) && was_never_served(app));
        let is_busy = handler.mode.known().is_some_and(Mode::publishes) && handler.phase != Phase::Idle;
        let has_work_left = is_busy && !is_needless;
        if has_work_left || handler.failing || handler.gave_up {
            // Prefer the reason why the handler waits. Otherwise quote its last message.
            let reason =
                handler.waits.as_deref().or(handler.said.as_deref()).unwrap_or("see `picored status`");
            faults.push(format!("the handler {} is not done: {reason}", handler.name));
        }
    }

    let unable =
        status.servers.iter().filter(|server| server.node == status.node && server.takes_over == Some(false));
    faults.extend(
        unable.map(|own| format!("it could not take over: {}", own.obstacle.as_deref().unwrap_or_default())),
    );
    faults
}

/// Whether a critical status has a cause other than the handlers. There are three such causes: an override is in
/// effect, all apps are down on this server, or a whole site is down. [`membership_faults`] reports the apps that
/// should not be down.
fn is_critical_anyway(status: &Status) -> bool {
    let mut served = status.apps.iter().filter(|app| app.state != control::NOT_SERVED).peekable();
    let are_all_down_here = served.peek().is_some() && served.all(|app| app.state == AppState::Down);
    let is_site_down = status.apps.iter().any(|app| app.site == SiteState::Down);
    !status.overrides.is_empty() || are_all_down_here || is_site_down
}

/// Lists this server's addresses that are not published, although their app is up here. There are three good reasons
/// for that, which are no faults: an operator has put the instance into maintenance from another node, it is a spare
/// that is not needed, or observers cannot reach it. `why` is the daemon's reply to `picored why`.
pub fn address_faults(status: &Status, why: &Why) -> Vec<String> {
    let mut faults = Vec::new();
    for app in status.apps.iter().filter(|app| app.state == AppState::Up) {
        let is_withdrawn =
            app.instances.iter().any(|one| one.node == status.node && one.withdrawn_by.is_some());
        if is_withdrawn {
            continue;
        }

        let with_jobs = why.apps.iter().filter(|one| one.name == app.name && !one.jobs.is_empty());
        for address in with_jobs.flat_map(|one| &one.addresses).filter(|address| address.node == status.node)
        {
            let is_desired = address.publish == Some(true);
            let is_published = address.shown == Some(true);
            let is_unreachable = address.flags.iter().any(|flag| *flag == Flag::Unreachable);
            let is_unneeded_spare = !is_desired && address.flags.iter().any(|flag| *flag == Flag::Backup);

            if !is_published && !is_unneeded_spare && !is_unreachable {
                faults.push(format!("{} is not published: {}", address.address, address.why));
            }
        }
    }
    faults
}
