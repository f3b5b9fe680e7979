//! The record, its merge, and fetching it from peers.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;
use crate::delivery::inputs::tag::NUMBER_MAX;
use crate::delivery::records::record::RunEntry;
use crate::limits::{FETCH_PEERS_MAX, RECORD_RUNS_MAX};
use crate::safety::addresses::{contains, difference};

fn set(nodes: &[u8]) -> Addresses {
    nodes.iter().map(|&n| Address { addr: ip(n), node: format!("n{n}").into() }).collect()
}

/// `record` after `node` has run to publish `desired`.
fn after(record: &Record, node: &str, desired: &[u8], succeeds: bool) -> Record {
    let (mut record, change) = (record.clone(), record.change_to(&set(desired)));
    record.begin(&node.into(), &change);
    if succeeds {
        record.succeed(node, &change, set(desired));
    }
    record
}

fn first() -> Record {
    after(&Record::default(), "par1", &[1, 2], true)
}

#[test]
fn after_a_failed_run_the_next_one_repeats_or_undoes_each_of_its_changes() {
    let record = after(&first(), "par1", &[2, 3], false);
    assert_eq!((record.certain, record.possibly_published()), (false, Some(set(&[1, 2, 3]))));
    assert_eq!(record.change_to(&set(&[2, 3])), Change::between(&set(&[1]), &set(&[3])));
    assert_eq!(record.change_to(&set(&[1, 2])), Change::between(&set(&[3]), &set(&[1])));
}

#[test]
fn old_runs_drop_out_of_the_record_and_stay_known() {
    let record = (0..200).fold(first(), |record, n| after(&record, &format!("n{n}"), &[1], true));
    assert_eq!(record.runs.len(), RECORD_RUNS_MAX);
    assert_eq!(first().merge(&record), record);
}

#[derive(Clone, Debug)]
enum Step {
    /// A failed run may or may not have written.
    Run {
        node: usize,
        desired: Vec<u8>,
        succeeds: bool,
        writes: bool,
    },
    Fetch {
        node: usize,
        from: usize,
    },
}

fn any_step() -> impl Strategy<Value = Step> {
    let run = (0..3_usize, prop::sample::subsequence(vec![1, 2, 3, 4], 0..=4), any::<[bool; 2]>());
    prop_oneof![
        run.prop_map(|(node, desired, [succeeds, writes])| Step::Run { node, desired, succeeds, writes }),
        (0..3_usize, 0..3_usize).prop_map(|(node, from)| Step::Fetch { node, from }),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 2_000, failure_persistence: None, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default()
    })]

    #[test]
    fn merging_is_commutative_and_idempotent_and_never_misses_what_dns_has(
        steps in prop::collection::vec(any_step(), 0..16),
    ) {
        let (mut records, mut dns) = ([first(), first(), first()], set(&[1, 2]));
        for step in steps {
            match step {
                Step::Fetch { node, from } => records[node] = records[node].merge(&records[from]),
                Step::Run { node, desired, succeeds, writes } => {
                    records[node] = after(&records[node], &format!("n{node}"), &desired, succeeds);
                    dns = if succeeds || writes { set(&desired) } else { dns };
                }
            }
        }
        let [a, b, c] = &records;
        prop_assert_eq!(a.merge(b), b.merge(a));
        prop_assert_eq!(a.merge(b).merge(b), a.merge(b));
        prop_assert_eq!(&a.merge(a), a);
        let all = a.merge(b).merge(c);
        prop_assert!(all.is_valid() && (!all.certain || all.doubtful.is_empty()));
        let wrong = Change::between(all.addresses(), &dns).addresses();
        prop_assert_eq!(difference(&wrong, &all.doubtful), []);
    }
}

fn beside(peers: &[&str]) -> Scene {
    peers.iter().fold(Scene::new(sync_one()), |scene, peer| {
        scene.other(peer, &[("h.dns.web", "n:0:-"), ("v", "0.10.0")])
    })
}

fn json(kind: &str, record: Record) -> Vec<u8> {
    serde_json::to_vec(&[SharedRecord {
        said: None,
        words: Vec::new(),
        handler: "dns".into(),
        kind: kind.into(),
        app: "web".into(),
        record,
    }])
    .expect("JSON")
}

/// Answers requests until there are no more, and returns the peers that were asked.
fn answer(scene: &mut Scene, answer: Option<&[u8]>) -> Vec<String> {
    let mut asked = Vec::new();
    scene.look();
    while let Some(node) = scene.asked_peer() {
        scene.delivery.handle_records(scene.now, &node, answer);
        scene.look();
        asked.push(node.to_string());
    }
    asked
}

