//! A stopped process is suspected. If it resumes in time, it refutes that. Otherwise it fails, and is alive again
//! everywhere once it resumes.

use std::thread;
use std::time::{Duration, Instant};

use crate::cell;
use crate::cell::{Cluster, EVENTUALLY, SOON, Setting, mostly, seconds};
use crate::support::namespaces::peer::Kind::{self, Memberlist, Picored, Serf};
use crate::support::wait_for;

/// Suspicion in memberlist's profile lan is 4 s among five at the least, 24 s at the most.
const SUSPICION_MIN: Duration = Duration::from_secs(4);
const SUSPICION_MAX: Duration = Duration::from_secs(24);
/// Two passes of probes plus the longest suspicion, so that even a member that missed the gossip notices.
const FAILED: Duration = Duration::from_secs(40);

const MIXED: [Kind; 5] = [Picored, Serf, Memberlist, Serf, Picored];
/// The last one of each kind.
const EACH: [(Kind, usize); 3] = [(Picored, 4), (Serf, 3), (Memberlist, 2)];

cell!(short, "stopped until suspected, and then refuted after", super::shortly);
fn shortly(setting: &Setting) -> String {
    let mut cluster = Cluster::start(&MIXED, &setting.options());
    EACH.map(|(_, who)| mostly(|| stop_until_suspected(&mut cluster, who))).join(", ")
}

/// Returns the figures, and whether no member failed.
///
/// Serf and memberlist refute only once. If that gossip misses another of them, it declares the suspect failed. picored
/// repeats its own refutation and fetches that of a suspect, so any other failure panics.
fn stop_until_suspected(cluster: &mut Cluster, who: usize) -> (String, bool) {
    cluster.wait_for_agreement(EVENTUALLY);
    let (kind, name) = (cluster.peers[who].kind(), cluster.peers[who].name().to_owned());
    let marks: Vec<u64> = cluster.peers.iter().map(|peer| peer.mark()).collect();
    cluster.peers[who].stop();
    // Only n1 reports suspects.
    let suspected = Instant::now();
    wait_for("the stopped one to be suspected", SOON, || cluster.peers[0].state(&name) == "suspect");
    let suspected = suspected.elapsed();
    // This stays within the shortest suspicion, whichever member raised it first.
    thread::sleep(SUSPICION_MIN / 4);
    cluster.peers[who].cont();
    let refuted = cluster.wait_for_agreement(SUSPICION_MAX);
    // Any suspicion that a member still has ends within this time.
    thread::sleep(SUSPICION_MAX);

    let marked = || cluster.peers.iter().zip(marks.iter().copied());
    let timeout = format!("memberlist: Marking {name} as failed, suspect timeout reached");
    let missed =
        kind != Picored && marked().any(|(peer, mark)| peer.process().log_from(mark).contains(&timeout));
    for (peer, mark) in marked() {
        for other in cluster.peers.iter().map(|other| other.name()) {
            assert!(
                !peer.said_failed(other, mark) || missed && other == name,
                "{} said that {other} failed:\n{}",
                peer.name(),
                peer.process().log_from(mark)
            );
        }
    }
    match missed {
        true => (format!("a peer missed the refutation of {kind}"), false),
        false => (format!("{kind} {} and {}", seconds(suspected), seconds(refuted)), true),
    }
}

cell!(long, "stopped until failed, and then alive again after", super::long_enough);
fn long_enough(setting: &Setting) -> String {
    let mut figures = Vec::new();
    let mut cluster = Cluster::start(&MIXED, &setting.options());
    for (kind, who) in EACH {
        cluster.wait_for_agreement(EVENTUALLY);
        let name = cluster.peers[who].name().to_owned();
        cluster.peers[who].stop();
        let failed = cluster.wait_for_all("it failed", FAILED, |peer| peer.is_failed(&name));
        cluster.peers[who].cont();
        let back = cluster.wait_for_agreement(EVENTUALLY);
        figures.push(format!("{kind} {} and {}", seconds(failed), seconds(back)));
    }
    figures.join(", ")
}
