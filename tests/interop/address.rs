//! Failed members come back under their names at other addresses.

use std::thread;
use std::time::{Duration, Instant};

use crate::cell;
use crate::cell::{Cluster, EVENTUALLY, Setting};
use crate::support::namespaces::peer::Kind::{Memberlist, Picored, Serf};
use crate::support::namespaces::peer::{Options, Peer};
use crate::support::wait_for;
use crate::watch::seconds;

/// Three of five die at once, so the two survivors have no relay.
const FAILED: Duration = Duration::from_secs(90);
/// Measured from the start of the new process. memberlist holds the name for 30 s or more.
const AT_ONCE: Duration = Duration::from_secs(5);
/// How long the test waits to measure Serf.
const PATIENCE: Duration = Duration::from_mins(1);

/// A member that came back at a new address.
struct Moved {
    name: String,
    addr: String,
    began: Instant,
    picored: Option<Duration>,
    serf: Option<Duration>,
}

cell!(change, "Serf, picored, memberlist return at new addresses", super::change_);
fn change_(setting: &Setting) -> String {
    let mut cluster = Cluster::start(&[Picored, Serf, Picored, Memberlist, Serf], &setting.options());
    cluster.wait_for_agreement(EVENTUALLY);
    let names = ["n2", "n3", "n4"];
    cluster.peers[1..4].iter_mut().for_each(|peer| peer.kill());
    cluster
        .wait_for_all("n2, n3 and n4 failed", FAILED, |peer| names.iter().all(|name| peer.is_failed(name)));

    let mark = cluster.peers[0].mark();
    let mut moved = Vec::new();
    for i in 1..4 {
        let place = cluster.net.add_node();
        let peer = &mut cluster.peers[i];
        peer.move_to(place);
        let (name, addr) = (peer.name().to_owned(), peer.addr().to_string());
        let began = Instant::now();
        peer.start();
        let mut one = Moved { name, addr, began, picored: None, serf: None };
        // Check at least once, however long the start took.
        loop {
            one.picored = one.seen_by(cluster.peers[0].as_ref());
            if one.picored.is_some() {
                break;
            }
            assert!(began.elapsed() < AT_ONCE, "{} is not known at {} after {AT_ONCE:?}", one.name, one.addr);
            thread::sleep(Duration::from_millis(20));
        }
        moved.push(one);
    }
    while moved.iter().any(|one| one.serf.is_none() && one.began.elapsed() < PATIENCE) {
        for one in moved.iter_mut().filter(|one| one.serf.is_none()) {
            one.serf = one.seen_by(cluster.peers[4].as_ref());
        }
        thread::sleep(Duration::from_millis(50));
    }
    // The other picored has moved too and knows all members. No member was declared failed again.
    for peer in [&cluster.peers[0], &cluster.peers[2]] {
        let all = || moved.iter().all(|one| one.seen_by(peer.as_ref()).is_some());
        wait_for(&format!("{} to see who moved", peer.name()), EVENTUALLY, all);
    }
    let log = cluster.peers[0].process().log_from(mark);
    assert!(!log.contains("event=node-failed"), "{log}");
    let list = |times: fn(&Moved) -> Option<Duration>| {
        let times: Vec<_> = moved.iter().map(|one| seconds(times(one), PATIENCE)).collect();
        times.join(", ")
    };
    format!("picored accepts them after {} (Serf after {})", list(|one| one.picored), list(|one| one.serf))
}

impl Moved {
    /// Returns the time since the restart, if `peer` sees the member alive at its new address.
    fn seen_by(&self, peer: &dyn Peer) -> Option<Duration> {
        let member = peer.members().remove(&self.name)?;
        (member.state == "alive" && member.addr == self.addr).then(|| self.began.elapsed())
    }
}

// By default a Serf agent binds to all addresses and encodes its own in 16 bytes. Its peers compare those bytes.
cell!(replace, "picored replaces a Serf agent (same name and address)", super::replace_);
fn replace_(setting: &Setting) -> String {
    let mut cluster = Cluster::start(&[Serf], &setting.options());
    cluster.add(Serf, &Options { args: vec!["-bind=0.0.0.0:7946".into()], ..setting.options() });
    cluster.wait_for_agreement(EVENTUALLY);
    let mut old = cluster.peers.pop().expect("two were started");
    old.kill();
    drop(old);
    let began = Instant::now();
    cluster.add(Picored, &setting.options());
    let is_known = |peer: &dyn Peer| {
        let n2 = peer.members().remove("n2").unwrap_or_default();
        n2.state == "alive" && n2.tags.contains_key("v")
    };
    wait_for("the Serf agent to take picored's word", EVENTUALLY, || is_known(cluster.peers[0].as_ref()));
    format!("accepted after {}", crate::cell::seconds(began.elapsed()))
}
