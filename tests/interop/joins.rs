//! Joining, and what members learn about each other.

use std::rc::Rc;
use std::time::{Duration, Instant};

use crate::cell;
use crate::cell::{Cluster, EVENTUALLY, SOON, Setting, TRIES, seconds};
use crate::messages::nothing_is_bad;
use crate::support::namespaces::net::Net;
use crate::support::namespaces::peer::Kind::{self, Memberlist, Picored, Serf};
use crate::support::namespaces::peer::{self, Options, Peer};
use crate::support::namespaces::{picored, serf};
use crate::support::wait_for;

/// A second key for tests only.
const OTHER_KEY: &str = "YW5vdGhlciBvbmUsIGZvciB0ZXN0cyBhcyB3ZWxsLi4=";
/// With the profile local, a push/pull runs every 15 s, the first after 15 to 30 s. In this time two agents start
/// 18, each with one of two peers. The chance that none goes to picored is 1 in 260,000.
const SEVERAL_SYNCS: Duration = Duration::from_secs(150);

cell!(picored_joins_serf, "picored joins Serf", super::serf_and_picored);
fn serf_and_picored(setting: &Setting) -> String {
    one_joins_the_other([Serf, Picored], &setting.options())
}

cell!(serf_joins_picored, "Serf joins picored", super::picored_and_serf);
fn picored_and_serf(setting: &Setting) -> String {
    one_joins_the_other([Picored, Serf], &setting.options())
}

cell!(
    picored_joins_memberlist,
    "picored joins memberlist with Serf's versions",
    super::memberlist_and_picored
);
fn memberlist_and_picored(setting: &Setting) -> String {
    one_joins_the_other([Memberlist, Picored], &setting.options())
}

cell!(
    memberlist_joins_picored,
    "memberlist with Serf's versions joins picored",
    super::picored_and_memberlist
);
fn picored_and_memberlist(setting: &Setting) -> String {
    one_joins_the_other([Picored, Memberlist], &setting.options())
}

cell!(picored_joins_bare, "picored joins stock memberlist", super::bare_and_picored);
fn bare_and_picored(setting: &Setting) -> String {
    let options = Options { bare: true, ..setting.options() };
    one_joins_the_other([Memberlist, Picored], &options)
}

cell!(bare_joins_picored, "stock memberlist joins picored", super::picored_and_bare);
fn picored_and_bare(setting: &Setting) -> String {
    let options = Options { bare: true, ..setting.options() };
    one_joins_the_other([Picored, Memberlist], &options)
}

/// Checks that both learn the other's name, address and tags. The time counts from the newcomer's start.
fn one_joins_the_other(kinds: [Kind; 2], options: &Options) -> String {
    let options = options.clone().tag("site", "north").tag("role", "web");
    let mut cluster = Cluster::start(&kinds[..1], &options);
    cluster.net.add_node();
    let began = Instant::now();
    cluster.add(kinds[1], &options);
    // The join's push/pull must achieve this, not later gossip.
    cluster.wait_for_agreement(SOON);
    let took = began.elapsed();
    for (peer, other) in [(0, 1), (1, 0)] {
        let other = &cluster.peers[other];
        let member = cluster.peers[peer].members().remove(other.name()).expect("they agree");
        assert_eq!(member.addr, other.addr().to_string());
        // A bare program has no metadata by default.
        if !(options.bare && other.kind() == Memberlist) {
            let tags = (member.tags["site"].as_str(), member.tags["role"].as_str());
            assert_eq!(tags, ("north", "web"), "as {} sees {}", cluster.peers[peer].name(), other.name());
        }
    }
    seconds(took)
}

cell!(mixed, "2 picored, 2 Serf, 1 memberlist agree", super::five);
fn five(setting: &Setting) -> String {
    five_agree([Picored, Serf, Memberlist, Serf, Picored], &setting.options())
}

cell!(mixed_bare, "2 picored, 3 stock memberlist agree", super::five_bare);
fn five_bare(setting: &Setting) -> String {
    let options = Options { bare: true, ..setting.options() };
    five_agree([Memberlist, Picored, Memberlist, Picored, Memberlist], &options)
}

/// Measures the time from the first start to agreement, with and without picored. Most attempts must be fast
/// enough. Among any five members, gossip misses one in about 1 % of starts.
fn five_agree(kinds: [Kind; 5], options: &Options) -> String {
    let real = kinds.map(|kind| match kind {
        Picored if options.bare => Memberlist,
        Picored => Serf,
        kind => kind,
    });
    let [ours, theirs] = [kinds, real].map(|kinds| {
        [(); TRIES].map(|()| {
            let net = Rc::new(Net::new(5));
            let mut cluster = Cluster { peers: Vec::new(), net };
            let began = Instant::now();
            kinds.iter().for_each(|&kind| cluster.add(kind, options));
            cluster.wait_for_agreement(EVENTUALLY);
            began.elapsed()
        })
    });
    let late = |took: [Duration; TRIES]| took.iter().filter(|took| **took > SOON).count();
    let list = |took: [Duration; TRIES]| match late(took) {
        0 => took.map(seconds).join(", "),
        late => format!("{} ({late} of {TRIES} beyond {SOON:?})", took.map(seconds).join(", ")),
    };
    let figures = format!("{}; real peers alone {}", list(ours), list(theirs));
    assert!(2 * late(ours) < TRIES, "{figures}");
    figures
}

