//! Judges each run by the promises about a changing address: an outdated answer from DNS is never published, and an
//! address is never written once the runner knows that its server has moved.
//!
//! There is one exception. A server without peers cannot tell an outdated address at which nothing answers from its own.

use crate::engine::told::Told;
use crate::engine::world::World;
use crate::judges::excuses::is_excused;

/// Checks the run that the node `by` has just started.
pub fn judge(world: &World, by: usize, told: &Told) {
    for owner in &world.nodes {
        let Some(line) = &owner.line else { continue };
        let shown = told.members.iter().find(|shown| shown.node == owner.name);

        for addr in told.addrs.iter().filter(|&&addr| owner.had(addr) && !owner.publishes(addr)) {
            let blame =
                |what| world.blame(&format!("{} writes {addr}, {what}: {told:?}", world.nodes[by].name));
            let is_alone = told.members.iter().all(|shown| shown.is_running() == (shown.node == owner.name));
            let excuses = [("nobody to test it", is_alone && !line.has_stranger)];
            assert!(
                !line.mistaken.contains(addr) || is_excused("outdated answers", &excuses),
                "{}",
                blame("which was an outdated answer")
            );
            assert!(
                shown.is_none_or(|shown| shown.addrs.contains(addr)),
                "{}",
                blame("which its server has left")
            );
        }
    }
}
