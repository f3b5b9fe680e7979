//! The marks of the hand-over. Real web servers read them in `tests/servers/hand_over/`.

use picored::agent::HandOverJob;
use picored::control::children::marks::MarksMessage;
use picored::control::children::proof::{FailingServer, SiteProof, WANTS_UPDATES};
use picored::safety::hand_over::{Mark, Protection};
use picored::safety::ranking::publish_limit::PublishLimit;

use crate::engine::event_loop::What;
use crate::engine::node::{Health, Input, Node};
use crate::engine::world::{Down, World};
use crate::stories::failover::at_rest;
use crate::stories::readme;
use crate::{for_seeds, millis, mins, secs};

/// Those of the first app. They outlast their daemon.
#[derive(Clone, Debug, Default)]
pub struct Marks {
    pub is_out: bool,
    pub passes: bool,
    pub passes_writes: bool,
    pub is_read_only: bool,
    pub takers: Vec<String>,
}

impl World {
    /// `Health::Down` is a stopped web server.
    pub fn run_hand_over(&mut self, index: usize, job: HandOverJob, input: &str) {
        let node = &mut self.nodes[index];
        let message = MarksMessage(input);
        if let Some(first) = message.sites().next() {
            node.marks = Marks {
                is_out: first.mark == Mark::Out,
                passes: matches!(first.mark, Mark::Doubt | Mark::Out),
                passes_writes: first.mark != Mark::In,
                is_read_only: message.sites().any(|site| site.is_read_only),
                takers: first.takers.into_iter().take(first.places).map(Into::into).collect(),
            };
        }

        let is_open =
            |node: &Node| node.powered && node.health.first() != Some(&Health::Down) && !node.has_broken_line;
        let works = is_open(node) && self.nodes.iter().filter(|node| is_open(node)).count() > 1;
        let node = &self.nodes[index];

        let refuses_writes = node.marks.is_read_only && is_open(node);
        let mut output = String::new();
        if job == HandOverJob::Prove && (refuses_writes || self.settings.hands_over) {
            let protection = if works { Protection::On } else { Protection::Broken };
            SiteProof { app: "web", protection, has_ever_worked: true, refuses_writes }.write(&mut output);
            for other in self.nodes.iter().filter(|other| other.lacks_relay && is_open(other)) {
                FailingServer { name: &other.name }.write(&mut output);
            }
            output += WANTS_UPDATES;
        }
        let input = What::Input { node: index, life: node.life, input: Input::HandOver(job, output) };
        let takes = if job == HandOverJob::Prove { self.settings.hand_over_test } else { millis(30) };
        self.push(self.now + takes, input);
    }

    /// The servers whose applications share the visitors of this one.
    pub fn serving_for(&self, node: &Node) -> Vec<usize> {
        self.route(node, node.marks.passes)
    }

    /// The server that stores a write to this one's address, if `publish_max` is 1.
    pub fn storing_for(&self, node: &Node) -> Option<usize> {
        let server = &self.nodes[self.route(node, node.marks.passes_writes || node.marks.is_read_only)[0]];
        (server.powered && server.health[0] == Health::Up && !server.marks.is_read_only)
            .then_some(server.index)
    }

    fn route(&self, node: &Node, passes: bool) -> Vec<usize> {
        let is_reached = |node: &Node| node.powered && !self.cut_off.contains(&node.index);
        let accepts =
            |other: &&Node| is_reached(other) && other.health[0] != Health::Down && !other.marks.is_out;

        let takers = node.marks.takers.iter().map(|name| self.node(name)).filter(accepts);
        let takers = Vec::from_iter(takers.take(2).map(|other| other.index));
        let passes = self.settings.hands_over && passes && is_reached(node);
        if passes && !takers.is_empty() { takers } else { vec![node.index] }
    }
}

