//! The ranking as a whole, from the members' tags to the desired set.
//!
//! A cluster is written as its servers, such as `+up, down q=failing`. A `+` marks a published one. Then come the value
//! of `a.web`, other tags by their letter, and what the first server has found.

use core::net::IpAddr;

use super::*;
use crate::check::attempt::Unexpected;
use crate::membership::Membership;
use crate::safety::ranking::publish_limit::PublishLimit;
use crate::safety::ranking::site::OtherAnswers::{Better, BetterButLate, NoBetter, Undecided};
use crate::safety::ranking::site::SiteState;
use crate::safety::ranking::{Job, Memory, OutageSigns, Probed, Ranked, Ranking, Scope};
use crate::tags::{self, Announcement, Name};

struct Node {
    now: Instant,
    policy: AppPolicy,
    may_act: Result<(), Reason>,
    has_majority: bool,
    has_job: bool,
    broken_addresses: Vec<IpAddr>,
    memory: Memory,
}

fn node() -> Node {
    let verify = Verify::Http {
        port: 80,
        host: None,
        path: "/".into(),
        status: Vec::new(),
        body: Body::Any,
        extras: Default::default(),
        tls: None,
    };
    let policy = AppPolicy {
        verify: Some(verify.into()),
        hold_up: Duration::from_secs(15),
        ..policy(MinUp::Count(1), AllDown::Best)
    };
    Node {
        now: at(100),
        policy,
        may_act: Ok(()),
        has_majority: true,
        has_job: true,
        broken_addresses: Vec::new(),
        memory: Memory::default(),
    }
}

fn with_primary() -> Node {
    let mut node = node();
    node.policy.publish_limit = Some(PublishLimit::new(1, vec!["n1".into()]).into());
    node
}

fn member(number: u8, text: &str) -> Member {
    let mut member = Member::new(&format!("n{number}"), (ip(number), 7946).into(), Instant::ZERO);
    let mut entries = Vec::new();

    for word in text.trim_start_matches('+').split(' ') {
        match word.split_once('=').unwrap_or((word, "")) {
            ("up" | "up!" | "down" | "maint" | "unknown", _) => entries.push(Name::App("web").with(word)),
            (letter @ ("q" | "l" | "s" | "b"), value) => {
                entries.push((format!("w.{letter}.web"), value.into()))
            }
            ("stage", value) => entries.push(Name::Position("web").with(&format!("1 1 0 {value}"))),
            ("p", value) => entries.push(Name::Publish.with(value)),
            ("version", value) => entries.push(Name::Version.with(value)),
            ("release", value) => entries.push(Name::Release.with(value)),
            ("gossip", value) => member.addr.set_ip(value.parse().unwrap()),
            ("long-tags", _) => entries.push(Announcement::entry(b"missing", true)),
            ("dead", _) => member.state = State::Dead,
            ("suspect", _) => member.state = State::Suspect,
            ("unheard", _) => member.heard = false,
            ("joined", _) => member.since = at(95),
            ("returned", secs) => member.absences.returned = Some(at(secs.parse().unwrap())),
            ("moved", _) => member.seen_at = Some(ip(77)),
            ("doubtful", _) => {}
            (
                "answers" | "open" | "unreachable" | "lately" | "forgotten" | "no-app" | "no-text"
                | "forbids" | "newcomer",
                _,
            ) => {}
            _ => panic!("unknown word {word}"),
        }
    }
    member.with_meta(&tags::encode(&entries))
}

impl Node {
    fn rank(&mut self, cluster: &str) -> Ranked {
        let servers = Vec::from_iter((1_u8..).zip(cluster.split(", ")));
        let those = |word: &str| {
            set(&Vec::from_iter(
                servers.iter().filter(|(_, text)| text.contains(word)).map(|(number, _)| *number),
            ))
        };
        let probed = |server: &Instance| {
            let has = |word| addresses::has_node(&those(word), &server.node);
            let result = if has("answers") || has("open") { Probe::Answered } else { Probe::Failed };
            Probed {
                result,
                is_only_open: has("open"),
                shares_error: false,
                unexpected: [("no-text", Unexpected::Text), ("forbids", Unexpected::Status)]
                    .into_iter()
                    .find_map(|(word, answer)| has(word).then_some(answer)),
                has_recent_success: has("lately"),
                is_silent: false,
                has_moved: has("moved"),
            }
        };

        let mut membership =
            Membership::of(servers.iter().map(|(number, text)| member(*number, text)).collect());
        for address in those("forgotten").iter() {
            assert!(membership.forget_member(self.now, &address.node).is_ok());
        }

        let published = Some(those("+")).filter(|set| !set.is_empty());
        let doubtful = those("doubtful");
        let job = Job {
            handler: "dns",
            scope: Scope::Local,
            published: published.clone(),
            possibly_published: published.clone(),
            is_manual: false,
            is_forced: false,
        };
        let ranking = Ranking {
            now: self.now,
            me: "n1",
            started: Instant::ZERO,
            name: "web",
            policy: &self.policy,
            config: &Config::default(),
            membership: &membership,
            voters: &Default::default(),
            may_act: &self.may_act,
            may_withdraw: false,
            is_repairing: false,
            has_majority: self.has_majority,
            is_forced: false,
            published: published.clone(),
            shared_set: published.as_deref(),
            doubtful: &doubtful,
            incumbents: published.clone(),
            last: published.clone(),
            unreachable: those("unreachable").iter().map(|address| address.node.clone()).collect(),
            has_one_observer: servers.len() == 2,
            newcomers: those("newcomer").iter().map(|address| address.node.clone()).collect(),
            broken_addresses: &self.broken_addresses,
            probed: Box::new(probed),
            lacks_app: |_, _| true,
        };
        ranking.decide(self.has_job.then_some(job).as_slice(), &mut self.memory)
    }

