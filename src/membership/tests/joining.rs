//! Join targets: names that stand for several nodes, and names that mean this node.

use super::*;
use crate::wire::Alive;
use crate::wire::serf::UserState;

/// Configures a node that joins `all.example.net`.
fn by_name(node: &str, own: SocketAddr) -> Config {
    let target = Target::Name { host: "all.example.net".into(), port: 7946 };
    Config { join: vec![target], ..config(node, own) }
}

fn add_by_name(net: &mut Net, names: &[&str]) {
    for (i, name) in names.iter().enumerate() {
        net.add(by_name(name, addr(i as u8 + 1)));
    }
}

/// Whether every node sees all nodes running.
fn all_see_all(net: &Net) -> bool {
    let names: Vec<_> = net.nodes.iter().map(|node| node.config.node.clone()).collect();
    (0..names.len()).all(|i| names.iter().all(|name| net.state(i, name) == Some(State::Alive)))
}

#[test]
fn a_name_for_all_nodes_joins_the_other_nodes() {
    let mut net = Net::new(&[]);
    net.answers = vec![vec![addr(1).ip(), addr(2).ip()]; 2];
    add_by_name(&mut net, &["a", "b"]);
    net.run(5 * SECOND);
    assert!(all_see_all(&net), "{:?}", net.log);
    assert!(net.nodes.iter().all(Membership::is_joined));
}

#[test]
fn a_name_for_this_node_alone_counts_as_joined() {
    let mut net = Net::new(&[]);
    net.answers = vec![vec![addr(1).ip()]];
    add_by_name(&mut net, &["a"]);
    net.run(60 * SECOND);
    assert!(net.nodes[0].is_joined());
    assert_eq!(net.nodes[0].counters().streams_out, 0);
}

/// Some nameservers return one address at a time. Two nodes that each got their own would never meet.
#[test]
fn a_name_that_resolved_to_this_node_is_looked_up_again() {
    let mut net = Net::new(&[]);
    net.answers = vec![vec![addr(1).ip()], vec![addr(2).ip()]];
    add_by_name(&mut net, &["a", "b"]);
    net.run(60 * SECOND);
    assert!(net.nodes.iter().all(|node| node.is_joined() && node.members().len() == 1));
    net.answers[1] = vec![addr(1).ip()];
    net.run(80 * SECOND);
    assert!(all_see_all(&net), "{:?}", net.log);
    // Once they know each other, the lookups stop.
    net.run(60 * SECOND);
    assert!(net.nodes.iter().all(|node| node.joins.targets.iter().all(|join| join.next_try().is_none())));
}

/// Debian's /etc/hosts maps a machine's name to 127.0.1.1, and systemd's `myhostname` to all its addresses. If such
/// an entry counted as another server, it would add a voter.
#[test]
fn the_own_name_means_this_node_whatever_it_resolves_to() {
    let own = SocketAddr::from(([192, 0, 2, 1], 7946));
    for other in [[127, 0, 1, 1], [172, 17, 0, 1]] {
        let mut net = Net::new(&[]);
        net.answers = vec![vec![own.ip(), other.into(), THIS_MACHINE]];
        net.add(by_name("a", own));
        net.run(60 * SECOND);
        assert!(net.nodes[0].is_joined() && net.nodes[0].join_entries().next().is_none());
        assert_eq!(net.nodes[0].counters().streams_out, 0);
    }
}

/// A cloned server's /etc/hosts still maps the original's name to 127.0.1.1.
#[test]
fn another_servers_name_at_a_loopback_address_is_an_error_and_not_this_node() {
    let mut net = Net::new(&[]);
    net.answers = vec![vec![[127, 0, 1, 1].into()]];
    let join = vec![Target::Name { host: "fra1".into(), port: 7946 }];
    net.add(Config { join, ..config("par1", SocketAddr::from(([192, 0, 2, 1], 7946))) });
    net.run(60 * SECOND);
    let entries: Vec<JoinEntry<'_>> = net.nodes[0].join_entries().collect();
    assert!(!net.nodes[0].is_joined() && entries.len() == 1);
    assert!(entries[0].error.is_some_and(|it| it.text.contains("/etc/hosts")), "{entries:?}");
}

