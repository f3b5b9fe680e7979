//! Sends one write a second to each address of a site with read-only standbys. The primary is the first server.

use picored::time::Instant;

use super::plot::Plot;
use crate::mins;
use crate::node::Health;
use crate::world::World;

/// How many more writes may be refused after a fault than without picored.
const EXCESS_MAX: u32 = 15;

#[derive(Default)]
pub struct Writes {
    /// The seconds in a row in which the primary would have taken a write that was refused.
    refused: u32,
    hung_at: Option<Instant>,
}

impl Writes {
    pub fn count(&mut self, world: &World, plot: &Plot) {
        let stored = Vec::from_iter(world.nodes.iter().map(|node| world.storing_for(node)));
        assert!(
            stored.iter().flatten().all(|server| *server == 0),
            "{}",
            plot.blame(world, "a standby has stored a write")
        );

        // A simulated hang never answers a check that is waiting. The last server's check waits for a minute.
        let is_last = world.nodes[1..]
            .iter()
            .all(|node| node.marks.is_out || node.was_impaired() || !node.is_running());
        if is_last && world.nodes[0].health[0] == Health::Hang {
            self.hung_at = Some(world.now);
        }
        if self.hung_at.is_some_and(|at| world.now < at + mins(1)) {
            return;
        }

        let mut visited =
            world.nodes.iter().filter(|node| node.is_running() && node.health[0] != Health::Down);
        let is_refused = visited.any(|node| stored[node.index].is_none());
        self.refused = if is_refused && should_take_writes(world, plot) { self.refused + 1 } else { 0 };
        assert!(
            self.refused <= EXCESS_MAX,
            "{}",
            plot.blame(world, &format!("writes are refused: {stored:?}"))
        );
    }
}

/// The exceptions stand in `etc/docs/standby.md`.
fn should_take_writes(world: &World, plot: &Plot) -> bool {
    let primary = &world.nodes[0];
    let is_well = primary.is_running() && primary.health[0] == Health::Up && !primary.was_impaired();
    is_well
        && plot.apart.is_none()
        && plot.in_turn != Some(0)
        && plot.behind.is_none_or(|(server, _)| server != 0)
}
