//! The First run rule: while the published set is unknown, a run waits until this node has heard of all servers.
//! Otherwise it could remove a healthy server from DNS.
//!
//! For example, three servers are in DNS, and picored starts on the first. A run at that moment would publish only that
//! one. Each function returns what there is to wait for, or `None` if the run may start.

use crate::delivery::inputs::config::{Config, Place};
use crate::delivery::inputs::tag;
use crate::delivery::inputs::world::{AppDecision, World};
use crate::delivery::runs::context::Pass;
use crate::delivery::runs::waiting::FirstRunWait;
use crate::membership::Member;
use crate::safety::ranking::ROLLOUT_TIME;
use crate::time::Instant;

/// What the first run of a job is waiting for. `since` is when the job was configured.
pub fn wait(pass: &mut Pass<'_>, config: &Config, app: &AppDecision, since: Instant) -> Option<FirstRunWait> {
    // `ROLLOUT_TIME` is how long a new configuration may take to reach all servers.
    let is_new = !pass.has_reached(since + ROLLOUT_TIME);
    let world = pass.world;
    match config.place {
        Place::One | Place::OnePerSide => {
            for_voters_and_checks(world, app).or_else(|| without_app(world, config, &app.name, is_new))
        }
        // A handler with `where: all` configures its own machine, which may not work until it has run. So it only waits
        // while the job is new.
        Place::All if is_new => for_voters_and_checks(world, app),
        Place::All | Place::SelfOnly => None,
    }
}

/// The wait for a voter that was never seen, or else for a member whose checks have no result.
fn for_voters_and_checks(world: &World<'_>, app: &AppDecision) -> Option<FirstRunWait> {
    if let Some(node) = world.never_seen {
        return Some(FirstRunWait::Member { node: node.into() });
    }
    let instance = app.instances.iter().find(|instance| instance.awaits_check())?;
    Some(FirstRunWait::CheckResult { node: instance.node.clone() })
}

/// The wait for a running member that has the handler, but not for `app`. The member has probably not loaded the new
/// configuration yet. Once the job is no longer new, the difference counts as intended. The wait then only goes on if
/// the member runs the handler for an app that this node's handler lacks, because that may be the same app under
/// another name.
fn without_app(world: &World<'_>, config: &Config, app: &str, is_new: bool) -> Option<FirstRunWait> {
    let mut running = world.others().filter(|member| member.state.is_running());
    let member = running.find(|member| {
        let lacks_app = apps_of(member, config).all(|other| other != app);
        lacks_app && apps_of(member, config).any(|other| is_new || !config.has_app(other))
    })?;
    Some(FirstRunWait::MissingApp { node: member.name.clone() })
}

/// The apps for which `member` announces the handler.
fn apps_of<'a>(member: &'a Member, config: &Config) -> impl Iterator<Item = &'a str> {
    tag::jobs_of(member).filter(|(handler, _)| **handler == *config.name).map(|(_, app)| app)
}
