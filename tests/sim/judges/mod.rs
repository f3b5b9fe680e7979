//! What must hold in every simulation, whatever happens in it.

pub mod doors;
pub mod electorate;
pub mod excuses;
pub mod invariants;
pub mod last_server;
pub mod lines;
pub mod mailbox;
pub mod rules;
pub mod visitors;
