//! The simulated network. Datagrams can be lost, delayed or duplicated. Streams keep their order, but can stall.
//! Nodes are identified by index.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use picored::membership::StreamId;
use picored::rng::Rng;
use picored::time::Instant;

use crate::{millis, secs};

/// The largest UDP payload over IPv4.
pub const DATAGRAM_MAX: usize = 65_507;
/// A TCP segment's retransmissions end here; later ones would come after every timeout anyway.
const RETRANSMISSIONS_MAX: u32 = 5;

/// The index that stands for all hosts outside the cluster, including witnesses.
pub const INTERNET: usize = usize::MAX - 1;

/// How all links behave.
#[derive(Clone, Debug)]
pub struct Link {
    /// One way.
    pub delay: Duration,
    /// Added at random.
    pub jitter: Duration,
    /// The fraction of datagrams that is lost. Loss only delays streams.
    pub loss: f64,
    /// The fraction of datagrams that arrives twice.
    pub duplicates: f64,
    /// The fraction of datagrams that is delayed by up to [`Link::held_up`].
    pub reordered: f64,
    pub held_up: Duration,
}

impl Default for Link {
    fn default() -> Self {
        Self {
            delay: millis(2),
            jitter: millis(8),
            loss: 0.0,
            duplicates: 0.0,
            reordered: 0.0,
            held_up: millis(400),
        }
    }
}

/// What travels on a stream.
#[derive(Clone, Debug)]
pub enum Segment {
    /// A connection request, which the other machine's kernel handles.
    Syn,
    /// That kernel's answer.
    Established,
    Data(Vec<u8>),
    /// The stream ended for this reason. An empty reason means an orderly close.
    End(&'static str),
}

/// One end of a stream. `life` distinguishes the processes of a node across restarts.
#[derive(Clone, Debug)]
pub struct End {
    pub node: usize,
    pub life: u32,
    pub id: StreamId,
    /// Not accepted yet, closed by its process, or its process is gone.
    pub gone: bool,
}

pub struct Stream {
    /// The opener, then the acceptor.
    pub ends: [End; 2],
    pub to: SocketAddr,
    /// The arrival time of the last segment to each end. Later segments cannot overtake it.
    last: [Instant; 2],
    /// A segment hit a cut link, so the stream silently stalls.
    broken: bool,
}

pub struct Net {
    pub link: Link,
    /// Directed: datagrams from the first to the second vanish.
    cuts: BTreeSet<(usize, usize)>,
    /// Like `cuts`, but only for the gossip port.
    blocked: BTreeSet<(usize, usize)>,
    /// Connections from the first to the apps of the second are dropped.
    pub firewalls: BTreeSet<(usize, usize)>,
    /// These nodes' lines are down. [`Net::heal`] does not end that.
    offline: BTreeSet<usize>,
    /// Counts the changes of the cuts, the blocks and the lines.
    pub changes: u64,
    /// All UDP is lost, but TCP works.
    pub drops_datagrams: bool,
    /// A node, and the share of its datagrams that is lost in each direction.
    pub lossy_node: Option<(usize, f64)>,
    /// This node's gossip gets through only by UDP.
    pub without_streams: Option<usize>,
    /// The streams that this node opens get through even where gossip is blocked, as through a carrier's NAT.
    pub calls_out: Option<usize>,
    pub streams: BTreeMap<u64, Stream>,
    streams_made: u64,
    rng: Rng,
    pub datagrams: u64,
    pub bytes: u64,
    /// Bytes sent on streams.
    pub stream_bytes: u64,
}

impl Net {
    pub fn new(seed: u64) -> Self {
        Self {
            link: Link::default(),
            cuts: BTreeSet::new(),
            blocked: BTreeSet::new(),
            firewalls: BTreeSet::new(),
            offline: BTreeSet::new(),
            changes: 0,
            drops_datagrams: false,
            lossy_node: None,
            without_streams: None,
            calls_out: None,
            streams: BTreeMap::new(),
            streams_made: 0,
            rng: Rng::new(seed),
            datagrams: 0,
            bytes: 0,
            stream_bytes: 0,
        }
    }

    pub fn cut_one_way(&mut self, from: usize, to: usize) {
        self.changes += 1;
        self.cuts.insert((from, to));
    }

