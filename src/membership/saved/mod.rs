//! Membership's part of the state file: the members and their tags, so that a restarted node knows its cluster at once.
//!
//! This file has the format. `saving.rs` writes it, and `restore.rs` fills the member table from it. An *incarnation* is
//! the counter that orders the messages about one member. All times are Unix seconds.

mod restore;
mod saving;

use core::net::SocketAddr;
use core::time::Duration;
use serde::{Deserialize, Deserializer, Serialize};

use super::{Config, Target};
use crate::encoding::json::objects;
use crate::encoding::names::names;
use crate::encoding::packed::packed;
pub(super) use restore::RestoredFile;
pub use saving::Saving;

/// The resolution of the file's timestamp. The file is written at least this often.
pub const STAMP: Duration = Duration::from_hours(1);

objects! {
    /// The saved state, as it is read.
    #[derive(Clone, Debug, PartialEq, Serialize)]
    pub struct Saved {
        /// This node's incarnation, or 0 if unknown.
        pub incarnation: u32,
        /// The Unix time of the contents, rounded down to a [`STAMP`], or 0 if unknown.
        at: u64,
        members: Vec<SavedMember>,
        /// The members that were removed from the member table recently.
        forgotten: Vec<Forgotten>,
        /// This node's advertised address, if the peers were unable to reach this node at it. Somebody else may have
        /// that address by now, so the next process must not trust it either.
        #[serde(skip_serializing_if = "Option::is_none")]
        lost_address: Option<SocketAddr>,
    }
}

/// A member other than this node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct SavedMember {
    name: Box<str>,
    addr: SocketAddr,
    /// The member sends its IPv4 address in the 16-byte form.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "core::ops::Not::not")]
    mapped: bool,
    incarnation: u32,
    state: SavedState,
    /// The member has itself announced that it leaves.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "core::ops::Not::not")]
    said_goodbye: bool,
    /// The member is not running, and this node knows it only from a peer or from an earlier state file.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "core::ops::Not::not")]
    hearsay: bool,
    /// An earlier state file listed the member as running, and it was then declared failed without any sign of life.
    /// This node tells its peers about it only while that earlier file is less than a day old.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "core::ops::Not::not")]
    of_file: bool,
    /// When the member entered its state.
    since: u64,
    /// When the member last came back from an absence, in Unix time.
    #[serde(skip_serializing_if = "Option::is_none")]
    returned: Option<u64>,
    /// The other fields of [`super::Absences`], if any is set: when the member's last pause ended, when its last outage
    /// ended, and how many flaps it has had.
    #[serde(skip_serializing_if = "Option::is_none")]
    absences: Option<(Option<u64>, Option<u64>, u32)>,
    /// Tags as they go over the wire, in Base64.
    tags: String,
    /// All of the member's tags in Base64, if they are too long for gossip. `tags` then has only a part of them.
    #[serde(skip_serializing_if = "Option::is_none")]
    long_tags: Option<String>,
    /// The member's protocol versions.
    vsn: [u8; 6],
}

names! {
    /// A member's state, as the file has it.
    enum SavedState {
        /// Includes suspects, because a suspicion does not survive a restart.
        Alive = "alive",
        Failed = "failed",
        Left = "left",
    }
}

/// A member that was removed from the table. It is remembered for a while, so that stale gossip does not bring it back.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Forgotten {
    name: Box<str>,
    addr: SocketAddr,
    incarnation: u32,
    /// When this entry expires.
    until: u64,
}

packed! {
    struct Saved { incarnation, at, members, forgotten, lost_address }
    struct SavedMember {
        name, addr, mapped, incarnation, state, said_goodbye, hearsay, of_file, since, returned, absences, tags,
        long_tags, vsn,
    }
    struct Forgotten { name, addr, incarnation, until }
}

/// How many of the saved members a configuration names, and how many it does not.
pub struct Listed {
    /// The number of saved members that the setting `members` or `join` names.
    pub named: usize,
    /// The number of the other saved members.
    pub unnamed: usize,
}

impl Saved {
    /// Counts the saved members that `config` names in `members` or `join`, and those that it does not.
    pub fn listed_in(&self, config: &Config) -> Listed {
        let named = self.members.iter().filter(|member| member.is_named_in(config)).count();
        Listed { named, unnamed: self.members.len() - named }
    }

    /// The addresses of the members that have not left.
    pub fn addrs(&self) -> impl Iterator<Item = SocketAddr> {
        self.members.iter().filter(|member| member.state != SavedState::Left).map(|member| member.addr)
    }
}

impl SavedMember {
    /// Whether `members` has this member's name, or `join` has its address or its name.
    fn is_named_in(&self, config: &Config) -> bool {
        config.members.contains(&self.name)
            || config.join.iter().any(|target| match target {
                Target::Addr(addr) => *addr == self.addr,
                Target::Name { host, .. } => *host == self.name || Target::are_alike(host, &self.name),
            })
    }
}

/// Rounds a time down for [`Saved::at`], so that the passing of time alone rarely changes the file.
pub fn stamp(unix: Duration) -> u64 {
    unix.as_secs() / STAMP.as_secs() * STAMP.as_secs()
}

/// Reads `null` like a missing field.
fn or_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(field: D) -> Result<T, D::Error> {
    Option::deserialize(field).map(Option::unwrap_or_default)
}
