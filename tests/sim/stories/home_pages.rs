//! A site without a `version`, whose home page changes while a server is away.

use picored::control::children::pages::{PageFinding, PageQuestion};

use crate::engine::node::Health;
use crate::engine::world::{Down, World};
use crate::stories::failover::at_rest;
use crate::stories::readme;
use crate::{for_seeds, hours, mins, secs};

impl World {
    /// Stands in for `picored __upkeep pages`.
    pub fn compare_pages(&mut self, index: usize, input: &str) -> String {
        let mut output = String::new();
        for question in input.lines().map(|line| PageQuestion::read(line).expect("a question")) {
            let Some(theirs) = self.owner_of(question.live[0]).map(|other| other.home_page) else { continue };
            let node = &mut self.nodes[index];
            if question.was_away && node.remembered_page == Some(node.home_page) && theirs != node.home_page {
                output += &PageFinding::Former.line(question.app);
            } else {
                node.remembered_page = Some(theirs);
                output += &PageFinding::Current.line(question.app);
            }
        }
        output
    }
}

fn pair(seed: u64) -> World {
    at_rest(World::new(seed).nodes(2).with(|settings| *settings = readme::settings(false)))
}

fn has_old_site_in_dns(world: &World) -> bool {
    world.records("web").iter().any(|name| world.node(name).home_page == "summer")
}

#[test]
fn a_server_that_has_missed_a_new_page_stays_out_until_it_has_that_too() {
    type Step = fn(&mut World);
    let absences: [(Step, Step); 4] = [
        (|world| world.crash("n2", Down::Machine), |world| world.start("n2")),
        (|world| world.suspend("n2"), |world| world.thaw("n2")),
        (
            |world| world.set_health("n2", "web", Health::Down),
            |world| world.set_health("n2", "web", Health::Up),
        ),
        (
            |world| {
                world.partition(&["n2"]);
                world.cut_from_internet("n2");
            },
            World::heal,
        ),
    ];
    for_seeds(5, |seed| {
        for (leave, come_back) in absences {
            let mut world = pair(seed);
            leave(&mut world);
            world.run_for(mins(5));
            world.node_mut("n1").home_page = "winter";
            world.always("visitors get today's site", |world| !has_old_site_in_dns(world));
            come_back(&mut world);
            world.run_for(mins(5));
            let why = world.ask(1, r#"{"cmd":"why"}"#).to_string();
            assert!(why.contains("copy the current site"), "{why}");
            assert!(world.outside.mails.iter().all(|mail| !mail.told.summary.contains("all is well")));

            world.crash("n2", Down::Process);
            world.start("n2");
            world.run_for(mins(5));
            world.node_mut("n2").home_page = "winter";
            world.expect_within(secs(45), "it is back", |world| world.records("web").len() == 2);
        }
    });
}

#[test]
fn an_old_page_is_better_than_none() {
    for_seeds(5, |seed| {
        let mut world = pair(seed);
        world.crash("n2", Down::Machine);
        world.run_for(mins(5));
        world.node_mut("n1").home_page = "winter";
        world.start("n2");
        world.run_for(mins(5));
        world.crash("n1", Down::Machine);
        world.expect_within(secs(90), "it stands in", |world| world.records("web") == ["n2"]);
    });
}

#[test]
fn a_server_that_stays_up_while_the_other_is_updated_stays_in() {
    let mut world = pair(crate::first_seed());
    world.always("both are published", |world| world.records("web").len() == 2);
    world.node_mut("n1").home_page = "winter";
    world.run_for(hours(2));
    assert_eq!(world.node("n2").remembered_page, Some("winter"));
}
