//! Probes of failed nodes and witnesses.

use super::*;
use crate::check::attempt::Outcome;
use crate::limits::{ADDRESSES_PER_INSTANCE_MAX, VERIFY_TRIES_MAX};
use crate::safety::verify::{
    EndpointProbes, LastProbe, PROBE_TIMEOUT, ProbeId, ProbeKey, ProbeStep, Purpose, UNTRIED_RETRY,
    VERIFY_EVERY, WantedProbe,
};

fn key(node: &str) -> ProbeKey {
    ProbeKey::node("web", &node.into(), Purpose::Failed)
}

fn wanted(node: &str, since: u64, addrs: u8) -> WantedProbe {
    let targets = (1..=addrs).map(|n| Verify::Tcp { port: 443 }.target(ip(n))).collect();
    WantedProbe {
        key: key(node),
        since: at(since),
        targets,
        healthy_peers: vec![].into(),
        request: None,
        needs_reply: false,
        every: VERIFY_EVERY,
    }
}

fn answer() -> Outcome {
    Outcome::Pass("connected".into())
}

fn silence() -> Outcome {
    Outcome::Closed("connection refused".into())
}

fn untried() -> Outcome {
    Outcome::NotTried("too many open files".into())
}

/// Returns the ids of the started and the aborted connections.
fn steps(probes: &mut EndpointProbes) -> (Vec<ProbeId>, Vec<ProbeId>) {
    let (mut started, mut aborted) = (Vec::new(), Vec::new());
    while let Some(step) = probes.poll_step() {
        match step {
            ProbeStep::Start { id, .. } => started.push(id),
            ProbeStep::Abort { id } => aborted.push(id),
        }
    }
    (started, aborted)
}

#[test]
fn all_addresses_are_probed_at_once_and_one_answer_is_enough() {
    let mut probes = EndpointProbes::default();
    probes.want(at(0), vec![wanted("b", 0, 3)]);
    let (started, _) = steps(&mut probes);
    assert_eq!(started.len(), 3);
    assert!(!probes.handle_result(at(1), started[0], &silence()), "two are still open");
    assert!(probes.handle_result(at(2), started[1], &answer()));
    assert_eq!(probes.last(&key("b")), Some(LastProbe { began: at(0), ended: at(2), answered: true }));
    assert_eq!(steps(&mut probes), (vec![], vec![started[2]]));
    assert!(!probes.handle_result(at(3), started[2], &silence()), "too late to matter");
    assert_eq!(probes.next_deadline(), Some(at(30)));
}

#[test]
fn an_answer_to_the_probe_of_a_suspect_replaces_an_older_failure_and_outlasts_that_probe() {
    for purpose in [Purpose::Alarm, Purpose::Suspect(0)] {
        let mut probes = EndpointProbes::default();
        probes.want(at(0), vec![wanted("b", 0, 1)]);
        probes.handle_timeout(at(5));
        steps(&mut probes);

        let suspect = WantedProbe { key: ProbeKey::node("web", &"b".into(), purpose), ..wanted("b", 0, 1) };
        probes.want(at(10), vec![wanted("b", 0, 1), suspect]);
        let (started, _) = steps(&mut probes);
        probes.handle_result(at(11), started[0], &answer());
        probes.want(at(12), vec![wanted("b", 0, 1)]);

        assert_eq!(probes.last(&key("b")), Some(LastProbe { began: at(10), ended: at(11), answered: true }));
    }
}

#[test]
fn a_probe_that_times_out_fails_and_repeats_at_its_interval() {
    let mut probes = EndpointProbes::default();
    probes.want(at(0), vec![wanted("b", 0, 1)]);
    let (first, _) = steps(&mut probes);
    assert_eq!(probes.next_deadline(), Some(at(0) + PROBE_TIMEOUT));
    assert!(probes.handle_timeout(at(5)));
    assert_eq!(probes.last(&key("b")).map(|last| last.answered), Some(false));
    assert_eq!(steps(&mut probes), (vec![], first));
    probes.handle_timeout(at(29));
    assert_eq!(steps(&mut probes).0.len(), 0);
    probes.handle_timeout(at(30));
    assert_eq!(steps(&mut probes).0.len(), 1);
    assert_eq!(
        probes.last(&key("b")).map(|last| last.ended),
        Some(at(5)),
        "the last result stands meanwhile"
    );
}

