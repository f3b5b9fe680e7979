//! One writer: only the primary stores writes, and it refuses none needlessly.
//!
//! The judge sends one write a second to each address of a site with read-only standbys. The primary is the first server.

use std::time::Duration;

use picored::time::Instant;

use super::limits::Obstacle;
use super::obstacles::first_obstacle;
use super::ranks::is_in_maintenance;
use crate::engine::node::{Health, Node};
use crate::engine::world::World;
use crate::mixes::playback::Playback;
use crate::{mins, secs};

/// How many more writes may be refused after a fault than without picored.
const EXCESS_MAX: u32 = 15;

/// A restarted node waits this long for a missing peer, and keeps the marks of its previous process meanwhile.
const SETTLE: Duration = secs(20);

#[derive(Default)]
pub struct Writes {
    /// For how many seconds of the current refusal the primary would have taken the writes.
    refused: u32,
    hung_at: Option<Instant>,
}

impl Writes {
    pub fn count(&mut self, world: &World, plot: &Playback) {
        let stored = Vec::from_iter(world.nodes.iter().map(|node| world.storing_for(node)));
        assert!(
            stored.iter().flatten().all(|server| *server == 0),
            "{}",
            world.blame("a standby has stored a write")
        );

        // A hang may lose a check that is waiting. The last server's check waits for a minute.
        let is_last = world.nodes[1..]
            .iter()
            .all(|node| node.marks.is_out || node.was_impaired() || !node.is_running());
        if is_last && world.nodes[0].health[0] == Health::Hang {
            self.hung_at = Some(world.now);
        }

        let mut visited =
            world.nodes.iter().filter(|node| node.is_running() && node.health[0] != Health::Down);
        if visited.all(|node| stored[node.index].is_some()) {
            self.refused = 0;
        } else if !self.may_refuse(world, plot) {
            self.refused += 1;
        }
        assert!(self.refused <= EXCESS_MAX, "{}", world.blame(&format!("writes are refused: {stored:?}")));
    }

    fn may_refuse(&self, world: &World, plot: &Playback) -> bool {
        let primary = &world.nodes[0];
        let has_just_lost_text = primary.text_lost_at.is_some_and(|at| world.now < at + mins(1));
        let is_out = !primary.is_running()
            || primary.health[0] != Health::Up
            || primary.was_impaired()
            || self.hung_at.is_some_and(|at| world.now < at + mins(1))
            || plot.in_turn == Some(0)
            || is_in_maintenance(plot, primary)
            || plot.behind.is_some_and(|(server, _)| server == 0);
        let is_unreachable = plot.apart.is_some() || world.nodes.iter().any(Node::is_behind_its_line);

        let facts = [
            (Obstacle::PrimaryOut, is_out),
            (Obstacle::PrimaryLacksText, has_just_lost_text && world.nodes.iter().any(Node::is_impaired)),
            (Obstacle::PrimaryUnreachable, is_unreachable),
            (Obstacle::PrimaryRestarted, primary.marks.is_out && world.now < primary.started + SETTLE),
        ];
        first_obstacle("seconds with refused writes", &facts).is_some()
    }
}
