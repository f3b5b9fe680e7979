use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};

use super::report::Report;
use super::*;
use crate::history::Page;
use crate::history::clock::{Clock, Reading};
use crate::history::row::{DAY, HOUR};
use crate::history::span::{Account, Standing, State};
use crate::limits::{HISTORY_SPANS_MAX, HISTORY_SUMS_MAX};

/// 2028-02-29 00:00:00 UTC. The tests' times are seconds since then.
const START: u32 = 1_835_395_200;
const UP: Account = Account { standing: Standing::Majority, state: State::Up, published: 0, ttl: 0 };
/// One of three servers.
const DOWN: Account = Account { state: State::Down, published: 3, ttl: 60, ..UP };
const REMOVED: Account = Account { published: 0, ttl: 0, ..DOWN };

fn line(node: &str, from: u32, to: u32, account: Account) -> String {
    let spans = vec![Span { from: START + from, to: START + to, account }];
    Row { app: "web".into(), node: node.into(), spans, ..Row::default() }.to_string()
}

fn record(history: &mut History, now: u32, spans: String) {
    history.record(&Pending { now: START + now, spans, ..Pending::default() }, &mut |_| 60);
}

/// The site is watched from 0 to `now`, and n1 changes at these times.
fn story(changes: &[(u32, Account)], now: u32) -> History {
    let mut history = History::default();
    let ends = changes.iter().skip(1).map(|change| change.0).chain([now]);
    for (&(from, account), to) in changes.iter().zip(ends) {
        record(&mut history, to, line("", from, to, UP) + &line("n1", from, to, account));
    }
    history
}

fn lost_ms(history: &History, now: u32) -> [u64; 3] {
    let report = Report::new(history, START + now);
    [0, 1, 2].map(|period| report.apps[0].periods[period].lost_ms)
}

fn states(history: &History) -> Vec<(u32, u32, State)> {
    let spans = history.rows.last().expect("a row").spans.iter();
    spans.map(|span| (span.from - START, span.to - START, span.account.state)).collect()
}

#[test]
fn a_failure_costs_its_share_until_dns_changes_and_then_less_and_less_for_the_ttl() {
    // 12 s and half of the TTL, for a third of the visitors.
    assert_eq!(lost_ms(&story(&[(0, UP), (100, DOWN), (112, REMOVED)], 1000), 1000), [14_000; 3]);
    // After 30 s the server is back. Until then, three quarters of the caches had it on average.
    assert_eq!(lost_ms(&story(&[(0, DOWN), (12, REMOVED), (42, UP)], 1000), 1000), [11_500; 3]);
    assert_eq!(lost_ms(&story(&[(0, UP), (100, REMOVED)], 1000), 1000), [0; 3], "a backup has no visitors");
}

#[test]
fn a_planned_reboot_costs_only_the_visitors_that_it_has_not_waited_for() {
    let [leaving, out] = [DOWN, REMOVED].map(|it| Account { state: State::Maintenance, ..it });
    for (wait, lost) in [(60, 0), (30, 2_500)] {
        let history = story(&[(0, leaving), (5, out), (5 + wait, Account { state: State::Off, ..out })], 500);
        let report = Report::new(&history, START + 500);
        assert_eq!(report.apps[0].periods[0].lost_ms, lost);
        assert_eq!(
            (report.outages.len(), report.apps[0].periods[0].average_server),
            ((lost > 0).into(), None)
        );
    }
}

#[test]
fn a_majority_overrules_a_lone_server_and_otherwise_the_worse_account_counts() {
    let failed = |standing| Account { standing, state: State::Failed, ..UP };
    let own = Account { standing: Standing::Witnessed, ..UP };
    let mut history = History::default();
    let first = [(0, 10, UP), (10, 20, own), (20, 30, own), (30, 40, UP)];
    let second = [(0, 20, failed(Standing::Alone)), (20, 35, failed(Standing::Majority)), (50, 60, UP)];
    for (from, to, account) in first.into_iter().chain(second) {
        history.merge(&line("n1", from, to, account), START + 55);
    }
    let (up, failed) = (State::Up, State::Failed);
    assert_eq!(states(&history), [(0, 10, up), (10, 20, up), (20, 35, failed), (35, 40, up), (50, 55, up)]);
}

