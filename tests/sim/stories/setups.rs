//! Servers whose files differ in `nodes`, the checks or the alerts.

use picored::agent::Setup;

use crate::engine::settings::Settings;
use crate::engine::world::{Down, World};
use crate::stories::failover::at_rest;
use crate::stories::readme;
use crate::stories::rollouts::reload;
use crate::{for_seeds, mins};

fn cluster(seed: u64) -> World {
    at_rest(World::new(seed).nodes(3).with(|settings| {
        *settings = readme::settings(false);
        settings.setup = Some(Setup::new(3, [1, 1, 1]));
    }))
}

fn other_checks(settings: &mut Settings) {
    settings.setup = Some(Setup::new(3, [1, 2, 1]));
}

fn subjects(world: &World) -> Vec<&str> {
    let mails = world.outside.mails.iter().filter(|mail| mail.told.subjects.contains("setup-differs"));
    mails.map(|mail| &*mail.told.summary).collect()
}

fn status(world: &mut World, index: usize) -> String {
    world.ask(index, r#"{"cmd":"status"}"#)["summary"].to_string()
}

#[test]
fn a_file_that_reaches_all_servers_in_ten_minutes_sends_no_mail() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed);
        for name in world.names() {
            world.run_for(mins(4));
            reload(&mut world, &name, other_checks);
        }
        world.run_for(mins(15));
        assert_eq!(subjects(&world), [""; 0]);
        assert!(!status(&mut world, 0).contains("set-up"));
    });
}

#[test]
fn a_forgotten_server_is_one_alarm_that_lasts_until_it_has_the_file() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed);
        reload(&mut world, "n1", other_checks);
        reload(&mut world, "n3", other_checks);
        world.run_for(mins(12));
        for index in 0..3 {
            let said = status(&mut world, index);
            assert!(said.contains("the set-up on n2 differs") && said.contains("(checks)"), "{said}");
        }

        // Neither the death of that server nor a restart of the reporter ends the alarm, or repeats it.
        for (name, how) in [("n2", Down::Machine), ("n1", Down::Process)] {
            world.crash(name, how);
            world.run_for(mins(3));
            world.start(name);
            world.run_for(mins(12));
        }
        assert!(
            matches!(subjects(&world)[..], [only] if only.contains("on n2 differs")),
            "{:?}",
            subjects(&world)
        );

        reload(&mut world, "n2", other_checks);
        world.run_for(mins(2));
        assert!(
            matches!(subjects(&world)[..], [_, last] if last.contains("same set-up")),
            "{:?}",
            subjects(&world)
        );
    });
}

#[test]
fn a_file_that_lacks_a_running_server_is_reported_at_once_by_a_server_with_alerts() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed);
        reload(&mut world, "n1", |settings| settings.setup = Some(Setup::new(2, [2, 1, 0])));
        world.run_for(mins(1));
        assert!(
            matches!(subjects(&world)[..], [only] if only.contains("on n1 differs")),
            "{:?}",
            subjects(&world)
        );
        assert_eq!(world.outside.mails.last().expect("the alarm").by, "n2");
    });
}

#[test]
fn a_server_without_the_tag_is_not_compared() {
    for_seeds(2, |seed| {
        let mut world = cluster(seed);
        reload(&mut world, "n2", |settings| settings.setup = None);
        world.run_for(mins(15));
        assert_eq!(subjects(&world), [""; 0]);
    });
}