    /// `wanted` has the last byte of each desired address.
    #[track_caller]
    fn expect(&mut self, cluster: &str, wanted: &[u8]) {
        let desired = self.rank(cluster).overall.desired.unwrap_or_default();
        let addrs = Vec::from_iter(desired.iter().map(|address| address.addr));
        assert_eq!(addrs, Vec::from_iter(wanted.iter().copied().map(ip)), "{cluster}");
    }
}

#[test]
fn a_server_has_only_the_addresses_that_visitors_can_use() {
    node().expect("+up, +up p=192.0.2.2,192.0.2.12 dead answers moved", &[1]);
    node().expect("+up, +long-tags gossip=192.0.2.50", &[1, 2]);
    node().expect("+up, up gossip=10.0.0.2", &[1]);
    node().expect("+up, +up dead answers, down p=192.0.2.2", &[1]);
    node().expect("+down, +up dead forgotten", &[1]);
    node().expect("+up, +up unreachable, +up! unreachable", &[1, 3]);
}

#[test]
fn a_server_without_a_current_result_is_not_added_and_delays_the_first_run() {
    node().expect("+up, up unheard", &[1]);
    node().expect("+up release=2, up joined, up", &[1, 3]);
    node().expect("up, unknown", &[]);
}

#[test]
fn an_address_that_a_run_may_have_removed_is_not_written_again_unless_it_may_serve() {
    node().expect("+up, +unknown", &[1, 2]);
    node().expect("+up, +unknown doubtful", &[1]);
    node().expect("+up, +unknown doubtful answers", &[1, 2]);
    node().expect("+unknown doubtful", &[1]);

    node().expect("+up, +up suspect", &[1, 2]);
    node().expect("+up, +up suspect doubtful", &[1]);
    node().expect("+up, +up suspect doubtful answers", &[1, 2]);

    node().expect("+up, +up returned=95 doubtful", &[1]);
    node().expect("+up, +up returned=95 doubtful answers", &[1, 2]);
    node().expect("+up, +up returned=85 doubtful", &[1, 2]);

    let unprobed = || Node { policy: AppPolicy { verify: None, ..node().policy }, ..node() };
    unprobed().expect("+up, +unknown doubtful", &[1, 2]);
    unprobed().expect("+up, +up suspect doubtful", &[1, 2]);
    unprobed().expect("+up, +unknown l=pending doubtful", &[1]);

    node().expect("+down l=passing, +up dead", &[1, 2]);
    node().expect("+down l=passing, +up dead doubtful", &[1]);
    node().expect("+down, +up dead doubtful", &[1, 2]);

    for all_down in [AllDown::Best, AllDown::Keep, AllDown::Empty] {
        let mut node = Node { policy: AppPolicy { all_down, ..node().policy }, ..node() };
        node.expect("+unknown, +down", &[1, 2]);
        node.expect("+unknown, +down doubtful", &[1]);
    }
}

#[test]
fn a_failed_member_that_said_down_stays_if_it_is_the_only_one_that_answers() {
    node().expect("+down q=failing, +down dead answers", &[2]);
    node().expect("+down q=failing, +down dead", &[1]);
    node().expect("+down q=failing, down dead answers", &[1]);
    node().expect("+up, +down dead answers", &[1]);
}

#[test]
fn a_server_whose_data_is_in_doubt_is_not_added() {
    node().expect("+up, up stage=ok", &[1, 2]);
    node().expect("+up, up stage=unheard", &[1]);
    node().expect("+up, +up stage=unheard", &[1, 2]);
    for stage in ["behind", "no-data", "unproven"] {
        node().expect(&format!("+up, +up stage={stage}"), &[1]);
        node().expect(&format!("+down, up stage={stage}"), &[1]);
    }
}

