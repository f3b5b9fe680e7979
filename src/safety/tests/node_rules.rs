//! Settle, self-check, voters, witness and quorum.

use std::rc::Rc;

use super::*;
use crate::membership::Evidence;
use crate::safety::quorum::{ProbeResults, Quorum, may_withdraw};
use crate::safety::self_check::SelfCheck;
use crate::safety::settle::Settle;
use crate::safety::voters::{View, Voter, Voters, Votes};

#[test]
fn a_node_waits_until_it_has_settled_and_has_check_results() {
    let mut settle = Settle::new(at(20));
    settle.update(at(1), false, true);
    assert_eq!(settle.check(Some("web")), Err(Reason::Settling));
    settle.update(at(2), true, true);
    assert_eq!(settle.check(Some("web")), Err(Reason::NoLocalResult { app: "web".into() }));
    assert_eq!(settle.check(None), Ok(()));
    let mut alone = Settle::new(at(20));
    alone.update(at(19), false, true);
    assert_eq!((alone.check(None), alone.next_deadline()), (Err(Reason::Settling), Some(at(20))));
    alone.update(at(20), false, true);
    assert_eq!((alone.check(None), alone.next_deadline()), (Ok(()), None));
}

#[test]
fn only_a_regained_majority_waits_for_a_push_pull() {
    for (synced, ends) in [(true, 11), (false, 15)] {
        let mut settle = Settle::new(at(20));
        settle.update(at(1), true, false);
        assert_eq!(settle.check(None), Ok(()), "the quorum rule handles a lost majority");
        settle.update(at(10), true, true);
        settle.update(at(ends - 1), true, true);
        assert_eq!(settle.check(None), Err(Reason::SettlingAgain));
        if synced {
            settle.synced();
        }
        settle.update(at(ends), true, true);
        assert_eq!(settle.check(None), Ok(()), "{ends}");
    }
}

fn evidence(rounds: u64) -> Evidence {
    Evidence { rounds, others: 4, ..Evidence::default() }
}

#[test]
fn each_fault_fails_the_self_check_for_two_rounds() {
    let cannot = Evidence { unsendable: 2, ..evidence(7) };
    let unwell = Evidence { score: 5, ..evidence(7) };
    for (against, late, reason) in [
        (evidence(7), true, Reason::Stalled),
        (cannot, false, Reason::CannotSend { unsendable: 2, others: 4 }),
        (unwell, false, Reason::Unhealthy { score: 5 }),
    ] {
        let mut self_check = SelfCheck::new(Duration::from_secs(3));
        self_check.update(at(0), &against, late);
        self_check.update(at(1), &evidence(8), false);
        assert_eq!(self_check.check(), Err(reason.clone()), "one of the rounds began before the fault");
        self_check.update(at(2), &Evidence { rounds: 8, ..against }, late);
        self_check.update(at(3), &evidence(9), false);
        assert_eq!(self_check.check(), Err(reason), "a new fault restarts the wait");
        self_check.update(at(4), &evidence(10), false);
        assert_eq!(self_check.check(), Ok(()));
    }
}

#[test]
fn values_below_the_thresholds_pass_the_self_check() {
    for fine in [
        Evidence { score: 4, ..evidence(0) },
        Evidence { unsendable: 1, ..evidence(0) },
        Evidence { score: 7, others: 0, ..evidence(0) },
    ] {
        let mut self_check = SelfCheck::new(Duration::from_secs(3));
        self_check.update(at(0), &fine, false);
        assert_eq!(self_check.check(), Ok(()), "{fine:?}");
    }
}

#[test]
fn a_failed_self_check_expires_without_members_to_probe() {
    let mut self_check = SelfCheck::new(Duration::from_secs(3));
    let alone = Evidence::default();
    self_check.update(at(0), &alone, true);
    let until = self_check.next_deadline().expect("an end");
    self_check.update(until - Duration::from_micros(1), &alone, false);
    assert_eq!(self_check.check(), Err(Reason::Stalled));
    self_check.update(until, &alone, false);
    assert_eq!((self_check.check(), self_check.next_deadline()), (Ok(()), None));
}

