//! The values that membership exchanges with its caller: events, actions and their results.
//!
//! A *push/pull* is an exchange of member lists (*tables*) over TCP. A member *refutes* a suspicion by announcing that it
//! is alive, with a higher *incarnation* number. A *relay* is a member that pings another one for us. *Records* say what a
//! node's jobs have published.

use core::net::SocketAddr;
use core::time::Duration;
use std::rc::Rc;

use crate::encoding::names::names;

/// What happened in the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A member is new, or is back after it had failed or left.
    Joined { node: Rc<str>, returned: bool },
    /// A member did not answer a probe. `from` is the first accuser that this node heard of.
    Suspected { node: Rc<str>, from: Rc<str> },
    /// A suspect refuted the suspicion.
    Recovered { node: Rc<str> },
    /// A member was declared dead by the node `from`.
    Failed { node: Rc<str>, from: Rc<str> },
    /// A member said goodbye, or it is dead and there is a leave intent about it.
    Left { node: Rc<str> },
    /// A member's metadata changed.
    Updated { node: Rc<str> },
    /// A member came back at another address.
    Moved { node: Rc<str>, from: SocketAddr, to: SocketAddr },
    /// A member was removed from the table, by `forget_after`, by an operator, or to make room.
    Forgotten { node: Rc<str> },
    /// Another address claims this name.
    Conflict { node: Rc<str>, addr: SocketAddr },
    /// A member of another cluster was refused.
    ForeignCluster { node: Rc<str>, cluster: Box<str>, addr: SocketAddr },
    /// A member's long tags changed, or a peer supplied newer tags of a failed member. Serf has no such event.
    LastTags { node: Rc<str> },
    /// A push/pull listed an unknown failed member, which is now in the table.
    FoundFailed { node: Rc<str> },
    /// A push/pull listed this node with different tags. They are outdated, or belong to a previous process.
    OwnSeen { meta: Box<[u8]> },
    /// This node refuted a claim about itself.
    Refuted { incarnation: u32 },
    /// A push/pull ended. One that a peer started is reported only if it failed.
    Synced { addr: SocketAddr, join: bool, error: Option<Box<str>> },
    /// A join target could not be looked up.
    NotResolved { host: Box<str>, error: Box<str> },
    /// Several probes in a row reached the member only by TCP or through relays.
    UdpBlocked { node: Rc<str>, addr: SocketAddr },
    /// Direct pings get through again.
    UdpRestored { node: Rc<str> },
    /// This node has heavy packet loss. See [`super::PacketLoss::Heavy`].
    PacketLoss { node: Rc<str>, only_peer: Option<Rc<str>> },
    /// The loss has been low for a while.
    PacketLossOver,
    /// An operator's ping or join ended.
    Tried { id: TryId, result: Tried },
    /// The table is full, so `node` was refused.
    TableFull { node: Rc<str> },
    /// A query asked for a key change; `changed` is false if there was nothing to do. Store the keys, then call
    /// [`super::Membership::handle_keys_stored`] to answer the query.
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
    /// A peer asks for records, or with a `request` for the history. Answer with [`super::Membership::answer_records`].
    RecordsRequested { id: StreamId, request: Box<[u8]> },
    /// The result of [`super::Membership::request_records`]. `answer` is `None` if the request failed or timed out.
    RecordsReceived { node: Rc<str>, is_history: bool, answer: Option<Vec<u8>> },
    /// [`super::Membership::leave`] is complete, and the process may exit.
    LeaveDone,
}

pub type StreamId = u32;
pub type ResolveId = u32;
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
    Unreachable,
    NotPermitted,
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
    pub udp: Answer,
    /// Through other members.
    pub indirect: Answer,
    /// The relay whose ack came first.
    pub via: Option<Rc<str>>,
    /// The members that were asked to ping it for us.
    pub relays: Vec<Rc<str>>,
    /// Includes the time to connect.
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