/// Goal: a renamed server whose /etc/hosts has only its old name does not wait for that name.
/// Method: no other server has that name, and `join` also lists the other servers.
#[test]
fn an_old_name_of_this_server_is_not_missing_once_others_are_known() {
    let mut net = Net::new(&["par1"]);
    net.answers = vec![vec![[127, 0, 1, 1].into()]; 9];
    let old = Target::Name { host: "fra1".into(), port: 7946 };
    let own = SocketAddr::from(([192, 0, 2, 2], 7946));
    net.add(Config { join: vec![old, Target::Addr(addr(1))], ..config("web1", own) });
    net.run(60 * SECOND);
    let entries: Vec<JoinEntry<'_>> = net.nodes[1].join_entries().collect();
    assert!(net.nodes[1].is_joined() && entries.len() == 1, "{entries:?}");
}

/// Goal: a running member is not also counted as missing under its host name.
/// Method: DNS returns an unreachable address for it, such as IPv6 on an IPv4-only network.
#[test]
fn a_member_whose_host_name_resolves_elsewhere_is_counted_once() {
    let mut net = Net::new(&["a"]);
    net.answers = vec![vec![], vec![addr(9).ip()]];
    let by_name = Target::Name { host: "a.example.com".into(), port: 7946 };
    net.add(Config { join: vec![Target::Addr(addr(1)), by_name], ..config("b", addr(2)) });
    net.run(60 * SECOND);
    let others = |net: &Net| net.nodes[1].join_entries().filter(|entry| entry.member != Some("a")).count();
    assert!(net.nodes[1].is_joined() && others(&net) == 0, "{:?}", net.log);
    let tried = net.nodes[1].counters().streams_out;
    net.run(600 * SECOND);
    // The periodic exchanges.
    assert!(net.nodes[1].counters().streams_out < tried + 60);
    // Once it has failed it is tried again, and found where DNS has it now.
    net.stopped[0] = true;
    net.answers[1] = vec![addr(3).ip()];
    net.add(config("c", addr(3)));
    net.run(120 * SECOND);
    assert_eq!(net.state(1, "c"), Some(State::Alive), "{:?}", net.log);
}

/// Method: the first push/pull uses a literal address.
#[test]
fn unresolvable_names_are_matched_with_member_names() {
    let mut net = Net::new(&["a"]);
    let by_name =
        ["a.example.com", "b.example.com"].map(|host| Target::Name { host: host.into(), port: 7946 });
    let join = [Target::Addr(addr(1))].into_iter().chain(by_name).collect();
    net.add(Config { join, ..config("b", addr(2)) });
    net.run(120 * SECOND);
    assert!(net.nodes[1].is_joined() && net.nodes[1].join_entries().all(|entry| entry.member == Some("a")));
    net.stopped[0] = true;
    net.run(120 * SECOND);
    assert!(net.nodes[1].join_entries().all(|entry| entry.member == Some("a")), "it has one vote");
}

/// Goal: no server behind a shared name is skipped.
#[test]
fn all_addresses_of_a_name_are_tried() {
    let mut net = Net::new(&[]);
    net.answers = vec![(20..60).chain([2]).map(|n| addr(n).ip()).collect()];
    add_by_name(&mut net, &["a"]);
    net.add(config("b", addr(2)));
    net.run(60 * SECOND);
    assert!(all_see_all(&net), "{:?}", net.log);
}

