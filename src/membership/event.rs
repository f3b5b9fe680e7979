//! The values that membership exchanges with its caller: events, actions and their results.
//!
//! *Records* say what a node's jobs have published.

use core::net::SocketAddr;
use core::time::Duration;
use std::rc::Rc;

use crate::encoding::names::names;

/// What happened in the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A member is new, or is back after it had failed or left. `returned` is true in the second case.
    Joined { node: Rc<str>, returned: bool },
    /// A member did not answer a probe. `from` is the first node that this one has heard suspecting it.
    Suspected { node: Rc<str>, from: Rc<str> },
    /// A suspect refuted the suspicion.
    Recovered { node: Rc<str> },
    /// A member was declared dead by the node `from`.
    Failed { node: Rc<str>, from: Rc<str> },
    /// A member has left on purpose. Either it said goodbye, or it is dead and Serf's gossip has announced that it
    /// leaves.
    Left { node: Rc<str> },
    /// A member's gossiped tags changed.
    Updated { node: Rc<str> },
    /// A member came back at another address.
    Moved { node: Rc<str>, from: SocketAddr, to: SocketAddr },
    /// A member was removed from the table, by `forget_after`, by an operator, or to make room.
    Forgotten { node: Rc<str> },
    /// Another address claims this name.
    Conflict { node: Rc<str>, addr: SocketAddr },
    /// A member of another cluster was refused.
    ForeignCluster { node: Rc<str>, cluster: Box<str>, addr: SocketAddr },
    /// A member's tags must be read again, although it has announced nothing. Either its long tags have changed, which are
    /// too large for gossip and are fetched over TCP, or a peer has supplied newer tags of a failed member. Serf has no
    /// such event.
    LastTags { node: Rc<str> },
    /// A push/pull listed an unknown failed member, which is now in the table.
    FoundFailed { node: Rc<str> },
    /// A peer's table lists this node with other tags than it has, encoded in `meta`. They are outdated, or belong to a
    /// previous process.
    OwnSeen { meta: Box<[u8]> },
    /// This node has refuted gossip about itself, such as a suspicion, and now has this incarnation.
    Refuted { incarnation: u32 },
    /// A push/pull with `addr` ended. `join` is true if its purpose was to join the cluster. One that a peer started is
    /// reported only if it failed.
    Synced { addr: SocketAddr, join: bool, error: Option<Box<str>> },
    /// A join target could not be looked up.
    NotResolved { host: Box<str>, error: Box<str> },
    /// Several probes in a row reached the member only by TCP or through relays.
    UdpBlocked { node: Rc<str>, addr: SocketAddr },
    /// Direct pings get through again.
    UdpRestored { node: Rc<str> },
    /// This node, whose name is `node`, has heavy packet loss. `only_peer` is set if the loss was measured with just
    /// one peer, which may then be at fault instead. See [`super::PacketLoss::Heavy`].
    PacketLoss { node: Rc<str>, only_peer: Option<Rc<str>> },
    /// The packet loss has been low for a while.
    PacketLossOver,
    /// An operator's ping or join ended.
    Tried { id: TryId, result: Tried },
    /// The table is full, so `node` was refused.
    TableFull { node: Rc<str> },
    /// A Serf query asked for a change of the gossip keys. `changed` is false if there was nothing to do. Store the
    /// keys, then call [`super::Membership::handle_keys_stored`] to answer the query.
    KeysAsked {
        id: QueryId,
        change: KeyChange,
        /// See [`crate::wire::crypt::Key::fingerprint`].
        fingerprint: Box<str>,
        /// The node that asks.
        from: Rc<str>,
        changed: bool,
    },
    /// A query about keys was refused.
    KeysRefused { change: KeyChange, from: Rc<str>, error: Box<str> },
    /// A peer asks for this node's records if `request` is empty, and otherwise for its history of uptime. Answer with
    /// [`super::Membership::answer_records`].
    RecordsRequested { id: StreamId, request: Box<[u8]> },
    /// The result of [`super::Membership::request_records`]. `answer` is `None` if the request failed or timed out.
    RecordsReceived { node: Rc<str>, is_history: bool, answer: Option<Vec<u8>> },
    /// [`super::Membership::leave`] is complete, and the process may exit.
    LeaveDone,
}

/// Identifies a stream.
pub type StreamId = u32;
/// Identifies the look-up of a host name.
pub type ResolveId = u32;
/// Identifies a Serf query that waits for its answer.
pub type QueryId = u32;

/// What the driver should do for membership, besides sending datagrams.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Connect; answer with [`StreamEvent::Connected`] or [`StreamEvent::Closed`].
    StreamOpen { id: StreamId, to: SocketAddr },
    /// Write the bytes as they are. They already have the framing and any encryption.
    StreamSend { id: StreamId, bytes: Vec<u8> },
    /// Flush, then close. Report no more events for this id.
    StreamClose { id: StreamId },
    /// Look up the host name; answer with [`super::Membership::handle_resolved`].
    Resolve { id: ResolveId, host: Box<str> },
}

/// What happened on a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamEvent<'a> {
    /// Our connection is established.
    Connected,
    Data(&'a [u8]),
    /// The connection broke for this reason, and the driver has dropped it. An empty reason means end of file; the
    /// stream can then still be written to.
    Closed(&'a str),
}

/// Why this machine could not send a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SendError {
    /// There is no route, or the network is down.
    Unreachable,
    /// This machine's firewall has refused it.
    NotPermitted,
    /// The kernel is out of memory for packets.
    NoBuffers,
    Other,
}

/// Identifies an operator's ping or join.
pub type TryId = u32;

/// The result of an operator's ping or join.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Tried {
    Ping(Box<Pinged>),
    Join { error: Option<Box<str>> },
}

/// The results of pinging a member in all three ways.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pinged {
    pub node: Rc<str>,
    pub addr: SocketAddr,
    /// The result of a direct ping over UDP.
    pub udp: Answer,
    /// The result of the pings through relays.
    pub indirect: Answer,
    /// The relay whose ack came first.
    pub via: Option<Rc<str>>,
    /// The members that were asked to ping it for us.
    pub relays: Vec<Rc<str>>,
    /// The result of a ping over TCP. Its time includes connecting.
    pub tcp: Answer,
}

/// How long an answer took, or why there is none.
pub type Answer = Result<Duration, Box<str>>;

names! {
    /// The key operation that a query requests.
    pub enum KeyChange {
        Install = "install",
        Use = "use",
        Remove = "remove",
    }
}
