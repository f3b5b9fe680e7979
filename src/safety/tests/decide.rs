//! Verify, hold, min_up and max_remove.

use proptest::prelude::*;

use super::*;
use crate::safety::addresses::contains;
use crate::safety::max_remove::{RemovalHistory, WINDOW};
use crate::safety::ranking::Untried;
use crate::safety::ranking::choice::withdrawal;

fn failed(node: u8, since: u64, app: AppState) -> Instance {
    Instance { since: at(since), ..instance(node, State::Dead, app) }
}

fn up(node: u8) -> Instance {
    instance(node, State::Alive, AppState::Up)
}

fn decision(instances: &[Instance], published: &[u8], policy: &AppPolicy, tried: Probe) -> Decision {
    decide(&probed(instances, tried), Some(&set(published)), policy)
}

#[test]
fn a_failed_node_is_never_added_and_is_kept_until_its_probe_fails() {
    use AppState::{Down, Maint, Unknown, Up};
    // (last state, failed since, probe) -> whether it stays published, and why
    for (app, since, tried, held) in [
        (Up, 0, Probe::Pending, Some(Reason::NotTried { node: "n2".into() })),
        (Unknown, 0, Probe::Pending, Some(Reason::NotTried { node: "n2".into() })),
        (Up, 0, Probe::Answered, Some(Reason::StillServes { node: "n2".into() })),
        (Up, 0, Probe::Failed, None),
        (Unknown, 0, Probe::Failed, None),
        (Up, 96, Probe::Failed, Some(Reason::JustFailed { node: "n2".into() })),
        (Up, 95, Probe::Failed, None),
        (Down, 99, Probe::Answered, None),
        (Maint, 99, Probe::Answered, None),
    ] {
        let instances = [up(1), failed(2, since, app)];
        let found = decision(&instances, &[1, 2], &keep_one(), tried);
        let wanted = if held.is_some() { set(&[1, 2]) } else { set(&[1]) };
        assert_eq!(found.desired, Some(wanted), "{app:?} {since} {tried:?}");
        assert_eq!(found.held.into_iter().map(|held| held.1).next(), held);
        let if_unpublished = decision(&instances, &[1], &keep_one(), tried);
        assert_eq!(
            (if_unpublished.desired, if_unpublished.held),
            (Some(set(&[1])), vec![]),
            "{app:?} {tried:?}"
        );
    }
}

#[test]
fn remote_maintenance_removes_a_node_without_a_probe() {
    for member in [State::Alive, State::Dead] {
        let withdrawn = Instance { withdrawn_by: Some("n1".into()), ..instance(2, member, AppState::Up) };
        let found = decision(&[up(1), withdrawn], &[1, 2], &keep_one(), Probe::Answered);
        assert_eq!(found.desired, Some(set(&[1])), "{member:?}");
    }
}

#[test]
fn a_serving_failed_node_sets_the_guard_and_a_hold_expires() {
    let serving = decision(&[up(1), failed(2, 0, AppState::Up)], &[1, 2], &keep_one(), Probe::Answered);
    assert_eq!((serving.guard(), serving.until), ("verify", None));
    let just = decision(&[up(1), failed(2, 98, AppState::Up)], &[1, 2], &keep_one(), Probe::Failed);
    assert_eq!((just.guard(), just.until), ("", Some(at(103))));
}

fn back_at(secs: u64, mut instance: Instance) -> Instance {
    instance.absences.returned = Some(at(secs));
    instance
}

#[test]
fn hold_up_delays_adding_a_returned_member_but_never_removes_it() {
    let policy = AppPolicy { hold_up: Duration::from_secs(15), ..keep_one() };
    for (returned, if_published, shown) in
        [(90, false, false), (90, true, true), (85, false, true), (86, false, false)]
    {
        let back = back_at(returned, up(2));
        let published: &[u8] = if if_published { &[1, 2] } else { &[1] };
        let found = decision(&[up(1), back], published, &policy, Probe::Failed);
        let wanted = if shown { set(&[1, 2]) } else { set(&[1]) };
        assert_eq!(found.desired, Some(wanted), "back at {returned}, published {if_published}");
        assert_eq!(found.until, (!shown).then(|| at(returned + 15)));
    }
}

#[test]
fn a_returned_member_is_held_only_while_a_published_server_stays() {
    let policy = AppPolicy { hold_up: Duration::from_secs(15), ..keep_one() };
    for (published, probe, is_held) in [
        (instance(1, State::Suspect, AppState::Up), Probe::Failed, true),
        (instance(1, State::Alive, AppState::Unknown), Probe::Failed, true),
        (failed(1, 0, AppState::Up), Probe::Answered, true),
        (failed(1, 0, AppState::Up), Probe::Failed, false),
        (instance(1, State::Alive, AppState::Down), Probe::Failed, false),
    ] {
        let found = decision(&[published.clone(), back_at(95, up(2))], &[1], &policy, probe);

        let wanted = if is_held { set(&[1]) } else { set(&[2]) };
        assert_eq!(found.desired, Some(wanted), "beside {published:?}, {probe:?}");
    }
}

