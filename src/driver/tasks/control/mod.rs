//! The control socket, at which the command line talks to the daemon: request lines in, reply lines out.
//!
//! `socket` has the listening socket and its file, and `client` one connection to it. `serving` has the driver's methods
//! that accept clients, pass their requests to the agent and send its replies.

mod client;
mod serving;
mod socket;

pub use client::Client;
pub use socket::{ControlSocket, SOCKET, connect, remove_file};
