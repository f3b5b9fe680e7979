//! The marks of the hand-over. Real web servers read them in `tests/servers/hand_over/`.

use picored::agent::HandOverJob;

use crate::engine::What;
use crate::failover::at_rest;
use crate::node::{Health, Input};
use crate::world::{Down, World};
use crate::{for_seeds, millis, mins, readme, secs};

/// Those of the first app. They outlast their daemon.
#[derive(Clone, Debug, Default)]
pub struct Marks {
    pub is_out: bool,
    pub takers: Vec<String>,
}

impl World {
    /// `Health::Down` is a stopped web server.
    pub fn run_hand_over(&mut self, index: usize, job: HandOverJob, input: &str) {
        let node = &mut self.nodes[index];
        if let Some(line) = input.lines().next() {
            let fields: Vec<String> = line.split('\t').map(Into::into).collect();
            node.marks = Marks { is_out: fields[1] == "out", takers: fields[2..].to_vec() };
        }

        let output = match job {
            HandOverJob::Prove if self.settings.hands_over && node.health[0] == Health::Down => {
                "web\tbroken\n"
            }
            HandOverJob::Prove if self.settings.hands_over => "web\ton\n",
            _ => "",
        };
        let input = What::Input { node: index, life: node.life, input: Input::HandOver(job, output) };
        let takes = if job == HandOverJob::Prove { self.settings.hand_over_test } else { millis(30) };
        self.push(self.now + takes, input);
    }
}

pub fn cluster(seed: u64) -> World {
    at_rest(World::new(seed).nodes(3).with(|settings| {
        *settings = readme::settings(false);
        settings.hands_over = true;
    }))
}

#[test]
fn a_hanging_server_is_marked_within_35_s_and_gets_no_visitors() {
    for_seeds(20, |seed| {
        let mut world = cluster(seed);
        world.run_for(secs(seed % 10));
        world.set_health("n1", "web", Health::Hang);
        world.expect_within(secs(35), "the mark", |world| world.node("n1").marks.is_out);
        assert_eq!(world.node("n1").marks.takers, ["n2", "n3"]);
        world.expect_within(secs(3), "n2 leaves it out", |world| world.node("n2").marks.takers == ["n3"]);
    });
}

#[test]
fn the_next_daemon_removes_a_mark_that_was_left_behind() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed);
        world.set_health("n1", "web", Health::Wrong);
        world.run_for(mins(1));
        world.crash("n1", Down::Machine);
        assert!(world.node("n1").marks.is_out);

        world.set_health("n1", "web", Health::Up);
        world.start("n1");
        world.expect_within(secs(30), "no mark", |world| !world.node("n1").marks.is_out);
    });
}

#[test]
fn the_first_test_of_many_sites_delays_no_mark() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed);
        world.settings.hand_over_test = mins(2);
        world.crash("n1", Down::Process);
        world.start("n1");
        world.run_for(secs(30));

        world.set_health("n1", "web", Health::Hang);
        world.expect_within(secs(35), "the mark", |world| world.node("n1").marks.is_out);
    });
}

#[test]
fn strained_servers_do_not_pass_their_load_around() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed);
        world.nodes.iter_mut().for_each(|node| node.slowness = secs(7));
        world.run_for(mins(3));
        assert!(world.nodes.iter().all(|node| !node.marks.is_out && node.marks.takers.is_empty()));
    });
}
