//! Helpers for the tests of the safety rules, and tests of min_up.

mod decide;
mod fence;
mod instance;
mod local;
mod node_rules;
mod publish_limit;
mod ranking;
mod site;
mod standing;
mod stranger;
mod verify;

use super::ranking::choice::{self, Chooser};
use super::ranking::{Instance, Probe};
use super::*;
use crate::check::AppState;
use crate::check::attempt::{Body, Target};
use crate::membership::{Member, State};

impl Default for Config {
    /// The defaults of the configuration file.
    fn default() -> Self {
        Self {
            quorum: true,
            witness: Vec::new(),
            witness_min: 1,
            half_delay: Duration::from_secs(15),
            pair_deadtime: true,
            has_nodes: false,
            is_pool: false,
            minority_delay: None,
            minority_repairs: true,
            on_no_quorum: OnNoQuorum::Freeze,
            node_down_after: Duration::from_secs(5),
            deadtime: Some(Duration::from_secs(8)),
            settle: Duration::from_secs(20),
            max_remove: None,
            retired: Vec::new(),
            without: Vec::new(),
        }
    }
}

/// Decides without holds: failed nodes failed long ago and do not serve.
fn decide(instances: &[Instance], published: Option<&[Address]>, policy: &AppPolicy) -> Decision {
    choice::decide(&case(instances, published, policy))
}

fn case<'a>(
    instances: &'a [Instance],
    published: Option<&'a [Address]>,
    policy: &'a AppPolicy,
) -> Chooser<'a> {
    let node_down_after = Duration::from_secs(5);
    let incumbents = published.unwrap_or_default();
    Chooser {
        now: at(100),
        instances,
        published,
        incumbents,
        policy,
        node_down_after,
        has_majority: true,
        recalled: &[],
        follows_outage: false,
    }
}

fn probed(instances: &[Instance], probe: Probe) -> Vec<Instance> {
    instances.iter().map(|instance| Instance { probe, ..instance.clone() }).collect()
}

/// The instant `secs` seconds after time zero.
fn at(secs: u64) -> Instant {
    Instant::from_micros(secs * 1_000_000)
}

fn ip(last: u8) -> IpAddr {
    IpAddr::from([192, 0, 2, last])
}

fn instance(node: u8, member: State, app: AppState) -> Instance {
    let alive = Member::new(&format!("n{node}"), (ip(node), 7946).into(), Instant::ZERO);
    Instance { member, ..Instance::plain(&alive, app, vec![ip(node)]) }
}

fn set(nodes: &[u8]) -> Addresses {
    nodes.iter().map(|&n| Address { addr: ip(n), node: format!("n{n}").into() }).collect()
}

pub(super) fn policy(min_up: MinUp, all_down: AllDown) -> AppPolicy {
    AppPolicy {
        min_up,
        all_down,
        verify: None,
        outside: None,
        publish_limit: None,
        hold_up: core::time::Duration::ZERO,
    }
}

fn keep_one() -> AppPolicy {
    policy(MinUp::Count(1), AllDown::Keep)
}

#[test]
fn member_and_app_state_decide_each_address() {
    use AppState::{Down, Maint, Unknown, Up};
    let yes = (true, true);
    let no = (false, false);
    // (member, app) -> whether it is desired (if published, if unpublished)
    for (member, app, (if_published, if_unpublished)) in [
        (State::Alive, Up, yes),
        (State::Suspect, Up, (true, false)),
        (State::Alive, Unknown, (true, false)),
        (State::Suspect, Unknown, (true, false)),
        (State::Alive, Down, no),
        (State::Alive, Maint, no),
        (State::Dead, Up, no),
        (State::Dead, Unknown, no),
        (State::Dead, Down, no),
        (State::Left, Up, no),
    ] {
        // n1 is up, so min_up does not apply.
        let instances = [instance(1, State::Alive, Up), instance(2, member, app)];
        for (published, expected) in [(set(&[1, 2]), if_published), (set(&[1]), if_unpublished)] {
            let decision = decide(&instances, Some(&published), &keep_one());
            let wanted = if expected { set(&[1, 2]) } else { set(&[1]) };
            assert_eq!(decision.desired, Some(wanted), "{member:?} {app:?}, published {published:?}");
            assert_eq!(decision.guard, None);
        }
    }
}

#[test]
fn an_address_of_a_running_member_is_judged_by_that_member_alone() {
    let mut renamed = instance(2, State::Alive, AppState::Up);
    renamed.addrs = [ip(1)].into();
    let gone = instance(1, State::Dead, AppState::Up);
    let decision = decide(&[gone.clone(), renamed.clone()], Some(&set(&[1])), &keep_one());
    assert_eq!(decision.desired, Some([Address { addr: ip(1), node: "n2".into() }].into()));
    renamed.app = AppState::Maint;
    let down = instance(3, State::Alive, AppState::Down);
    let decision = decide(&[gone, renamed, down], Some(&set(&[1])), &policy(MinUp::Count(1), AllDown::All));
    let shown = decision.desired.expect("a set");
    assert_eq!(
        shown,
        [set(&[1]), set(&[3])].concat().into(),
        "in maintenance at n2, but nothing is taken away"
    );
}