#[test]
fn a_run_gets_probes_that_began_after_all_its_waits() {
    let mut probes = EndpointProbes::default();
    probes.want(at(0), vec![wanted("b", 0, 1)]);
    let (old, _) = steps(&mut probes);
    probes.refresh(at(3), "web", at(3));
    let (new, aborted) = steps(&mut probes);
    assert_eq!((new.len(), aborted), (1, old), "begun too early: given up for a new one");
    probes.refresh(at(4), "web", at(3));
    assert_eq!(steps(&mut probes), (vec![], vec![]), "one begun since is waited for");
    probes.handle_result(at(4), new[0], &silence());
    probes.refresh(at(5), "web", at(3));
    assert_eq!(steps(&mut probes), (vec![], vec![]), "it is fresh");
    probes.refresh(at(5), "db", at(5));
    assert_eq!(steps(&mut probes), (vec![], vec![]), "another app's");
    probes.refresh(at(20), "web", at(3));
    assert_eq!(
        steps(&mut probes),
        (vec![], vec![]),
        "it counts until its round is over, however long that takes"
    );
    probes.refresh(at(20), "web", at(20));
    assert_eq!(steps(&mut probes).0.len(), 1, "the next round");
}

/// There are far more addresses than connections, and another run keeps requesting newer probes. The round must still
/// end and respect the limit.
#[test]
fn a_round_ends_however_many_there_are_and_however_often_others_ask() {
    const NODES: usize = 40;
    let names: Vec<String> = (0..NODES).map(|n| format!("n{n:02}")).collect();
    for ask_every in [1, 3, 7, 60] {
        let mut probes = EndpointProbes::default();
        probes.want(at(0), names.iter().map(|name| wanted(name, 0, 2)).collect());
        let mut open: Vec<ProbeId> = Vec::new();
        // Running probes may finish first. Each of the round's own probes then takes at most this long.
        let turns = (2 * NODES).div_ceil(VERIFY_TRIES_MAX) as u64;
        let end = 2 + (1 + 2 * turns) * PROBE_TIMEOUT.as_secs();
        for now in 2..=end {
            probes.handle_timeout(at(now));
            if now == 2 || now % 10 == 0 {
                probes.refresh(at(now), "web", at(2));
            }
            if now % ask_every == 0 {
                probes.refresh(at(now), "web", at(now));
            }
            let (started, aborted) = steps(&mut probes);
            open.extend(started);
            open.retain(|id| !aborted.contains(id));
            assert!(open.len() <= VERIFY_TRIES_MAX, "{} at {now}", open.len());
        }
        let counts = |name: &&String| probes.last(&key(name)).is_some_and(|last| last.began >= at(2));
        assert_eq!(names.iter().filter(counts).count(), NODES, "asked every {ask_every} s");
    }
}

#[test]
fn a_new_failure_restarts_the_probe_and_a_return_cancels_it() {
    let mut probes = EndpointProbes::default();
    probes.want(at(0), vec![wanted("b", 0, 1)]);
    let id = steps(&mut probes).0[0];
    probes.handle_result(at(1), id, &answer());
    probes.want(at(2), vec![wanted("b", 2, 1)]);
    assert_eq!(probes.last(&key("b")), None);
    let (started, _) = steps(&mut probes);
    probes.want(at(3), vec![]);
    assert_eq!(steps(&mut probes), (vec![], started.clone()));
    assert!(!probes.handle_result(at(4), started[0], &answer()));
    assert_eq!((probes.last(&key("b")), probes.next_deadline()), (None, None));
}

