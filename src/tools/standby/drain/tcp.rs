//! Follows the TCP connections from before the freeze, and judges by their traffic whether a request is under way.
//!
//! The judgement only decides how long we wait before we close them. If it is wrong, a visitor gets an error, but no
//! acknowledged write is lost.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Instant;

use super::obstacle::DrainObstacle;
use crate::tools::host::sock_diag::{SockDiag, SocketId, Traffic};

/// The idle time after which a client is taken to have no request under way.
const IDLE_TIME: Duration = Duration::from_secs(30);
/// The period over which traffic is measured to tell whether a client is uploading.
const WINDOW: Duration = Duration::from_secs(5);
/// The fewest bytes in one window that count as an upload. Pings and most polling stay below that.
const UPLOAD_BYTES_MIN: u64 = 4096;
/// The time that an answer is given to reach the client, before its connection may be closed.
const DELIVERY: Duration = Duration::from_secs(1);

/// The TCP connections that one network namespace had when the freeze began.
pub struct Connections {
    /// The socket through which the kernel lists and closes connections.
    kernel: SockDiag,
    ports: BTreeSet<u16>,
    /// The connections from before the freeze, each with what we know about its request.
    earlier: BTreeMap<SocketId, EarlierRequest>,
    /// Set once we have tried to close the connections.
    has_closed: bool,
}

/// The request that a connection may have had under way at the freeze.
struct EarlierRequest {
    phase: RequestPhase,
    /// When the current [`WINDOW`] of measuring began.
    window_began: Instant,
    /// The connection's traffic when the window began.
    before: Traffic,
}

#[derive(Clone, Copy)]
enum RequestPhase {
    /// The client has just sent data. The first window shows whether that is an upload.
    Unclear,
    /// The client is uploading. With HTTP/2, the server also sends during and after an upload, so we cannot recognise
    /// its answer. We wait for the client to be idle instead, which it will be at `until` if it sends nothing more.
    Uploading { until: Instant },
    /// The request is open for as long as the client has sent data more recently than the server.
    AwaitingAnswer,
    /// The request has ended. Any later request on this connection began after the freeze.
    Ended { at: Instant },
}

impl Connections {
    /// Lists the connections that are open at these ports now.
    pub fn note(kernel: SockDiag, ports: BTreeSet<u16>) -> io::Result<Self> {
        // The connections are listed twice. A busy server's table can change while it is read, and one listing may then miss
        // a connection.
        let listed = [kernel.list(&ports)?, kernel.list(&ports)?].concat();
        let now = Instant::now();

        let earlier =
            listed.into_iter().map(|(id, traffic)| (id, EarlierRequest::new(now, traffic))).collect();
        Ok(Self { kernel, ports, earlier, has_closed: false })
    }

    /// Fails while a connection from before the freeze has a request under way. After [`Self::close`], it fails while one of
    /// them is still open and not idle.
    pub fn require_quiet(&mut self) -> Result<(), DrainObstacle> {
        let (now, mut result) = (Instant::now(), Ok(()));

        for (id, traffic) in self.kernel.list(&self.ports)? {
            let Some(request) = self.earlier.get_mut(&id) else { continue };
            request.handle_traffic(now, traffic);

            if self.has_closed && traffic.since_received < IDLE_TIME {
                result = Err(DrainObstacle::Unclosed(id.remote()));
            } else if !self.has_closed && request.is_under_way(now) {
                result = Err(DrainObstacle::Request(id.remote()));
            }
        }
        result
    }

    /// Asks the kernel to reset all connections from before the freeze.
    pub fn close(&mut self) {
        for id in self.earlier.keys() {
            // Most have ended by themselves. The next listing shows any that the kernel has left open.
            let _ = self.kernel.close(id);
        }
        self.has_closed = true;
    }
}

impl EarlierRequest {
    fn new(now: Instant, traffic: Traffic) -> Self {
        let phase = if traffic.since_received < WINDOW {
            RequestPhase::Unclear
        } else {
            RequestPhase::AwaitingAnswer
        };
        Self { phase, window_began: now, before: traffic }
    }

