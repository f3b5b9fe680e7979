//! The simulated world: servers, their disks and networks, DNS and visitors.

pub mod children;
pub mod disk;
pub mod event_loop;
pub mod invariants;
pub mod lines;
pub mod load;
pub mod net;
pub mod node;
pub mod observe;
pub mod orders;
pub mod outside;
pub mod person;
pub mod public;
pub mod settings;
pub mod streams;
pub mod told;
pub mod trace;
pub mod world;
