//! What the agent learns: membership events, the results of checks and probes, and its own stalls.

pub mod absence;
pub mod admission;
mod app_tags;
pub mod attempts;
pub mod changing_address;
pub mod copies;
pub mod evidence;
pub mod failures;
pub mod lateness;
mod members;
mod observations;
mod observer;
mod observer_probes;
pub mod own_addresses;
pub mod own_app;
pub mod own_copy;
pub mod own_hand_over;
pub mod probes;
pub mod reachability;
pub mod renewals;
pub mod roles;
pub mod setup;
pub mod setup_alarm;
pub mod standby_jobs;
pub mod suspects;
pub mod transitions;
pub mod vacancy;