#[test]
fn a_server_that_has_dropped_the_app_stays_for_ten_minutes() {
    let mut node = node();
    node.expect("+up, +up, +no-app answers", &[1, 2, 3]);
    node.policy.verify = None;
    node.expect("+up, +up, +no-app", &[1, 2, 3]);
    node.now = at(700);
    node.expect("+up, +up, +no-app", &[1, 2]);
}

#[test]
fn a_primary_waits_after_its_own_start_unless_each_node_decides_for_itself() {
    Node { now: at(5), ..with_primary() }.expect("up, +up", &[2]);
    Node { now: at(5), has_job: false, ..with_primary() }.expect("up, +up", &[1]);
}

#[test]
fn a_server_that_has_just_gone_down_stays_while_all_others_waver() {
    node().expect("+down q=failing l=just-down, +up l=pending, +up l=busy", &[1, 2, 3]);
    node().expect("+down q=failing l=just-down, +up l=pending, +up", &[2, 3]);
    node().expect("down q=failing l=just-down, +down q=failing, +down l=down, +up l=pending", &[4]);
}

#[test]
fn a_late_answer_at_the_end_of_a_shared_hang_removes_no_other_server_for_15_s() {
    let mut node = node();
    node.expect("+down, +down, +down l=down", &[1, 2, 3]);
    node.now = at(500);
    node.expect("+up q=slow s=kept, +down, +down l=down", &[1, 2]);
    node.expect("+up, +down", &[1]);
    assert_eq!(node.rank("+up q=slow s=kept, +down").overall.until, Some(at(515)));
    node.now = at(515);
    node.expect("+up q=slow s=kept, +down", &[1]);
}

#[test]
fn a_server_that_passes_again_stays_but_is_not_added() {
    node().expect("+up, +down q=failing l=passing, +down q=recovered, down q=recovered", &[1, 2, 3]);
}

#[test]
fn while_no_server_is_up_the_best_are_added_and_only_the_hopeless_go() {
    node().expect("+down, +down l=down, +up dead, down q=failing", &[1, 4]);
    node().expect("+down q=failing release=2, down q=failing, +down release=2", &[1]);
    with_primary().expect("+down, down q=failing", &[2]);
    Node { has_majority: false, ..node() }.expect("down q=failing, +up dead", &[1, 2]);
}

#[test]
fn a_server_without_the_text_ranks_between_an_impaired_one_and_one_with_errors() {
    node().expect("+down q=failing, down q=mismatch b=1, +down l=down", &[2]);
    node().expect("+down q=mismatch b=1, up q=slow s=kept", &[2]);
    node().expect("+down q=mismatch b=1 l=just-down, +up dead answers no-text", &[1, 2]);
}

#[test]
fn an_unexpected_answer_is_compared_with_those_of_the_usable_servers() {
    for (other, answers) in [
        ("down q=failing", NoBetter),
        ("up dead", NoBetter),
        ("up b=1", NoBetter),
        ("up b=status", NoBetter),
        ("down q=flaky b=1", NoBetter),
        ("maint", NoBetter),
        ("+up dead answers no-text", NoBetter),
        ("up", Better),
        ("down q=old-copy", Better),
        ("+up dead answers", BetterButLate),
        ("down q=flaky", BetterButLate),
        ("down q=slow", BetterButLate),
        ("up l=pending", Undecided),
        ("+up suspect", Undecided),
        ("+maint", Undecided),
        ("unknown", Undecided),
    ] {
        let need = node().rank(&format!("+down q=mismatch b=1, {other}")).need;
        assert_eq!(need.other_answers, answers, "{other}");
    }
    assert_eq!(node().rank("+up b=status, +up b=1").need.other_answers, Better);
    assert_eq!(node().rank("+up b=status, +up b=status").need.other_answers, NoBetter);
    assert_eq!(node().rank("+up b=status, +up dead answers forbids").need.other_answers, NoBetter);
    assert_eq!(node().rank("+down, +up dead answers forbids").site, SiteState::Degraded);
    assert_eq!(node().rank("+maint, down").need.other_answers, Undecided);
    assert_eq!(node().rank("+up b=1, +up dead answers no-text, down q=flaky b=1").site, SiteState::Down);
}

#[test]
fn a_node_that_may_be_cut_off_never_concludes_that_no_answer_is_better() {
    let cut_off = || Node { may_act: Err(Reason::Settling), ..node() };
    assert_eq!(cut_off().rank("+down q=mismatch b=1, +up dead").need.other_answers, Undecided);
    assert_eq!(cut_off().rank("+up b=1, +up").need.other_answers, Better);
}

