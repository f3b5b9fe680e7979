//! A handler's gossip tag, `h.HANDLER.APP = STATE:NUMBER:HASH`, and the election of the runner from these tags.
//!
//! For example, `h.dns.web = i:7:1a2b3c4d` says that the node is idle, that its last run of `dns` for `web` had the number
//! 7, and that this run published the set with that hash. Runs are numbered across the cluster, so the greatest number
//! shows who ran last. All nodes compute the runner from the same tags, so the election needs no messages.

use core::fmt;
use core::net::IpAddr;

use crate::encoding::hash::Fnv;
use crate::encoding::names::names;
use crate::membership::Member;
use crate::tags::Name;

/// What one node announces about one job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tag {
    pub state: Availability,
    /// The number of the node's last run, or 0 if it never ran.
    pub number: u32,
    pub hash: Hash,
}

names! {
    /// Whether a node can run the handler.
    #[derive(Default)]
    pub enum Availability {
        Idle = "i",
        Running = "r",
        /// The handler has failed several times in a row on this node, or the node has packet loss. Other nodes go
        /// first.
        Paused = "f",
        /// The node cannot be the runner, for example because the safety rules block it.
        #[default]
        Unable = "n",
    }
}

/// The last field of a tag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hash {
    /// `-`: nothing was published or delivered yet.
    Nothing,
    /// `?`: the run has not ended, or it failed.
    Unknown,
    /// The hash of the published set, or of the last delivered event.
    Of(u32),
}

/// The greatest run number that any version of picored reads.
pub const NUMBER_MAX: u32 = 4_000_000_000;

impl Tag {
    /// The member's tag with this [`key`], if it has a valid one.
    pub fn of(member: &Member, key: &str) -> Option<Self> {
        member.tags().get(Name::Handler(key)).and_then(Self::parse)
    }

    pub fn parse(value: &str) -> Option<Self> {
        let mut fields = value.splitn(3, ':');
        Some(Self {
            state: Availability::parse(fields.next()?)?,
            number: fields.next()?.parse().ok().filter(|&number| number <= NUMBER_MAX)?,
            hash: Hash::parse(fields.next()?)?,
        })
    }
}

impl fmt::Display for Tag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:", self.state, self.number)?;
        match self.hash {
            Hash::Nothing => write!(f, "-"),
            Hash::Unknown => write!(f, "?"),
            Hash::Of(hash) => write!(f, "{hash:08x}"),
        }
    }
}

impl Hash {
    pub fn parse(text: &str) -> Option<Self> {
        match text {
            "-" => Some(Self::Nothing),
            "?" => Some(Self::Unknown),
            _ if text.len() == 8 => u32::from_str_radix(text, 16).ok().map(Self::Of),
            _ => None,
        }
    }

    pub fn value(self) -> Option<u32> {
        if let Self::Of(hash) = self { Some(hash) } else { None }
    }
}

/// What follows `h.` in the tag's name. `event` and `serf` handlers have one tag for all apps.
pub fn key(handler: &str, app: Option<&str>) -> String {
    if let Some(app) = app { format!("{handler}.{app}") } else { handler.into() }
}

/// The inverse of [`key`]: the handler and the app.
pub fn split_key(key: &str) -> (&str, Option<&str>) {
    key.split_once('.').map_or((key, None), |(handler, app)| (handler, Some(app)))
}

/// The handler and the app of each job that the member announces.
pub fn jobs_of(member: &Member) -> impl Iterator<Item = (&str, &str)> {
    member.tags().each(Name::Handler).filter_map(|(key, _)| key.split_once('.'))
}

/// Elects the runner from each node's tag. Of the nodes that are able to run, the one that ran last stays the runner.
/// Before the first run, a hash of the handler's and the node's names picks one (rendezvous hashing). Paused nodes
/// count only if no other node is able to run.
pub fn runner<'a>(handler: &str, tags: impl Iterator<Item = (&'a str, Tag)>) -> Option<&'a str> {
    let able = tags.filter(|(_, tag)| tag.state != Availability::Unable);
    let first =
        able.map(|(node, tag)| (tag.state != Availability::Paused, rank(handler, node, tag.number))).max();
    first.map(|(_, rank)| rank.node)
}

/// A node's claim to be the runner. The fields are compared in their order, and the greatest wins.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank<'a> {
    last_run: u32,
    /// The rendezvous hash of a node that has never run the handler, and otherwise 0.
    weight: u64,
    node: &'a str,
}

/// The rank of `node`, whose tag has the run number `last_run`.
pub(super) fn rank<'a>(handler: &str, node: &'a str, last_run: u32) -> Rank<'a> {
    Rank { last_run, weight: if last_run == 0 { rendezvous(handler, node) } else { 0 }, node }
}

/// The weight of `node` for `handler` in rendezvous hashing (Thaler and Ravishankar 1998). The hash FNV-1a mixes its
/// last bytes badly, so the result is scrambled once more by `Rng`, which is SplitMix64.
fn rendezvous(handler: &str, node: &str) -> u64 {
    let low = Fnv::start().field(handler.as_bytes()).field(node.as_bytes()).hash();
    let high = Fnv::start().field(node.as_bytes()).field(handler.as_bytes()).hash();
    crate::rng::Rng::new((u64::from(high) << 32) | u64::from(low)).next_u64()
}