/// The voters as node `a` sees them.
#[derive(Default)]
struct Scene {
    voters: Voters,
    expected: Vec<Box<str>>,
    targets: Vec<Box<str>>,
    no_record: bool,
    suspect: &'static str,
    /// Which node took over whose address, and when the old one failed.
    successors: Vec<(Rc<str>, Rc<str>, u64)>,
}

impl Scene {
    /// `members` lists one-letter names. A capital is alive, and `-x` has left.
    fn sees(&mut self, now: u64, members: &str) -> Votes {
        self.sees_as("a", now, members)
    }

    fn sees_as(&mut self, me: &str, now: u64, members: &str) -> Votes {
        let mut named: Vec<(String, bool, bool)> = Vec::new();
        let mut left = false;
        for letter in members.chars() {
            if letter != '-' {
                named.push((letter.to_ascii_lowercase().into(), letter.is_ascii_uppercase(), left));
            }
            left = letter == '-';
        }
        let voter = |(name, alive, left): &'_ (String, bool, bool)| -> (Rc<str>, bool, bool) {
            (name.as_str().into(), *alive, *left)
        };
        let named: Vec<_> = named.iter().map(voter).collect();
        let members: Vec<Voter<'_>> = named
            .iter()
            .map(|(name, alive, left)| {
                let replaced_by = self.successors.iter().find(|(_, old, _)| old == name);
                let replaced_by = replaced_by.map(|(new, _, since)| (new, at(*since)));
                let suspect = **name == *self.suspect;
                Voter { name, alive: *alive, suspect, left: *left, since: Instant::ZERO, replaced_by }
            })
            .collect();
        let expected = &[&self.expected[..], &self.targets].concat();
        let first_run_done = !self.no_record;
        self.voters.update(
            at(now),
            &View {
                me,
                members: &members,
                expected,
                first_run_done,
                is_pool: false,
                has_acting_peer: false,
                is_published: &|_| false,
            },
        )
    }

    fn counts(&mut self, now: u64, members: &str) -> (usize, usize) {
        let votes = self.sees(now, members);
        (votes.alive, votes.voters)
    }
}

#[test]
fn servers_that_die_one_after_another_keep_quorum_and_those_that_vanish_at_once_do_not() {
    let mut slowly = Scene::default();
    assert_eq!(slowly.counts(0, "ABCDE"), (5, 5));
    slowly.sees(60, "ABCDE");
    assert_eq!(slowly.counts(1_000, "ABCDe"), (4, 5));
    assert_eq!(slowly.counts(1_059, "ABCDe"), (4, 5), "not before it was stable");
    assert_eq!(slowly.voters.next_deadline(), Some(at(1_060)));
    assert_eq!(slowly.counts(1_060, "ABCDe"), (4, 4));
    slowly.sees(2_000, "ABCde");
    assert_eq!(slowly.counts(2_060, "ABCde"), (3, 3));
    let mut at_once = Scene::default();
    at_once.sees(0, "ABCDE");
    at_once.sees(60, "ABCDE");
    for now in [1_000, 10_000] {
        assert_eq!(at_once.counts(now, "ABcde"), (2, 5), "a minority never changes the voters");
    }
}

#[test]
fn a_new_node_votes_sooner_if_all_voters_are_alive() {
    let mut scene = Scene::default();
    scene.sees(0, "AB");
    assert_eq!(scene.counts(60, "AB"), (2, 2));
    assert_eq!(scene.counts(200, "ABC"), (2, 2));
    assert_eq!(scene.voters.next_deadline(), Some(at(230)));
    assert_eq!(scene.counts(230, "ABC"), (3, 3));
    assert_eq!(scene.counts(240, "AbCD"), (2, 3));
    assert_eq!(scene.counts(260, "AbCD"), (2, 3), "adding d now would drop b's vote");
}

