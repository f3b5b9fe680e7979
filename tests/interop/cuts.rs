//! The cable of one node is pulled for a minute and plugged in again.

use std::rc::Rc;
use std::thread;
use std::time::{Duration, Instant};

use crate::cell;
use crate::cell::{Cluster, EVENTUALLY, Setting, mostly};
use crate::support::namespaces::net::Net;
use crate::support::namespaces::peer::Kind::{Memberlist, Picored, Serf};
use crate::support::namespaces::peer::Options;
use crate::watch::{cluster_from, seconds, times};

const CUT: Duration = Duration::from_mins(1);
/// The limit for a cluster with picored to heal.
const WHOLE: Duration = Duration::from_secs(10);
/// How long the test waits to measure Serf.
const PATIENCE: Duration = Duration::from_mins(1);

cell!(joiner, "Recovery after picored was cut off for 60 s", super::joiner_);
fn joiner_(setting: &Setting) -> String {
    cut(5, &setting.options())
}

cell!(joined, "Recovery after the seed picored was cut off for 60 s", super::joined_);
fn joined_(setting: &Setting) -> String {
    cut(1, &setting.options())
}

cell!(
    default_profile,
    "Recovery after the seed picored was cut off for 60 s, default profile",
    super::default_profile_
);
fn default_profile_(setting: &Setting) -> String {
    let mut options = setting.options();
    options.config["profile"] = "picored".into();
    cut(1, &options)
}

/// Disconnects and reconnects one of two picored nodes in a mixed cluster. For comparison, does the same to one of
/// three Serf agents.
fn cut(place: u8, options: &Options) -> String {
    let net = Rc::new(Net::new(8));
    let mixed = cluster_from(&net, 1, &[Picored, Serf, Memberlist, Serf, Picored], options);
    let agents = cluster_from(&net, 6, &[Serf, Serf, Serf], options);
    // Gossip may miss a member until its next push/pull.
    mostly(|| {
        mixed.wait_for_agreement(EVENTUALLY);
        agents.wait_for_agreement(EVENTUALLY);
        let began = Instant::now();
        net.cut(place);
        net.cut(8);
        thread::sleep(CUT.saturating_sub(began.elapsed()));
        assert_apart(&mixed, &format!("n{place}"));
        assert_apart(&agents, "n8");
        net.heal();
        let [ours, theirs] = times(PATIENCE, [&|| mixed.agrees(), &|| agents.agrees()]);
        let figures = format!("{} (Serf alone {})", seconds(ours, PATIENCE), seconds(theirs, PATIENCE));
        (figures, ours.is_some_and(|ours| ours <= WHOLE))
    })
}

/// Checks that the cut had an effect: all others see the node as failed, and it no longer sees all of them alive.
/// It may not have failed them all, because its bad health score slows its probes.
fn assert_apart(cluster: &Cluster, cut: &str) {
    for peer in &cluster.peers {
        if peer.name() == cut {
            let alive = peer.members().values().filter(|member| member.state == "alive").count();
            assert!(alive < cluster.peers.len(), "{cut} is cut off and still sees all alive");
        } else {
            assert!(peer.is_failed(cut), "{} says of {cut}: {}", peer.name(), peer.state(cut));
        }
    }
}