#[test]
fn a_member_that_flaps_is_held_longer_unless_min_up_needs_it() {
    let mut flapping = back_at(80, up(2));
    flapping.absences.flaps = 2;
    let instances = [up(1), flapping];

    for (min_up, wanted) in [(1, set(&[1])), (2, set(&[1, 2]))] {
        let policy =
            AppPolicy { hold_up: Duration::from_secs(15), min_up: MinUp::Count(min_up), ..keep_one() };
        assert_eq!(
            decision(&instances, &[1], &policy, Probe::Failed).desired,
            Some(wanted),
            "min_up {min_up}"
        );
    }
}

#[test]
fn an_instance_that_cannot_start_its_check_stays_until_its_probe_fails() {
    let instances = [
        up(1),
        Instance { untried: Some(Untried::NoResources), ..instance(2, State::Alive, AppState::Unknown) },
    ];

    for (probe, wanted) in
        [(Probe::Answered, set(&[1, 2])), (Probe::Pending, set(&[1, 2])), (Probe::Failed, set(&[1]))]
    {
        assert_eq!(decision(&instances, &[1, 2], &keep_one(), probe).desired, Some(wanted), "{probe:?}");
    }
}

/// Otherwise `sync` on a node without a state file would remove a member that has just returned.
#[test]
fn a_returned_node_is_not_held_if_the_published_set_is_unknown() {
    let policy = AppPolicy { hold_up: Duration::from_secs(15), ..keep_one() };
    let instances = [up(1), back_at(95, up(2))];
    let found = choice::decide(&case(&instances, None, &policy));
    assert_eq!(found.desired, Some(set(&[1, 2])));
}

#[test]
fn a_failed_node_counts_for_min_up_only_if_it_answers() {
    let policy = policy(MinUp::Count(2), AllDown::Keep);
    let instances = [up(1), failed(2, 0, AppState::Up), instance(3, State::Alive, AppState::Down)];
    let enough = decision(&instances, &[1, 2, 3], &policy, Probe::Answered);
    assert_eq!(enough.desired, Some(set(&[1, 2])), "two serve, so n3 is removed");
    for tried in [Probe::Pending, Probe::Failed] {
        let few = decision(&instances, &[1, 2, 3], &policy, tried);
        assert_eq!((few.guard(), few.desired), ("keep-last", Some(set(&[1, 2, 3]))), "{tried:?}");
    }
}

#[test]
fn all_down_keep_also_keeps_instances_that_left_are_down_or_are_in_maintenance() {
    let instances = [
        instance(1, State::Alive, AppState::Down),
        instance(2, State::Left, AppState::Up),
        instance(3, State::Alive, AppState::Maint),
    ];
    let found = decision(&instances, &[1, 2, 3], &keep_one(), Probe::Failed);
    assert_eq!(found.desired, Some(set(&[1, 2, 3])));
    let found = decision(&[&instances[..], &[up(5)]].concat(), &[1, 2, 3], &keep_one(), Probe::Failed);
    assert_eq!(found.desired, Some(set(&[5])), "one is good, so the others are removed");
}

#[test]
fn pending_probes_and_holds_delay_an_empty_set() {
    let policy = policy(MinUp::Count(1), AllDown::Empty);
    let decided = |since, tried| {
        let instances = [instance(1, State::Alive, AppState::Down), failed(2, since, AppState::Up)];
        decision(&instances, &[1, 2], &policy, tried).desired
    };
    assert_eq!(decided(0, Probe::Pending), Some(set(&[1, 2])));
    assert_eq!(decided(98, Probe::Failed), Some(set(&[1, 2])));
    assert_eq!(decided(0, Probe::Failed), Some(set(&[])));
    assert_eq!(decided(0, Probe::Answered), Some(set(&[2])), "one serves");
}

#[test]
fn a_set_can_be_decided_while_an_instance_has_no_check_result() {
    let policy = keep_one();
    let decided = |instances: &[Instance]| {
        let case = case(instances, None, &policy);
        choice::decide(&case).desired
    };
    let silent = instance(2, State::Alive, AppState::Unknown);
    assert_eq!(decided(&[up(1), silent.clone()]), Some(set(&[1])));
    assert_eq!(decided(&[silent]), None, "nobody is up, and nothing is known that could be kept");
}