    pub fn heal_one_way(&mut self, from: usize, to: usize) {
        self.changes += 1;
        self.cuts.remove(&(from, to));
    }

    pub fn heal(&mut self) {
        self.changes += 1;
        self.cuts.clear();
        self.blocked.clear();
        self.firewalls.clear();
    }

    pub fn block_gossip(&mut self, from: usize, to: usize) {
        self.changes += 1;
        self.blocked.insert((from, to));
    }

    pub fn set_offline(&mut self, node: usize, is_offline: bool) {
        self.changes += 1;
        _ = if is_offline { self.offline.insert(node) } else { self.offline.remove(&node) };
    }

    /// Whether all traffic is dropped.
    pub fn is_cut(&self, from: usize, to: usize) -> bool {
        let is_offline = self.offline.contains(&from) || self.offline.contains(&to);
        self.cuts.contains(&(from, to)) || (is_offline && from != to)
    }

    /// Whether gossip is dropped.
    pub fn is_shut(&self, from: usize, to: usize) -> bool {
        self.is_cut(from, to) || self.blocked.contains(&(from, to))
    }

    /// Nothing is cut or blocked anywhere, and little is lost.
    pub fn is_whole(&self) -> bool {
        self.cuts.is_empty() && self.blocked.is_empty() && self.offline.is_empty() && self.link.loss < 0.1
    }

    /// Returns the arrival times of a datagram: none if it is lost, two if it is duplicated.
    pub fn datagram(&mut self, now: Instant, from: usize, to: usize, len: usize) -> [Option<Instant>; 2] {
        self.datagrams += 1;
        self.bytes += len as u64;
        let loss = match self.lossy_node {
            Some((node, loss)) if node == from || node == to => loss,
            _ => self.link.loss,
        };
        if self.drops_datagrams || len > DATAGRAM_MAX || self.is_shut(from, to) || self.chance(loss) {
            return [None; 2];
        }
        let second = self.chance(self.link.duplicates).then(|| now + self.delay(true));
        [Some(now + self.delay(true)), second]
    }

    fn delay(&mut self, may_be_held_up: bool) -> Duration {
        let mut delay = self.link.delay + self.rng.duration_below(self.link.jitter);
        if may_be_held_up && self.chance(self.link.reordered) {
            delay += self.rng.duration_below(self.link.held_up);
        }
        delay
    }

    /// Draws no random number for probability 0, which keeps quiet networks fast and their traces stable.
    fn chance(&mut self, probability: f64) -> bool {
        probability > 0.0 && self.rng.chance(probability)
    }

    /// A new stream; the acceptor's end is filled in by [`Net::accepted`].
    pub fn open(&mut self, opener: End, to: SocketAddr) -> u64 {
        let unknown = End { node: usize::MAX, life: 0, id: 0, gone: true };
        self.streams_made += 1;
        let stream = Stream { ends: [opener, unknown], to, last: [Instant::ZERO; 2], broken: false };
        self.streams.insert(self.streams_made, stream);
        self.streams_made
    }

    pub fn accepted(&mut self, number: u64, acceptor: End) {
        if let Some(stream) = self.streams.get_mut(&number) {
            stream.ends[1] = acceptor;
        }
    }

    /// The stream and the end (0 or 1) that this process knows by `id`.
    pub fn find(&self, node: usize, life: u32, id: StreamId) -> Option<(u64, usize)> {
        self.streams.iter().find_map(|(&number, stream)| {
            let is_it = |end: &End| !end.gone && end.node == node && end.life == life && end.id == id;
            stream.ends.iter().position(is_it).map(|end| (number, end))
        })
    }

    /// When a segment that `from` sends now towards the end `towards` arrives; `None`: never.
    pub fn segment(
        &mut self,
        now: Instant,
        number: u64,
        from: usize,
        to: usize,
        towards: usize,
        segment: &Segment,
    ) -> Option<Instant> {
        let cut = self.is_shut(from, to) || self.is_shut(to, from);
        let stream = self.streams.get_mut(&number)?;
        let is_call_out = self.calls_out == Some(stream.ends[0].node);
        stream.broken |= (cut && !is_call_out) || [Some(from), Some(to)].contains(&self.without_streams);
        if stream.broken {
            return None;
        }
        let mut delay = self.delay(false);
        // RFC 6298: the first retransmission of a SYN comes after 1 s, of data after 200 ms on Linux.
        let first =
            if matches!(segment, Segment::Syn | Segment::Established) { secs(1) } else { millis(200) };
        for attempt in 0..RETRANSMISSIONS_MAX {
            if !self.chance(self.link.loss) {
                break;
            }
            delay += first * 2u32.pow(attempt);
        }
        let stream = self.streams.get_mut(&number)?;
        let at = (now + delay).max(stream.last[towards]);
        stream.last[towards] = at;
        Some(at)
    }

