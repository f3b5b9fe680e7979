//! Traffic counters, and the reasons for refusing input.

use core::fmt;

use crate::limits;
use crate::wire;

/// The counters of gossip traffic that `status -v` shows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    pub packets_in: u64,
    pub packets_out: u64,
    pub bytes_in: u64,
    pub bytes_out: u64,
    pub streams_in: u64,
    pub streams_out: u64,
    /// Undecodable input, indexed by [`crate::wire::Error::kind`].
    pub bad: [u64; 8],
    /// Packets, streams and announced members whose address the setting `allow` does not list.
    pub not_allowed: u64,
    /// Input that was refused for one of the reasons in [`Refusal`].
    pub refused: u64,
    /// The limit that was hit most recently.
    pub last_refusal: Refusal,
    /// Datagrams that this machine could not send.
    pub send_errors: u64,
}

/// Why well-formed input was refused. The text tells the operator which limit was hit and what to do.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Refusal {
    /// The member list is full.
    #[default]
    Members,
    /// Too many TCP connections are open.
    Streams,
    /// All TCP connections together hold too many received bytes.
    StreamBytes,
    /// A peer's member list is too large.
    Exchange,
    /// The queue of datagrams to send is full.
    Datagrams,
    /// Too many members have asked this node to ping another for them.
    Relays,
    /// This node was asked to ping an address that is no member's.
    NoMember,
    /// One message that should be passed on does not fit into a datagram.
    UserMessage,
    /// Another application in the cluster gossips too many messages.
    UserMessages,
    /// Too many changes of the gossip keys wait to be stored.
    KeyQueries,
    /// This node's answer to a Serf query is too large.
    Answer,
    /// A node's name is too long.
    Name,
    /// A member's tags are too long.
    Metadata,
    /// An incarnation is too high. That is the number which a member raises to outdate earlier gossip about itself.
    Incarnation,
    /// A Lamport time is too high. That is the counter which orders Serf's messages.
    LamportTime,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        use limits::{
            INCARNATION_MAX, KEY_QUERIES_MAX, LAMPORT_MAX, MEMBERS_MAX, META_MAX, NAME_MAX, OWN_STREAMS,
            PACKET_OUT_MAX, QUERY_RESPONSE_MAX, RELAYS_MAX, REPLIES_MAX, STREAM_MAX, STREAM_NODES_MAX,
            STREAMS_MAX, STREAMS_TOTAL_MAX, USER_MESSAGES_MAX,
        };
        match self {
            Self::Members => write!(f, "a member beyond the limit of {MEMBERS_MAX}"),
            Self::Streams => write!(
                f,
                "an incoming connection beyond the limit of {} at once; nodes retry automatically",
                STREAMS_MAX - OWN_STREAMS
            ),
            Self::StreamBytes => write!(
                f,
                "member lists of more than {} MiB at once; nodes retry automatically",
                STREAMS_TOTAL_MAX >> 20
            ),
            Self::Exchange => write!(
                f,
                "a list of more than {STREAM_NODES_MAX} members or {} MiB; picored cannot join a cluster \
                 that large",
                STREAM_MAX >> 20
            ),
            Self::Datagrams => write!(f, "a datagram beyond the send queue's limit of {REPLIES_MAX}"),
            Self::Relays => write!(f, "a relayed ping beyond the limit of {RELAYS_MAX} at once"),
            Self::NoMember => write!(f, "a request to ping an address that belongs to no known member"),
            Self::UserMessage => write!(
                f,
                "an event, query or other message too large for a datagram of {PACKET_OUT_MAX} bytes"
            ),
            Self::UserMessages => write!(
                f,
                "more than {USER_MESSAGES_MAX} messages of another application in a minute; the rest are \
                 not forwarded"
            ),
            Self::KeyQueries => {
                write!(f, "a key change while {KEY_QUERIES_MAX} are waiting to be stored; try again")
            }
            Self::Answer => write!(f, "an answer to a query of more than {QUERY_RESPONSE_MAX} bytes"),
            Self::Name => write!(f, "a node name longer than {NAME_MAX} bytes; give that node a shorter one"),
            Self::Metadata => write!(
                f,
                "a member with tags of more than {META_MAX} bytes; give that node fewer or shorter ones"
            ),
            Self::Incarnation => {
                write!(f, "an incarnation above {INCARNATION_MAX}, which is implausible; check the sender")
            }
            Self::LamportTime => write!(
                f,
                "an event, query or intent with a Lamport time above {LAMPORT_MAX}, which is implausible; \
                 check the sender"
            ),
        }
    }
}

impl Counters {
    pub(super) fn refuse(&mut self, why: Refusal) {
        self.refused += 1;
        self.last_refusal = why;
    }

    /// Returns `is_within`, which says whether the input is within `limit`. If it is not, this counts a refusal.
    pub(super) fn check(&mut self, is_within: bool, limit: Refusal) -> bool {
        if !is_within {
            self.refuse(limit);
        }
        is_within
    }

    pub(super) fn count_bad(&mut self, error: wire::Error) {
        self.bad[error.kind()] += 1;
    }

    /// Returns false, and counts a refusal, for an implausibly high incarnation. A member that is called dead must
    /// answer with a higher number, and could not if this one were near the maximum.
    pub(super) fn check_incarnation(&mut self, incarnation: u32) -> bool {
        self.check(incarnation <= limits::INCARNATION_MAX, Refusal::Incarnation)
    }

    /// Returns false, and counts a refusal, for an implausibly high Lamport time. If it were accepted, all later
    /// messages would look too old.
    pub(super) fn check_lamport_time(&mut self, ltime: u64) -> bool {
        self.check(ltime <= limits::LAMPORT_MAX, Refusal::LamportTime)
    }
}
