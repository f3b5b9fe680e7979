//! Keeps an alive message while a ping finds out whether to believe it. A received message only borrows from its packet.

use crate::membership::wire_addr::WireAddr;
use crate::wire::Alive;

/// An alive message without the member's name, which the enquiry has.
#[derive(Debug)]
pub(super) struct PendingAlive {
    pub addr: WireAddr,
    pub incarnation: u32,
    meta: Box<[u8]>,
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

    pub fn message<'a>(&'a self, node: &'a str) -> Alive<'a> {
        let (port, incarnation) = (self.addr.port, self.incarnation);
        Alive { node, addr: self.addr.bytes(), port, incarnation, meta: &self.meta, vsn: &self.vsn }
    }
}