#[test]
fn probes_respect_the_connection_limit_and_all_get_a_turn() {
    let mut probes = EndpointProbes::default();
    let names: Vec<String> = (0..40).map(|n| format!("n{n:02}")).collect();
    probes.want(at(0), names.iter().map(|name| wanted(name, 0, ADDRESSES_PER_INSTANCE_MAX as u8)).collect());
    let mut open: Vec<ProbeId> = Vec::new();
    for now in 0..400 {
        probes.handle_timeout(at(now));
        let (started, aborted) = steps(&mut probes);
        open.extend(started);
        open.retain(|id| !aborted.contains(id));
        assert!(open.len() <= VERIFY_TRIES_MAX);
        assert!(probes.next_deadline().is_some_and(|deadline| deadline > at(now)), "it would spin");
    }
    assert!(names.iter().all(|name| probes.last(&key(name)).is_some()));
}

/// A probe with more addresses than free connections waits without waking the loop.
#[test]
fn a_probe_without_room_sets_no_deadline() {
    let mut probes = EndpointProbes::default();
    let most = VERIFY_TRIES_MAX as u8;
    probes.want(at(0), vec![wanted("b", 0, most - 1), wanted("c", 0, 2)]);
    assert_eq!(steps(&mut probes).0.len(), VERIFY_TRIES_MAX - 1);
    assert_eq!(probes.next_deadline(), Some(at(0) + PROBE_TIMEOUT));
    probes.handle_timeout(at(5));
    assert_eq!(steps(&mut probes).0.len(), 2);
}

#[test]
fn a_witness_answer_ages_and_a_shorter_interval_counts_from_the_last_probe() {
    let mut probes = EndpointProbes::default();
    let witness = |every| {
        let targets = vec![Target::Tcp("192.0.2.250:53".parse().expect("an address"))].into();
        WantedProbe {
            key: ProbeKey::Witness(0),
            since: at(0),
            targets,
            healthy_peers: vec![].into(),
            request: None,
            needs_reply: false,
            every: Duration::from_secs(every),
        }
    };
    probes.want(at(0), vec![witness(60)]);
    let id = steps(&mut probes).0[0];
    probes.handle_result(at(1), id, &answer());
    assert_eq!((probes.witnesses_since(at(1)), probes.witnesses_since(at(2))), (1, 0));
    probes.want(at(4), vec![witness(10)]);
    assert_eq!(probes.next_deadline(), Some(at(10)));
    probes.want(at(30), vec![witness(10)]);
    let id = steps(&mut probes).0[0];
    probes.handle_result(at(31), id, &silence());
    assert_eq!(probes.witnesses_since(at(1)), 1, "an older answer counts on for its time");
}

#[test]
fn a_probe_that_cannot_start_has_no_result_and_is_retried_soon() {
    let mut probes = EndpointProbes::default();
    probes.want(at(0), vec![wanted("b", 0, 2)]);
    let (ids, _) = steps(&mut probes);
    assert!(!probes.handle_result(at(1), ids[0], &untried()));
    assert!(probes.handle_result(at(1), ids[1], &untried()));
    assert_eq!((probes.last(&key("b")), probes.next_deadline()), (None, Some(at(1) + UNTRIED_RETRY)));
    assert_eq!(probes.unsendable_at(&key("b")), Some(at(0)));
    probes.handle_timeout(at(3));
    let (ids, _) = steps(&mut probes);
    probes.handle_result(at(3), ids[0], &untried());
    probes.handle_result(at(4), ids[1], &silence());
    let failed = LastProbe { began: at(3), ended: at(4), answered: false };
    assert_eq!(probes.unsendable_at(&key("b")), None);
    assert_eq!(probes.last(&key("b")), Some(failed), "one address was within reach, and does not serve");
    probes.handle_timeout(at(33));
    let (ids, _) = steps(&mut probes);
    ids.iter().for_each(|&id| _ = probes.handle_result(at(33), id, &untried()));
    assert_eq!(probes.last(&key("b")), None, "that it did not answer once is not concluded for ever");
    probes.handle_timeout(at(35));
    let (ids, _) = steps(&mut probes);
    probes.handle_result(at(35), ids[0], &answer());
    probes.handle_timeout(at(65));
    let (ids, _) = steps(&mut probes);
    ids.iter().for_each(|&id| _ = probes.handle_result(at(65), id, &untried()));
    assert_eq!(probes.last(&key("b")).map(|last| last.ended), Some(at(35)), "an answer stands");
}

