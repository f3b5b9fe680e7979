//! What `delivery` is given: the handlers' settings, events, the peers' tags and the state of the cluster.

pub(super) mod config;
pub mod env_file;
pub(super) mod event_kind;
pub mod line;
pub(super) mod occurrence;
pub mod saved_event;
pub mod server_status;
pub mod spare_count;
pub mod spares;
mod standby_status;
pub mod tag;
pub mod turn_tag;
pub mod world;
