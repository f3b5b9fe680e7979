//! Key rotation in a running cluster: install a second key, make it primary, remove the old one.

use std::thread;
use std::time::{Duration, Instant};

use serde_json::json;

use crate::cell::{self, Cluster, EVENTUALLY, KEY, SOON, Setting, mostly, seconds};
use crate::support::namespaces::peer::Kind::{Memberlist, Picored, Serf};
use crate::support::namespaces::peer::Peer;
use crate::support::namespaces::{picored, serf};
use crate::support::wait_for;
use crate::watch::Watch;

/// Another key for tests only.
const NEW: &str = "YW5vdGhlciBvbmUsIGZvciB0ZXN0cyBhcyB3ZWxsLi4=";
/// The steps, as Serf names them, and what a file holds after each.
const STEPS: [(&str, &str, &[&str]); 3] =
    [("install", NEW, &[KEY, NEW]), ("use", NEW, &[NEW, KEY]), ("remove", KEY, &[NEW])];
/// The longest suspicion among four (24 s), after two rounds of probes.
const FAILED: Duration = Duration::from_secs(40);
/// Every member is probed within this time, so one with the wrong key would be suspected.
const LOOK: Duration = Duration::from_secs(3);

#[test]
fn by_reload() {
    cell::run("new key by picored reload, node after node", true, node_after_node);
}

fn node_after_node(setting: &Setting) -> String {
    let cluster = Cluster::start(&[Memberlist, Picored, Memberlist, Picored], &setting.options());
    cluster.wait_for_agreement(EVENTUALLY);
    let (watch, began) = (Watch::new(&cluster), Instant::now());
    for (step, key, file) in STEPS {
        for peer in &cluster.peers {
            match peer.kind() {
                Picored => reload(peer.as_ref(), file),
                _ => {
                    let word = if step == "install" { "add" } else { step };
                    peer.tell(&format!("key {word} {key}")).expect("it is allowed");
                }
            }
            stays_whole(&cluster, &watch, &format!("{step} at {}", peer.name()));
        }
    }
    heeds_only_the_new_key(cluster);
    format!("none lost in {}", seconds(began.elapsed()))
}

#[test]
fn by_serf_keys() {
    cell::run("new key by serf keys", true, everywhere_at_once);
}

fn everywhere_at_once(setting: &Setting) -> String {
    let cluster = Cluster::start(&[Serf, Picored, Serf, Picored], &setting.options());
    cluster.wait_for_agreement(EVENTUALLY);
    let (watch, began) = (Watch::new(&cluster), Instant::now());
    for (step, key, file) in STEPS {
        let output = serf::Serf::command(cluster.peers[0].process(), &["keys", &format!("-{step}={key}")]);
        assert!(output.status.success(), "serf keys -{step}: {output:?}");
        for peer in &cluster.peers {
            // The answer comes when the file is written.
            let text = peer.process().folder.read("keys");
            let held: Vec<String> = serde_json::from_str(&text).expect("a list of keys");
            assert_eq!(held, file, "{step}: {}", peer.name());
        }
        stays_whole(&cluster, &watch, step);
    }
    heeds_only_the_new_key(cluster);
    format!("none lost in {}", seconds(began.elapsed()))
}

fn reload(peer: &dyn Peer, keys: &[&str]) {
    let process = peer.process();
    std::fs::write(process.folder.file("keys"), json!(keys).to_string()).expect("own folder");
    let output = picored::Picored::command(process, &["reload"]);
    assert!(output.status.success(), "{output:?}");
}

/// Checks that no member fails and that a period passes without suspicions. A wrong key causes repeated suspicions,
/// whereas a busy machine causes a single one.
fn stays_whole(cluster: &Cluster, watch: &Watch<'_>, what: &str) {
    mostly(|| {
        let look = Watch::new(cluster);
        thread::sleep(LOOK);
        cluster.wait_for_agreement(SOON);
        assert_eq!(watch.failures(), vec![], "after {what}");
        let suspicions = look.suspicions();
        (format!("after {what}: {suspicions:?}"), suspicions.is_empty())
    });
}

/// Proves that the old key is gone: the last member restarts with only that key and cannot join.
fn heeds_only_the_new_key(mut cluster: Cluster) {
    let last = cluster.peers.len() - 1;
    let name = cluster.peers[last].name().to_owned();
    cluster.peers[last].kill();
    cluster.wait_for_all("it failed", FAILED, |peer| peer.is_failed(&name));
    let mark = cluster.peers[last].mark();
    cluster.peers[last].start();
    let refused = || cluster.peers[last].process().log_from(mark).contains("another key");
    wait_for("the old key to be refused", SOON, refused);
    assert!(cluster.peers[..last].iter().all(|peer| !peer.is_alive(&name)), "the old key still opens");
}