/// Method: the lookups are ordered so that the nodes first meet in pairs.
#[test]
fn nodes_behind_one_name_do_not_pair_off() {
    let mut net = Net::new(&[]);
    let order = [[2, 3, 4], [1, 3, 4], [4, 1, 2], [3, 1, 2]];
    net.answers = order.iter().map(|order| order.map(|n| addr(n).ip()).to_vec()).collect();
    add_by_name(&mut net, &["a", "b", "c", "d"]);
    net.run(5 * SECOND);
    assert!(all_see_all(&net), "{:?}", net.log);
}

/// Method: a NAT maps 127.0.0.99 to the node itself. The name resolves to that address and to the other node's.
#[test]
fn reaching_itself_through_a_nat_does_not_end_the_attempt() {
    let mut net = Net::new(&[]);
    net.answers = vec![vec![addr(99).ip(), addr(2).ip()]];
    net.aliases.push((addr(99), addr(1)));
    add_by_name(&mut net, &["a"]);
    net.run(5 * SECOND);
    net.add(config("b", addr(2)));
    net.run(60 * SECOND);
    assert!(all_see_all(&net), "{:?}", net.log);
}

#[test]
fn a_node_does_not_retry_an_alias_of_its_own_address() {
    let mut net = Net::new(&[]);
    net.aliases.push((addr(99), addr(1)));
    net.add(Config { join: vec![Target::Addr(addr(99))], ..config("a", addr(1)) });
    net.run(600 * SECOND);
    assert!(net.nodes[0].is_joined());
    assert_eq!(net.nodes[0].counters().streams_out, 1);
}

/// Goal: a machine and its copy, both alone, find each other once one of them has its own name.
#[test]
fn a_lone_node_with_the_same_name_is_not_mistaken_for_this_node() {
    let mut net = Net::new(&["n"]);
    net.add(Config { join: vec![Target::Addr(addr(1))], ..config("n", addr(2)) });
    net.run(30 * SECOND);
    let meta = encode_tags([("cluster", "default")].into_iter());
    net.nodes[0] = Membership::new(config("m", addr(1)), &meta, Seed::from_u64(5), net.now);
    net.run(90 * SECOND);
    assert!(all_see_all(&net), "{:?}", net.log);
}

/// Goal: a node that left can return with a join intent that is newer than all records of its leaving.
#[test]
fn the_lamport_time_of_a_left_member_stays_behind_the_clocks() {
    let mut net = Net::new(&["a", "b", "c"]);
    net.run(5 * SECOND);
    net.nodes[2].leave(net.now);
    net.settle();
    net.run(10 * SECOND);
    net.stopped[2] = true;
    net.run(600 * SECOND);
    let left = net.nodes[0].member("c").expect("kept").intent_ltime;
    let config = Config { join: vec![Target::Addr(addr(1))], ..config("c", addr(3)) };
    let meta = encode_tags([("cluster", "default")].into_iter());
    net.nodes[2] = Membership::new(config, &meta, Seed::from_u64(5), net.now);
    net.stopped[2] = false;
    net.run(5 * SECOND);
    assert!(net.nodes[2].me().intent_ltime > left);
    assert_eq!(net.nodes[0].member("c").expect("back").intent_ltime, net.nodes[2].me().intent_ltime);
}

/// Goal: Serf's part of a push/pull lists only members that left with an intent. Serf agents consider a bare
/// memberlist program failed even after its goodbye.
#[test]
fn the_user_state_lists_only_members_that_left_with_an_intent() {
    let mut net = Net::new(&["a", "b", "c"]);
    net.run(5 * SECOND);
    net.nodes[2].leave(net.now);
    net.settle();
    net.run(10 * SECOND);
    let incarnation = net.nodes[0].member("b").expect("known").incarnation;
    net.nodes[0].handle_dead(net.now, &Claim { node: "b", from: "b", incarnation });
    let states: Vec<_> = ["b", "c"].map(|name| net.nodes[0].member(name).expect("kept").state).into();
    assert_eq!(states, [State::Left, State::Left]);
    let told = net.nodes[0].serf.encode_user_state(net.nodes[0].table.members(), &net.nodes[0].queries);
    assert_eq!(UserState::decode(&told).expect("our own").left_members, ["c"]);
}

