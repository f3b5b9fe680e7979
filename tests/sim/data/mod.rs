//! A primary whose data picored copies: stories, and a search whose judge follows each write.

pub mod children;
pub mod search;

use std::time::Duration;

use picored::safety::ranking::publish_limit::PublishLimit;

use crate::engine::disk::Memory;
use crate::engine::node::Node;
use crate::engine::world::{Down, World};
use crate::stories::readme;
use crate::stories::rollouts::reload;
use crate::stories::standby::read_only;
use crate::{for_seeds, mins, secs};
use children::Data;

/// A server's disk at one moment.
struct Snapshot {
    state: String,
    data: Data,
}

fn copied_from(primary: &str) -> Option<PublishLimit> {
    read_only(primary).map(|backup| PublishLimit { copy: vec!["/srv/data".into()], ..backup })
}

fn with_role_command(backup: Option<PublishLimit>) -> Option<PublishLimit> {
    backup.map(|backup| PublishLimit { role_command: Some("restart".into()), ..backup })
}

/// Starts a cluster in which n1 is the primary, and lets it run for five minutes.
fn cluster(seed: u64, nodes: usize) -> World {
    cluster_with(seed, nodes, copied_from("n1"))
}

fn cluster_with(seed: u64, nodes: usize, backup: Option<PublishLimit>) -> World {
    let mut world = World::new(seed).nodes(nodes).with(|settings| {
        *settings = readme::settings(false);
        settings.hands_over = true;
        settings.backup = backup;
    });
    world.start_all();
    world.live_for(mins(5));
    world
}

impl World {
    /// Lets time pass. Each second, a visitor who follows DNS tries to write.
    fn visit_for(&mut self, time: Duration) {
        for _ in 0..time.as_secs() {
            self.run_for(secs(1));
            if let Some(server) = self.writer_for_visitors() {
                self.last_write += 1;
                self.nodes[server].data.writes.insert(self.last_write);
            }
        }
    }

    /// Lets time pass with visitors, and with the copies that the daemons ask for.
    fn live_for(&mut self, time: Duration) {
        let end = self.now + time;
        while self.now < end {
            self.visit_for(secs(1));
            self.run_due_copies();
        }
    }

    fn writer_for_visitors(&self) -> Option<usize> {
        let node = self.node(self.records("web").first()?);
        node.powered.then(|| self.storing_for(node)).flatten()
    }

    fn prefer(&mut self, on: &str, primary: &str) {
        let role_command = self.settings.backup.as_ref().and_then(|backup| backup.role_command.clone());
        let backup = copied_from(primary).map(|backup| PublishLimit { role_command, ..backup });
        reload(self, on, |settings| settings.backup = backup);
    }

    fn snapshot(&self, name: &str) -> Snapshot {
        let Node { disk, data, .. } = self.node(name);
        Snapshot { state: disk.text().expect("it has run").into(), data: data.clone() }
    }

    /// Starts a server from a snapshot of its disk. The server must be off.
    fn restore(&mut self, name: &str, snapshot: &Snapshot) {
        let node = self.node_mut(name);
        node.data = snapshot.data.clone();
        node.data.is_damaged = true;
        node.disk.keep_only(&snapshot.state);
        self.start_with(name, Memory::Older);
    }

    /// Starts a server with an empty disk and the original configuration. The server must be off.
    fn reinstall(&mut self, name: &str) {
        let node = self.node_mut(name);
        (node.data, node.marks, node.settings) = Default::default();
        // The new database has another birth than any that a snapshot has.
        node.data.birth = 100 * node.life;
        self.start_with(name, Memory::Lost);
    }