#[test]
fn no_rule_for_a_site_without_servers_publishes_a_lost_address() {
    for all_down in [AllDown::Best, AllDown::All] {
        let mut node = node();
        node.policy.all_down = all_down;
        node.expect("down q=unreachable, +down", &[2]);
    }
}

#[test]
fn no_run_is_made_just_to_remove_a_lost_address() {
    let mut node = node();
    node.policy.all_down = AllDown::Keep;
    assert_eq!(node.rank("+down q=unreachable, +down").overall.desired, None);
}

#[test]
fn a_backup_that_is_well_replaces_an_impaired_primary() {
    with_primary().expect("+up, up", &[1]);
    with_primary().expect("+up q=slow s=kept, up", &[2]);
}

#[test]
fn an_open_port_keeps_its_server_but_replaces_no_other() {
    node().expect("+down, +up dead answers", &[2]);
    node().expect("+down, down, +up dead open", &[1, 2, 3]);
    node().expect("+up, +up dead open", &[1, 2]);
    assert_eq!(node().rank("+down, +up dead open").site, SiteState::Down);
}

#[test]
fn a_server_without_its_picored_returns_only_if_it_has_served_and_is_needed() {
    let mut node = node();
    node.expect("+down, up dead answers", &[1]);
    node.expect("+up, +up dead answers", &[1, 2]);
    node.expect("+up, up dead answers", &[1]);
    node.expect("+down, up dead open", &[1]);
    node.expect("+down, up dead answers", &[1, 2]);
    node.expect("+down, +up dead answers", &[2]);
}

#[test]
fn in_an_overload_one_failed_probe_removes_no_server() {
    let mut node = node();
    node.expect("+up, +up dead lately", &[1]);
    node.expect("+up q=slow s=kept, +up dead answers", &[1, 2]);
    node.expect("+up q=slow s=kept, +up dead lately", &[1, 2]);
    node.expect("+up q=slow s=kept, +up dead", &[1]);
}

#[test]
fn the_site_is_judged_by_the_servers_that_have_visitors() {
    assert_eq!(node().rank("+up, +up q=strained s=kept").site, SiteState::Overloaded);
    assert_eq!(with_primary().rank("+up, up q=slow s=kept").site, SiteState::Well);
    assert_eq!(node().rank("+down, up suspect").site, SiteState::Down);

    let may_act = Err(Reason::CannotSend { unsendable: 1, others: 1 });
    assert_eq!(Node { may_act, ..node() }.rank("+down, +up dead").site, SiteState::Unknown);
}

#[test]
fn a_pending_server_does_not_relieve_one_that_helps_out() {
    assert!(node().rank("+up q=slow s=kept, +unknown").need.is_short);
    assert!(!node().rank("down q=slow, +unknown").need.is_short);
}

#[test]
fn a_server_checks_sooner_while_another_changes_to_the_opposite_state() {
    for (other, if_up, if_down) in [
        ("up l=pending", true, false),
        ("down q=failing l=just-down", true, false),
        ("down q=failing l=passing", false, true),
        ("up q=strained l=well", false, true),
        ("up q=strained l=failing", false, false),
        ("down q=failing", false, false),
        ("up l=pending dead", false, false),
    ] {
        let signs = OutageSigns::of(&node().rank(&format!("+up, {other}")).servers, "n1");
        assert_eq!(
            [AppState::Up, AppState::Down].map(|state| signs.hurries(state)),
            [if_up, if_down],
            "{other}"
        );
    }
}

#[test]
fn a_server_that_only_its_partner_cannot_reach_returns_while_that_one_fails() {
    node().expect("+down q=failing, up unreachable", &[2]);
    node().expect("+down, up unreachable", &[2]);

    for partner in ["+up", "+unknown", "+maint", "+down q=recovered"] {
        node().expect(&format!("{partner}, up unreachable"), &[1]);
    }
    node().expect("+down q=failing, up unreachable newcomer", &[1]);
    node().expect("+down q=failing, up unreachable, +down q=failing", &[1, 3]);
}

#[test]
fn a_broken_address_goes_while_another_one_of_its_family_may_serve() {
    let broken = || Node { broken_addresses: vec![ip(2)], ..node() };
    let both = format!("p={},2001:db8::2", ip(2));
    let has_broken = |cluster: String| {
        let desired = broken().rank(&cluster).overall.desired.expect("a set");
        assert!(desired.iter().any(|address| address.addr.is_ipv6()), "{cluster}");
        addresses::contains(&desired, ip(2))
    };

    assert!(!has_broken(format!("+up, +up {both}")));
    assert!(!has_broken(format!("+unknown, +up {both}")));
    assert!(has_broken(format!("+down, +up {both}")));
    assert!(has_broken(format!("up p=2001:db8::1, +up {both}")));
    assert!(has_broken(format!("+up, +up! {both}")));
}
