//! Rest: under steady faults, and after them, DNS and the mailbox stop changing.

use std::time::Duration;

use picored::time::Instant;

use super::limits::Obstacle;
use super::obstacles::first_obstacle;
use super::ranks::{can_act, is_heard};
use super::truth::disagreement;
use crate::engine::node::{Health, Node};
use crate::engine::outside::Start;
use crate::engine::world::World;
use crate::mins;
use crate::mixes::playback::{Playback, places};

/// Once nothing has changed for this long, no handler may run.
const QUIET_AFTER: Duration = mins(15);
const QUIET_FOR: Duration = mins(5);

/// Lets time pass in a cluster whose DNS is right, and asserts that no handler runs but for the routine `resync`.
pub fn after_the_faults(world: &mut World) {
    world.run_for(QUIET_AFTER);
    let since = world.now;
    world.run_for(QUIET_FOR);
    // A maintenance that goes on is told after 15 minutes and the handler's `group` time, which is just after `since`.
    let is_due = |start: &&Start| start.told.is_planned && start.at < since + mins(1);
    let runs = world.outside.starts_since(since).filter(|start| !is_due(start)).count();
    assert_eq!(runs, 0, "{}", world.blame("runs did not stop"));
}

/// Under steady conditions, DNS and the mailbox come to rest, and all reports agree with DNS.
pub fn under_steady_faults(world: &mut World, plot: &Playback, since: Instant) {
    let follows_probes = |node: &Node| node.powered && !is_heard(plot, node) && node.was_impaired();
    let is_needed = world.nodes.iter().any(|node| is_heard(plot, node) && node.was_impaired());
    let facts = [
        (Obstacle::NoQuorum, !can_act(world)),
        (Obstacle::Overload, is_needed && world.nodes.iter().any(follows_probes)),
    ];
    if first_obstacle("histories that must come to rest", &facts).is_some() {
        return;
    }
    let changes = world.outside.changes_since(since);
    let mails = world.outside.mails.iter().filter(|mail| mail.at > since).map(|mail| &mail.told.summary);
    let mails: Vec<_> = mails.collect();
    let may_fail_by_chance =
        world.nodes.iter().any(|node| node.health[0] == Health::Up && node.failing_share() > 0.5);
    // Several backups may be tried one after the other, and each needs 20 minutes.
    let has_long_round = world.settings.backup.is_some() && world.nodes.len() > places(world) + 1;
    let has_lost_primary = world.settings.backup.is_some() && !is_heard(plot, &world.nodes[0]);
    // Each switch ends one overload and begins the next, with a mail for each. The first mail may be about a switch
    // before `since`.
    let is_late_round = changes <= 2 && (1..=2 * changes + 1).contains(&mails.len().max(changes));
    let count = changes.max(mails.len());
    let facts = [
        (Obstacle::Unproven, may_fail_by_chance && (1..=2).contains(&count)),
        (
            Obstacle::Overload,
            (has_long_round || has_lost_primary) && plot.overloaded_at().is_some() && is_late_round,
        ),
    ];
    assert!(
        first_obstacle("histories at rest", &facts).is_some() || count == 0,
        "{}",
        world.blame(&format!("no rest: {changes} changes, and {mails:?}"))
    );

    if let Some(what) = disagreement(world, plot) {
        panic!("{}", world.blame(&what));
    }
}