#[test]
fn the_old_address_of_a_moved_member_is_removed() {
    let moved = Instance { addrs: [ip(7)].into(), ..up(2) };
    let found = decision(&[up(1), moved], &[1, 2], &keep_one(), Probe::Failed);
    let addrs: Vec<IpAddr> = found.desired.expect("a set").iter().map(|a| a.addr).collect();
    assert_eq!(addrs, [ip(1), ip(7)]);
}

#[test]
fn a_node_withdraws_only_itself_and_only_if_enough_good_ones_are_left() {
    let rest = |instances: &[Instance], published: &[u8], min_up, probe| {
        let policy = policy(MinUp::Count(min_up), AllDown::Keep);
        withdrawal(&case(&probed(instances, probe), Some(&set(published)), &policy), "n1")
    };
    let cut_off = [up(1), failed(2, 0, AppState::Up)];
    assert_eq!(rest(&cut_off, &[1, 2], 1, Probe::Answered), Some(set(&[2])));
    assert_eq!(rest(&cut_off, &[1, 2], 1, Probe::Failed), None, "no other server would be left");
    assert_eq!(rest(&[up(1), up(2)], &[2], 1, Probe::Failed), None, "not published");
    assert_eq!(rest(&[up(1)], &[1], 0, Probe::Failed), None, "never an empty set");

    let one_is_dead = [up(1), up(2), failed(3, 0, AppState::Up)];
    assert_eq!(rest(&one_is_dead, &[1, 2, 3], 1, Probe::Failed), None, "the majority may have removed it");
    assert_eq!(rest(&one_is_dead, &[1, 2], 1, Probe::Failed), Some(set(&[2])));
    assert_eq!(rest(&[up(1), up(2)], &[1, 2], 2, Probe::Failed), None, "below min_up");
}

/// Returns the desired set after a `max_remove` of 50 %.
fn limit(history: &mut RemovalHistory, now: u64, published: &[u8], desired: &[u8]) -> Addresses {
    let mut decision = Decision { desired: Some(set(desired)), ..Decision::default() };
    history.limit(at(now), 50, &set(published), &mut decision);
    assert_eq!(decision.guard.is_some(), decision.desired != Some(set(desired)));
    decision.desired.expect("a set")
}

#[test]
fn max_remove_limits_removals_within_five_minutes() {
    let history = &mut RemovalHistory::default();
    assert_eq!(limit(history, 10, &[1, 2, 3, 4], &[1, 2, 3]), set(&[1, 2, 3]));
    assert_eq!(limit(history, 20, &[1, 2, 3], &[1, 2]), set(&[1, 2]));
    assert_eq!(limit(history, 30, &[1, 2], &[1]), set(&[1, 2]), "3 of 4 would exceed 50 %");
    assert_eq!(
        limit(history, 40, &[1, 2], &[1, 3]),
        set(&[1, 3]),
        "an address that returns no longer counts"
    );
    assert_eq!(limit(history, 45, &[1, 2, 3, 4], &[1, 2]), set(&[1, 2]));
    for now in [50, 49 + WINDOW.as_secs()] {
        assert_eq!(limit(history, now, &[1, 2], &[1]), set(&[1, 2]));
    }
    assert_eq!(limit(history, 50 + WINDOW.as_secs(), &[1, 2], &[1]), set(&[1]));
}

#[test]
fn too_many_removals_at_once_are_held_indefinitely_but_additions_pass() {
    let history = &mut RemovalHistory::default();
    for now in [10, 400, 4_000] {
        assert_eq!(limit(history, now, &[1, 2, 3, 4], &[1, 5]), set(&[1, 2, 3, 4, 5]));
    }
}

#[test]
fn removals_by_other_nodes_count_and_are_not_undone() {
    let history = &mut RemovalHistory::default();
    limit(history, 0, &[1, 2, 3, 4, 5], &[1, 2, 3, 4, 5]);
    assert_eq!(limit(history, 10, &[1, 2], &[1, 2]), set(&[1, 2]));
    assert_eq!(limit(history, 20, &[1, 2], &[1]), set(&[1, 2]));
}

#[test]
fn many_small_removals_add_up() {
    let (history, all) = (&mut RemovalHistory::default(), Vec::from_iter(1..=80));
    for gone in 0..=40 {
        let left = limit(history, gone as u64, &all[gone..], &all[gone + 1..]).len();
        assert_eq!(left, (79 - gone).max(40));
    }
}

