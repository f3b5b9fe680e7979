//! When an impaired server is in, and for how long.

use super::*;
use crate::check::{self, Findings, Trend};
use crate::safety::ranking::OutageSigns;
use crate::safety::ranking::site::{Need, OtherAnswers, SiteState, Strained};
use crate::safety::standing::{Held, OwnFacts, Situation, Standing};

const NONE: Need = Need {
    other_answers: OtherAnswers::Better,
    site: SiteState::Degraded,
    is_short: false,
    strained: Strained::None,
    is_crowded: false,
    has_loaded_places: false,
};
const LAST: Need = Need { is_short: true, ..NONE };
const LOADED_PLACES: Need = Need { has_loaded_places: true, ..NONE };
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
            held: None,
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

#[test]
fn a_kept_server_stays_while_it_passes_between_its_failures() {
    let mut server = Server::new(strained());
    assert!(server.is_in(0, OVERLOAD));

    server.checks.state = AppState::Up;
    for minute in [1, 30] {
        server.is_in(minute, NONE);
        assert!(server.standing.despite_failures.is_in());
    }
}

#[test]
fn passes_without_visitors_do_not_make_a_backup_well_during_an_overload() {
    for is_spare in [false, true] {
        let mut server = Server::new(strained());
        assert!(server.is_in(0, OVERLOAD));

        server.is_unpublished = is_spare;
        server.checks = Findings { state: AppState::Up, still_answers: true, ..Findings::default() };
        for (minute, need, is_impaired) in
            [(6, LOADED_PLACES, is_spare), (10, NONE, is_spare), (11, NONE, false)]
        {
            server.is_in(minute, need);
            assert_eq!(server.standing.despite_failures.is_in(), is_impaired, "{minute}");
        }
    }
}

#[test]
fn a_backup_that_is_published_during_its_stay_and_fails_again_has_a_relapse() {
    let passing = Findings { state: AppState::Up, still_answers: true, ..Findings::default() };
    let mut server = Server::new(strained());
    assert!(server.is_in(0, OVERLOAD));

    server.checks = passing;
    server.is_in(6, LOADED_PLACES);
    assert!(!server.standing.despite_failures.is_in());

    server.checks = strained();
    assert!(server.is_in(8, OVERLOAD));

    server.checks = passing;
    server.is_unpublished = true;
    for (minute, is_impaired) in [(9, true), (248, true), (249, false)] {
        server.is_in(minute, LOADED_PLACES);
        assert_eq!(server.standing.despite_failures.is_in(), is_impaired, "{minute}");
    }
}

#[test]
fn a_backup_has_failed_from_load_if_it_passes_while_its_successor_is_strained() {
    for (trend, need, is_load) in [
        (Trend::Passes, LOADED_PLACES, true),
        (Trend::Mixed, LOADED_PLACES, false),
        (Trend::Passes, NONE, false),
    ] {
        let mut server = Server { is_unpublished: true, ..Server::new(Findings { trend, ..strained() }) };
        assert_eq!(server.is_in(0, need), is_load);
    }
}

#[test]
fn a_hold_ends_when_it_protects_no_visitor() {
    const DOWN: Need = Need { site: SiteState::Down, ..LAST };
    // The hold, the need, whether the server is in DNS, and whether another may recover.
    for (case @ (held, need, is_in_dns, may_recover), ends) in [
        ((Held::ForHoldUp, NONE, false, false), false),
        ((Held::ForHoldUp, NONE, true, true), true),
        ((Held::ForHoldUp, DOWN, false, true), true),
        ((Held::ForHoldUp, DOWN, true, true), false),
        ((Held::ForHoldUp, DOWN, true, false), true),
        ((Held::ForHoldUp, OVERLOAD, false, true), true),
        ((Held::ForHoldUp, Need { site: SiteState::Overloaded, ..NONE }, false, true), false),
        ((Held::ForFlaps, NONE, false, false), false),
        ((Held::ForFlaps, LAST, false, false), true),
    ] {
        let mut standing = Standing::default();
        let outage = OutageSigns { may_recover, ..OutageSigns::default() };
        standing.situation =
            Situation { need, outage, may_act: true, is_unpublished: !is_in_dns, is_desired: is_in_dns };
        assert_eq!(standing.ends_hold(Some(held)), ends, "{case:?}");
    }
}

#[test]
fn busy_servers_keep_a_strained_one_in_but_bring_none_back() {
    let crowded = Need { is_crowded: true, ..NONE };
    assert!(Server::new(strained()).is_in(0, crowded));
    assert!(!Server { is_unpublished: true, ..Server::new(strained()) }.is_in(0, crowded));
    assert!(!Server::new(Findings { is_strained: false, ..strained() }).is_in(0, crowded));
}