#[test]
fn a_witness_that_could_not_be_asked_is_not_silent() {
    let mut probes = EndpointProbes::default();
    let targets = vec![Target::Tcp("192.0.2.250:53".parse().expect("an address"))].into();
    let every = Duration::from_secs(10);
    probes.want(
        at(0),
        vec![WantedProbe {
            key: ProbeKey::Witness(0),
            since: at(0),
            targets,
            healthy_peers: vec![].into(),
            request: None,
            needs_reply: false,
            every,
        }],
    );
    assert_eq!(probes.witnesses_untried(), 1, "not yet");
    for (now, outcome, count) in [(0, untried(), 1), (2, silence(), 0), (12, untried(), 1), (14, answer(), 0)]
    {
        probes.handle_timeout(at(now));
        let id = steps(&mut probes).0[0];
        probes.handle_result(at(now), id, &outcome);
        assert_eq!(probes.witnesses_untried(), count, "at {now}");
    }
}

#[test]
fn an_endpoint_is_the_template_at_the_address() {
    let host = |port, addr: &str| {
        let body = Body::Contains("OK".into());
        let http = Verify::Http {
            extras: Default::default(),
            port,
            host: None,
            path: "/health".into(),
            status: vec![204],
            body: body.clone(),
            tls: None,
        };
        let Target::Http(target) = http.target(addr.parse().expect("an address")) else { panic!("not http") };
        assert_eq!((&*target.path, &*target.status, target.body.clone()), ("/health", &[204][..], body));
        target.host.clone()
    };
    assert_eq!(&*host(81, "2001:db8::1"), "[2001:db8::1]:81");
    assert_eq!((&*host(80, "2001:db8::1"), &*host(80, "192.0.2.1")), ("[2001:db8::1]", "192.0.2.1"));
}

/// A server that answers remote clients differently stays published. An unrelated server at a dead node's address does
/// not. The probed node answers `its`, then the two healthy servers answer in turn.
#[test]
fn a_failed_node_serves_only_if_it_answers_like_a_healthy_one() {
    let wrong = |text: &str| Outcome::Wrong(text.into());
    let error = |text: &str| Outcome::ServerError(text.into());
    let without_text = || Outcome::Mismatch("http 200".into(), Default::default());
    for (its, live, serves) in [
        (wrong("http 403"), vec![wrong("http 403")], true), // forbidden to others
        (wrong("http 404"), vec![answer(), wrong("http 403")], false),
        (wrong("http 301"), vec![answer(), wrong("http 301")], true), // one of them is enough
        (wrong("http 404"), vec![silence(), untried()], true),        // nobody to compare with
        (wrong("http 404"), vec![silence(), answer()], false),
        (error("http 502"), vec![silence(), untried()], false), // nothing serves behind it
        (error("http 502"), vec![error("http 502"), error("http 502")], true), // no worse than the others
        (error("http 502"), vec![error("http 502"), silence()], true),
        (error("http 502"), vec![error("http 502"), answer()], false), // two are broken
        (error("http 502"), vec![answer(), error("http 502")], false),
        (without_text(), vec![error("http 502"), silence()], true), // an error shows no text either
        (without_text(), vec![error("http 502"), answer()], false),
        (silence(), vec![], false),
        (answer(), vec![], true),
    ] {
        let mut probes = EndpointProbes::default();
        let endpoint = wanted("b", 0, 1);
        let up = wanted("c", 0, 2).targets;
        probes.want(at(0), vec![WantedProbe { healthy_peers: up, ..endpoint }]);
        let id = steps(&mut probes).0[0];
        let mut is_over = probes.handle_result(at(0), id, &its);
        for (n, outcome) in live.iter().enumerate() {
            assert!(!is_over, "{its:?} {live:?}");
            let (started, _) = steps(&mut probes);
            assert_eq!(started.len(), 1, "one after the other");
            is_over = probes.handle_result(at(n as u64 + 1), started[0], outcome);
        }
        assert!(is_over, "{its:?} {live:?}");
        assert_eq!(probes.last(&key("b")).map(|last| last.answered), Some(serves), "{its:?} {live:?}");
    }
}

