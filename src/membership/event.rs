//! The values that membership exchanges with its caller: events, actions and their results.

use core::net::SocketAddr;
use core::time::Duration;
use std::rc::Rc;

/// What happened in the cluster. Members are named by their names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// New, or back from failed or left.
    Joined {
        node: Rc<str>,
        returned: bool,
    },
    Suspected {
        node: Rc<str>,
        from: Rc<str>,
    },
    /// Suspect, and alive after all.
    Recovered {
        node: Rc<str>,
    },
    Failed {
        node: Rc<str>,
        from: Rc<str>,
    },
    Left {
        node: Rc<str>,
    },
    /// Its metadata changed.
    Updated {
        node: Rc<str>,
    },
    /// It came back at another address.
    Moved {
        node: Rc<str>,
        from: SocketAddr,
        to: SocketAddr,
    },
    /// Its time was over, or a person said so; it is in the table no more.
    Forgotten {
        node: Rc<str>,
    },
    /// Somebody else claims this name.
    Conflict {
        node: Rc<str>,
        addr: SocketAddr,
    },
    /// A member of another cluster was refused.
    ForeignCluster {
        node: Rc<str>,
        cluster: Box<str>,
        addr: SocketAddr,
    },
    /// What a failed member had said last came by way of a peer. Serf knows no such event.
    LastTags {
        node: Rc<str>,
    },
    /// A push/pull told of a failed member that was not known here; it is in the table now.
    FoundFailed {
        node: Rc<str>,
    },
    /// A push/pull showed other tags of this node than it has now: older ones, or those of a former life.
    OwnSeen {
        meta: Box<[u8]>,
    },
    /// We were accused and answered.
    Refuted {
        incarnation: u32,
    },
    /// A push/pull that we started did (`None`) or did not work.
    Synced {
        addr: SocketAddr,
        join: bool,
        error: Option<Box<str>>,
    },
    /// A join target could not be looked up.
    NotResolved {
        host: Box<str>,
        error: Box<str>,
    },
    /// Of several probes in a row only TCP or other members got through to it.
    UdpBlocked {
        node: Rc<str>,
        addr: SocketAddr,
    },
    /// Direct pings get through again.
    UdpRestored {
        node: Rc<str>,
    },
    /// What a person wanted tried is done.
    Tried {
        id: TryId,
        result: Tried,
    },
    /// The table is full; this one was refused, or several of the state file.
    TableFull {
        node: Rc<str>,
    },
    /// A query changed the keys, or (`changed` is false) found them as it wants them. They are to be stored; then
    /// [`Membership::handle_keys_stored`] answers it.
    KeysAsked {
        id: QueryId,
        change: KeyChange,
        /// Of the key that it is about; see [`crate::wire::crypt::Key::fingerprint`].
        fingerprint: Box<str>,
        /// The node that asks.
        from: Rc<str>,
        changed: bool,
    },
    /// A query about keys was refused.
    KeysRefused {
        change: KeyChange,
        from: Rc<str>,
        error: Box<str>,
    },
    /// A peer asks for records. Answer with [`Membership::answer_records`].
    RecordsRequested {
        id: StreamId,
        request: Box<[u8]>,
    },
    /// The result of [`Membership::request_records`]. `answer` is `None` if the request failed or timed out.
    RecordsReceived {
        node: Rc<str>,
        answer: Option<Box<[u8]>>,
    },
    /// [`Membership::leave`] is done; the process may end.
    LeaveDone,
}

pub type StreamId = u32;
pub type ResolveId = u32;
pub type QueryId = u32;

/// What the driver should do for membership, besides sending datagrams.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Connect; answer with [`StreamEvent::Connected`] or [`StreamEvent::Closed`].
    StreamOpen {
        id: StreamId,
        to: SocketAddr,
    },
    StreamSend {
        id: StreamId,
        bytes: Vec<u8>,
    },
    /// Flush what was sent, then close. Nothing more is heard of this id.
    StreamClose {
        id: StreamId,
    },
    /// Look the host name up; answer with [`Membership::handle_resolved`].
    Resolve {
        id: ResolveId,
        host: Box<str>,
    },
}

/// What happened on a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamEvent<'a> {
    /// Our connection is established.
    Connected,
    Data(&'a [u8]),
    /// The other side closed its direction, or the connection broke (with the reason). The driver has
    /// dropped its side unless the reason is empty (end of file: it can still be written to).
    Closed(&'a str),
}

/// Why a datagram could not be sent: evidence against this machine rather than the other one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SendError {
    Unreachable,
    NotPermitted,
    NoBuffers,
    Other,
}

/// Something that a person wants tried: a ping, or a join.
pub type TryId = u32;

/// What came of a try.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Tried {
    Ping(Box<Pinged>),
    Join {
        /// `None`: it worked.
        error: Option<Box<str>>,
    },
}

/// What got through to a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pinged {
    pub node: Rc<str>,
    pub addr: SocketAddr,
    pub udp: Answer,
    /// By way of other members.
    pub indirect: Answer,
    /// Whose ack came first.
    pub via: Option<Rc<str>>,
    /// The members that were asked to ping it for us.
    pub relays: Vec<Rc<str>>,
    /// The time is that of connecting and of the ping.
    pub tcp: Answer,
}

/// How long an answer took, or why there is none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    Took(Duration),
    Missing(Box<str>),
}

/// What a query wants done with a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyChange {
    Install,
    Use,
    Remove,
}

impl KeyChange {
    /// As a part of a name: `keys-install`, …
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Install => "install",
            Self::Use => "use",
            Self::Remove => "remove",
        }
    }
}
