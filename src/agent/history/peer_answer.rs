//! A peer's answer when this node asks for its history of uptime. `send_rows` in `exchange.rs` writes it.

/// The first line has the three numbers, and the rows follow.
#[derive(Clone, Copy)]
pub(super) struct PeerAnswer<'a> {
    /// What the peer's own clock says, in Unix seconds.
    pub machine_time: u32,
    /// The seconds since the peer started, or since its clock was set.
    pub steady_secs: u32,
    /// The time that the peer has agreed on with the other servers, in Unix seconds.
    pub cluster_time: u32,
    /// The parts of its history that differ from this node's.
    pub rows: &'a str,
}

impl<'a> PeerAnswer<'a> {
    /// Reads an answer. `None` if it is empty or malformed.
    pub fn parse(bytes: &'a [u8]) -> Option<Self> {
        let (head, rows) = str::from_utf8(bytes).ok()?.split_once('\n')?;
        let mut numbers = head.split(' ').map_while(|number| number.parse().ok());

        Some(Self {
            machine_time: numbers.next()?,
            steady_secs: numbers.next()?,
            cluster_time: numbers.next()?,
            rows,
        })
    }
}