// Large clusters.

/// Adds `count` nodes at the addresses from `first` on. They join the first of them.
fn add_cluster(net: &mut Net, first: u8, count: u8) {
    for n in first..first + count {
        net.add(Config { join: vec![Target::Addr(addr(first))], ..config(&format!("n{n}"), addr(n)) });
    }
}

#[test]
fn a_new_node_gossips_itself_but_not_its_first_table() {
    let mut net = Net::new(&[]);
    add_cluster(&mut net, 1, 20);
    net.run(120 * SECOND);
    let new = net.add(Config { join: vec![Target::Addr(addr(1))], ..config("new", addr(99)) });
    net.nodes[new].handle_timeout(net.now);
    net.settle();

    let node = &net.nodes[new];
    let gossiped = node.members().map(|member| &*member.name).filter(|name| node.outbox.broadcasts.has(name));
    assert_eq!((node.members().len(), Vec::from_iter(gossiped)), (21, vec!["new"]));
}

/// Method: there are no periodic exchanges, so only the joins and gossip can spread the tables.
#[test]
fn two_clusters_merge_through_a_new_node_that_joins_both() {
    let mut net = Net::new(&[]);
    add_cluster(&mut net, 1, 20);
    add_cluster(&mut net, 101, 20);
    net.run(120 * SECOND);
    let join = vec![Target::Addr(addr(1)), Target::Addr(addr(101))];
    net.add(Config { join, ..config("new", addr(99)) });
    net.nodes.iter_mut().for_each(|node| node.sync.next_at = net.now + 3_600 * SECOND);

    net.run(30 * SECOND);
    let knows_both = |node: &Membership| node.members().len() > 35;
    assert!(net.nodes.iter().all(knows_both));
}

/// Starts "a" with `missing` targets at which nobody runs, and a peer if `has_peer` is set. Returns the attempts on each
/// target in the last 50 minutes of an hour.
fn attempts_on_missing(missing: u8, has_peer: bool) -> Vec<usize> {
    let mut net = Net::new(&[]);
    let targets = Vec::from_iter((100..100 + missing).map(addr));
    net.add(Config { join: targets.iter().copied().map(Target::Addr).collect(), ..config("a", addr(1)) });
    if has_peer {
        net.add(Config { join: vec![Target::Addr(addr(1))], ..config("b", addr(2)) });
    }
    net.run(600 * SECOND);
    net.log.clear();
    net.run(3_000 * SECOND);

    let is_to = |event: &Event, target| matches!(event, Event::Synced { addr, .. } if *addr == target);
    targets.iter().map(|&target| net.log.iter().filter(|(_, event)| is_to(event, target)).count()).collect()
}

#[test]
fn many_missing_targets_take_turns_every_10_s() {
    assert_eq!(attempts_on_missing(100, true), [3; 100]);
}

#[test]
fn each_target_is_retried_every_minute_if_few_are_missing_or_no_peer_is_known() {
    for (missing, has_peer) in [(8, true), (100, false)] {
        let attempts = attempts_on_missing(missing, has_peer);
        assert!(attempts.iter().all(|count| (45..=55).contains(count)), "{attempts:?}");
    }
}

// An operator's joins.

/// Returns the error of each join in order, or `None` for success.
fn tried(net: &Net) -> Vec<Option<&str>> {
    let told = net.log.iter().filter_map(|(_, event)| match event {
        Event::Tried { result: Tried::Join { error }, .. } => Some(error.as_deref()),
        _ => None,
    });
    told.collect()
}

fn join(net: &mut Net, target: Target) -> Option<TryId> {
    let now = net.now;
    let id = net.nodes[0].join_once(now, &target);
    net.settle();
    id
}

fn by_any_name() -> Target {
    Target::Name { host: "all.example.net".into(), port: 7946 }
}

