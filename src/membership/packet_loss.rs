//! Whether a server has heavy packet loss. Each node judges only itself, in `loss.rs`, and announces the result in its tag
//! `t.loss`.

use std::rc::Rc;

use super::member::Member;
use crate::tags::Name;

/// The value of `t.loss` if the node has found the loss on several links.
const MOST_LINKS: &str = "*";

/// The packet loss at a server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum PacketLoss {
    #[default]
    Low,
    /// The loss is heavy. If `only_peer` is set, there was just one link to judge, so that member may be at fault instead.
    Heavy { only_peer: Option<Rc<str>> },
}

impl PacketLoss {
    /// The loss that `member` announces in its tags.
    pub fn announced_by(member: &Member) -> Self {
        Self::from_tag(member.tags().get(Name::PacketLoss))
    }

    /// Reads the value of `t.loss`. It is absent if the loss is low, and otherwise `*` or the name of the only peer.
    pub fn from_tag(value: Option<&str>) -> Self {
        match value {
            None => Self::Low,
            Some(MOST_LINKS) => Self::Heavy { only_peer: None },
            Some(peer) => Self::Heavy { only_peer: Some(peer.into()) },
        }
    }

    /// The value of `t.loss`. The state file has it too.
    pub fn tag(&self) -> Option<&str> {
        match self {
            Self::Low => None,
            Self::Heavy { only_peer } => Some(only_peer.as_deref().unwrap_or(MOST_LINKS)),
        }
    }

    /// The text that says how a heavy loss was detected.
    pub fn evidence(only_peer: Option<&str>) -> String {
        match only_peer {
            Some(peer) => format!("on the link to {peer}; either of the two may be at fault"),
            None => "over 25 % of its pings to the other servers were lost".into(),
        }
    }
}
