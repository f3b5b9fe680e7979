//! What picored promises, and the judges that hold each simulation to it.
//!
//! A judge sees what a visitor or an operator could see: DNS, mails, logs, files and the output of commands. It also knows the
//! faults that the simulator has caused. It never looks into an agent, and never asks why it waits.
//!
//! | Promise | It fails if | Judged in |
//! | --- | --- | --- |
//! | [`no_harm`] | A run empties the name, removes a good server, or adds a dead or foreign address. | every simulation |
//! | [`one_side`] | The sides of a split change DNS too often, or at the same moment. | every simulation |
//! | [`repair`] | A bad address is still in DNS at its deadline, and a better server could replace it. | every simulation; [`ranks`] in the mixes |
//! | [`one_writer`] | A standby stores a write, or the primary refuses one needlessly. `data` follows each write. | the mixes, `data` |
//! | [`rest`] | DNS or the mailbox keeps changing under steady faults. | the mixes, the swarm |
//! | [`truth`] | At rest, `status`, `why` or the last alert disagrees with the world. | the mixes; [`mailbox`] in the other searches |

pub mod contacts;
pub mod doors;
pub mod limits;
pub mod mailbox;
pub mod no_harm;
pub mod obstacles;
pub mod one_side;
pub mod one_writer;
pub mod ranks;
pub mod repair;
pub mod rest;
pub mod service;
pub mod truth;

use picored::time::Instant;

use crate::engine::outside::Write;
use crate::engine::world::World;
use crate::secs;

/// What the judges of every simulation remember.
#[derive(Default)]
pub struct Watch {
    pub next_look: Instant,
    pub contacts: contacts::Contacts,
    pub services: service::Services,
    dead_addresses: repair::DeadAddresses,
}

/// The engine calls this once a second.
pub fn look(world: &mut World) {
    world.watch.next_look = world.now + secs(1);
    doors::look(world);

    let mut watch = std::mem::take(&mut world.watch);
    watch.contacts.update(world);
    watch.services.update(world);
    world.watch = watch;

    if world.settings.handler {
        repair::look(world);
    }
}

/// The engine calls this just before a run changes DNS.
pub fn judge_write(world: &mut World, write: &Write) {
    no_harm::judge_write(world, write);
    one_side::judge(world, write);
    repair::forget_removed(world, write);
}
