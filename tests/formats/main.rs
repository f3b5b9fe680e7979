//! The formats that other programs and other versions write: gossip packets, state files and the history of uptime.

mod history;
mod releases;
mod state;
mod wire;