#[test]
fn a_node_that_returns_votes_as_soon_as_the_voters_have_a_majority() {
    let mut scene = Scene::default();
    scene.sees(0, "ABCDE");
    scene.sees(60, "ABCDE");
    scene.sees(100, "ABCde");
    assert_eq!(scene.counts(160, "ABCde"), (3, 3));
    assert_eq!(scene.counts(170, "AbcDE"), (1, 3), "b and c may have a quorum elsewhere");
    assert_eq!(scene.counts(171, "ABcDe"), (3, 4));
    assert_eq!(scene.counts(172, "ABCDE"), (5, 5));
}

#[test]
fn servers_that_are_renamed_one_after_another_keep_their_votes() {
    let mut scene = Scene::default();
    scene.sees(0, "AB");
    assert_eq!(scene.counts(60, "AB"), (2, 2));
    scene.successors.push(("c".into(), "b".into(), 100));
    assert_eq!(scene.counts(101, "AbC"), (1, 2), "it may come back");
    assert_eq!(scene.voters.next_deadline(), Some(at(160)));
    assert_eq!(scene.counts(160, "AbC"), (2, 2));
    assert_eq!(scene.counts(200, "Abc"), (1, 2), "no vote is lost with the name");
    // Two nodes advertise one address by mistake.
    let mut scene = Scene {
        successors: vec![("a".into(), "b".into(), 100), ("c".into(), "b".into(), 100)],
        ..Scene::default()
    };
    scene.sees(0, "ABC");
    scene.sees(60, "ABC");
    assert_eq!(scene.counts(1_000, "Abc"), (1, 3));
}

#[test]
fn a_majority_that_depends_on_a_suspect_never_changes_the_voters() {
    let mut scene = Scene::default();
    scene.sees(0, "ABCDE");
    scene.sees(60, "ABCDE");
    scene.suspect = "c";
    for now in [100, 5_000] {
        assert_eq!(scene.counts(now, "ABCde"), (3, 5));
    }
}

#[test]
fn a_half_never_changes_the_voters_and_any_change_restarts_the_wait() {
    let mut scene = Scene::default();
    scene.sees(0, "ABCD");
    scene.sees(60, "ABCD");
    for now in [100, 5_000] {
        assert_eq!(scene.counts(now, "ABcd"), (2, 4));
    }
    scene.sees(6_000, "ABCd");
    scene.sees(6_050, "ABcD");
    assert_eq!(scene.counts(6_061, "ABcD"), (3, 4));
    assert_eq!(scene.counts(6_110, "ABcD"), (3, 3));
}

#[test]
fn at_the_first_start_every_expected_or_known_node_votes() {
    assert_eq!(Scene::default().counts(0, "A"), (1, 1), "a lone node is its own only voter");
    let mut scene = Scene { expected: vec!["a".into(), "x".into()], ..Scene::default() };
    scene.targets = vec!["192.0.2.9:7946".into(), "b".into()];
    let votes = scene.sees(0, "ABc");
    assert_eq!((votes.alive, votes.voters, votes.never_seen.as_deref()), (2, 5, Some("192.0.2.9:7946")));
    assert_eq!(&*votes.missing_text(), "192.0.2.9:7946, c, x");
    scene.targets = vec!["c".into(), "b".into()];
    assert_eq!(scene.counts(1, "ABC"), (3, 4), "a reached join entry counts once, by name");
}

#[test]
fn a_node_that_left_or_was_forgotten_loses_its_vote_at_once() {
    let mut scene = Scene::default();
    assert_eq!(scene.counts(0, "AB-cd"), (2, 3));
    scene.voters.drop("d");
    assert_eq!(scene.counts(1, "AB-c"), (2, 2));
    scene.sees(100, "AB");
    assert_eq!(scene.counts(101, "Ab"), (1, 2));
    assert_eq!(scene.counts(102, "A-b"), (1, 1));
    assert_eq!(scene.counts(103, "AB"), (2, 2), "b votes again when it returns");
}