#[test]
fn a_new_node_waits_for_its_peers_records_even_if_no_tag_shows_a_run() {
    let mut scene = beside(&["nyc1"]);
    scene.run_for(secs(5));
    assert_eq!(answer(&mut scene, Some(&json("sync one", first()))), ["nyc1"]);
    scene.run_for(secs(500));
    assert_eq!((scene.published(), scene.actions), (Some(set(&[1, 2])), vec![]));
}

#[test]
fn only_a_few_peers_are_asked_at_the_start() {
    let names: Vec<String> = (0..50).map(|n| format!("n{n}")).collect();
    let mut scene = beside(&names.iter().map(String::as_str).collect::<Vec<_>>());
    assert_eq!(answer(&mut scene, Some(b"[]")).len(), FETCH_PEERS_MAX);
}

#[test]
fn a_silent_peer_delays_no_run_and_is_asked_again() {
    let mut scene = beside(&["nyc1"]);
    assert_eq!(answer(&mut scene, None), ["nyc1"]);
    scene.run_for(secs(29));
    assert_eq!((scene.asked_peer(), scene.runs().len()), (None, 1));
    scene.run_for(secs(1));
    assert_eq!(scene.asked_peer().as_deref(), Some("nyc1"));
}

#[test]
fn a_run_is_fetched_from_its_node_then_from_others_and_is_lost_after_ten_seconds() {
    let mut scene = beside(&["nyc1", "par1"]);
    answer(&mut scene, Some(&json("sync one", first())));
    scene.tag("par1", &[("h.dns.web", "n:2:12345678"), ("v", "0.10.0")]);
    let mut asked = Vec::new();
    for _ in 0..10 {
        asked.extend(answer(&mut scene, None));
        assert_eq!(scene.runs(), []);
        scene.run_for(secs(1));
    }
    assert!(asked.len() == 10 && asked[0] == "par1" && asked.contains(&"nyc1".into()), "{asked:?}");
    let record = scene.delivery.jobs().next().expect("a job").1.record();
    assert!(contains(&record.doubtful, ip(3)));
    scene.run_for(secs(3));
    assert_eq!(env(&scene.only_run().1, "PICORED_REMOVE"), "192.0.2.3");
}

#[test]
fn broken_records_and_those_of_another_kind_of_handler_are_ignored() {
    let unsorted = Record { published: Some(set(&[2, 1])), ..first() };
    let all_known = Record { known_below: u32::MAX, ..first() };
    let mut used_up = first();
    used_up.add_run(&"nyc1".into(), RunEntry { number: NUMBER_MAX, hash: Some(1) });
    for bad in [
        json("sync one", used_up),
        json("picored1 one", first()),
        json("sync one", unsorted),
        json("sync one", all_known),
        b"[{".to_vec(),
    ] {
        let mut scene = beside(&["nyc1"]);
        assert_eq!(answer(&mut scene, Some(&bad)), ["nyc1"]);
        assert_eq!(scene.published(), None);
    }
}

#[test]
fn a_reload_asks_the_peers_again_only_for_a_new_job() {
    let mut scene = beside(&["nyc1"]);
    answer(&mut scene, Some(&json("sync one", first())));
    for (apps, requests) in [(vec!["web".into()], 0), (vec!["mail".into(), "web".into()], 1)] {
        scene.delivery.reconfigure(&[Config { apps, ..sync_one() }], scene.now);
        assert_eq!(answer(&mut scene, Some(b"[]")).len(), requests);
    }
}

#[test]
fn a_forgotten_run_is_waited_for_unless_another_has_followed_it() {
    let unfinished = after(&first(), OWN, &[1], false);
    for (record, tag) in [(after(&unfinished, "par1", &[1, 2], true), "i:4:?"), (unfinished, "r:3:?")] {
        let mut scene = beside(&["nyc1"]);
        answer(&mut scene, Some(&json("sync one", record)));
        assert_eq!(scene.tag_shown(), tag);
    }
}

#[test]
fn a_runner_that_cannot_decide_hands_over() {
    let mut scene = Scene::new(sync_one()).settled().other("par1", &[("h.dns.web", "i:0:-")]);
    scene.goal = None;
    scene.look();
    assert_eq!(scene.status(|status| status.runner.clone()).as_deref(), Some("par1"));
}
