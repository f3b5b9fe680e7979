//! When an impaired server is in, and for how long.

use super::*;
use crate::check::{self, Findings};
use crate::safety::ranking::site::{Need, SiteState, Strained};
use crate::safety::ranking::standing::{OwnFacts, Situation, Standing};

const NONE: Need = Need { site: SiteState::Degraded, is_short: false, strained: Strained::None };
const LAST: Need = Need { is_short: true, ..NONE };
const OVERLOAD: Need = Need { site: SiteState::Overloaded, strained: Strained::Most, ..NONE };

struct Server {
    config: check::Config,
    checks: Findings,
    has_old_copy: bool,
    is_unpublished: bool,
    standing: Standing,
}

impl Server {
    fn new(checks: Findings) -> Self {
        let check = check::CheckConfig { fastinter: Duration::from_secs(3), ..check::tests::tcp(80) };
        Self {
            config: check::tests::config(vec![check]),
            checks,
            has_old_copy: false,
            is_unpublished: false,
            standing: Standing::default(),
        }
    }

    fn with_old_copy() -> Self {
        Self { has_old_copy: true, ..Self::new(Findings { state: AppState::Up, ..Findings::default() }) }
    }

    fn is_in(&mut self, minute: u64, need: Need) -> bool {
        let facts = OwnFacts {
            config: &self.config,
            checks: self.checks,
            state: self.checks.state,
            follows_checks: true,
            has_old_copy: self.has_old_copy,
        };
        self.standing.situation =
            Situation { need, may_act: true, is_unpublished: self.is_unpublished, ..Situation::default() };
        self.standing.update(at(minute * 60), facts);
        self.standing.state(facts) == AppState::Up
    }
}

fn strained() -> Findings {
    Findings {
        state: AppState::Down,
        still_answers: true,
        is_strained: true,
        has_trouble: true,
        ..Findings::default()
    }
}

#[test]
fn a_last_server_is_in_only_if_it_is_known_to_be_flaky_or_slow() {
    for checks in [Findings { is_flaky: true, ..strained() }, Findings { is_slow: true, ..strained() }] {
        assert!(!Server::new(checks).is_in(0, NONE));
        assert!(Server::new(checks).is_in(0, LAST));
    }
    assert!(!Server::new(strained()).is_in(0, LAST));
}

#[test]
fn an_overload_keeps_a_server_until_it_hangs_unless_that_is_off() {
    for is_on in [true, false] {
        let mut server = Server::new(strained());
        server.config.keeps_overloaded = is_on;
        assert_eq!(server.is_in(0, OVERLOAD), is_on);

        server.checks.still_answers = false;
        assert!(!server.is_in(1, OVERLOAD));
    }
}

#[test]
fn without_load_an_old_copy_leaves_as_soon_as_it_is_not_needed() {
    let mut server = Server::with_old_copy();
    assert_eq!([NONE, LAST, NONE].map(|need| server.is_in(0, need)), [false, true, false]);
}

#[test]
fn after_an_overload_a_server_stays_for_15_minutes_and_after_a_relapse_for_4_hours() {
    for mut server in [Server::with_old_copy(), Server::new(strained())] {
        for (began, stay) in [(0, 15), (17, 240), (300, 15)] {
            assert!(server.is_in(began, OVERLOAD));
            assert_eq!(
                [1, stay, stay + 1].map(|later| server.is_in(began + later, NONE)),
                [true, true, false]
            );
        }
    }
}

#[test]
fn a_backup_that_goes_on_failing_without_visitors_does_not_stay() {
    let mut server = Server::new(strained());
    assert!(server.is_in(0, OVERLOAD));

    server.is_unpublished = true;
    assert_eq!([1, 5, 6].map(|minute| server.is_in(minute, NONE)), [true, true, false]);
}
