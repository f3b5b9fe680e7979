//! Situations whose outcome a language model has predicted from `src/safety/ranking/` alone. The expected records are
//! its answers.

use picored::safety::MinUp;
use picored::safety::ranking::publish_limit::PublishLimit;

use crate::engine::node::Health;
use crate::engine::settings::Settings;
use crate::engine::world::{Down, World};
use crate::stories::failover::at_rest;
use crate::stories::readme;
use crate::{for_seeds, mins, secs};

/// The steps of `story` are three minutes apart. Each names servers, and what happens to them.
fn play(story: &str, predicted: &str, change: fn(&mut Settings)) {
    for_seeds(4, |seed| {
        let world = World::new(seed).nodes(3).with(|settings| *settings = readme::settings(false));
        let mut world = at_rest(world.with(change));

        for step in story.split(", ") {
            let (names, what) = step.rsplit_once(' ').expect("names and a word");
            for name in names.split(' ') {
                apply(&mut world, name, what);
            }
            world.run_for(mins(3));
        }
        assert_eq!(world.records("web").join(" "), predicted, "{story}");
    });
}

fn apply(world: &mut World, name: &str, what: &str) {
    match what {
        "errors" => world.set_health(name, "web", Health::Wrong),
        "hanging" => world.set_health(name, "web", Health::Hang),
        "closed" => world.set_health(name, "web", Health::Down),
        "repaired" => world.set_health(name, "web", Health::Up),
        "slow" => world.node_mut(name).slowness = secs(7),
        "fast" => world.node_mut(name).slowness = secs(0),
        "unchecked" => world.crash(name, Down::Process),
        "off" => world.crash(name, Down::Machine),
        _ => panic!("unknown word {what}"),
    }
}

#[test]
fn errors_go_before_silence() {
    play("n1 errors, n2 hanging, n3 closed", "n1", |_| {});
    play("n1 off, n2 closed, n3 hanging", "n2 n3", |_| {});
    play("n1 errors, n2 errors, n3 off, n2 repaired", "n2", |_| {});
}

#[test]
fn slow_servers_are_in_while_they_are_needed() {
    play("n1 slow, n2 closed, n3 errors", "n1", |_| {});
    play("n1 n2 n3 slow, n1 n2 fast", "n1 n2 n3", |_| {});
    play("n1 slow, n2 slow", "n1 n2 n3", |_| {});
}

#[test]
fn a_server_without_its_picored_stays_as_it_was() {
    play("n3 unchecked, n1 n2 n3 hanging", "n1 n2 n3", |_| {});
    play("n1 errors, n1 unchecked, n1 repaired", "n2 n3", |_| {});
}

#[test]
fn publish_max_and_min_up_limit_the_set() {
    play("n2 errors, n3 closed, n1 hanging", "n2", |settings| {
        settings.backup = Some(PublishLimit::new(1, ["n1", "n2", "n3"].map(Into::into).into()));
    });
    play("n1 closed, n2 errors", "n2 n3", |settings| settings.min_up = MinUp::Count(2));
}
