//! The fence rule.

use super::*;
use crate::safety::fence::App;

#[test]
fn only_a_healthy_server_substitutes_and_only_for_one_that_answers_wrongly_and_may_act() {
    let instances = [
        instance(1, State::Alive, AppState::Down),
        instance(2, State::Alive, AppState::Up),
        instance(3, State::Alive, AppState::Down),
        instance(4, State::Suspect, AppState::Up),
    ];
    let published = set(&[1, 2, 3, 4]);
    let app =
        App { me: "n1", may_act: true, answers_wrongly: true, instances: &instances, published: &published };

    assert_eq!(app.substitutes(), set(&[2]).to_vec());
    assert!(App { may_act: false, ..app }.substitutes().is_empty());
    assert!(App { answers_wrongly: false, ..app }.substitutes().is_empty());
}