#[test]
fn a_page_without_the_text_serves_if_a_healthy_server_has_the_same() {
    let mut probes = EndpointProbes::default();
    let healthy_peers = wanted("c", 0, 2).targets;
    probes.want(at(0), vec![WantedProbe { healthy_peers, ..wanted("b", 0, 1) }]);
    let id = steps(&mut probes).0[0];

    let without_text = Outcome::Mismatch("http 200".into(), Default::default());
    assert!(!probes.handle_result(at(1), id, &without_text));
    let peer = steps(&mut probes).0[0];
    assert!(probes.handle_result(at(1), peer, &without_text));
    assert_eq!(probes.last(&key("b")).map(|last| last.answered), Some(true));
    assert_eq!(probes.unexpected(&key("b")), Some(crate::check::attempt::Unexpected::Text));
}

#[test]
fn the_comparison_skips_a_healthy_server_that_times_out() {
    let mut probes = EndpointProbes::default();
    probes.want(at(0), vec![WantedProbe { healthy_peers: wanted("c", 0, 1).targets, ..wanted("b", 0, 2) }]);
    let ids = steps(&mut probes).0;
    assert!(
        !probes.handle_result(at(1), ids[0], &Outcome::Wrong("http 404".into())),
        "the other one may pass"
    );
    assert!(!probes.handle_timeout(at(5)));
    let (started, aborted) = steps(&mut probes);
    assert_eq!((started.len(), aborted), (1, vec![ids[1]]));
    assert_eq!(probes.next_deadline(), Some(at(10)));
    assert!(probes.handle_timeout(at(10)));
    assert_eq!(probes.last(&key("b")), Some(LastProbe { began: at(0), ended: at(10), answered: true }));
}

/// How a server answers a probe over HTTPS.
#[derive(Clone, Debug)]
enum Site {
    Closed,
    /// The port is open, and the request times out.
    Stalls,
    Says(Outcome),
}

/// Probes the first site, and compares it with the others. Returns whether it serves, and how many processes that took.
fn probe_https(sites: &[Site]) -> (bool, usize) {
    let (host, path, body) = (Some("www.example.com".into()), "/".into(), crate::check::attempt::Body::Any);
    let verify = Verify::Http {
        extras: Default::default(),
        port: 443,
        host,
        path,
        status: vec![],
        body,
        tls: Some(Box::default()),
    };
    let mut targets: Vec<_> = (0..sites.len() as u8).map(|n| verify.target(ip(n))).collect();
    let healthy_peers = targets.split_off(1);
    let (mut probes, mut now, mut processes) = (EndpointProbes::default(), at(0), 0);
    probes.want(
        now,
        vec![WantedProbe {
            targets: targets.into(),
            healthy_peers: healthy_peers.into(),
            ..wanted("b", 0, 1)
        }],
    );
    while probes.last(&key("b")).is_none() {
        let ProbeStep::Start { id, target } = probes.poll_step().expect("the probe goes on") else {
            continue;
        };
        let site = (0..sites.len()).find(|&n| target.addr().is_some_and(|addr| addr.ip() == ip(n as u8)));
        processes += usize::from(target.is_https());
        match &sites[site.expect("a known address")] {
            Site::Closed => probes.handle_result(now, id, &silence()),
            _ if !target.is_https() => probes.handle_result(now, id, &answer()),
            Site::Says(outcome) => probes.handle_result(now, id, outcome),
            Site::Stalls => {
                now = probes.next_deadline().expect("it is running");
                probes.handle_timeout(now)
            }
        };
    }
    (probes.last(&key("b")).is_some_and(|last| last.answered), processes)
}