#[test]
fn an_operator_join_is_tried_once_and_not_stored() {
    let mut net = Net::new(&["a"]);
    net.add(config("b", addr(2)));
    net.run(5 * SECOND);
    assert!(join(&mut net, Target::Addr(addr(2))).is_some());
    assert_eq!(tried(&net), [None]);
    net.run(SECOND);
    assert!(all_see_all(&net));
    net.stopped[1] = true;
    net.run(60 * SECOND);
    let before = net.nodes[0].counters().streams_out;
    net.run(600 * SECOND);
    assert_eq!((net.state(0, "b"), net.nodes[0].counters().streams_out), (Some(State::Dead), before));
}

#[test]
fn an_operator_join_tries_every_address_and_needs_one_success() {
    let mut net = Net::new(&["a"]);
    net.answers = vec![vec![addr(1).ip(), addr(9).ip(), addr(2).ip(), addr(8).ip()]];
    net.add(config("b", addr(2)));
    net.run(5 * SECOND);
    let before = net.nodes[0].counters().streams_out;
    join(&mut net, by_any_name());
    assert_eq!((tried(&net), net.nodes[0].counters().streams_out - before), (vec![None], 3));
    assert_eq!(net.state(0, "b"), Some(State::Alive));
}

#[test]
fn a_failed_operator_join_is_reported_only_to_the_operator() {
    let mut net = Net::new(&["a"]);
    net.add(Config { cluster: "other".into(), ..config("x", addr(2)) });
    let meta = encode_tags([("cluster", "other")].into_iter());
    net.nodes[1].set_meta(net.now, &meta, &[]);
    net.aliases.push((addr(99), addr(1)));
    net.run(5 * SECOND);
    net.log.clear();
    for n in [9, 1, 99, 2] {
        join(&mut net, Target::Addr(addr(n)));
    }
    join(&mut net, by_any_name());
    let told = tried(&net);
    assert_eq!(told[..3], [Some("connection refused"), Some(IS_SELF), Some(IS_SELF)]);
    let reasons = ["cluster", "allow", "full"];
    assert!(told[3].is_some_and(|why| reasons.iter().all(|reason| why.contains(reason))), "{told:?}");
    assert_eq!(told[4..], [Some("no such name")]);
    assert!(!net.saw(|i, event| i == 0 && matches!(event, Event::Synced { .. } | Event::NotResolved { .. })));
    assert_eq!(net.nodes[0].members().len(), 1);
}

/// Otherwise a node with a mistyped "cluster" would take itself for the whole cluster and publish only itself.
#[test]
fn a_target_whose_members_are_of_another_cluster_is_not_reached() {
    let mut net = Net::new(&["a"]);
    net.add(Config { cluster: "other".into(), join: vec![Target::Addr(addr(1))], ..config("x", addr(2)) });
    for (i, cluster) in ["default", "other"].into_iter().enumerate() {
        net.nodes[i].set_meta(net.now, &encode_tags([("cluster", cluster)].into_iter()), &[]);
    }
    net.run(60 * SECOND);
    assert!(!net.nodes[1].is_joined() && net.nodes[1].join_entries().count() == 1);
    assert!(net.saw(|i, event| i == 1 && matches!(event, Event::Synced { error: Some(_), .. })));
}

/// Three servers share an image, and only one was renamed. It must not count the other two as one server.
#[test]
fn a_target_with_a_duplicate_name_is_not_reached_until_it_is_renamed() {
    let mut net = Net::new(&[]);
    let targets = || [1, 2, 3].map(|n| Target::Addr(addr(n))).to_vec();
    for (n, name) in [(1, "a"), (2, "debian"), (3, "debian")] {
        net.add(Config { join: targets(), ..config(name, addr(n)) });
    }
    net.run(30 * SECOND);
    for (node, error) in [(0, "name of another member"), (1, "this node's name"), (2, "this node's name")] {
        assert!(!net.nodes[node].is_joined());
        let says_so = |entry: &JoinEntry<'_>| entry.error.is_some_and(|it| it.text.contains(error));
        assert_eq!(net.nodes[node].join_entries().filter(says_so).count(), 1);
    }
    net.stopped[2] = true;
    net.add(Config { join: targets(), ..config("c", addr(3)) });
    net.run(120 * SECOND);
    assert!(net.nodes[0].is_joined());
    assert!(net.nodes[0].join_entries().all(|entry| entry.member.is_some()));
}