/// Hashes sorted addresses, skipping duplicates. Each contributes the byte 4 or 6, then its bytes in network order.
pub fn set_hash(addrs: impl Iterator<Item = IpAddr>) -> u32 {
    let mut hash = Fnv::start();
    let mut last = None;
    for addr in addrs {
        if last == Some(addr) {
            continue;
        }
        last = Some(addr);

        match addr {
            IpAddr::V4(v4) => hash.write(&[4]).write(&v4.octets()),
            IpAddr::V6(v6) => hash.write(&[6]).write(&v6.octets()),
        };
    }
    hash.hash()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tag_reads_back_as_it_was_written() {
        for text in ["i:0:-", "r:41:?", "i:41:00c0ffee", "f:7:?", "n:4000000000:deadbeef"] {
            assert_eq!(Tag::parse(text).map(|r| r.to_string()).as_deref(), Some(text));
        }
    }

    #[test]
    fn malformed_tags_are_refused() {
        for text in
            ["", "i", "i:1", "x:1:?", "i:1:?:", "i:-1:?", "i:1:c0ffee", "i:4000000001:?", "i:1:zzzzzzzz"]
        {
            assert_eq!(Tag::parse(text), None, "{text}");
        }
    }

    #[test]
    fn the_hash_of_a_set_is_stable_and_tells_sets_apart() {
        let hash = |set: &[&str]| set_hash(set.iter().map(|s| s.parse().expect("an address")));
        assert_eq!(hash(&[]), 0x811c_9dc5);
        // FNV-1a of 04 c0 00 02 01, by hand: other nodes must find the same.
        assert_eq!(hash(&["192.0.2.1"]), Fnv::start().write(&[4, 192, 0, 2, 1]).hash());
        assert_ne!(hash(&["192.0.2.1"]), hash(&["192.0.2.2"]));
        assert_ne!(hash(&["192.0.2.1"]), hash(&["::ffff:192.0.2.1"]));
        assert_eq!(hash(&["192.0.2.1", "192.0.2.1"]), hash(&["192.0.2.1"]));
        assert_eq!(Fnv::start().write(b"foobar").hash(), 0xbf9c_f968, "the published test vector");
    }

    fn shown(state: Availability, number: u32) -> Tag {
        Tag { state, number, hash: Hash::Nothing }
    }

    #[test]
    fn before_the_first_run_the_runner_is_the_same_for_everybody_and_moves_only_if_it_goes() {
        use Availability::{Idle, Paused, Running, Unable};
        let all = [("fra1", Idle), ("par1", Idle), ("nyc1", Running)].map(|(n, s)| (n, shown(s, 0)));
        let first = runner("dns", all.into_iter()).expect("a runner");
        assert_eq!(runner("dns", all.into_iter().rev()), Some(first));
        let without_another = all.into_iter().filter(|(n, _)| *n == first || *n == "fra1");
        assert_eq!(runner("dns", without_another), Some(first));
        for gone in [Paused, Unable] {
            let rest = all.map(|(n, r)| (n, if n == first { shown(gone, 0) } else { r }));
            assert_ne!(runner("dns", rest.into_iter()), Some(first));
        }
        assert!(runner("dns", all.map(|(n, _)| (n, shown(Paused, 0))).into_iter()).is_some());
        assert_eq!(runner("dns", all.map(|(n, _)| (n, shown(Unable, 0))).into_iter()), None);
    }

    #[test]
    fn the_available_node_that_ran_last_is_the_runner() {
        use Availability::{Idle, Paused, Running, Unable};
        for (all, first) in [
            ([("fra1", Idle, 3), ("nyc1", Idle, 7), ("par1", Idle, 0)], "nyc1"),
            ([("fra1", Running, 3), ("nyc1", Unable, 7), ("par1", Idle, 0)], "fra1"),
            ([("fra1", Idle, 3), ("nyc1", Paused, 7), ("par1", Idle, 4)], "par1"),
            ([("fra1", Idle, 7), ("nyc1", Idle, 7), ("par1", Idle, 6)], "nyc1"),
            ([("fra1", Paused, 8), ("nyc1", Paused, 7), ("par1", Unable, 9)], "fra1"),
        ] {
            let all = all.map(|(node, state, number)| (node, shown(state, number)));
            assert_eq!(runner("dns", all.into_iter()), Some(first), "{all:?}");
        }
    }

    #[test]
    fn different_handlers_have_different_runners() {
        let names: Vec<String> = (0..8).map(|n| format!("n{n}")).collect();
        let all = || names.iter().map(|n| (n.as_str(), shown(Availability::Idle, 0)));
        let mut runners: Vec<&str> = (0..64).filter_map(|h| runner(&format!("h{h}"), all())).collect();
        runners.sort_unstable();
        runners.dedup();
        assert!(runners.len() >= 7, "{runners:?}");
    }
}