#[test]
fn an_initial_voter_that_left_votes_again_once_it_is_known_to_have_come_back_and_failed() {
    let mut scene = Scene::default();
    assert_eq!(scene.counts(0, "AB-cd"), (2, 3));
    assert_eq!(scene.counts(1, "ABcd"), (2, 4));
}

#[test]
fn voters_do_not_shrink_before_the_first_run_and_all_must_be_seen() {
    let mut scene = Scene { no_record: true, ..Scene::default() };
    assert_eq!(scene.sees(0, "ABc").never_seen.as_deref(), Some("c"));
    assert_eq!(scene.counts(1_000, "ABc"), (2, 3));
    assert_eq!(scene.sees(1_001, "ABC").never_seen, None);
    assert_eq!(scene.sees(1_002, "ABc").never_seen, None, "c was seen earlier");
    assert_eq!(scene.counts(2_000, "ABc"), (2, 3));
    assert_eq!(scene.voters.next_deadline(), None, "it would spin");
    scene.no_record = false;
    assert_eq!(scene.counts(2_001, "ABc"), (2, 2));
}

#[test]
fn the_voters_survive_a_restart() {
    let mut scene = Scene::default();
    scene.sees(0, "ABC");
    scene.sees(60, "ABC");
    let text = serde_json::to_string(&scene.voters.saved()).expect("JSON");
    let saved = serde_json::from_str(&text).expect("as it was written");
    let mut again = Scene { voters: Voters::restore(saved), ..Scene::default() };
    let votes = again.sees(0, "A");
    assert_eq!((votes.alive, votes.voters, votes.never_seen), (1, 3, None));
    assert_eq!(serde_json::from_str::<Saved>("{}").expect("an older file"), Saved::default());
}

/// Otherwise the last node to leave would save no voters and never regain quorum.
#[test]
fn a_leaving_node_keeps_its_vote_for_the_next_process() {
    let mut scene = Scene::default();
    scene.sees(0, "ABC");
    scene.sees(60, "ABC");
    scene.sees(100, "AB-c");
    scene.sees(101, "A-b-c");
    assert_eq!(scene.counts(102, "-A-b-c"), (1, 1));
    let saved = scene.voters.saved();
    assert_eq!(saved.voters, Some(Rc::new(vec!["a".into()])));
    let mut again = Scene { voters: Voters::restore(saved), ..Scene::default() };
    assert!(again.sees(0, "A").has_majority());
}

#[test]
fn this_node_votes_even_if_the_saved_voters_omit_it() {
    let of = |names: &[&str]| {
        let voters = Some(Rc::new(names.iter().map(|&name| name.into()).collect()));
        let voters = Voters::restore(Saved { voters, seen: Rc::default() });
        Scene { voters, expected: vec!["b".into()], ..Scene::default() }
    };
    assert_eq!(of(&[]).counts(0, "A"), (1, 2), "as at a first start");
    assert_eq!(of(&["b", "c"]).counts(0, "A"), (1, 3));
}

fn votes(alive: usize, missing: &[&str]) -> Votes {
    let missing: Vec<Rc<str>> = missing.iter().map(|&name| name.into()).collect();
    Votes { alive, voters: alive + missing.len(), missing, ..Votes::default() }
}

