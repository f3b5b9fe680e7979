//! The network: the gossip port, this machine's addresses, and the meaning of network errors.
//!
//! | File | Job |
//! | --- | --- |
//! | `sockets`, `datagrams` | The gossip port's sockets. |
//! | `source_address` | When packets can leave from the advertised address. |
//! | `advertise` | Which address to advertise. |
//! | `routes`, `listeners`, `accept_queues` | What the kernel knows about routes and listening sockets. |
//! | `request`, `resolver` | A blocking connection for one HTTP request; a blocking look-up of a host name. |
//! | `syscalls`, `errors` | Creates and connects sockets, and classifies their errors. |

pub(super) mod accept_queues;
pub mod advertise;
mod datagrams;
mod errors;
pub(super) mod listeners;
pub mod request;
pub mod resolver;
mod routes;
mod sockets;
mod source_address;
mod syscalls;
#[cfg(test)]
pub mod tests;

pub use errors::{error_text, is_local_error, is_without_route, lacks_resources, send_error};
pub use sockets::{BindError, Sockets, normalise};
pub use syscalls::finish_connect;