    fn status_of(&mut self, name: &str) -> String {
        self.ask(self.index(name), r#"{"cmd":"status"}"#).to_string()
    }

    fn mails_with(&self, text: &str) -> usize {
        self.outside.mails.iter().filter(|mail| mail.told.text.contains(text)).count()
    }

    fn writes_go_to(&self, name: &str) -> bool {
        self.writer_for_visitors() == Some(self.index(name))
    }
}

#[test]
fn a_plain_reboot_needs_nobody_and_the_alert_has_the_age_of_the_copy() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed, 2 + seed as usize % 2);
        assert!(world.outside.mails.is_empty() && world.status_of("n2").contains("PICORED OK"));

        world.crash("n1", Down::Machine);
        world.live_for(mins(20));
        assert_eq!(
            (world.mails_with("the copy of the data on n"), world.mails_with("is incomplete")),
            (1, 0)
        );

        world.start("n1");
        world.live_for(mins(3));
        assert!(world.writes_go_to("n1") && world.status_of("n2").contains("PICORED OK"));
    });
}

#[test]
fn a_standby_restarts_its_application_before_it_is_published_and_the_alert_names_the_promotion() {
    for_seeds(8, |seed| {
        let mut world = cluster_with(seed, 2 + seed as usize % 2, with_role_command(copied_from("n1")));
        assert_eq!(world.node("n2").data.restarted_at, None);

        world.crash("n1", Down::Machine);
        let began = world.now;
        while world.records("web").iter().any(|name| &**name == "n1") {
            world.live_for(secs(1));
            assert!(world.now.since(began) < mins(2), "{}", world.blame("no standby takes over"));
        }
        let standby = world.records("web")[0].clone();
        assert!(world.node(&standby).data.restarted_at.is_some_and(|at| at <= world.now));

        world.live_for(mins(5));
        assert_eq!(
            world.mails_with(&format!("run `picored promote web` on {standby}, which loses up to")),
            1
        );
    });
}

#[test]
fn a_restored_or_reinstalled_primary_waits_for_either_command() {
    for_seeds(8, |seed| {
        let mut world = cluster(seed, 2);
        let snapshot = world.snapshot("n1");
        world.live_for(mins(5));
        world.crash("n1", Down::Machine);
        world.live_for(mins(2));
        let copied = world.node("n2").data.writes.clone();

        if seed % 2 == 0 {
            world.restore("n1", &snapshot)
        } else {
            world.reinstall("n1")
        }
        let last_write = world.last_write;
        world.live_for(mins(30));
        assert!(world.records("web") == ["n2"] && world.last_write == last_write);
        assert_eq!(world.mails_with("the newer data, run `picored promote web` on n2"), 1);
        assert!(world.promote(0, false).is_err());

        let (kept, other) = if seed % 4 < 2 { (1, 0) } else { (0, 1) };
        world.promote(kept, kept == 0).expect("the alert's command works");
        world.live_for(mins(3));
        assert_eq!(world.writer_for_visitors(), Some(kept));
        assert!(copied.is_subset(&(&world.nodes[kept].data.writes | &world.nodes[other].data.saved)));
    });
}

#[test]
fn an_empty_primary_waits_for_its_volume_or_a_promotion() {
    for_seeds(8, |seed| {
        let mut world = cluster(seed, 2 + seed as usize % 2);
        world.crash("n1", Down::Machine);
        world.live_for(secs([5, 120][seed as usize / 2 % 2]));
        world.node_mut("n1").data.unmount_database();
        world.start("n1");
        world.live_for(mins(30));
        assert!(world.records("web") != ["n1"] && world.node("n1").data.writes.is_empty());
        assert_eq!(world.mails_with("the newer data, run `picored promote web` on n"), 1);

        if seed % 8 < 4 {
            world.node_mut("n1").data.mount();
        } else {
            world.promote(1, false).expect("the alert's command works");
        }
        world.live_for(mins(3));
        assert!(world.writes_go_to(if seed % 8 < 4 { "n1" } else { "n2" }));
        assert!(world.nodes.iter().all(|node| node.data.writes.contains(&1)));
    });
}

#[test]
fn lost_writes_are_one_alert_however_long_they_wait() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed, 2);
        world.visit_for(secs(5));
        world.crash("n1", Down::Machine);
        world.live_for(mins(2));
        world.prefer("n2", "n2");
        world.live_for(mins(1));
        world.start("n1");
        world.live_for(mins(5));
        world.crash("n1", Down::Machine);
        world.start("n1");
        world.live_for(mins(25 * 60));
        assert_eq!(world.mails_with("n1 has writes that the site has lost (read LOST-WRITES.txt)"), 1);
    });
}

