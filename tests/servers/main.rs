//! Installs picored as an operator does: over SSH, from a package, and by following the README.
//!
//! Each server has its own namespaces, with a real sshd and a real cron. The tests need root.

#[path = "../support/mod.rs"]
mod support;

mod addresses;
mod advice;
mod arm;
mod bare;
mod certificates;
mod copies;
mod deploy;
mod docker;
mod first_cluster;
mod follow;
mod hand_over;
mod host_names;
mod install;
mod machines;
mod name_servers;
mod one_file;
mod package;
mod pair;
mod pool;
mod providers;
mod recipes;
mod reworded;
mod setup;
mod site;
mod standby;
mod three_servers;
mod web_updates;
mod wordpress;
