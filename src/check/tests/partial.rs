//! Apps that fail some requests, or answer late.

use super::super::attempt::{HttpTarget, Unexpected};
use super::*;

const DAY: Duration = secs(86_400);

/// An app with the default HTTP check.
struct Server {
    app: App,
    now: Instant,
    rng: Rng,
    failure: Outcome,
    failure_share: f64,
    delay: Duration,
    /// The requests under way, by their numbers.
    answers: BTreeMap<usize, (Instant, Outcome)>,
    runs: u32,
}

impl Server {
    fn new(seed: u64, change: impl FnOnce(&mut Config)) -> Self {
        let request = HttpTarget::new(([127, 0, 0, 1], 80).into(), "example.com", "/");
        let mut config =
            config(vec![CheckConfig { fastinter: secs(3), ..check(Target::Http(request.into())) }]);
        change(&mut config);

        let mut rng = Rng::new(seed);
        let app = App::new(config, &mut rng, Instant::ZERO);
        let mut server = Self {
            app,
            now: Instant::ZERO,
            rng,
            failure: Outcome::ServerError("http 502".into()),
            failure_share: 0.0,
            delay: Duration::ZERO,
            answers: BTreeMap::new(),
            runs: 0,
        };
        server.run_for(secs(60));
        server
    }

    fn run_for(&mut self, time: Duration) {
        self.time_until(time, |_| false);
    }

    fn time_until(&mut self, limit: Duration, is_done: fn(&App) -> bool) -> Option<Duration> {
        let began = self.now;
        while self.now.since(began) < limit {
            self.step();
            if is_done(&self.app) {
                return Some(self.now.since(began));
            }
        }
        None
    }

    fn step(&mut self) {
        let deadline = self.app.next_deadline().expect("it has a check");
        let next = self.answers.iter().map(|(check, (at, _))| (*at, *check)).min();
        if let Some((at, check)) = next.filter(|(at, _)| *at <= deadline) {
            self.now = at;
            self.app.handle_attempt(at, check, self.answers.remove(&check).unwrap().1);
        } else {
            self.now = deadline;
            self.app.handle_timeout(deadline);
        }

        self.app.start_late_request(self.now);
        while let Some(action) = self.app.poll_action() {
            match action {
                Action::Start { check, .. } => {
                    let fails = self.rng.chance(self.failure_share);
                    let outcome = if fails { self.failure.clone() } else { Outcome::Pass("ok".into()) };
                    assert!(self.answers.insert(check, (self.now + self.delay, outcome)).is_none());
                    self.runs += 1;
                }
                Action::Abort { check } | Action::Kill { check } => {
                    drop(self.answers.remove(&check).unwrap())
                }
            }
        }
    }
}

fn is_down(app: &App) -> bool {
    app.findings().state == AppState::Down
}

#[test]
fn an_app_that_fails_1_percent_stays_up_on_99_days_of_100() {
    let mut bad_days = 0;
    for seed in 0..500 {
        let mut server = Server::new(seed, |config| config.checks[0].confirms_fall = true);
        server.failure_share = 0.01;
        bad_days += u32::from(server.time_until(DAY, is_down).is_some());
    }

    println!("1 % fail: down on {bad_days} of 500 days");
    assert!(bad_days <= 5);
}

#[test]
fn confirming_a_wrong_answer_takes_one_more_run_and_no_time() {
    for (confirms_fall, runs) in [(false, 3), (true, 4)] {
        let mut server = Server::new(1, |config| config.checks[0].confirms_fall = confirms_fall);
        server.failure_share = 1.0;
        server.runs = 0;
        assert_eq!((server.time_until(DAY, is_down), server.runs), (Some(secs(16)), runs));
    }
}

#[test]
fn the_failed_time_has_the_share_of_the_failures() {
    for share in [0.02, 0.1, 0.3, 0.8] {
        let mut server = Server::new(1, |_| ());
        server.failure_share = share;
        server.run_for(5 * DAY);
        let measured = server.app.failed_time().div_duration_f64(5 * DAY);
        assert!((measured / share - 1.0).abs() < 0.1, "{measured} for {share}");
    }
}

#[test]
fn answers_within_twice_the_timeout_are_no_failed_time() {
    let mut server = Server::new(1, |_| ());
    server.delay = secs(7);
    server.run_for(secs(300));
    assert_eq!(server.app.failed_time(), Duration::ZERO);
}

#[test]
fn one_failure_speeds_up_the_checks_for_a_minute() {
    let mut server = Server::new(1, |_| ());
    server.failure_share = 1.0;
    server.time_until(DAY, |app| app.failing_since().is_some());
    server.failure_share = 0.0;

    for expected in [20, 6] {
        server.runs = 0;
        server.run_for(secs(60));
        assert_eq!(server.runs, expected);
    }
}

#[test]
fn outages_shorter_than_the_operators_fall_do_not_add_up_to_it() {
    let mut server = Server::new(1, |config| config.checks[0].fall = 30);
    for share in [1.0, 0.0].repeat(20) {
        server.failure_share = share;
        assert_eq!(server.time_until(secs(70), is_down), None);
    }
}

#[test]
fn flaky_can_be_turned_off() {
    for is_on in [true, false] {
        let mut server = Server::new(1, |config| {
            config.removes_flaky = is_on;
            config.checks[0].fall = 30;
        });
        server.failure_share = 0.3;
        assert_eq!(server.time_until(DAY, is_down).is_some(), is_on);
        assert_eq!(server.app.summary(server.now).ends_with("% of its checks: http 502"), is_on);
    }
}