#[test]
fn all_down_keep_removes_nothing_and_adds_good_instances() {
    let instances = [
        instance(1, State::Alive, AppState::Down),
        instance(2, State::Dead, AppState::Up),
        instance(3, State::Alive, AppState::Up),
    ];
    let decision = decide(&instances, Some(&set(&[1, 2])), &policy(MinUp::Count(2), AllDown::Keep));
    assert_eq!(decision.desired, Some(set(&[1, 2, 3])));
    assert_eq!(decision.guard, Some(Reason::KeepLast { good: 1, needed: 2 }));
    assert_eq!(decision.guard.expect("a guard").guard(), "keep-last");
}

#[test]
fn all_down_keep_gives_no_desired_set_if_there_is_nothing_to_keep() {
    let instances = [instance(1, State::Alive, AppState::Down)];
    // A new node does not know the published set. Publishing the one good instance would remove the others.
    let newcomer = [instance(1, State::Alive, AppState::Up), instance(2, State::Alive, AppState::Down)];
    let decision = decide(&newcomer, None, &policy(MinUp::Count(2), AllDown::Keep));
    assert_eq!(decision.desired, None);
    assert_eq!(decision.guard, Some(Reason::NothingToKeep { good: 1, needed: 2 }));
    let decision = decide(&newcomer, Some(&[]), &policy(MinUp::Count(2), AllDown::Keep));
    assert_eq!(decision.desired, Some(set(&[1])), "the set is known to be empty, so n1 is added");
    for published in [None, Some(&[][..])] {
        let decision = decide(&instances, published, &keep_one());
        assert_eq!(decision.desired, None);
        assert_eq!(decision.guard, Some(Reason::NothingToKeep { good: 0, needed: 1 }));
    }
}

#[test]
fn all_down_all_publishes_every_node_that_has_not_left_and_is_not_in_maintenance() {
    let instances = [
        instance(1, State::Alive, AppState::Down),
        instance(2, State::Dead, AppState::Up),
        instance(3, State::Alive, AppState::Maint),
        instance(4, State::Left, AppState::Up),
    ];
    let decision = decide(&instances, Some(&set(&[])), &policy(MinUp::Count(1), AllDown::All));
    assert_eq!(decision.desired, Some(set(&[1, 2])));
    assert_eq!(decision.guard.expect("a guard").guard(), "min-up");
    let decision = decide(&instances, Some(&set(&[3, 4, 5])), &policy(MinUp::Count(1), AllDown::All));
    assert_eq!(decision.desired, Some(set(&[1, 2, 3, 4, 5])), "nothing is removed if no instance is good");
}

#[test]
fn all_down_all_keeps_the_set_if_no_node_is_eligible() {
    let instances = [instance(1, State::Alive, AppState::Maint), instance(2, State::Left, AppState::Up)];
    let decision = decide(&instances, Some(&set(&[1])), &policy(MinUp::Count(1), AllDown::All));
    assert_eq!(decision.desired, Some(set(&[1])));
    assert_eq!(decision.guard, Some(Reason::KeepLast { good: 0, needed: 1 }));
}

#[test]
fn all_down_waits_for_an_instance_without_a_check_result() {
    let instances = [
        instance(1, State::Alive, AppState::Down),
        instance(2, State::Alive, AppState::Unknown),
        instance(3, State::Alive, AppState::Up),
    ];
    let decided = |all_down, published: Option<&[u8]>| {
        let published = published.map(set);
        decide(&instances, published.as_deref(), &policy(MinUp::Count(2), all_down)).desired
    };
    for all_down in [AllDown::Empty, AllDown::Fallback(vec![ip(99)])] {
        // The instance may still satisfy min_up, whether or not it is published. Nothing is added meanwhile,
        // because a restart of its picored must not cause a run.
        for published in [&[1, 2][..], &[1]] {
            assert_eq!(decided(all_down.clone(), Some(published)), Some(set(published)));
        }
        assert_eq!(decided(all_down.clone(), Some(&[])), None, "nothing is left to keep");
        assert_eq!(decided(all_down, None), None);
    }
    assert_eq!(
        decided(AllDown::All, Some(&[1, 2])),
        Some(set(&[1, 2, 3])),
        "a good instance is always added"
    );
}

#[test]
fn a_failed_node_counts_as_published_if_the_published_set_is_unknown() {
    let instances = [instance(1, State::Alive, AppState::Up), instance(2, State::Dead, AppState::Up)];
    let policy = policy(MinUp::Count(1), AllDown::Empty);
    let decided = |tried| decide(&probed(&instances, tried), None, &policy).desired;
    assert_eq!(decided(Probe::Pending), Some(set(&[1, 2])));
    assert_eq!(decided(Probe::Answered), Some(set(&[1, 2])));
    assert_eq!(decided(Probe::Failed), Some(set(&[1])));
}

