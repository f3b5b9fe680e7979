//! Plays the members of a large cluster for several real nodes, and gossips the changes that `scripts/dev/churn` asks for.
//!
//! `crowd --churn PORT COUNT TAGS NAME=ADDRESS...` has the members' tags as a JSON object, and then the real nodes. Each
//! line of standard input is one change of a random member: `tag`, `death` or `return`. A real node gets as many datagrams,
//! pings and push/pulls as in a cluster of real nodes with the default timing.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use picored::config::profile;
use picored::membership::Timing;
use picored::wire::packet::Builder;
use picored::wire::serf::encode_tags;
use picored::wire::{Claim, Message};

use crate::{Crowd, Player, nonce, random};

/// The first members may be published, and never change.
const STEADY: usize = 3;
/// The time from the suspicion of a member until it is declared dead.
const SUSPICION: Duration = Duration::from_secs(5);

type Tags = BTreeMap<String, String>;

/// A message that is being gossiped.
struct News {
    bytes: Vec<u8>,
    from: Instant,
    sent: u32,
}

struct Churn {
    crowd: Arc<Crowd>,
    nodes: Vec<(String, SocketAddr)>,
    tags: Tags,
    timing: Timing,
    members: usize,
    news: Mutex<Vec<News>>,
}

pub fn run(args: &[String]) {
    let [port, count, tags, nodes @ ..] = args else {
        panic!("crowd --churn PORT COUNT TAGS NAME=ADDRESS...")
    };
    let count: usize = count.parse().expect("a count");
    let tags: Tags = serde_json::from_str(tags).expect("an object of strings");
    let nodes = Vec::from_iter(nodes.iter().map(|node| {
        let (name, addr) = node.split_once('=').expect("NAME=ADDRESS");
        (name.to_owned(), addr.parse().expect("address and port"))
    }));

    let churn = Arc::new(Churn {
        crowd: Crowd::listen(port.parse().expect("a port"), count, &encode(&tags)),
        members: count + nodes.len(),
        nodes,
        tags,
        timing: profile::timing("picored"),
        news: Mutex::default(),
    });
    for work in [Churn::gossip, Churn::ping, Churn::synchronise] {
        let churn = Arc::clone(&churn);
        thread::spawn(move || work(&churn));
    }
    for line in std::io::stdin().lines() {
        churn.change(&line.expect("text"));
    }
}

fn encode(tags: &Tags) -> Vec<u8> {
    encode_tags(tags.iter().map(|(name, value)| (&**name, &**value)))
}

impl Churn {
    fn change(&self, kind: &str) {
        let mut players = self.crowd.players.lock().expect("no panic");
        let (steady, others) = players.split_at_mut(STEADY);
        let mut candidates = Vec::from_iter(others.iter_mut().filter(|one| one.dead == (kind == "return")));
        let player = candidates.swap_remove(random(candidates.len()));

        match kind {
            "death" => {
                player.dead = true;
                let claim =
                    Claim { node: &player.name, from: &steady[0].name, incarnation: player.incarnation };
                self.tell(&Message::Suspect(claim), Duration::ZERO);
                return self.tell(&Message::Dead(claim), SUSPICION);
            }
            "return" => player.dead = false,
            "tag" => self.switch_app(player),
            _ => panic!("no such change: {kind}"),
        }
        player.incarnation += 1;
        self.tell(&player.alive(self.crowd.port), Duration::ZERO);
    }

    /// Lets the member's app go down, or come up again.
    fn switch_app(&self, player: &mut Player) {
        let mut tags = self.tags.clone();
        if player.meta == encode(&tags) {
            tags.insert("a.web".into(), "down".into());
            tags.insert("w.web".into(), "http://127.0.0.1/: HTTP 502".into());
        }
        player.meta = encode(&tags);
    }

    fn tell(&self, message: &Message<'_>, delay: Duration) {
        let mut bytes = Vec::new();
        message.encode(&mut bytes);
        self.news.lock().expect("no panic").push(News { bytes, from: Instant::now() + delay, sent: 0 });
    }

    /// On average, a node receives as many datagrams as it sends, and each message as often as it sends it.
    fn gossip(&self) {
        let times = self.timing.retransmit_mult * (self.members.ilog10() + 1);
        loop {
            thread::sleep(self.timing.gossip_interval / self.timing.gossip_nodes as u32);
            let mut queue = self.news.lock().expect("no panic");
            queue.sort_by_key(|news| news.sent);

            let mut builder = Builder::default();
            for news in queue.iter_mut().filter(|news| news.from <= Instant::now()) {
                if news.bytes.len() <= builder.room(&self.crowd.envelope) {
                    builder.push(&news.bytes);
                    news.sent += 1;
                }
            }
            queue.retain(|news| news.sent < times);

            if !builder.is_empty() {
                let mut packet = Vec::new();
                builder.finish(&self.crowd.envelope, nonce(), true, &mut packet);
                for (_, addr) in &self.nodes {
                    let _ = self.crowd.socket.send_to(&packet, addr);
                }
            }
        }
    }

    fn ping(&self) {
        for seq in 1_000_000..=u32::MAX {
            self.nodes.iter().for_each(|(name, addr)| self.crowd.ping(name, *addr, seq));
            thread::sleep(self.timing.probe_interval);
        }
    }

    /// Joins each node, and then exchanges the table at the interval of memberlist's pushPullScale.
    fn synchronise(&self) {
        let scale = 1 + self.members.div_ceil(32).next_power_of_two().ilog2();
        for round in 0..=u32::MAX {
            for (_, addr) in &self.nodes {
                self.crowd.push_pull(*addr, round == 0);
            }
            thread::sleep(self.timing.push_pull_interval * scale);
        }
    }
}