const IS_SELF: &str = "that is this node itself";

#[test]
fn joining_a_lone_node_with_our_name_reports_the_duplicate() {
    let mut net = Net::new(&["a"]);
    net.add(config("a", addr(2)));
    net.run(5 * SECOND);
    join(&mut net, Target::Addr(addr(2)));
    let told = tried(&net);
    assert!(told[0].is_some_and(|why| why.contains("the node there has this node's name")), "{told:?}");
}

/// Method: two addresses do not answer, and the first times out while the node is leaving.
#[test]
fn a_leaving_node_starts_no_joins() {
    let mut net = Net::new(&["a", "b"]);
    net.run(5 * SECOND);
    let now = net.now;
    net.answers = vec![vec![addr(8).ip(), addr(9).ip()]];
    net.nodes[0].join_once(now, &by_any_name()).expect("room");
    net.nodes[0].leave(now);
    let before = net.nodes[0].counters().streams_out;
    net.settle();
    assert_eq!(net.nodes[0].counters().streams_out, before);
    assert_eq!(tried(&net), [Some("this node is leaving and cannot join others")]);
    assert_eq!(net.nodes[0].join_once(now, &Target::Addr(addr(8))), None);
}

/// Method: the lookup never completes.
#[test]
fn a_join_times_out_and_a_cancelled_one_reports_nothing() {
    let mut net = Net::new(&["a"]);
    net.run(5 * SECOND);
    let now = net.now;
    for _ in 0..2 {
        net.nodes[0].join_once(now, &by_any_name()).expect("room");
        while net.nodes[0].poll_action().is_some() {}
    }
    let second = net.nodes[0].operator.joins[1].id;
    net.nodes[0].cancel_try(second);
    assert_eq!(net.nodes[0].operator.deadlines().count(), 2, "the look-up still runs");
    net.run(limits::JOIN_TIME_MAX);
    assert_eq!(
        (tried(&net), net.nodes[0].operator.deadlines().count()),
        (vec![Some("no answer in time")], 0)
    );
}

/// Goal: as in Serf, a member that is killed while leaving has left. After it returns, a crash is a failure again.
#[test]
fn a_member_that_dies_after_its_leave_intent_has_left() {
    let mut net = Net::new(&["a", "b", "c"]);
    net.run(5 * SECOND);
    net.nodes[2].leave(net.now);
    net.settle();
    net.run(SECOND / 5);
    assert!(net.nodes[2].leaving.is_some() && net.state(2, "c") == Some(State::Alive), "the intent only");
    net.stopped[2] = true;
    net.run(60 * SECOND);
    assert_eq!((net.state(0, "c"), net.state(1, "c")), (Some(State::Left), Some(State::Left)));
    assert!(!net.saw(|_, event| matches!(event, Event::Failed { .. })), "{:?}", net.log);
    // A bare memberlist program returns without a join intent, then crashes.
    let vsn = net.nodes[0].own_vsn();
    let alive =
        Alive { node: "c", addr: &[127, 0, 0, 3], port: 7946, incarnation: 9, meta: b"\xFF\x80", vsn: &vsn };
    net.nodes[0].handle_alive(net.now, &alive, None);
    net.nodes[0].handle_dead(net.now, &Claim { node: "c", from: "b", incarnation: 9 });
    assert_eq!(net.state(0, "c"), Some(State::Dead));
}
