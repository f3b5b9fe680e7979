//! Asks a zone's own name servers for the names that the handlers manage. A resolver's cache would hide both a change
//! and the real TTL. The commands, the daemon's children and `picored-dns` use this.
//!
//! | File | Job |
//! | --- | --- |
//! | `managed.rs` | Reads the names from the configuration. |
//! | `client.rs`, `answer.rs`, `zones.rs`, `hosts.rs` | Looks a name up, and finds the name servers to ask. |
//! | `message.rs`, `transport.rs`, `resolvers.rs` | The DNS protocol, and this machine's resolvers. |
//! | `compare.rs`, `others.rs`, `unmanaged.rs` | Compares the records with what is published, and finds other records. |
//! | `drain.rs`, `watched.rs`, `spread.rs`, `ttls.rs` | Finds out when visitors no longer get a removed address. |
//! | `providers.rs`, `limits.rs` | What is known about each DNS provider. |

mod answer;
mod client;
pub mod compare;
pub mod drain;
mod hosts;
pub mod limits;
mod managed;
pub mod message;
pub mod others;
pub mod providers;
mod resolvers;
mod spread;
mod transport;
mod ttls;
pub mod unmanaged;
mod watched;
mod zones;

pub use answer::NameAnswer;
pub use client::DnsClient;
pub use managed::{Kinds, Managed, managed, server_addresses, shared_handlers, variable};
pub use transport::{exchange, random_id};
pub use ttls::ttls;

/// The port of DNS.
const PORT: u16 = 53;

/// The name and the domains above it, without the top-level domain. For `www.example.com`, those are `www.example.com`
/// and `example.com`.
pub fn parents(mut name: &str) -> Vec<&str> {
    let mut all = Vec::new();
    while let Some((_, above)) = name.split_once('.') {
        all.push(name);
        name = above;
    }
    all
}
