//! Tells from inbound datagrams whether an HTTP/3 connection from before the freeze is still in use.
//!
//! The kernel knows no such connections, so we can neither list nor close them. We can only wait until they are idle.

use core::net::SocketAddr;
use core::time::Duration;
use std::collections::BTreeMap;
use std::time::Instant;

use super::obstacle::DrainObstacle;

/// The idle time after which a connection counts as ended. Browsers send a ping every 15 s while a request is open, and drop a
/// connection after 30 s without traffic.
const IDLE_TIME: Duration = Duration::from_secs(30);
/// The most flows that are remembered, which takes about 4 MB. Any further flow counts as one from before the freeze.
const FLOWS_MAX: usize = 50_000;
/// The bit of a QUIC packet's first byte that marks a long header, which only a handshake uses (RFC 8999, 5.1).
const LONG_HEADER: u8 = 0x80;

/// The HTTP/3 traffic in one network namespace. A *flow* is the datagrams from one address and port.
pub struct Flows {
    by_client: BTreeMap<SocketAddr, FlowOrigin>,
    /// The last sign that an earlier request may be open. It starts as the moment at which we began to watch, because
    /// we have missed all datagrams before that.
    last_sign: ActivitySign,
}

/// Something that shows that a request may have been open at a certain time.
struct ActivitySign {
    at: Instant,
    /// What to report until the client has been idle for long enough.
    obstacle: DrainObstacle,
}

/// Whether a flow's connection began before or after the freeze.
#[derive(Clone, Copy, PartialEq)]
enum FlowOrigin {
    /// We have not seen the flow's handshake. A newer client whose address has changed also looks like this.
    BeforeFreeze,
    AfterFreeze,
}

impl Flows {
    pub fn new(now: Instant) -> Self {
        Self {
            by_client: BTreeMap::new(),
            last_sign: ActivitySign { at: now, obstacle: DrainObstacle::MissedDatagrams },
        }
    }

    pub fn handle_datagram(&mut self, now: Instant, client: SocketAddr, payload: &[u8]) {
        let Some(first_byte) = payload.first() else { return };
        // A flow is judged by the first datagram that we see of it. If that is a handshake, the connection is new, and the
        // web server refuses its writes. Otherwise it was open before we began to watch.
        let apparent =
            if first_byte & LONG_HEADER == 0 { FlowOrigin::BeforeFreeze } else { FlowOrigin::AfterFreeze };

        let origin = self.by_client.get(&client).copied().unwrap_or(apparent);
        if self.by_client.len() < FLOWS_MAX {
            self.by_client.insert(client, origin);
        }
        if origin == FlowOrigin::BeforeFreeze {
            self.last_sign = ActivitySign { at: now, obstacle: DrainObstacle::Http3(client.ip()) };
        }
    }

    /// Notes that datagrams were missed. They may have belonged to any flow.
    pub fn handle_loss(&mut self, now: Instant) {
        self.last_sign = ActivitySign { at: now, obstacle: DrainObstacle::MissedDatagrams };
    }

    /// Why a write may still arrive. `None` once there has been no sign of an earlier request for [`IDLE_TIME`].
    pub fn obstacle(&self, now: Instant) -> Option<DrainObstacle> {
        let ActivitySign { at, obstacle } = &self.last_sign;
        if now < *at + IDLE_TIME { Some(obstacle.clone()) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HANDSHAKE: &[u8] = &[0xc3];
    const DATA: &[u8] = &[0x43];

    fn client(port: u16) -> SocketAddr {
        ([192, 0, 2, 7], port).into()
    }

    #[test]
    fn only_silence_that_we_have_seen_counts() {
        let began = Instant::now();
        let mut flows = Flows::new(began);
        assert!(flows.obstacle(began + IDLE_TIME / 2).is_some());
        assert_eq!(flows.obstacle(began + IDLE_TIME), None);

        flows.handle_loss(began + IDLE_TIME);
        assert_eq!(flows.obstacle(began + IDLE_TIME), Some(DrainObstacle::MissedDatagrams));
    }

    #[test]
    fn the_first_datagram_decides_whether_a_flow_holds_the_promotion_up() {
        let began = Instant::now();
        let (mut flows, now) = (Flows::new(began), began + IDLE_TIME);

        flows.handle_datagram(now, client(1), HANDSHAKE);
        flows.handle_datagram(now, client(1), DATA);
        assert_eq!(flows.obstacle(now), None);

        flows.handle_datagram(now, client(2), DATA);
        flows.handle_datagram(now + IDLE_TIME, client(2), HANDSHAKE);
        assert_eq!(flows.obstacle(now + IDLE_TIME), Some(DrainObstacle::Http3(client(2).ip())));
        assert_eq!(flows.obstacle(now + IDLE_TIME * 2), None);
    }

    #[test]
    fn a_flow_that_finds_the_table_full_counts_as_an_earlier_one() {
        let began = Instant::now();
        let (mut flows, now) = (Flows::new(began), began + IDLE_TIME);
        for port in 0..=u16::MAX {
            flows.handle_datagram(now, client(port), HANDSHAKE);
        }
        assert_eq!((flows.by_client.len(), flows.obstacle(now)), (FLOWS_MAX, None));

        flows.handle_datagram(now, client(u16::MAX), DATA);
        assert!(flows.obstacle(now).is_some());
    }
}
