//! Ports for servers of tests.

use std::fs;
use std::hash::{BuildHasher, RandomState};
use std::net::SocketAddr;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU32, Ordering};

/// Stay below the ephemeral ports (32768 and up), which an outgoing connection can take at any time.
const FIRST: u32 = 10_000;
const COUNT: u32 = 22_000;

/// A port that is free for UDP and TCP, and that no other call in this process gets soon. Other processes begin
/// elsewhere.
pub fn free_port() -> u16 {
    static NEXT: LazyLock<AtomicU32> =
        LazyLock::new(|| AtomicU32::new((RandomState::new().hash_one(0) % u64::from(COUNT)) as u32));
    for _ in 0..100 {
        let port = (FIRST + NEXT.fetch_add(1, Ordering::Relaxed) % COUNT) as u16;
        if !is_used(port) {
            return port;
        }
    }
    panic!("no port is free for both UDP and TCP");
}

/// Reads the kernel's tables. A trial bind could leak into a child that another thread is forking, and block
/// the port until its exec.
fn is_used(port: u16) -> bool {
    let end = format!(":{port:04X}");
    ["tcp", "tcp6", "udp", "udp6"].iter().any(|table| {
        let lines = fs::read_to_string(format!("/proc/thread-self/net/{table}")).unwrap_or_default();
        lines.lines().any(|line| line.split_whitespace().nth(1).is_some_and(|local| local.ends_with(&end)))
    })
}

/// Free for UDP and TCP.
pub fn free_addr() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], free_port()))
}
