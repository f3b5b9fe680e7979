use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};

use super::report::UptimeReport;
use super::*;
use crate::history::Pending;
use crate::history::clock::{Clock, ClockReading};
use crate::history::row::{DAY, HOUR};
use crate::history::span::{Authority, Observation, Span, State};
use crate::history::{Page, Reboot};
use crate::limits::{HISTORY_DNS_CHANGES_MAX, HISTORY_SPANS_MAX, HISTORY_SUMS_MAX};

/// 2028-02-29 00:00:00 UTC. The tests' times are seconds since then.
const START: u32 = 1_835_395_200;
const UP: Observation = Observation::new(Authority::Majority, State::Up);
/// One of three servers.
const DOWN: Observation = Observation { state: State::Down, published: Some(3), ttl: 60, ..UP };
const REMOVED: Observation = Observation { published: Some(0), ttl: 0, ..DOWN };

fn among(servers: u16, observation: Observation) -> Observation {
    Observation { published: Some(servers), ..observation }.rounded()
}

fn line(node: &str, from: u32, to: u32, observation: Observation) -> String {
    let spans = vec![Span { from: START + from, to: START + to, observation }];
    Row { app: "web".into(), node: node.into(), spans, ..Row::default() }.to_string()
}

fn record(history: &mut History, now: u32, spans: String) {
    history.record(&Pending { now: START + now, spans, ..Pending::default() }, &mut |_| 60);
}

/// The site is watched from 0 to `now`, and n1 changes at these times.
fn story(changes: &[(u32, Observation)], now: u32) -> History {
    let mut history = History::default();
    let ends = changes.iter().skip(1).map(|change| change.0).chain([now]);
    for (&(from, observation), to) in changes.iter().zip(ends) {
        record(&mut history, to, line("", from, to, UP) + &line("n1", from, to, observation));
    }
    history
}

fn lost_ms(history: &History, now: u32) -> [u64; 3] {
    let report = UptimeReport::new(history, START + now);
    [0, 1, 2].map(|period| report.apps[0].periods[period].lost_ms)
}

fn states(history: &History) -> Vec<(u32, u32, State)> {
    let spans = history.rows.last().expect("a row").spans.iter();
    spans.map(|span| (span.from - START, span.to - START, span.observation.state)).collect()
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
    let [leaving, out] = [DOWN, REMOVED].map(|it| Observation { state: State::Maintenance, ..it });
    for (wait, lost) in [(60, 0), (30, 2_500)] {
        let history =
            story(&[(0, leaving), (5, out), (5 + wait, Observation { state: State::Off, ..out })], 500);
        let report = UptimeReport::new(&history, START + 500);
        assert_eq!(report.apps[0].periods[0].lost_ms, lost);
        assert_eq!(
            (report.outages.len(), report.apps[0].periods[0].average_server),
            ((lost > 0).into(), None)
        );
    }
}

