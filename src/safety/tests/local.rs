//! An app's state on this server, from its checks, the other servers' answers, the hold and the operator.

use super::*;
use crate::check::AppState::{Down, Maint, Unknown, Up};
use crate::check::attempt::Outcome;
use crate::check::{self, App, CheckConfig};
use crate::rng::Rng;
use crate::safety::ranking::site::OtherAnswers::{self, Better, BetterButLate, NoBetter, Undecided};
use crate::safety::standing::Standing;

/// A server that has been up for a minute, with the default times.
struct Server {
    app: App,
    standing: Standing,
    secs: u64,
}

fn config(ports: &[u16]) -> check::Config {
    let check = |&port| CheckConfig { fastinter: Duration::from_secs(3), ..check::tests::tcp(port) };
    check::tests::config(ports.iter().map(check).collect())
}

fn pass() -> Outcome {
    Outcome::Pass("http 200".into())
}

fn forbidden() -> Outcome {
    Outcome::Wrong("http 403".into())
}

impl Server {
    fn new() -> Self {
        let app = App::new(config(&[80]), &mut Rng::new(1), at(0));
        let mut server = Self { app, standing: Standing::default(), secs: 0 };
        assert_eq!(server.states(60, &pass(), Better), [Unknown, Up]);
        server
    }

    /// The states that the server has in turn, while its checks get `answer`.
    fn states(&mut self, secs: u64, answer: &Outcome, others: OtherAnswers) -> Vec<AppState> {
        self.standing.situation.need.other_answers = others;
        let mut states = Vec::new();
        for _ in 0..secs {
            self.secs += 1;
            let now = at(self.secs);
            self.app.handle_timeout(now);
            while let Some(check::Action::Start { check, .. }) = self.app.poll_action() {
                self.app.handle_attempt(now, check, answer.clone());
            }
            self.standing.review(now, &self.app, false);
            self.app.set_hurried(now, self.standing.hurries());
            states.push(self.standing.local.state());
        }
        states.dedup();
        states
    }

    fn force(&mut self, to: Option<AppState>, secs: Option<u64>) {
        self.standing.force(at(self.secs), &self.app, to, secs.map(|secs| at(self.secs + secs)));
    }
}

#[test]
fn a_returning_server_is_held_and_says_for_how_long() {
    let mut server = Server::new();
    assert_eq!(server.states(30, &Outcome::Closed("refused".into()), Better), [Up, Down]);
    while server.standing.local.held().is_none() {
        assert_eq!(server.states(1, &pass(), Better), [Down]);
    }

    assert_eq!(server.standing.local.summary(at(server.secs), &server.app), "held for 15s more");
    assert_eq!(server.standing.local.failure(), Some("3/3 failed: refused"));
    assert_eq!(server.states(14, &pass(), Better), [Down]);
    assert_eq!(server.states(1, &pass(), Better), [Up]);
}

#[test]
fn a_forced_state_covers_the_checks_until_it_expires() {
    let mut server = Server::new();
    server.force(Some(Down), Some(60));
    assert_eq!((server.states(59, &pass(), Better), server.standing.local.is_forced()), (vec![Down], true));
    assert_eq!((server.states(1, &pass(), Better), server.standing.local.is_forced()), (vec![Up], false));
}

#[test]
fn maintenance_is_shown_as_such_and_ends_at_once() {
    let mut server = Server::new();
    server.force(Some(Maint), None);
    assert_eq!(
        (server.states(100, &pass(), Better), server.standing.local.is_forced()),
        (vec![Maint], false)
    );
    server.force(None, None);
    assert_eq!(server.standing.local.state(), Up);
}

#[test]
fn a_check_without_a_result_keeps_the_state_and_an_app_without_checks_has_none() {
    let mut server = Server::new();
    server.app.reconfigure(config(&[80, 81]), &mut Rng::new(1), at(60));
    assert_eq!(server.states(30, &pass(), Better), [Up]);

    server.app.reconfigure(config(&[]), &mut Rng::new(1), at(90));
    server.force(Some(Up), None);
    assert_eq!(server.standing.local.state(), Unknown);
}

#[test]
fn an_unexpected_answer_takes_a_server_down_only_beside_a_better_one() {
    assert_eq!(Server::new().states(20, &forbidden(), Better), [Up, Down]);
    assert_eq!(Server::new().states(60, &forbidden(), BetterButLate), [Up]);
    assert_eq!(Server::new().states(80, &forbidden(), BetterButLate), [Up, Down]);
    assert_eq!(Server::new().states(60, &forbidden(), Undecided), [Up]);
    assert_eq!(Server::new().states(60, &forbidden(), NoBetter), [Up]);

    let mut server = Server::new();
    server.states(20, &forbidden(), Better);
    assert_eq!(server.standing.local.failure(), Some("3/3 failed: http 403"));
    assert_eq!(server.states(60, &forbidden(), Undecided), [Down]);
    assert_eq!(server.states(20, &forbidden(), NoBetter), [Down, Up]);
}

#[test]
fn a_repair_that_another_server_notices_first_takes_no_server_down() {
    for (answer, states) in [(pass(), vec![Up]), (forbidden(), vec![Up, Down])] {
        for phase in 0..10 {
            let mut server = Server::new();
            server.states(60 + phase, &forbidden(), NoBetter);
            assert_eq!(server.states(10, &answer, Better), states);
        }
    }
}

#[test]
fn an_app_that_is_starting_gets_its_grace_unless_another_server_has_the_same_answer() {
    for (others, states) in [(Undecided, vec![Unknown]), (NoBetter, vec![Unknown, Up])] {
        let config = check::Config { grace: Duration::from_secs(30), ..config(&[80]) };
        let app = App::new(config, &mut Rng::new(1), at(0));
        let mut server = Server { app, standing: Standing::default(), secs: 0 };
        assert_eq!(server.states(29, &forbidden(), others), states);
        assert_eq!(server.standing.local.findings().unexpected.is_some(), others == NoBetter);
    }
}

#[test]
fn a_release_that_breaks_the_page_is_not_tolerated() {
    let mut server = Server::new();
    server.force(Some(Maint), None);
    server.states(20, &forbidden(), Undecided);
    assert_eq!(server.standing.local.findings().state, Down);
}
