//! The name servers, and what happens if they do not have what the handler has published.

use picored::delivery::audit::{AuditFinding, Question};

use crate::engine::disk::Memory;
use crate::engine::event_loop::What;
use crate::engine::net::INTERNET;
use crate::engine::node::{Behaviour, Health, Input};
use crate::engine::world::{Down, World};
use crate::stories::failover::{at_rest, runner};
use crate::stories::readme;
use crate::{for_seeds, millis, mins, secs};

impl World {
    /// Stands in for `picored __audit`.
    pub fn run_audit(&mut self, index: usize, questions: &str) {
        let is_cut = self.net.is_cut(index, INTERNET) || self.net.is_cut(INTERNET, index);
        let handlers = self.settings.all_handlers();
        let mut output = String::new();

        for line in questions.lines().filter(|_| !is_cut && !self.nodes[index].no_uplink) {
            let Question { handler, published, is_only_look, .. } =
                serde_json::from_str(line).expect("a question");
            let Some(config) = handlers.iter().find(|config| config.name == handler) else { continue };
            let answer =
                self.outside.stale_answer.as_deref().unwrap_or(self.outside.records(&config.apps[0]));

            let difference = (answer != published).then(|| "DNS has other addresses".into());
            let is_displaced = !published.iter().any(|addr| answer.contains(addr));
            let finding = AuditFinding {
                handler,
                difference,
                is_displaced,
                addresses: (!self.outside.is_hidden).then(|| answer.to_vec()),
                patience_secs: self.outside.patience_secs,
                unmanaged: self.outside.unmanaged.clone().filter(|_| !is_only_look),
                has_checked_unmanaged: !is_only_look,
            };
            output += &(serde_json::to_string(&finding).expect("JSON") + "\n");
        }
        // It draws no random number, so that the replays of old failures keep their course.
        let life = self.nodes[index].life;
        self.push(self.now + millis(80), What::Input { node: index, life, input: Input::Audit(output) });
    }
}

fn cluster(seed: u64, nodes: usize) -> World {
    at_rest(World::new(seed).nodes(nodes).with(|settings| *settings = readme::settings(false)))
}

