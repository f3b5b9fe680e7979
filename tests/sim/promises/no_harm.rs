//! No harm: a run never empties the name, removes no server that has served well unless a better one replaces it, and adds no
//! dead or foreign address beside one that serves.
//!
//! A run may end long after it has begun, so it is judged by what was true at its beginning.

use std::net::IpAddr;
use std::time::Duration;

use picored::time::Instant;

use super::limits::{
    FAULT_REMEMBERED, LOSS_HEAVY, OVERLOAD_REMEMBERED, Obstacle, RECOVERY_SEEN, REPAIR, SERVED_WELL,
};
use super::obstacles::first_obstacle;
use crate::engine::node::{Health, Node};
use crate::engine::outside::Write;
use crate::engine::settings::{Protocol, Settings};
use crate::engine::told::Told;
use crate::engine::world::World;

/// A write that is about to change DNS.
struct Case<'a> {
    world: &'a World,
    write: &'a Write,
    writer: &'a Node,
    settings: &'a Settings,
    app: usize,
}

/// Judges the input of a run that `by` starts, whichever handler gets it.
pub fn judge_start(world: &World, by: &Node, told: &Told) {
    let blame = |what: String| world.blame(&format!("{} {what}: {told:?}", by.name));
    let may_be_empty = by.settings.as_ref().unwrap_or(&world.settings).may_be_empty();
    assert!(
        !told.is_sync() || !told.addrs.is_empty() || may_be_empty,
        "{}",
        blame("publishes nothing".into())
    );

    // A server with a host name may take an outdated answer for its address.
    for owner in world.nodes.iter().filter(|_| told.is_sync() && !told.is_dry) {
        let Some(line) = &owner.line else { continue };
        let shown = told.members.iter().find(|shown| shown.node == owner.name);
        let can_test =
            |other: &Node| other.index != owner.index && other.is_awake() && world.is_online(other);
        let is_alone = !world.nodes.iter().any(can_test);
        let facts = [(Obstacle::NobodyToTest, is_alone && !line.has_stranger)];

        for addr in told.addrs.iter().filter(|&&addr| owner.had(addr) && !owner.publishes(addr)) {
            let is_outdated =
                line.mistaken.contains(addr) && first_obstacle("outdated answers", &facts).is_none();
            assert!(!is_outdated, "{}", blame(format!("writes {addr}, which was an outdated answer")));
            let has_left = shown.is_some_and(|shown| !shown.addrs.contains(addr));
            assert!(!has_left, "{}", blame(format!("writes {addr}, which its server has left")));
        }
    }
}

pub fn judge_write(world: &World, write: &Write) {
    let writer = world.node(&write.by);
    let settings = writer.settings.as_ref().unwrap_or(&world.settings);
    let case = Case { world, write, writer, settings, app: world.app_index(&write.app) };
    let before = world.outside.records(&write.app);
    let blame = |what: String| world.blame(&format!("{} {what}, in a run from {:?}", write.by, write.began));

    for &addr in before.iter().filter(|addr| !write.addrs.contains(addr)) {
        assert!(case.may_remove(addr), "{}", blame(format!("removes {addr}, which has served well")));
    }
    for &addr in write.addrs.iter().filter(|addr| !before.contains(addr)) {
        assert!(case.may_add(addr), "{}", blame(format!("adds the dead {addr} beside one that serves")));
    }
    if let Some(backup) = &settings.backup {
        let count = case.staying().count();
        // A minority's trial only adds.
        let is_trial = before.iter().all(|addr| write.addrs.contains(addr)) && case.is_in_minority();
        assert!(count <= backup.publish_max || is_trial, "{}", blame(format!("publishes {count} servers")));
    }
}