#[test]
fn all_down_can_publish_an_empty_set_or_a_fallback_list() {
    let instances = [instance(1, State::Alive, AppState::Down)];
    let empty = decide(&instances, Some(&set(&[1])), &policy(MinUp::Count(1), AllDown::Empty));
    assert_eq!(empty.desired, Some(set(&[])));
    let list = AllDown::Fallback(vec![ip(99), ip(98), ip(99)]);
    let list = decide(&instances, Some(&set(&[1])), &policy(MinUp::Count(1), list));
    let addrs: Vec<IpAddr> = list.desired.expect("a set").iter().map(|a| a.addr).collect();
    assert_eq!(addrs, [ip(98), ip(99)]);
    assert_eq!(list.guard.expect("a guard").guard(), "fallback");
}

#[test]
fn a_min_up_percentage_counts_nodes_in_service_and_rounds_up_to_at_least_one() {
    use AppState::{Down, Maint, Up};
    let of = |instances: &[Instance], percent| MinUp::Percent(percent).of(instances);
    let three = [1, 2, 3].map(|n| instance(n, State::Alive, Up));
    assert_eq!(of(&three, 50), 2);
    assert_eq!(of(&three, 100), 3);
    let mixed = [
        instance(1, State::Alive, Maint),
        instance(2, State::Dead, Down),
        instance(3, State::Left, Up),
        instance(4, State::Alive, Up),
    ];
    assert_eq!(of(&mixed, 50), 1);
    assert_eq!(of(&mixed, 51), 2);
    assert_eq!(of(&[instance(1, State::Alive, Maint)], 50), 1);
}

#[test]
fn a_reason_prints_as_a_sentence() {
    let reason = Reason::KeepLast { good: 0, needed: 1 };
    assert_eq!(reason.to_string(), "only 0 up, and min_up is 1: nothing is removed");
}

#[test]
fn the_first_run_publishes_no_failed_node_that_was_never_up() {
    for (app, expected) in [(AppState::Up, set(&[1, 2])), (AppState::Unknown, set(&[1]))] {
        let instances = [instance(1, State::Alive, AppState::Up), instance(2, State::Dead, app)];
        let found = decide(&probed(&instances, Probe::Answered), None, &keep_one());
        assert_eq!(found.desired, Some(expected), "{app:?}");
    }
}

/// n1 and n2 have both kinds of address, and n3 has only IPv6. Returns the last parts of the desired addresses.
fn with_an_ipv6_only_server(apps: [AppState; 3], policy: &AppPolicy, published: Option<&[u8]>) -> Vec<u8> {
    let addr =
        |last: u8| if last < 10 { ip(last) } else { [0x2001, 0xdb8, 0, 0, 0, 0, 0, last.into()].into() };
    let addrs = [vec![addr(1), addr(11)], vec![addr(2), addr(12)], vec![addr(13)]];
    let of = |((node, app), addrs)| Instance {
        addrs: Vec::into_boxed_slice(addrs),
        ..instance(node, State::Alive, app)
    };
    let instances: Vec<Instance> = (1..).zip(apps).zip(addrs).map(of).collect();
    let address = |&last: &u8| Address { addr: addr(last), node: format!("n{}", last % 10).into() };
    let published: Option<Vec<Address>> = published.map(|set| set.iter().map(address).collect());
    let desired = decide(&instances, published.as_deref(), policy).desired.expect("a set");
    (1..=13).filter(|&last| addresses::contains(&desired, addr(last))).collect()
}

#[test]
fn the_last_ipv4_addresses_stay_beside_a_server_with_only_ipv6() {
    use AppState::{Down, Maint, Up};
    let all = Some(&[1, 2, 11, 12, 13][..]);
    let keep = |apps, published| with_an_ipv6_only_server(apps, &keep_one(), published);
    assert_eq!(keep([Down, Down, Up], all), [1, 2, 13]);
    assert_eq!(keep([Down, Down, Up], None), [1, 2, 13]);
    assert_eq!(keep([Down, Down, Up], Some(&[2, 12, 13])), [2, 13], "a broken server is not added");
    assert_eq!(keep([Up, Down, Up], Some(&[2, 13])), [1, 11, 13]);
    assert_eq!(keep([Maint, Down, Up], all), [2, 13]);
    assert_eq!(keep([Maint, Maint, Up], all), [13]);

    let publish_limit = Some(backup_of_one().into());
    for policy in [policy(MinUp::Count(1), AllDown::Empty), AppPolicy { publish_limit, ..keep_one() }] {
        assert_eq!(with_an_ipv6_only_server([Down, Down, Up], &policy, all), [13], "{policy:?}");
    }
}

fn backup_of_one() -> crate::safety::ranking::publish_limit::PublishLimit {
    crate::safety::ranking::publish_limit::PublishLimit::new(1, Vec::new())
}

#[test]
fn the_last_ipv6_address_goes_while_a_server_with_ipv4_is_up() {
    let six = Instance {
        addrs: ["2001:db8::2".parse().unwrap()].into(),
        ..instance(2, State::Alive, AppState::Down)
    };
    let published = addresses::union(&set(&[1]), &six.addresses().collect::<Vec<_>>());
    let instances = [instance(1, State::Alive, AppState::Up), six];
    assert_eq!(decide(&instances, Some(&published), &keep_one()).desired, Some(set(&[1])));
}