#[test]
fn https_removes_a_broken_server_or_a_stranger_but_nobody_for_the_probers_own_trouble() {
    use Site::{Closed, Says, Stalls};
    let (good, missing) = (|| Says(answer()), || Says(Outcome::NoResources("it is missing".into())));
    let tls = |text: &str| Says(Outcome::Fail(text.into()));
    let (broken, forbidden) = (Outcome::ServerError("http 502".into()), Outcome::Wrong("http 403".into()));
    for (sites, expected) in [
        (vec![good(), good()], (true, 1)),
        (vec![Closed, good()], (false, 0)),
        (vec![Says(broken.clone()), good()], (false, 2)),
        (vec![tls("for another name"), good()], (false, 2)),
        (vec![Stalls, good()], (false, 2)),
        (vec![Stalls, Closed, good()], (false, 2)),
        (vec![missing(), good()], (true, 1)),
        (vec![Closed, missing()], (false, 0)),
        (vec![tls("expired on Monday"), tls("expired on Friday"), good()], (true, 2)),
        (vec![Stalls, Stalls, good()], (true, 2)),
        (vec![Stalls, missing()], (true, 2)),
        (vec![tls("unknown issuer")], (true, 1)),
        (vec![Says(forbidden), tls("expired")], (true, 2)),
        (vec![Says(broken), tls("expired")], (false, 2)),
    ] {
        assert_eq!(probe_https(&sites), expected, "{sites:?}");
    }
}

/// Twenty sites on one port of the node `b`, and the probes that have started.
fn twenty_sites() -> (EndpointProbes, Vec<ProbeKey>, Vec<ProbeId>) {
    let purpose = Purpose::Failed;
    let keys: Vec<ProbeKey> =
        (0..20).map(|site| ProbeKey::node(&format!("s{site:02}"), &"b".into(), purpose)).collect();
    let mut probes = EndpointProbes::default();
    probes
        .want(at(0), keys.iter().map(|key| WantedProbe { key: key.clone(), ..wanted("b", 0, 1) }).collect());
    let (started, _) = steps(&mut probes);
    (probes, keys, started)
}

#[test]
fn endpoints_may_come_in_any_order_and_the_first_of_a_key_counts() {
    let mut probes = EndpointProbes::default();
    probes.want(at(0), vec![wanted("c", 0, 1), wanted("a", 0, 1), wanted("c", 0, 3), wanted("b", 0, 1)]);
    assert!(["a", "b", "c"].iter().all(|node| probes.is_wanted(&key(node))));
    assert_eq!(steps(&mut probes).0.len(), 3);
}

#[test]
fn the_sites_on_a_port_share_the_lists_that_are_equal() {
    let purpose = Purpose::Failed;
    let site = |name, peer| WantedProbe {
        key: ProbeKey::node(name, &"b".into(), purpose),
        healthy_peers: [Verify::Tcp { port: 443 }.target(ip(peer))].into(),
        ..wanted("b", 0, 1)
    };
    let sites = [site("blog", 8), site("shop", 8), site("wiki", 9)];
    let mut probes = EndpointProbes::default();
    probes.want(at(0), sites.to_vec());
    let users = |list| std::rc::Rc::strong_count(list) - 1;
    assert_eq!(sites.each_ref().map(|site| users(&site.targets)), [3, 0, 0]);
    assert_eq!(sites.each_ref().map(|site| users(&site.healthy_peers)), [2, 0, 1]);
}

#[test]
fn four_timeouts_on_a_port_speak_for_all_its_sites() {
    let (mut probes, keys, started) = twenty_sites();
    assert_eq!(started.len(), 4);
    probes.handle_timeout(at(5));
    let failed = Some(LastProbe { began: at(0), ended: at(5), answered: false });
    assert!(keys.iter().all(|key| probes.last(key) == failed));
    // Other sites are asked next time, in case only those four hang.
    probes.handle_timeout(at(30));
    let next = steps(&mut probes).0[0];
    probes.handle_result(at(30), next, &answer());
    assert_eq!(probes.answered_at(&keys[4]), Some(at(30)));
}

#[test]
fn a_site_that_answers_or_fails_at_once_speaks_only_for_itself() {
    let (mut probes, keys, started) = twenty_sites();
    probes.handle_result(at(0), started[0], &answer());
    probes.handle_timeout(at(5));
    assert_eq!(keys.iter().filter_map(|key| probes.last(key)).count(), 5);

    let (mut probes, keys, started) = twenty_sites();
    started.iter().for_each(|&id| _ = probes.handle_result(at(0), id, &silence()));
    assert_eq!(keys.iter().filter_map(|key| probes.last(key)).count(), 4);
}
