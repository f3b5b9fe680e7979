//! The daily commands, such as `status` and `why`.

pub mod cron;
pub mod plan;
pub mod private_page;
mod prometheus;
pub mod published;
mod removal;
mod render;
pub mod requests;
pub mod screen;
pub mod stuck_daemon;
pub mod table;
mod tone;
pub mod uptime;
mod why;
pub mod withdraw;