    /// Advances the phase, given the connection's current counters.
    fn handle_traffic(&mut self, now: Instant, traffic: Traffic) {
        if now >= self.window_began + WINDOW {
            self.end_window(now, traffic);
        }

        // The client has sent data more recently than the server, and has not been idle for long.
        let awaits_answer = traffic.since_received < traffic.since_sent && traffic.since_received < IDLE_TIME;
        match self.phase {
            RequestPhase::Uploading { until } if now >= until => self.phase = RequestPhase::AwaitingAnswer,
            RequestPhase::AwaitingAnswer if !awaits_answer => self.phase = RequestPhase::Ended { at: now },
            RequestPhase::Unclear
            | RequestPhase::Uploading { .. }
            | RequestPhase::AwaitingAnswer
            | RequestPhase::Ended { .. } => {}
        }
    }

    /// Decides from the traffic of the window that has just ended whether the client is uploading, and begins a new
    /// window.
    fn end_window(&mut self, now: Instant, traffic: Traffic) {
        let received = traffic.bytes_received.saturating_sub(self.before.bytes_received);
        let sent = traffic.bytes_sent.saturating_sub(self.before.bytes_sent);
        // The counts are the server's. A client that only browses, or a proxy for many clients, downloads more than it
        // uploads.
        let is_upload = received >= UPLOAD_BYTES_MIN && received > sent;

        self.phase = match self.phase {
            RequestPhase::Ended { .. } => self.phase,
            _ if is_upload => {
                RequestPhase::Uploading { until: now + IDLE_TIME.saturating_sub(traffic.since_received) }
            }
            RequestPhase::Unclear => RequestPhase::AwaitingAnswer,
            RequestPhase::Uploading { .. } | RequestPhase::AwaitingAnswer => self.phase,
        };
        self.window_began = now;
        self.before = traffic;
    }

    fn is_under_way(&self, now: Instant) -> bool {
        match self.phase {
            RequestPhase::Unclear | RequestPhase::Uploading { .. } | RequestPhase::AwaitingAnswer => true,
            RequestPhase::Ended { at } => now < at + DELIVERY,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TICK: Duration = Duration::from_secs(1);

    /// `exchange` gives the bytes that the client sends in each second, and those that the server sends just after them.
    /// The freeze begins after second 0. Returns the second in which the request counts as over.
    fn waited_secs(exchange: impl Fn(u32) -> (u64, u64)) -> Option<u32> {
        let began = Instant::now();
        let mut traffic =
            Traffic { since_received: IDLE_TIME, since_sent: IDLE_TIME, bytes_received: 0, bytes_sent: 0 };
        let mut request = None;

        for second in 0..120 {
            let (now, (received, sent)) = (began + TICK * second, exchange(second));
            traffic.since_received = if received > 0 { TICK / 2 } else { traffic.since_received + TICK };
            traffic.since_sent = if sent > 0 { TICK / 4 } else { traffic.since_sent + TICK };
            traffic.bytes_received += received;
            traffic.bytes_sent += sent;

            let request = request.get_or_insert_with(|| EarlierRequest::new(now, traffic));
            request.handle_traffic(now, traffic);
            if !request.is_under_way(now) {
                return Some(second);
            }
        }
        None
    }

    #[test]
    fn an_idle_connection_and_a_download_hold_nothing_up() {
        assert_eq!(waited_secs(|_| (0, 0)), Some(1));
        assert_eq!(waited_secs(|_| (0, 100_000)), Some(1));
    }

    #[test]
    fn a_client_that_keeps_reading_pages_costs_one_window() {
        assert_eq!(waited_secs(|_| (2000, 20_000)), Some(6));
        assert_eq!(waited_secs(|_| (500, 200)), Some(6));
    }

    #[test]
    fn a_request_is_open_until_its_answer_or_a_long_silence() {
        let request = |second| if second == 0 { 500 } else { 0 };
        assert_eq!(waited_secs(|second| (request(second), if second == 12 { 300 } else { 0 })), Some(13));
        assert_eq!(waited_secs(|second| (request(second), 0)), Some(31));
        assert_eq!(waited_secs(|_| (10, 0)), None);
    }

    #[test]
    fn an_upload_is_open_although_the_server_speaks_last() {
        assert_eq!(waited_secs(|_| (2000, 70)), None);
        assert_eq!(waited_secs(|second| if second % 20 < 3 { (16_000, 70) } else { (0, 0) }), None);
        assert_eq!(waited_secs(|second| if second <= 10 { (2000, 70) } else { (0, 0) }), Some(42));
    }

    #[test]
    fn an_upload_may_begin_a_while_after_100_continue() {
        let exchange = |second| match second {
            0 => (300, 50),
            1..4 => (0, 0),
            _ => (100, 0),
        };
        assert_eq!(waited_secs(exchange), None);
    }
}