#[test]
fn a_majority_overrules_a_lone_server_and_otherwise_the_worse_observation_counts() {
    let failed = |authority| Observation { authority, state: State::Failed, ..UP };
    let own = Observation { authority: Authority::Witnessed, ..UP };
    let mut history = History::default();
    let first = [(0, 10, UP), (10, 20, own), (20, 30, own), (30, 40, UP)];
    let second = [(0, 20, failed(Authority::Alone)), (20, 35, failed(Authority::Majority)), (50, 60, UP)];
    for (from, to, observation) in first.into_iter().chain(second) {
        history.merge(&line("n1", from, to, observation), START + 55);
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
    assert!(
        row.spans.len() <= HISTORY_SPANS_MAX + HISTORY_DNS_CHANGES_MAX && row.sums.len() <= HISTORY_SUMS_MAX
    );
    assert_eq!(lost_ms(&history, now), [1, 30, 90].map(|days| days * 24 * 14_000));
    let report = UptimeReport::new(&history, START + now);
    assert!(report.apps[0].periods.iter().all(|it| (it.average_server, it.unseen_secs) == (Some(0.75), 0)));
}

/// Each server is removed a second after it has failed, except for the last.
#[test]
fn servers_that_fail_one_after_another_lose_each_visitor_once() {
    for servers in [2, 3, 8] {
        let mut lines = String::new();
        for index in 0..servers {
            let node = format!("n{index}");
            let failed_at = 100 + u32::from(index);
            lines += &line(&node, 0, 100, among(servers, UP));
            for removed in 0..index {
                lines += &line(&node, 100 + u32::from(removed), 200, among(servers - removed, UP));
            }
            lines += &line(&node, failed_at, 200, among(servers - index, DOWN));
            if index + 1 < servers {
                lines += &line(&node, failed_at + 1, 200, REMOVED);
            }
        }

        let mut history = History::default();
        record(&mut history, 200, lines);
        let lost_in_30_secs = lost_ms(&history, 140)[0] - lost_ms(&history, 110)[0];
        assert!(lost_in_30_secs.abs_diff(30_000) < 10, "{servers}: {lost_in_30_secs}");
    }
}

#[test]
fn a_backup_gets_its_visitors_as_the_caches_expire() {
    let history = story(&[(0, among(0, UP)), (100, among(1, DOWN))], 160);
    assert_eq!(lost_ms(&history, 160), [30_000; 3]);
}

#[test]
fn the_rounded_size_of_a_large_pool_does_not_change_the_loss() {
    assert_eq!(among(20, UP), among(19, UP));
    let history = story(&[(0, among(20, UP)), (100, among(20, DOWN)), (110, REMOVED)], 1000);
    assert_eq!(lost_ms(&history, 1000), [2_000; 3]);
}

#[test]
fn a_flaky_server_costs_its_own_share_although_a_peer_has_seen_it_down() {
    let flaky = Observation { state: State::Flaky, failed_permille: 300, ..DOWN };
    let mut history = story(&[(0, UP), (100, flaky), (200, Observation { ttl: 0, ..among(0, flaky) })], 1000);
    history.merge(&line("n1", 200, 1000, REMOVED), START + 1000);

    // 30 % of a third of the visitors, for 100 s and half of the TTL.
    assert_eq!(lost_ms(&history, 1000), [13_000; 3]);
    assert_eq!(UptimeReport::new(&history, START + 1000).apps[0].periods[0].average_server, Some(0.73));
}

#[test]
fn the_tail_of_a_long_ttl_survives_the_summing_of_its_start() {
    let mut history = History::default();
    history.merge(&line("n1", 0, 30, Observation { ttl: 3000, ..DOWN }), START + 30);
    for step in 1..200 {
        let state = [State::Down, State::Failed][step as usize % 2];
        record(
            &mut history,
            30 * step + 30,
            line("n1", 30 * step, 30 * step + 30, Observation { state, ..REMOVED }),
        );
    }
    assert_eq!(lost_ms(&history, 6000), [510_000; 3]);
}

#[test]
fn an_outage_of_two_sites_on_all_servers_is_one_incident() {
    let web = [
        line("", 110, 200, REMOVED),
        line("n1", 100, 200, among(2, DOWN)),
        line("n2", 105, 205, among(2, DOWN)),
        line("n3", 0, 900, REMOVED),
    ]
    .concat();
    let mut history = History::default();
    record(&mut history, 1000, web.replace("web", "shop") + &web);

    let report = UptimeReport::new(&history, START + 1000);
    let incidents = report.incidents.iter().map(|it| (it.node, it.apps.len(), it.secs, it.lost_ms));
    assert_eq!(Vec::from_iter(incidents), [("", 2, 105, 100_000), ("n3", 2, 900, 0)]);
    assert_eq!(Vec::from_iter(report.outages.iter().map(|it| it.node)), ["n2", "n1", "n3"]);
}

/// What the daemon hands over for one span of n1, while the clock is off by `offset` seconds.
fn with_clock(offset: i64, from: u32, to: u32, observation: Observation) -> Pending {
    let spans = line("n1", from, to, observation);
    let now = (i64::from(START + to) + offset) as u32;
    Pending { now, spans, written_at: Some(START + from), offset, ..Pending::default() }
}

#[test]
fn what_a_clock_has_dated_ahead_moves_back_when_it_is_corrected() {
    for ahead in [300, HOUR, 10_000 * DAY] {
        for reboot in [None, Some(Reboot { node: "n1".into(), back_at: START + 100 })] {
            let mut history = story(&[(0, UP)], 100);
            history.record(&Pending { reboot, ..with_clock(ahead.into(), 100, 160, DOWN) }, &mut |_| 60);
            history.record(&with_clock(0, 160, 200, UP), &mut |_| 60);
            assert_eq!(
                states(&history),
                [(0, 100, State::Up), (100, 160, State::Down), (160, 200, State::Up)]
            );
        }
    }
}

#[test]
fn a_clock_that_repeats_an_hour_adds_outages_and_erases_none() {
    let mut history = story(&[(0, UP), (4000, DOWN), (4100, UP)], 7200);
    history.record(&with_clock(-3600, 7200, 7230, DOWN), &mut |_| 60);
    history.record(&with_clock(-3600, 7230, 11_000, UP), &mut |_| 60);

    let outages = states(&history).into_iter().filter(|span| span.2 != State::Up);
    assert_eq!(Vec::from_iter(outages), [(3600, 3630, State::Down), (4000, 4100, State::Down)]);
}

#[test]
fn a_clock_that_is_far_behind_leaves_a_long_history_as_it_is() {
    for behind in [START, 365 * DAY] {
        let mut history = story(&[(0, DOWN), (3000, UP)], 8 * DAY);
        history.record(&with_clock(-i64::from(behind), 8 * DAY, 8 * DAY + 60, DOWN), &mut |_| 60);
        history.record(&with_clock(0, 8 * DAY + 60, 9 * DAY, UP), &mut |_| 60);
        assert_eq!(lost_ms(&history, 9 * DAY), [0, 1_000_000, 1_000_000]);
    }
}

#[test]
fn the_clock_follows_the_majority_and_in_a_pair_the_steadier_one() {
    let reading = |offset, steady_since| ClockReading { offset, steady_since };
    let vote = |own, peers: &[ClockReading]| {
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

fn observation() -> impl Strategy<Value = Observation> {
    let fields = (0..Authority::ALL.len(), 0..State::ALL.len(), 0..2u16, prop::option::of(0..3u16), 0..2u32);
    fields.prop_map(|(authority, state, failed, published, ttl)| Observation {
        authority: Authority::ALL[authority],
        state: State::ALL[state],
        failed_permille: if State::ALL[state] == State::Down { 0 } else { 300 * failed },
        is_handed_over: State::ALL[state] == State::Down && failed > 0,
        published,
        ttl: 60 * ttl,
    })
}

/// The text of one server's history. `count` spans of up to `secs` each may overwrite each other.
fn history(count: usize, secs: u32) -> impl Strategy<Value = String> {
    prop::collection::vec((0..2 * DAY, 1..secs, observation()), 0..count).prop_map(|spans| {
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
    fn observations_merge_in_any_order_to_the_same_result([a, b, c] in [(); 3].map(|()| history(10, DAY))) {
        let all = merged([&a, &b, &c]);
        prop_assert_eq!(&all, &merged([&c, &a, &b, &a]));
        prop_assert_eq!(&all, &merged([&b, &merged([&c, &a])]));
    }

    /// It keeps five fields of a row, and refuses a row with an authority or a state that it does not know.
    #[test]
    fn version_0_4_can_read_every_row_and_its_copy_changes_nothing(text in history(10, DAY)) {
        for line in text.lines().skip(1) {
            let fields: Vec<&str> = line.split('\t').take(5).collect();
            let numbers: Vec<u32> = fields[4].split_whitespace().flat_map(str::parse).collect();
            prop_assert!(numbers.chunks(6).all(|span| span[2] < 3 && span[3] < 9));

            prop_assert_eq!(merged([&text, &(fields.join("\t") + "\n")]), merged([&text]));
        }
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
        let full = words(&[ends[0].max(numbers[11]).min(ends[1]), ends[1], numbers[12] % 4, 10, 1, numbers[10], numbers[9]]);
        let mut history = story(&[(0, DOWN), (10, REMOVED)], 100);
        for node in ["", "n1"] {
            history.merge(&format!("web\t{node}\t{}\t{}\t{span}\t{full}\n", numbers[0], words(&numbers[1..7])), now);
        }
        prop_assert!(serde_json::to_string(&page::PageData::new(&history, now, 0)).is_ok());
    }
}

#[test]
fn a_time_on_the_standby_is_stored_as_up_and_survives_an_older_peer() {
    let line = "web\t\t0\t\t10 20 2 0 0 0 20 30 2 0 0 0 \t10 20 2 0 0 1 0 20 30 2 0 0 2 0 \n";
    let from_version_0_7 = "web\t\t0\t\t10 20 2 0 0 1 20 30 2 0 0 2 \t10 20 2 0 0 1 0 20 30 2 0 0 2 0 \n";

    for text in [line, from_version_0_7] {
        let row = Row::parse(text).unwrap();
        assert_eq!(
            Vec::from_iter(row.spans.iter().map(|span| span.observation.state)),
            [State::OnStandby, State::ReadOnly]
        );
        assert_eq!(row.to_string(), line);
    }
}