fn warnings(world: &mut World) -> usize {
    let warns = |&index: &usize| {
        world.ask(index, r#"{"cmd":"status"}"#)["problems"].to_string().contains("other addresses")
    };
    (0..3).filter(warns).count()
}

fn alarms(world: &World) -> Vec<&str> {
    let events = world.outside.mails.iter().map(|mail| &*mail.told.event);
    events.filter(|event| event.starts_with("handler-")).collect()
}

#[test]
fn name_servers_that_keep_a_dead_address_are_one_alarm_after_the_providers_time() {
    for_seeds(4, |seed| {
        for (patience_secs, quiet, latest) in [(0, mins(5), mins(3)), (2_400, mins(40), mins(12))] {
            let mut world = cluster(seed, 3);
            world.outside.patience_secs = patience_secs;
            world.outside.stale_answer = Some(world.outside.records("web").to_vec());
            world.set_health("n2", "web", Health::Down);
            world.run_for(quiet);
            assert_eq!((warnings(&mut world), alarms(&world)), (0, vec![]));

            world.run_for(latest);
            let finder = runner(&world);
            world.crash(&finder, Down::Process);
            world.start(&finder);
            world.run_for(mins(2));
            assert_eq!((warnings(&mut world), alarms(&world)), (3, vec!["handler-failing"]));

            world.outside.stale_answer = None;
            world.run_for(mins(12));
            assert_eq!(
                (warnings(&mut world), alarms(&world)),
                (0, vec!["handler-failing", "handler-recovered"])
            );
        }
    });
}

const UNMANAGED: &str = "AAAA records of www.example.com get no failover";

fn with_unmanaged_records(seed: u64, nodes: usize) -> World {
    let mut world = cluster(seed, nodes);
    world.outside.unmanaged = Some(UNMANAGED.into());
    world.run_for(mins(12));
    world
}

#[test]
fn records_that_are_added_later_and_get_no_failover_are_one_alarm_until_they_go() {
    for_seeds(4, |seed| {
        let mut world = with_unmanaged_records(seed, 3);
        let finder = runner(&world);
        world.crash(&finder, Down::Process);
        world.start(&finder);
        world.run_for(mins(30));

        assert_eq!(alarms(&world), ["handler-failing"]);
        let text = &world.outside.mails[0].told.text;
        assert!(text.contains(UNMANAGED) && text.ends_with("run `picored sync`."), "{text}");
        for index in 0..3 {
            let status = world.ask(index, r#"{"cmd":"status"}"#);
            assert_eq!((&status["code"], &status["problems"]), (&1.into(), &[UNMANAGED].into()));
        }

        world.outside.unmanaged = None;
        world.run_for(mins(12));
        assert_eq!(alarms(&world), ["handler-failing", "handler-recovered"]);
        assert_eq!(world.ask(0, r#"{"cmd":"status"}"#)["code"], 0);
    });
}

#[test]
fn the_alert_about_a_dead_server_names_such_records_even_if_it_has_found_them() {
    for_seeds(4, |seed| {
        for name in ["n1", "n2"] {
            let mut world = with_unmanaged_records(seed, 2);
            world.crash(name, Down::Machine);
            world.run_for(mins(5));

            let mut mails = world.outside.mails.iter().map(|mail| &mail.told);
            let told = mails.find(|told| told.text.contains("was removed")).expect("an alert");
            assert!(told.text.contains(UNMANAGED), "{}", told.text);
            assert!(told.summary.ends_with("; check DNS"), "{}", told.summary);
        }
    });
}

#[test]
fn such_records_hide_no_other_fault_of_the_handler() {
    for_seeds(4, |seed| {
        let mut world = with_unmanaged_records(seed, 3);
        world.outside.stale_answer = Some(world.outside.records("web").to_vec());
        world.set_health("n2", "web", Health::Down);
        world.run_for(mins(10));
        assert!(world.outside.mails.iter().any(|mail| mail.told.text.contains("failover does not work")));
    });
}

#[test]
fn a_push_of_the_zone_brings_a_broken_server_back_for_about_a_minute() {
    for_seeds(10, |seed| {
        let mut world = cluster(seed, 3);
        let zone = world.outside.records.clone();
        world.set_health("n2", "web", Health::Down);
        let time = secs(30) + world.rng.duration_below(mins(14));
        world.run_for(time);

        world.outside.records = zone;
        world.expect_within(secs(70), "it is gone again", |world| world.records("web") == ["n1", "n3"]);
    });
}

/// `tests/handlers/api/faults.rs` shows that one fault of the API costs one run at most.
#[test]
fn a_pair_fails_over_within_90_s_although_the_first_run_hangs() {
    for_seeds(20, |seed| {
        let mut world = cluster(seed, 2);
        // Hetzner is the slowest provider.
        world.node_mut("n1").script = [Behaviour::Hang, Behaviour::Takes(secs(17))].into();
        world.crash("n2", Down::Machine);
        world.expect_within(secs(90), "n2 is removed", |world| world.records("web") == ["n1"]);
    });
}

#[test]
fn a_postponed_run_or_dry_run_is_no_failure_and_status_names_the_limit() {
    for_seeds(2, |seed| {
        let mut world = cluster(seed, 3);
        let name = runner(&world);
        let index = world.index(&name);
        world.nodes[index].says = "PICORED_RETRY_AFTER=60\n250 requests in 1m\n";
        world.nodes[index].script = [Behaviour::Fail(75)].into();
        world.set_health("n2", "web", Health::Down);
        world.run_for(secs(40));
        assert!(world.ask(index, r#"{"cmd":"status"}"#)["problems"].to_string().contains("250 requests"));
        assert_eq!(
            ["handler-postponed", "handler-failed"].map(|event| world.nodes[index].count(event)),
            [1, 0]
        );

        let standby = (index + 1) % 3;
        world.nodes[standby].says = world.nodes[index].says;
        world.nodes[standby].behaviour = Behaviour::Fail(75);
        let name = world.nodes[standby].name.clone();
        world.crash(&name, Down::Process);
        world.start_with(&name, Memory::Lost);
        world.run_for(mins(20));
        assert_eq!(world.nodes[standby].count("retest-failing"), 0);
        assert!(
            world.ask(standby, r#"{"cmd":"status"}"#)["handlers"][0]["waits"]
                .to_string()
                .contains("250 requests")
        );
    });
}
