//! The daily commands, such as `status` and `why`, and their connection to the daemon.

pub mod client;
pub mod cron;
pub mod plan;
pub mod private_page;
mod prometheus;
mod render;
pub mod requests;
pub mod screen;
pub mod stuck_daemon;
pub mod table;
pub mod uptime;
mod why;
pub mod withdraw;
