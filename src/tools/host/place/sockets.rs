//! Reads the kernel's tables of sockets, such as `/proc/net/tcp`, `udp6` and `raw`.

use core::net::{IpAddr, SocketAddr};
use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::Path;

/// The state of a listening TCP socket.
const LISTENING: &str = "0A";
/// The state in which a connection stays in the table for a minute after its end.
const TIME_WAIT: &str = "06";

/// One line of a table.
pub struct Socket {
    pub local: SocketAddr,
    pub remote: SocketAddr,
    pub is_listening: bool,
    /// The TCP connection is over, and only its entry remains.
    pub has_ended: bool,
    /// The number by which a process's descriptor refers to the socket, as in `socket:[1234]`.
    pub inode: u64,
    /// The number of datagrams that the socket had no room for. It has no meaning for TCP.
    pub drops: u64,
}

/// The sockets in the table at this path.
pub fn read(table: &Path) -> io::Result<impl Iterator<Item = Socket> + use<>> {
    let lines = BufReader::new(File::open(table)?).lines().map_while(Result::ok);
    Ok(lines.filter_map(|line| Socket::parse(&line)))
}

impl Socket {
    fn parse(line: &str) -> Option<Self> {
        let fields = Vec::from_iter(line.split_whitespace());
        let [_, local, remote, state, _, _, _, _, _, inode, ..] = fields[..] else { return None };
        Some(Self {
            local: address(local)?,
            remote: address(remote)?,
            is_listening: state == LISTENING,
            has_ended: state == TIME_WAIT,
            inode: inode.parse().ok()?,
            // The tables for UDP and raw sockets have this in their 13th column.
            drops: fields.get(12).and_then(|drops| drops.parse().ok()).unwrap_or(0),
        })
    }
}

/// Parses `ADDRESS:PORT` in hex. The kernel prints the address as words of 32 bits in the machine's byte order, so
/// 127.0.0.1:80 is `0100007F:0050` on x86.
fn address(text: &str) -> Option<SocketAddr> {
    let (words, port) = text.split_once(':')?;
    let mut bytes = Vec::new();
    for start in (0..words.len()).step_by(8) {
        bytes.extend(u32::from_str_radix(words.get(start..start + 8)?, 16).ok()?.to_ne_bytes());
    }

    let ip = match <[u8; 4]>::try_from(&bytes[..]) {
        Ok(four) => IpAddr::from(four),
        Err(_) => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?),
    };
    Some(SocketAddr::new(ip.to_canonical(), u16::from_str_radix(port, 16).ok()?))
}