impl Case<'_> {
    fn staying(&self) -> impl Iterator<Item = &Node> {
        self.world.nodes.iter().filter(|node| self.write.addrs.iter().any(|addr| node.had(*addr)))
    }

    /// Whether the writer's side has no quorum, or may not have noticed yet that it has one.
    fn is_in_minority(&self) -> bool {
        let contacts = &self.world.watch.contacts;
        let side = contacts.sides.iter().find(|side| side.heads.contains(&self.writer.index));
        side.is_none_or(|side| !contacts.has_quorum(self.world, side))
            || self.write.began.since(contacts.changed_at) < RECOVERY_SEEN
    }

    fn has_served_well(&self, server: &Node) -> bool {
        self.has_served_for(server, SERVED_WELL)
    }

    /// Whether the server has served well for this long, and the writer could see that.
    fn has_served_for(&self, server: &Node, time: Duration) -> bool {
        let (world, since) = (self.world, self.write.began - time);
        let link = world.watch.contacts.link(self.writer.index, server.index);
        let is_heard = link.is_up && link.since <= since;
        let is_reached = self.settings.verify && link.has_path_since.is_some_and(|at| at <= since);
        world.watch.services.of(server.index, self.app).well_since.is_some_and(|at| at <= since)
            && (is_heard || is_reached)
    }

    /// Otherwise the operator's `all_down` decides. A server without its picored is not added, so it may not count.
    fn are_enough_up(&self) -> bool {
        let is_heard = |node: &Node| self.world.watch.contacts.link(self.writer.index, node.index).is_up;
        let well = self.world.nodes.iter().filter(|node| self.has_served_well(node) && is_heard(node));
        well.count() >= self.settings.needed(self.world.nodes.len())
    }

    fn may_remove(&self, addr: IpAddr) -> bool {
        let Some(server) = self.world.owner_of(addr).filter(|owner| self.has_served_well(owner)) else {
            return true;
        };
        let is_own_address = server.index == self.writer.index;
        if (addr.is_ipv6() && server.refuses_ipv6)
            || (is_own_address && self.settings.withdraws_self())
            || (self.settings.gives_up_below_min_up() && !self.are_enough_up())
            || self.staying().any(|other| self.is_better(other, server))
        {
            return true;
        }

        let world = self.world;
        let link = world.watch.contacts.link(self.writer.index, server.index);
        let facts = [
            (Obstacle::Stranger, !link.is_up && self.writer.is_syncing(world.now)),
            (Obstacle::HeavyLoss, world.net.link.loss >= LOSS_HEAVY),
        ];
        first_obstacle("removals of a good server", &facts).is_some()
    }

    /// Whether `other` has a claim to replace the server: it has had less trouble, or `publish_max` puts it first.
    fn is_better(&self, other: &Node, server: &Node) -> bool {
        let services = &self.world.watch.services;
        let is_recent = |at: Option<Instant>, time| at.is_some_and(|at| self.write.began.since(at) < time);
        let service = services.of(server.index, self.app);
        let has_had_trouble = is_recent(service.troubled_at, FAULT_REMEMBERED)
            || is_recent(service.impaired_at, OVERLOAD_REMEMBERED);
        let takes_its_place =
            self.settings.backup.as_ref().is_some_and(|backup| self.staying().count() == backup.publish_max);

        !self.is_long_dead(other) && (has_had_trouble || takes_its_place)
    }

    fn is_long_dead(&self, server: &Node) -> bool {
        let since = self.world.watch.services.of(server.index, self.app).dead_since;
        since.is_some_and(|at| at + REPAIR <= self.write.began)
    }

    fn may_add(&self, addr: IpAddr) -> bool {
        let Some(server) = self.world.owner_of(addr).filter(|owner| self.is_long_dead(owner)) else {
            return true;
        };
        // Between servers that are off or fail, the operator's `all_down` decides.
        let is_beside_well = self.staying().any(|other| self.has_served_well(other)) && self.are_enough_up();
        let is_off_beside_recovered = !server.powered
            && self.settings.keeps_the_best()
            && self.staying().any(|other| self.has_served_for(other, RECOVERY_SEEN));
        if !is_beside_well && !is_off_beside_recovered {
            return true;
        }

        let is_open =
            server.powered && !server.suspended && server.health.get(self.app) != Some(&Health::Down);
        let facts = [(Obstacle::OpenPort, is_open && self.settings.protocol == Protocol::Tcp)];
        first_obstacle("additions of a dead server", &facts).is_some()
    }
}