#[test]
fn a_half_withdraws_only_if_it_lacks_the_smallest_name_and_the_quorum_rule_has_decided() {
    for (half, expected) in [("Ab", false), ("aB", true), ("Abc", true), ("aBc", true)] {
        let mut scene = Scene::default();
        let all = half.to_ascii_uppercase();
        scene.sees(0, &all);
        scene.sees(60, &all);
        let votes = scene.sees_as("b", 61, half);
        assert_eq!(votes.may_withdraw(), expected, "{half}");
        let serves = Err(Reason::MissingServes { node: "a".into() });
        assert_eq!(may_withdraw(&serves, &votes), expected, "{half}");
        let undecided = Err(Reason::MissingNotTried { node: "a".into() });
        let waiting = Err(Reason::Waiting { alive: 1, voters: 2, missing: "a".into() });
        for no in [Ok(()), undecided, waiting] {
            assert!(!may_withdraw(&no, &votes), "{half}: {no:?}");
        }
    }
    let mut scene = Scene { targets: vec!["192.0.2.1".into()], ..Scene::default() };
    let votes = scene.sees(0, "A");
    assert!(votes.is_half() && !votes.may_withdraw(), "an unreached entry has no name to compare");
}

fn config() -> Config {
    let witness = vec![Target::Tcp("192.0.2.250:53".parse().expect("an address"))];
    Config { witness, ..Config::default() }
}

fn tried(answered: bool) -> Probe {
    if answered { Probe::Answered } else { Probe::Failed }
}

/// Applies the quorum rule at `now`, with votes that have not changed since time 0.
fn check(config: &Config, votes: &Votes, now: u64, witnesses: usize, tried: Probe) -> Result<(), Reason> {
    let mut quorum = Quorum::default();
    let tried = |_: &str| tried;
    let results = ProbeResults { witnesses: &|_| witnesses, untried: 0, tried: &tried, partner: None };
    _ = quorum.check(at(0), config, votes, &results);
    let found = quorum.check(at(now), config, votes, &results);
    assert!(quorum.next_deadline().is_none_or(|due| due > at(now)), "it would spin");
    found
}

#[test]
fn a_node_acts_without_a_witness_if_it_has_a_majority_or_quorum_is_off() {
    for (alive, missing) in [(1, &[][..]), (2, &["c"]), (3, &["d", "e"])] {
        assert_eq!(check(&config(), &votes(alive, missing), 0, 0, Probe::Failed), Ok(()));
    }
    let off = Config { quorum: false, ..Config::default() };
    assert_eq!(check(&off, &votes(1, &["b", "c", "d"]), 0, 0, tried(true)), Ok(()));
}

/// An address that never answered turns seven servers into eight voters. Four of them, one suspected, must
/// not act as a half.
#[test]
fn suspects_complete_neither_a_majority_nor_a_half() {
    for missing in [&["c", "d", "e"][..], &["c", "d", "e", "f"]] {
        let votes = Votes { suspects: 1, ..votes(4, missing) };
        let found = check(&config(), &votes, 15, 1, tried(false));
        assert!(matches!(found, Err(Reason::Suspecting { .. })), "{found:?}");
    }
}

#[test]
fn a_half_acts_after_its_delay_if_a_witness_answers_and_no_missing_node_serves() {
    let half = votes(1, &["b"]);
    let of = |now, witnesses, tried| check(&config(), &half, now, witnesses, tried);
    assert_eq!(of(15, 1, tried(false)), Ok(()));
    std::assert_matches!(of(14, 1, tried(false)), Err(Reason::Waiting { .. }));
    std::assert_matches!(of(900, 0, tried(false)), Err(Reason::WitnessSilent { answered: 0, needed: 1, .. }));
    assert_eq!(of(900, 1, Probe::Pending), Err(Reason::MissingNotTried { node: "b".into() }));
    assert_eq!(of(900, 1, tried(true)), Err(Reason::MissingServes { node: "b".into() }));
    let alone = Config { witness: Vec::new(), ..config() };
    let silent = check(&alone, &half, 900, 0, tried(false));
    std::assert_matches!(silent, Err(Reason::NoWitness { alive: 1, voters: 2, .. }));
    let mut quorum = Quorum::default();
    let by_name = |node: &str| tried(node == "d");
    let (four, results) = (
        votes(2, &["c", "d"]),
        ProbeResults { witnesses: &|_| 1, untried: 0, tried: &by_name, partner: None },
    );
    _ = quorum.check(at(0), &config(), &four, &results);
    let serves = Err(Reason::MissingServes { node: "d".into() });
    assert_eq!(quorum.check(at(15), &config(), &four, &results), serves, "every missing node is checked");
}

