//! Keeps an *alive message*, the gossip that announces a member, while a ping finds out whether to believe it.
//!
//! A received [`Alive`] borrows its bytes from the packet, so it must be copied to be kept.

use crate::membership::wire_addr::WireAddr;
use crate::wire::Alive;

/// A copy of an alive message. The member's name is left out, because it is stored with the ping.
#[derive(Debug)]
pub(super) struct PendingAlive {
    pub addr: WireAddr,
    /// The number that the member raises with each new announcement.
    pub incarnation: u32,
    /// The member's encoded tags.
    meta: Box<[u8]>,
    /// The protocol versions that the member speaks.
    vsn: Box<[u8]>,
}

impl PendingAlive {
    /// Returns `None` if the address is malformed.
    pub fn new(alive: &Alive<'_>) -> Option<Box<Self>> {
        let addr = WireAddr::parse(alive.addr, alive.port)?;
        Some(Box::new(Self {
            addr,
            incarnation: alive.incarnation,
            meta: alive.meta.into(),
            vsn: alive.vsn.into(),
        }))
    }

    /// Rebuilds the alive message, for the member called `node`.
    pub fn message<'a>(&'a self, node: &'a str) -> Alive<'a> {
        let (port, incarnation) = (self.addr.port, self.incarnation);
        Alive { node, addr: self.addr.bytes(), port, incarnation, meta: &self.meta, vsn: &self.vsn }
    }
}