/// Generates an instance and its probe result. Some instances share a second address.
fn any_instance(node: u8) -> impl Strategy<Value = (Instance, Probe)> {
    let members = prop::sample::select(vec![State::Alive, State::Suspect, State::Dead, State::Left]);
    let apps = prop::sample::select(vec![AppState::Up, AppState::Down, AppState::Unknown, AppState::Maint]);
    let probes = prop::sample::select(vec![Probe::Pending, Probe::Answered, Probe::Failed]);
    let returned = prop::option::of(80_u64..100);
    (members, apps, probes, 80_u64..100, returned, any::<bool>(), any::<bool>()).prop_map(
        move |(member, app, tried, since, returned, withdrawn, shared)| {
            let mut made = Instance { since: at(since), ..instance(node, member, app) };
            made.absences.returned = returned.map(at);
            made.withdrawn_by = (withdrawn && since < 85).then(|| "n9".into());
            made.addrs = made.addrs.iter().copied().chain(shared.then(|| ip(20))).collect();
            (made, tried)
        },
    )
}

fn any_policy() -> impl Strategy<Value = AppPolicy> {
    let min_up = prop_oneof![(0_u32..4).prop_map(MinUp::Count), (1_u8..=100).prop_map(MinUp::Percent)];
    let list = AllDown::Fallback(vec![ip(99)]);
    let all_down = prop::sample::select(vec![AllDown::Keep, AllDown::All, AllDown::Empty, list]);
    let hold_up = Duration::from_secs(10);
    (min_up, all_down).prop_map(move |(min_up, all_down)| AppPolicy { hold_up, ..policy(min_up, all_down) })
}

/// An independent statement of when a published address may be removed.
fn may_go(addr: IpAddr, instances: &[(Instance, Probe)]) -> bool {
    let its = || instances.iter().filter(|(i, _)| i.addrs.contains(&addr));
    let out = |(i, tried): &(Instance, Probe)| {
        let said_gone = matches!(i.app, AppState::Down | AppState::Maint) || i.withdrawn_by.is_some();
        let for_long = at(100).since(i.since) >= Duration::from_secs(5);
        match i.member {
            State::Alive | State::Suspect => said_gone,
            State::Dead => said_gone || (*tried == Probe::Failed && for_long),
            State::Left => true,
        }
    };
    match its().any(|(i, _)| i.member.is_running()) {
        true => its().filter(|(i, _)| i.member.is_running()).all(out),
        false => its().all(out),
    }
}

fn is_good((i, tried): &(Instance, Probe)) -> bool {
    let may_serve = i.app == AppState::Up || (i.member == State::Dead && i.app == AppState::Unknown);
    let serves = i.member.is_running() || (i.member == State::Dead && *tried == Probe::Answered);
    may_serve && serves && i.withdrawn_by.is_none()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 4_000, failure_persistence: None, ..ProptestConfig::default() })]

    /// Unless `all_down` is `empty` or a list, an address is removed only if `may_go` allows it and `min_up`
    /// good instances remain. A node withdraws only itself.
    #[test]
    fn addresses_are_removed_only_with_cause_and_never_below_min_up(
        all in (any_instance(1), any_instance(2), any_instance(3), any_instance(4)),
        published in prop::collection::btree_set(prop::sample::select(vec![1_u8, 2, 3, 4, 5, 20]), 0..6),
        policy in any_policy(),
    ) {
        let all = [all.0, all.1, all.2, all.3];
        let instances: Vec<Instance> = all.iter().map(|(i, probe)| Instance { probe: *probe, ..i.clone() }).collect();
        let before = set(&published.into_iter().collect::<Vec<u8>>());
        let found = choice::decide(&case(&instances, Some(&before), &policy));
        let told_so = matches!(policy.all_down, AllDown::Empty | AllDown::Fallback(_))
            && matches!(found.guard, Some(Reason::MinUp { .. } | Reason::Fallback { .. }));
        let good = |set: &[Address]| {
            all.iter().filter(|it| is_good(it) && it.0.addrs.iter().any(|&a| contains(set, a))).count()
        };
        let needed = policy.min_up.of(&instances);
        let gone = |after: &[Address]| -> Vec<Address> {
            before.iter().filter(|old| !contains(after, old.addr)).cloned().collect()
        };
        if let Some(after) = found.desired.as_ref().filter(|_| !told_so) {
            let gone = gone(after);
            prop_assert!(gone.iter().all(|old| may_go(old.addr, &all)), "{gone:?} without reason: {found:?}");
            prop_assert!(gone.is_empty() || good(after) >= needed, "below min_up: {found:?}");
        }
        if let Some(rest) = &withdrawal(&case(&instances, Some(&before), &policy), "n1") {
            let own = |old: &Address| &*old.node == "n1" || instances[0].addrs.contains(&old.addr);
            prop_assert!(!rest.is_empty() && good(rest) >= needed && gone(rest).iter().all(own));
            prop_assert!(rest.iter().all(|left| contains(&before, left.addr)));
        }
    }
}