/// A node that loses its uplink still has a recent answer from a witness when it declares its peers failed.
#[test]
fn witness_answers_from_before_the_loss_of_the_majority_do_not_count() {
    let (half, nobody) = (votes(1, &["b"]), |_: &str| tried(false));
    let mut quorum = Quorum::default();
    let mut check = |now, answered: u64| {
        let answered = |since| usize::from(at(answered) >= since);
        quorum.check(
            at(now),
            &config(),
            &half,
            &ProbeResults { witnesses: &answered, untried: 0, tried: &nobody, partner: None },
        )
    };
    std::assert_matches!(check(10, 9), Err(Reason::Waiting { .. }));
    std::assert_matches!(check(25, 9), Err(Reason::WitnessSilent { answered: 0, .. }));
    assert_eq!(check(25, 10), Ok(()));
}

#[test]
fn the_delay_of_a_half_restarts_after_a_majority_with_suspects() {
    let results = ProbeResults { witnesses: &|_| 1, untried: 0, tried: &|_| Probe::Failed, partner: None };
    let mut quorum = Quorum::default();
    _ = quorum.check(at(0), &config(), &votes(2, &["c", "d"]), &results);
    _ = quorum.check(at(10), &config(), &Votes { suspects: 1, ..votes(3, &["d"]) }, &results);

    let found = quorum.check(at(20), &config(), &votes(2, &["b", "d"]), &results);
    assert!(matches!(found, Err(Reason::Waiting { .. })), "{found:?}");
}

#[test]
fn a_minority_freezes_unless_minority_delay_is_set() {
    let few = votes(1, &["b", "c"]);
    let frozen = check(&config(), &few, 900_000, 1, Probe::Failed);
    std::assert_matches!(frozen, Err(Reason::Minority { alive: 1, voters: 3, .. }));
    let last_resort = Config { minority_delay: Some(Duration::from_mins(1)), ..config() };
    std::assert_matches!(check(&last_resort, &few, 59, 1, Probe::Failed), Err(Reason::Waiting { .. }));
    assert_eq!(check(&last_resort, &few, 60, 1, Probe::Failed), Ok(()));
    std::assert_matches!(check(&last_resort, &few, 60, 0, Probe::Failed), Err(Reason::WitnessSilent { .. }));
}

#[test]
fn the_delay_restarts_after_a_majority_or_a_change_of_case() {
    let none = |_: &str| Probe::Failed;
    let results = ProbeResults { witnesses: &|_| 1, untried: 0, tried: &none, partner: None };
    let half = votes(1, &["b"]);
    for between in [votes(1, &["b", "c"]), votes(2, &[])] {
        let mut quorum = Quorum::default();
        _ = quorum.check(at(0), &config(), &half, &results);
        _ = quorum.check(at(10), &config(), &between, &results);
        assert!(quorum.check(at(16), &config(), &half, &results).is_err());
        assert_eq!(quorum.check(at(31), &config(), &half, &results), Ok(()));
    }
}

#[test]
fn before_the_first_run_vanished_names_are_remembered_only_if_expected() {
    let mut scene = Scene { no_record: true, expected: vec!["x".into()], ..Scene::default() };
    scene.targets = vec!["y".into()];
    scene.sees(0, "AXY");
    for (now, other) in ('B'..='W').enumerate() {
        scene.sees(now as u64, &format!("A{other}"));
    }
    let seen = scene.voters.saved().seen;
    assert_eq!(seen.iter().map(|name| &**name).collect::<Vec<_>>(), ["a", "w", "x", "y"]);
    let votes = scene.sees(100, "A");
    assert_eq!(votes.never_seen, None, "x and y were there");
}