#[test]
fn a_server_that_flaps_for_months_keeps_its_row_small_and_its_figures_exact() {
    let cycles = (0..100 * 24).map(|hour| hour * HOUR);
    let changes: Vec<_> = cycles.flat_map(|at| [(at, DOWN), (at + 12, REMOVED), (at + 900, UP)]).collect();
    let (history, now) = (story(&changes, 100 * DAY), 100 * DAY);
    let row = &history.rows[1];
    assert!(row.spans.len() <= HISTORY_SPANS_MAX + 1 && row.sums.len() <= HISTORY_SUMS_MAX);
    assert_eq!(lost_ms(&history, now), [1, 30, 90].map(|days| days * 24 * 14_000));
    let report = Report::new(&history, START + now);
    assert!(report.apps[0].periods.iter().all(|it| (it.average_server, it.unseen_secs) == (Some(0.75), 0)));
}

#[test]
fn a_wrong_clock_on_a_lone_server_neither_erases_time_nor_counts_it_twice() {
    for wrong in [1, START - 7200, START + 10_000 * DAY] {
        let mut history = story(&[(0, DOWN), (3000, UP)], 3600);
        let spans = line("n1", 3600, 3660, DOWN);
        let offset = i64::from(wrong) - i64::from(START + 3600);
        history.record(&Pending { now: wrong + 60, spans, offset, ..Pending::default() }, &mut |_| 60);
        record(&mut history, 3800, line("n1", 3700, 3800, UP));
        assert_eq!(
            states(&history),
            [(0, 3000, State::Down), (3000, 3600, State::Up), (3700, 3800, State::Up)]
        );
    }
}

#[test]
fn the_clock_follows_the_majority_and_in_a_pair_the_steadier_one() {
    let reading = |offset, steady_since| Reading { offset, steady_since };
    let vote = |own, peers: &[Reading]| {
        let mut clock = Clock::default();
        peers.iter().zip(["a", "b"]).for_each(|(it, node)| clock.handle_reading(node.into(), *it));
        clock.vote(own);
        clock.offset
    };
    assert_eq!(vote(reading(0, 1), &[reading(500, 8), reading(501, 9)]), 500);
    assert_eq!(vote(reading(0, 9), &[reading(500, 1), reading(2, 5)]), 0);
    assert_eq!(vote(reading(0, 9), &[reading(500, 1)]), 500);
    assert_eq!(vote(reading(0, 1), &[reading(500, 9)]), 0);
    assert_eq!(vote(reading(70, 1), &[]), 70);
}

#[test]
fn a_history_that_is_too_long_for_one_answer_arrives_in_several() {
    let flapping: Vec<_> = (0..60).map(|n| (10 * n, [UP, DOWN][n as usize % 2])).collect();
    let (row, now) = (story(&flapping, 600).rows.remove(1), START + 600);
    let (mut full, mut new) = (History::default(), History::default());
    (0..HISTORY_ROWS_MAX / 8).for_each(|n| full.restore(Row { node: format!("n{n}"), ..row.clone() }));
    let mut answers = 0;
    while new != full {
        let answer = full.answer(&new.hashes(now), now);
        assert!((1..HISTORY_ANSWER_MAX + 10_000).contains(&answer.len()));
        new.merge(&answer, now);
        answers += 1;
    }
    assert_eq!((answers, &*full.answer(&new.hashes(now), now)), (4, ""));
}

#[test]
fn too_many_rows_push_out_those_that_ended_first() {
    let mut history = History::default();
    let lines: String =
        (0..HISTORY_ROWS_MAX as u32 + 2).map(|n| line(&format!("n{n}"), 0, n + 1, UP)).collect();
    history.merge(&lines, START + DAY);
    assert_eq!(history.rows.len(), HISTORY_ROWS_MAX);
    assert!(history.rows.iter().all(|row| row.node != "n0" && row.node != "n1"));
}