    /// Splits bytes into the chunks in which they arrive.
    pub fn chunks(&mut self, bytes: Vec<u8>) -> Vec<Vec<u8>> {
        if bytes.len() < 2 || self.rng.chance(0.5) {
            return vec![bytes];
        }
        let (head, tail) = bytes.split_at(1 + self.rng.below(bytes.len() - 1));
        vec![head.to_vec(), tail.to_vec()]
    }

    /// Closes one end. The stream is removed when both are closed.
    pub fn close_end(&mut self, number: u64, end: usize) {
        let Some(stream) = self.streams.get_mut(&number) else { return };
        stream.ends[end].gone = true;
        // While the SYN is in flight, the accepting end has no node yet.
        if stream.ends.iter().all(|end| end.gone) {
            self.streams.remove(&number);
        }
    }

    /// The ends that a process has.
    pub fn ends_of(&self, node: usize, life: u32) -> Vec<(u64, usize)> {
        let mut found = Vec::new();
        for (&number, stream) in &self.streams {
            for (index, end) in stream.ends.iter().enumerate() {
                if !end.gone && end.node == node && end.life == life {
                    found.push((number, index));
                }
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stream(net: &mut Net) -> u64 {
        let end = |node| End { node, life: 1, id: 7, gone: false };
        let number = net.open(end(0), crate::engine::settings::first_address(1));
        net.accepted(number, end(1));
        number
    }

    #[test]
    fn a_healthy_link_delivers_once_and_a_cut_link_never() {
        let mut net = Net::new(1);
        net.cut_one_way(0, 1);
        for _ in 0..100 {
            std::assert_matches!(net.datagram(Instant::ZERO, 1, 0, 100), [Some(_), None]);
            assert_eq!(net.datagram(Instant::ZERO, 0, 1, 100), [None; 2]);
        }
        assert_eq!(net.datagram(Instant::ZERO, 1, 0, DATAGRAM_MAX + 1), [None; 2]);
    }

    #[test]
    fn loss_and_duplication_match_their_rates() {
        let mut net = Net::new(1);
        (net.link.loss, net.link.duplicates) = (0.25, 0.5);
        let sent: Vec<_> = (0..10_000).map(|_| net.datagram(Instant::ZERO, 0, 1, 100)).collect();
        let lost = sent.iter().filter(|copies| copies[0].is_none()).count();
        let twice = sent.iter().filter(|copies| copies[1].is_some()).count();
        assert!((2_300..2_700).contains(&lost) && (3_500..4_000).contains(&twice), "{lost} {twice}");
    }

    #[test]
    fn a_stream_keeps_its_order_and_stalls_after_a_cut() {
        let mut net = Net::new(1);
        net.link.loss = 0.3;
        let number = stream(&mut net);
        let mut last = Instant::ZERO;
        for _ in 0..1_000 {
            let data = Segment::Data(vec![1]);
            let at = net.segment(Instant::ZERO, number, 0, 1, 1, &data).expect("the link is whole");
            assert!(at >= last);
            last = at;
        }
        net.cut_one_way(1, 0);
        assert_eq!(net.segment(Instant::ZERO, number, 0, 1, 1, &Segment::End("")), None);
        net.heal();
        assert_eq!(net.segment(Instant::ZERO, number, 0, 1, 1, &Segment::End("")), None);
    }

    #[test]
    fn a_stream_is_forgotten_when_both_ends_are_closed() {
        let mut net = Net::new(1);
        let number = stream(&mut net);
        assert_eq!(net.find(1, 1, 7), Some((number, 1)));
        assert_eq!(net.find(1, 2, 7), None, "another life of the process");
        net.close_end(number, 0);
        assert_eq!(net.ends_of(1, 1), [(number, 1)]);
        net.close_end(number, 1);
        assert!(net.streams.is_empty());
    }
}