/// Without this test, the encrypted cells would not prove that the key is used.
#[test]
fn another_key_keeps_them_apart() {
    cell::run("another key keeps them apart, either way", true, apart);
}

fn apart(setting: &Setting) -> String {
    let options = setting.options();
    let other = Options { keys: vec![OTHER_KEY.into()], ..options.clone() };
    let net = Rc::new(Net::new(2));
    let agent = peer::start(Serf, &net, 1, "n1", options);
    let mut ours = peer::start(Picored, &net, 2, "n2", other);
    let says = |peer: &dyn Peer, mark: u64, words: &str| {
        let said = || peer.process().log_from(mark).contains(words);
        wait_for(&format!("{} to say {words:?}", peer.name()), SOON, said);
    };
    let marks = [&agent, &ours].map(|peer| peer.mark());
    let output = serf::Serf::command(agent.process(), &["join", &ours.addr().to_string()]);
    assert!(!output.status.success(), "{output:?}");
    says(agent.as_ref(), marks[0], "Failed to join");
    says(ours.as_ref(), marks[1], "kind=wrong-key");
    let marks = [&agent, &ours].map(|peer| peer.mark());
    ours.kill();
    ours.process_mut().options.join = vec![agent.addr()];
    ours.start();
    let refused = format!(
        "event=join-failed: {} could not be joined: it is reachable, but its answer is unreadable (another key",
        agent.addr()
    );
    says(ours.as_ref(), marks[1], &refused);
    says(agent.as_ref(), marks[0], "No installed keys could decrypt the message");
    assert_eq!(agent.members().keys().collect::<Vec<_>>(), ["n1"]);
    assert_eq!(ours.members().keys().collect::<Vec<_>>(), ["n2"]);
    "refused by both, and said why".into()
}

cell!(tags, "tags both ways; push/pulls without a complaint", super::tags_and_syncs);
fn tags_and_syncs(setting: &Setting) -> String {
    // A push/pull every 15 s.
    let options = Options { profile: "local", ..setting.options() };
    let mut cluster = Cluster::start(&[Serf], &options.clone().tag("role", "db"));
    cluster.add(Picored, &options.clone().tag("dc", "fra"));
    cluster.add(Serf, &options.clone().tag("role", "web"));
    cluster.wait_for_agreement(EVENTUALLY);

    let answer = serf::Serf::ask(cluster.peers[2].process());
    let found = answer["members"].as_array().into_iter().flatten().find(|member| member["name"] == "n2");
    let tags = &found.expect("they agree")["tags"];
    assert_eq!(tags["dc"], "fra", "{tags}");
    assert_eq!(tags["cluster"], "default", "{tags}");
    let answer = picored::Picored::ask(cluster.peers[1].process(), &["members"]);
    let found = answer["members"].as_array().into_iter().flatten().find(|member| member["name"] == "n1");
    assert_eq!(found.expect("they agree")["tags"]["role"], "db", "{answer}");

    // Right after joins, Serf can lose its own broadcast and time out. memberlist's queue.go reuses the IDs of entries.
    let set_tag = || serf::Serf::command(cluster.peers[0].process(), &["tags", "-set", "role=cache"]);
    let output = Some(set_tag()).filter(|output| output.status.success()).unwrap_or_else(set_tag);
    assert!(output.status.success(), "{output:?}");
    let changed = cluster.wait_for_all("n1's tag is changed", EVENTUALLY, |peer| {
        peer.members().remove("n1").is_some_and(|member| member.tags["role"] == "cache")
    });
    // Count the push/pulls that each side started; here a stream comes from its opener's address. picored's first
    // one is its join.
    let addr = cluster.peers[1].addr();
    let (by_serf, by_picored) = (format!("push/pull sync with: n2 {addr}"), format!("from={}:", addr.ip()));
    wait_for("push/pulls either way", SEVERAL_SYNCS, || {
        let count = |what: &str| -> usize {
            let serfs = cluster.peers.iter().filter(|peer| peer.kind() == Serf);
            serfs.map(|peer| peer.log().lines().filter(|line| line.contains(what)).count()).sum()
        };
        count(&by_serf) >= 1 && count(&by_picored) >= 2
    });
    assert_quiet(&cluster);
    format!("changed tag {}", seconds(changed))
}

/// Checks that no member logged a complaint and that picored counted no bad input.
fn assert_quiet(cluster: &Cluster) {
    for peer in &cluster.peers {
        let log = peer.log();
        let bad: Vec<_> = match peer.kind() {
            Picored => log.lines().filter(|line| is_complaint(line)).collect(),
            _ => log.lines().filter(|line| line.contains("[ERR]") || line.contains("[WARN]")).collect(),
        };
        assert!(bad.is_empty(), "{} {:?}: {bad:#?}", peer.name(), peer.kind());
        if peer.kind() == Picored {
            assert!(nothing_is_bad(peer.as_ref()), "{}", peer.log());
        }
    }
}

/// Ignores warnings about settings that have no effect yet.
fn is_complaint(line: &str) -> bool {
    (line.contains(" ERROR ") || line.contains(" WARN ")) && !line.contains("event=config")
}