#[test]
fn a_page_has_only_the_names_that_were_chosen() {
    let mut history = story(&[(0, UP)], 60);
    history.merge(&line("db1", 0, 60, UP).replace("web", "db"), START + 60);
    let names = |names_apps, names_servers| {
        let mut history = history.clone();
        page::conceal(&Page { folder: String::new(), names_apps, names_servers }, &mut history, START + 60);
        history.rows.iter().map(|row| format!("{}/{}", row.app, row.node)).collect::<Vec<_>>()
    };
    assert_eq!(names(false, false), ["Site 1/", "Site 1/Server 1"]);
    assert_eq!(names(false, true), ["Site 1/", "Site 1/n1"]);
    assert_eq!(names(true, false), ["db/Server 1", "web/", "web/Server 2"]);
}

fn account() -> impl Strategy<Value = Account> {
    (0..3usize, 0..9usize, 0..3u16, 0..2u32).prop_map(|(standing, state, published, ttl)| Account {
        standing: Standing::ALL[standing],
        state: State::ALL[state],
        published,
        ttl: 60 * ttl,
    })
}

/// The text of one server's history. `count` spans of up to `secs` each may overwrite each other.
fn history(count: usize, secs: u32) -> impl Strategy<Value = String> {
    prop::collection::vec((0..2 * DAY, 1..secs, account()), 0..count).prop_map(|spans| {
        let mut history = History::default();
        record(
            &mut history,
            4 * DAY,
            spans.iter().map(|&(at, secs, it)| line("n1", at, at + secs, it)).collect(),
        );
        history.to_string()
    })
}

fn merged<'a>(texts: impl IntoIterator<Item = &'a String>) -> String {
    let mut history = History::default();
    texts.into_iter().for_each(|text| history.merge(text, START + 4 * DAY));
    history.to_string()
}

proptest! {
    #![proptest_config(Config { rng_seed: RngSeed::Fixed(48), failure_persistence: None, ..Config::default() })]

    #[test]
    fn accounts_merge_in_any_order_to_the_same_result([a, b, c] in [(); 3].map(|()| history(10, DAY))) {
        let all = merged([&a, &b, &c]);
        prop_assert_eq!(&all, &merged([&c, &a, &b, &a]));
        prop_assert_eq!(&all, &merged([&b, &merged([&c, &a])]));
    }

    #[test]
    fn servers_whose_rows_are_summed_agree_once_they_have_asked_each_other(
        mut all in [(); 3].map(|()| history(150, HOUR)),
    ) {
        for (asker, peer) in [(0, 1), (1, 2), (2, 0), (0, 2), (1, 0), (2, 1), (0, 1), (1, 2), (2, 0)] {
            all[asker] = merged([&all[asker], &all[peer]]);
        }
        prop_assert_eq!([&all[0], &all[0]], [&all[1], &all[2]]);
    }

    #[test]
    fn no_numbers_from_a_peer_cause_a_panic(
        numbers in prop::collection::vec(prop_oneof![0..3u32, START - DAY..START + DAY, u32::MAX - 1.., any::<u32>()], 13),
        now in prop_oneof![Just(START), Just(u32::MAX), any::<u32>()],
    ) {
        let words = |part: &[u32]| part.iter().map(|number| format!("{number} ")).collect::<String>();
        let mut ends = [numbers[7], numbers[8]];
        ends.sort_unstable();
        let span = words(&[ends[0], ends[1], 2, 5, numbers[9] % 3, numbers[10]]);
        let mut history = story(&[(0, DOWN), (10, REMOVED)], 100);
        for node in ["", "n1"] {
            history.merge(&format!("web\t{node}\t{}\t{}\t{span}\n", numbers[0], words(&numbers[1..7])), now);
        }
        prop_assert!(serde_json::to_string(&page::PageData::new(&history, now, 0)).is_ok());
    }
}