#[test]
fn a_slow_app_goes_down_as_soon_as_one_that_hangs() {
    let times = [secs(7), DAY].map(|delay| {
        let mut server = Server::new(1, |_| ());
        server.delay = delay;
        (server.time_until(DAY, is_down), server.app.findings().is_slow)
    });
    assert_eq!(times, [(Some(secs(35)), true), (Some(secs(35)), false)]);
}

#[test]
fn the_summary_of_a_flaky_app_shows_that_a_repair_has_worked() {
    let mut server = Server::new(1, |_| ());
    server.failure_share = 0.3;
    server.run_for(secs(600));
    server.failure_share = 0.0;
    server.run_for(secs(90));
    assert!(is_down(&server.app) && server.app.summary(server.now).starts_with("no failure for 1m"));
}

#[test]
fn a_flaky_app_returns_although_it_fails_a_check_every_few_minutes() {
    let mut server = Server::new(1, |_| ());
    server.failure_share = 0.3;
    server.run_for(secs(600));

    for _ in 0..4 {
        server.failure_share = 1.0;
        server.time_until(DAY, |app| app.checks().any(|check| check.fails() > 0));
        server.failure_share = 0.0;
        server.run_for(secs(200));
    }
    assert!(!is_down(&server.app));
}

#[test]
fn an_app_that_is_slow_after_another_fault_is_found_within_two_minutes() {
    for fault in [Outcome::Closed("connection refused".into()), Outcome::ServerError("http 502".into())] {
        let mut server = Server::new(1, |_| ());
        (server.failure, server.failure_share) = (fault, 1.0);
        server.run_for(secs(240));

        // As with cold caches, its first answer never comes.
        (server.failure_share, server.delay) = (0.0, DAY);
        server.run_for(secs(15));
        server.delay = secs(20);
        assert!(server.time_until(secs(120), |app| app.findings().is_slow).is_some(), "{:?}", server.failure);
    }
}

#[test]
fn an_app_that_was_slow_and_then_gives_only_errors_stops_counting_as_slow() {
    let mut server = Server::new(1, |_| ());
    server.delay = secs(7);
    assert!(server.time_until(secs(120), |app| app.findings().is_slow).is_some());

    (server.failure_share, server.delay) = (1.0, Duration::ZERO);
    server.run_for(secs(330));

    server.failure_share = 0.0;
    assert!(server.time_until(secs(30), |app| app.findings().still_answers).is_some());
    assert!(!server.app.findings().is_slow);
}

#[test]
fn a_lost_request_does_not_delay_noticing_a_recovery() {
    for hang in (20..200).step_by(7) {
        let mut server = Server::new(1, |_| ());
        server.delay = DAY;
        server.run_for(secs(hang));
        server.delay = Duration::ZERO;

        // One interval, and `fastinter` for the second pass.
        let has_risen = |app: &App| app.checks().all(|check| check.passes() >= 2);
        assert!(server.time_until(DAY, has_risen) <= Some(secs(10 + 3)), "after {hang} s");
        server.run_for(secs(1));
        assert_eq!(server.app.late_requests(), 0);
    }
}

#[test]
fn an_app_that_begins_to_answer_slowly_after_a_long_hang_is_found_within_two_minutes() {
    for hang in (600..670).step_by(7) {
        let mut server = Server::new(1, |_| ());
        server.delay = DAY;
        server.run_for(secs(hang));
        server.delay = secs(40);
        assert!(server.time_until(secs(120), |app| app.findings().is_slow).is_some(), "after {hang} s");
    }
}

#[test]
fn an_app_whose_answers_take_nearly_a_minute_never_counts_as_broken() {
    let mut server = Server::new(1, |_| ());
    server.delay = secs(58);
    server.time_until(DAY, |app| app.findings().is_slow);
    assert_eq!(server.time_until(secs(1_800), |app| !app.findings().still_answers), None);
}

#[test]
fn answers_that_take_about_as_long_as_the_timeout_lose_no_visitor() {
    let mut server = Server::new(1, |_| ());
    for (delay, time) in [(4, 6), (8, 60)].repeat(10) {
        server.delay = secs(delay);
        server.run_for(secs(time));
    }
    assert!(is_down(&server.app));
    assert_eq!(server.app.failed_time(), Duration::ZERO);

    server.delay = DAY;
    server.run_for(secs(300));
    assert!(server.app.failed_time() > secs(270));
}

#[test]
fn an_unexpected_answer_fails_until_it_is_the_usual_one() {
    let without_text = Outcome::Mismatch("http 200".into(), Default::default());
    for (answer, kind) in
        [(Outcome::Wrong("http 403".into()), Unexpected::Status), (without_text, Unexpected::Text)]
    {
        let mut server = Server::new(1, |_| ());
        (server.failure, server.failure_share) = (answer, 1.0);
        server.time_until(DAY, |app| app.findings().has_just_failed);
        assert_eq!(server.time_until(DAY, |app| app.findings().unexpected.is_some()), Some(secs(6)));

        assert_eq!(server.time_until(secs(600), |app| app.findings().has_just_failed || is_down(app)), None);
        assert_eq!(server.app.findings().unexpected, Some(kind));

        server.failure_share = 0.0;
        assert!(server.time_until(DAY, |app| app.findings().unexpected.is_none()) <= Some(secs(10 + 3)));
    }
}

#[test]
fn an_app_that_gives_a_share_of_unexpected_answers_is_flaky() {
    for share in [0.3, 0.7] {
        let mut server = Server::new(1, |_| ());
        (server.failure, server.failure_share) = (Outcome::Wrong("http 404".into()), share);
        assert!(server.time_until(secs(600), |app| app.findings().is_flaky).is_some(), "{share}");
    }
}