/// Whether n1 says this about its latest checks.
pub fn reports(world: &World, latest: &str) -> bool {
    let agent = world.node("n1").agent.as_ref().expect("it runs");
    agent.membership().member("n1").expect("itself").tags().all().any(|tag| tag == ("w.l.web", latest))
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
fn the_first_failed_check_passes_the_visitors_on_and_the_next_pass_ends_that() {
    for_seeds(20, |seed| {
        for (health, limit) in [(Health::Hang, 16), (Health::Wrong, 11)] {
            let mut world = cluster(seed);
            world.run_for(secs(seed % 10));
            world.always("DNS stays", |world| world.outside.records("web").len() == 3);

            world.set_health("n1", "web", health);
            // A hang has its mark before the check has failed, see `hangs.rs`.
            world.expect_within(secs(limit), "a failed check", |world| reports(world, "pending"));
            world.expect_within(millis(500), "the mark", |world| world.node("n1").marks.passes);
            assert!(!world.node("n1").marks.is_out);
            world.set_health("n1", "web", Health::Up);
            world.expect_within(secs(7), "no mark", |world| !world.node("n1").marks.passes);
        }
    });
}

#[test]
fn a_server_that_was_getting_slow_keeps_its_visitors_until_its_verdict() {
    for_seeds(8, |seed| {
        let mut world = cluster(seed);
        world.node_mut("n1").slowness = secs(3);
        world.run_for(secs(20));

        world.node_mut("n1").slowness = secs(7);
        world.expect_within(secs(40), "the mark", |world| world.node("n1").marks.passes);
        assert!(world.node("n1").marks.is_out);
    });
}

#[test]
fn a_primary_waits_for_its_verdict_and_has_only_the_first_backup() {
    for_seeds(8, |seed| {
        let mut world = at_rest(World::new(seed).nodes(3).with(|settings| {
            *settings = readme::settings(false);
            settings.hands_over = true;
            settings.backup = Some(PublishLimit::new(1, ["n1", "n3", "n2"].map(Into::into).into()));
        }));
        world.always("only n3 gets its visitors", |world| world.node("n1").marks.takers == ["n3"]);
        assert_eq!(world.node("n2").marks.takers, ["n1"]);

        world.set_health("n1", "web", Health::Wrong);
        world.expect_within(secs(30), "the mark", |world| world.node("n1").marks.passes);
        assert!(world.node("n1").marks.is_out);
        world.expect_within(secs(30), "the backup", |world| world.records("web") == ["n3"]);
    });
}

#[test]
fn a_hand_over_that_stays_broken_is_mailed_unless_another_alarm_explains_it() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed);
        let mails = |world: &World| {
            world.outside.mails.iter().filter(|mail| mail.told.summary.contains("hand-over")).count()
        };

        for stopped in [&["n1"][..], &["n2", "n3"]] {
            for health in [Health::Down, Health::Up] {
                stopped.iter().for_each(|node| world.set_health(node, "web", health));
                world.run_for(mins(15));
            }
        }
        assert_eq!(mails(&world), 0);

        for (is_broken, expected) in [(true, 1), (false, 2)] {
            world.node_mut("n1").has_broken_line = is_broken;
            world.run_for(mins(14));
            assert_eq!(world.ask(0, r#"{"cmd":"status"}"#)["code"], u8::from(is_broken));
            assert_eq!(mails(&world), expected, "{}", crate::promises::mailbox::list(&world.outside.mails));
        }
    });
}

#[test]
fn status_is_ok_again_within_a_minute_of_a_repair_on_another_server() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed);
        let code = |world: &mut World| world.ask(0, r#"{"cmd":"status"}"#)["code"].clone();

        for (is_broken, wait) in [(true, mins(60)), (false, mins(1))] {
            ["n2", "n3"].iter().for_each(|node| world.node_mut(node).has_broken_line = is_broken);
            world.run_for(wait + secs(seed));
            assert_eq!(code(&mut world), u8::from(is_broken));
        }
    });
}

#[test]
fn status_soon_notices_that_the_servers_that_have_left_took_their_lines_out() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed);
        for node in ["n2", "n3"] {
            world.leave(node);
            world.run_for(secs(5));
            world.node_mut(node).has_broken_line = true;
        }
        world.run_for(mins(1));
        assert_eq!(world.ask(0, r#"{"cmd":"status"}"#)["apps"][0]["hand_over"], "broken");
    });
}

#[test]
fn a_published_server_without_the_relay_is_a_warning_and_one_alarm_of_each_server() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed);
        let words = |world: &World, is_open: bool| {
            let all = world.outside.mails.iter().flat_map(|mail| mail.words());
            all.filter(|word| word.0.0 == "renewal-failing" && word.1 == is_open).count()
        };
        let warns = |world: &mut World| {
            world.ask(0, r#"{"cmd":"status"}"#).to_string().contains("fail to renew on n1")
        };

        world.maint("n2", "n2", "web", true);
        world.run_for(mins(1));
        world.node_mut("n2").lacks_relay = true;
        world.run_for(mins(14));
        assert!(
            words(&world, true) == 0 && !warns(&mut world),
            "the CA does not ask a server that is out of DNS"
        );

        world.maint("n2", "n2", "web", false);
        world.run_for(mins(30));
        assert!(words(&world, true) == 3 && warns(&mut world));

        world.node_mut("n2").lacks_relay = false;
        world.run_for(mins(12));
        assert!((words(&world, true), words(&world, false)) == (3, 3) && !warns(&mut world));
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
fn errors_after_a_reboot_are_handed_over_during_grace() {
    for_seeds(8, |seed| {
        let mut world = cluster(seed);
        world.crash("n1", Down::Machine);
        world.run_for(mins(1));
        world.set_health("n1", "web", Health::Wrong);
        world.start("n1");

        world.run_for(secs(4));
        assert_eq!(world.serving_for(world.node("n1")), [1, 2]);
        assert_eq!(world.node("n2").marks.takers, ["n3"]);
        assert!(world.ask(1, r#"{"cmd":"status"}"#).to_string().contains("web has not come up at n1"));

        world.set_health("n1", "web", Health::Up);
        world.expect_within(secs(15), "no mark", |world| !world.node("n1").marks.passes);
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