#[test]
fn a_reinstalled_server_with_the_old_file_stays_a_standby() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed, 2);
        world.crash("n1", Down::Machine);
        world.live_for(mins(30));
        world.prefer("n2", "n2");
        world.live_for(mins(1));

        world.always("n2 keeps the name", |world| world.records("web") == ["n2"]);
        world.reinstall("n1");
        world.live_for(mins(10));
        assert!(world.writes_go_to("n2") && world.node("n1").data.writes.contains(&1));
        assert!(world.status_of("n1").contains("configured differently"));
    });
}

#[test]
fn a_copy_that_keeps_failing_is_one_alert_and_blocks_a_promotion() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed, 2);
        for (fails, mails) in [(true, 1), (false, 2), (true, 3)] {
            world.node_mut("n2").copy_fails = fails;
            world.live_for(mins(40));
            assert_eq!(world.outside.mails.len(), mails);
            assert_eq!(world.status_of("n1").contains("is incomplete: no SSH login"), fails);
        }

        world.crash("n1", Down::Machine);
        world.live_for(mins(2));
        world.prefer("n2", "n2");
        world.live_for(mins(5));
        assert_eq!(world.writer_for_visitors(), None);
    });
}

#[test]
fn either_order_of_the_files_promotes_and_the_third_server_follows() {
    for_seeds(6, |seed| {
        let mut world = cluster(seed, 3);
        for primary in ["n2", "n1"] {
            let mut order = ["n1", "n2", "n3"];
            order.rotate_left(seed as usize % 3);
            for name in order {
                world.prefer(name, primary);
                world.live_for(mins(2));
            }
            world.live_for(mins(5));
            assert!(world.writes_go_to(primary));
        }

        let written = world.last_write;
        world.live_for(mins(2));
        assert!(world.nodes.iter().all(|node| (1..=written).all(|write| node.data.writes.contains(&write))));
    });
}

#[test]
fn an_old_primary_that_cannot_reach_the_new_one_takes_no_write() {
    for_seeds(6, |seed| {
        let mut world = cluster(seed, 2);
        world.crash("n1", Down::Machine);
        world.live_for(mins(2));
        world.prefer("n2", "n2");
        world.live_for(mins([1, 30, 180][seed as usize % 3]));

        let before = world.node("n1").data.writes.len();
        world.cut("n1", "n2");
        world.start("n1");
        let mut away = 0;
        for second in 0..7_200 {
            world.live_for(secs(1));
            away += u32::from(!world.writes_go_to("n2"));
            assert!(second > 90 || away == 0, "a short cut changes nothing");
        }
        assert_eq!(world.node("n1").data.writes.len(), before);
        assert!(away < 360, "n2 was without the name for {away} s");
    });
}

#[test]
fn a_primary_that_boots_beside_a_dead_standby_comes_back() {
    for_seeds(8, |seed| {
        let mut world = cluster(seed, 2);
        world.hides_dns = seed % 4 > 1;
        let has_failed_over = seed % 2 == 0;
        for name in if has_failed_over { ["n1", "n2"] } else { ["n2", "n1"] } {
            world.crash(name, Down::Machine);
            world.live_for(mins(2));
        }

        world.start("n1");
        world.live_for(secs(if has_failed_over || world.hides_dns { 210 } else { 10 }));
        assert!(world.writes_go_to("n1"));
    });
}

#[test]
fn a_standby_is_not_published_before_its_proof_and_its_first_copy() {
    for_seeds(4, |seed| {
        let mut world = World::new(seed).nodes(2).with(|settings| {
            *settings = readme::settings(false);
            settings.hands_over = true;
            settings.backup = copied_from("n1");
        });
        let standby = world.node_mut("n2");
        (standby.has_broken_line, standby.copy_fails) = (seed % 2 == 0, seed % 2 == 1);

        world.start_all();
        world.live_for(mins(5));
        world.crash("n1", Down::Machine);
        world.live_for(mins(10));
        assert_eq!(world.records("web"), ["n1"]);
        assert_eq!(world.mails_with("SITE DOWN").min(1), 1);
    });
}
