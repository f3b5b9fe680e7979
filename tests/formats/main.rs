//! The formats that other programs and other versions write: gossip packets and state files.

mod state;
mod wire;
