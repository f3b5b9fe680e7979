//! All servers tell the same history of uptime, and a true one. The simulator does the work of the daemon's children.

use std::collections::VecDeque;
use std::time::Duration;

use picored::agent::HistoryJob;
use picored::delivery::{Config, Mode, Place};
use picored::history::Pending;
use picored::history::archive::History;
use picored::history::archive::page::PageData;
use picored::history::archive::report::{Figures, UptimeReport};
use serde_json::{Value, json};

use crate::engine::disk::Memory;
use crate::engine::load::Traffic;
use crate::engine::node::{Behaviour, Health, Input};
use crate::engine::settings::Settings;
use crate::engine::world::{Down, World};
use crate::stories::failover::at_rest;
use crate::stories::readme;
use crate::{first_seed, for_seeds, hours, millis, mins, number_from_environment, sample, say, secs, swarm};

const TTL: u32 = 60;

impl World {
    /// Like `src/tools/workers/history.rs`.
    pub fn run_history_job(&mut self, index: usize, job: HistoryJob, input: &str) {
        let (first, rest) = input.split_once('\n').expect("two parts");
        let pending: Pending = serde_json::from_str(first).expect("JSON");
        let disk = &mut self.nodes[index].disk;
        let mut history = disk.history.clone();
        history.record(&pending, &mut |_| TTL);
        let output = match job {
            HistoryJob::Answer => Ok(history.answer(rest, pending.now)),
            HistoryJob::Write if disk.broken => Err("no space left on device".into()),
            HistoryJob::Write => {
                history.merge(rest, pending.now);
                let hashes = history.hashes(pending.now);
                (disk.history, disk.history_writes) = (history, disk.history_writes + 1);
                Ok(hashes)
            }
        };
        self.later(index, 2, 20, Input::History { job, output });
    }

    /// What `picored uptime` reads on this node, and the cluster's time.
    fn history(&mut self, index: usize) -> (History, u32) {
        let pending: Pending =
            serde_json::from_value(self.ask(index, r#"{"cmd":"history"}"#)).expect("a reply");
        let mut history = self.nodes[index].disk.history.clone();
        history.record(&pending, &mut |_| 0);
        (history, pending.now)
    }

    /// The states of the rows on the page that this node has last written.
    fn page_states(&self, index: usize) -> Vec<String> {
        let history = &self.nodes[index].disk.history;
        let page: Value = serde_json::to_value(PageData::new(history, history.until, 0)).expect("JSON");
        let rows = page["rows"].as_array().expect("a list");
        rows.iter().map(|row| row["condition"].as_str().expect("a word").into()).collect()
    }

    fn told(&mut self, index: usize) -> Told {
        let (history, now) = self.history(index);
        let report = UptimeReport::new(&history, now);
        let Figures { lost_ms, unseen_secs, .. } = report.apps[0].periods[0];
        let outages =
            report.outages.iter().rev().map(|it| (it.node.into(), it.state.as_str(), it.began, it.secs));
        Told { outages: outages.collect(), lost_ms, unseen_secs }
    }

    /// The node and the state of each line that `picored uptime` lists on the first node.
    pub fn incidents(&mut self) -> Vec<String> {
        let (history, now) = self.history(0);
        UptimeReport::new(&history, now)
            .incidents
            .iter()
            .map(|it| format!("{}:{}", it.node, it.state))
            .collect()
    }

    /// Lets the servers exchange their observations, and returns what all tell.
    fn agreed(&mut self) -> Told {
        self.run_for(mins(2));
        let running: Vec<_> = (0..self.nodes.len()).filter(|&index| self.nodes[index].is_awake()).collect();
        let mut all: Vec<Told> = running.into_iter().map(|index| self.told(index)).collect();
        assert!(all.iter().all(|told| *told == all[0]), "{}", self.blame(&format!("they differ: {all:#?}")));
        all.remove(0)
    }
}

#[derive(Debug, PartialEq)]
struct Told {
    /// The node, the state, the start and the seconds. The oldest comes first.
    outages: Vec<(String, &'static str, u32, u32)>,
    lost_ms: u64,
    unseen_secs: u64,
}

impl Told {
    /// Each length may be 12 s off: a start is estimated, and an end waits for checks.
    #[track_caller]
    fn has(&self, wanted: &[(&str, &str, Duration)]) {
        let is_same = self.outages.len() == wanted.len()
            && self.outages.iter().zip(wanted).all(|((node, state, _, secs), wanted)| {
                (&**node, *state) == (wanted.0, wanted.1) && wanted.2.as_secs().abs_diff((*secs).into()) <= 12
            });
        assert!(is_same, "{self:?} instead of {wanted:?}");
    }
}

fn new(seed: u64, nodes: usize) -> World {
    World::new(seed).nodes(nodes).with(|settings| *settings = readme::settings(false))
}

fn cluster(seed: u64, nodes: usize) -> World {
    at_rest(new(seed, nodes))
}

fn loses_power(world: &mut World, node: &str, time: Duration) {
    world.crash(node, Down::Machine);
    world.run_for(time);
    world.start(node);
    world.run_for(mins(2));
}

fn is_unplugged(world: &mut World, nodes: &[&str], time: Duration) {
    world.partition(nodes);
    nodes.iter().for_each(|node| world.cut_from_internet(node));
    world.run_for(time);
    world.heal();
    world.run_for(mins(2));
}

#[test]
fn a_server_learns_of_its_own_death_cut_or_suspension() {
    for_seeds(12, |seed| {
        for nodes in [2, 3, 5] {
            let mut world = cluster(seed, nodes);
            loses_power(&mut world, "n1", mins(5));
            is_unplugged(&mut world, &["n2"], mins(7));
            world.suspend("n1");
            world.run_for(mins(3));
            world.thaw("n1");
            let told = world.agreed();
            told.has(&[("n1", "failed", mins(5)), ("n2", "failed", mins(7)), ("n1", "failed", mins(3))]);
            assert_eq!(told.unseen_secs, 0);
        }
    });
}

#[test]
fn visitors_who_are_handed_over_are_not_lost() {
    // A hang costs a third of the time until the mark. A stopped web server hands nobody over.
    for (health, lost_secs) in [(Health::Wrong, 0..=0), (Health::Hang, 3..=12), (Health::Down, 10..=20)] {
        for_seeds(4, |seed| {
            let mut world = crate::stories::hand_over::cluster(seed);
            world.set_health("n1", "web", health);
            world.run_for(mins(5));
            world.set_health("n1", "web", Health::Up);

            let told = world.agreed();
            assert!(
                told.outages.len() == 1 && lost_secs.contains(&(told.lost_ms / 1000)),
                "{health:?}: {told:?}"
            );
        });
    }
}

#[test]
fn a_broken_link_or_a_dead_picored_is_no_outage() {
    for_seeds(12, |seed| {
        for nodes in [2, 3] {
            let mut world = cluster(seed, nodes);
            world.cut("n1", "n2");
            world.run_for(mins(10));
            world.heal();
            world.run_for(mins(5));
            world.crash("n2", Down::Process);
            world.run_for(mins(5));
            world.start("n2");
            let told = world.agreed();
            // In a pair, each estimates the start of the cut for itself.
            assert!(
                told.outages.iter().all(|outage| outage.3 <= 5) && told.lost_ms <= 5_000,
                "{nodes}: {told:?}"
            );
        }
    });
}

#[test]
fn the_last_of_three_records_that_the_others_are_dead_and_still_published() {
    for_seeds(8, |seed| {
        let mut world = at_rest(new(seed, 3).with(|settings| settings.minority_never_acts = true));
        world.crash("n1", Down::Machine);
        loses_power(&mut world, "n2", mins(10));
        world.start("n1");
        let mut told = world.agreed();
        told.outages.sort();
        // A server whose probes all fail slows them down, so it notices the second death later.
        let lengths: Vec<_> = told.outages.iter().map(|(node, .., secs)| (&**node, *secs)).collect();
        assert!(matches!(lengths[..], [("n1", 690..730), ("n2", 570..610)]), "{told:?}");
        // Two of three addresses for ten minutes, and then one until it is removed.
        assert!((400_000..440_000).contains(&told.lost_ms), "{told:?}");
    });
}

#[test]
fn time_that_nobody_saw_is_unseen() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed, 3);
        world.names().iter().for_each(|node| world.crash(node, Down::Process));
        world.run_for(hours(1));
        world.start_all();
        let told = world.agreed();
        assert!((3600..3600 + 630).contains(&told.unseen_secs) && told.outages.is_empty(), "{told:?}");
    });
}

#[test]
fn a_power_cut_of_all_machines_is_one_outage_of_the_site() {
    for_seeds(4, |seed| {
        for (nodes, returning) in [(1, 1), (2, 2), (3, 3), (3, 2)] {
            let mut world = cluster(seed, nodes);
            let last_write = world.nodes.iter().map(|node| node.disk.history.until).max().expect("a node");
            world.names().iter().for_each(|node| world.crash(node, Down::Machine));
            world.run_for(hours(1));
            let off = world.nodes[0].date(world.now).as_secs() - u64::from(last_write);
            world.names()[..returning].iter().for_each(|node| world.start(node));
            world.run_for(mins(5));

            let told = world.agreed();
            if returning == nodes {
                assert_eq!((told.lost_ms / 1000, world.incidents()), (off, vec![":down".into()]), "{told:?}");
            } else {
                assert!((off..off + 60).contains(&(told.lost_ms / 1000)), "{off} s: {told:?}");
            }
        }
    });
}

#[test]
fn one_reboot_while_picored_ran_nowhere_is_no_outage_of_the_site() {
    let mut world = cluster(first_seed(), 2);
    world.crash("n1", Down::Machine);
    world.crash("n2", Down::Process);
    world.run_for(hours(1));
    world.start_all_within(Duration::ZERO);

    assert_eq!(world.agreed().lost_ms, 0);
    assert_eq!(world.incidents(), ["n1:failed"]);
}

#[test]
fn a_server_that_does_not_return_from_maintenance_has_failed() {
    for_seeds(4, |seed| {
        for nodes in [2, 3] {
            let mut world = cluster(seed, nodes);
            world.maint("n2", "n2", "web", true);
            world.command(1, &json!({ "cmd": "maint", "to": "on", "app": "web", "for_secs": 600 }));
            world.run_for(mins(2));
            world.crash("n2", Down::Machine);
            world.run_for(mins(5));
            world.agreed().has(&[]);

            world.run_for(mins(31));
            world.start("n2");
            world.agreed().has(&[("n2", "failed", mins(30))]);
        }
    });
}

#[test]
fn a_fault_on_all_servers_costs_as_long_as_it_lasts() {
    for_seeds(8, |seed| {
        let mut world = cluster(seed, 3);
        world.run_for(mins(1));
        for node in world.names() {
            world.set_health(&node, "web", Health::Down);
            world.run_for(secs(12));
        }
        world.run_for(secs(10));
        let before = world.told(0).lost_ms;
        world.run_for(secs(60));

        let lost = world.told(0).lost_ms - before;
        assert!(lost.abs_diff(60_000) <= 2_000, "{lost} ms in a minute");
        assert_eq!(world.incidents(), [":down"]);
    });
}

/// Checks are samples, so this compares the sums of several histories, as the first server tells them.
fn assert_loss_is_that_of_the_clients(name: &str, seeds: u64, load: f64, failure_shares: &[f64]) {
    let mut lost = 0.0;
    let mut told = 0.0;

    for seed in sample(seeds) {
        let mut world = cluster(seed, failure_shares.len());
        let mut traffic = Traffic::new(&world, secs(TTL.into()), secs([1, 8][seed as usize % 2]));
        for (node, &share) in world.nodes.iter_mut().zip(failure_shares) {
            node.failure_share = share;
        }
        traffic.run(&mut world, load, mins(5));

        world.nodes.iter_mut().for_each(|node| node.failure_share = 0.0);
        traffic.run(&mut world, 0.3, mins(2));
        // Each second counts the same, and the last two minutes lose nothing.
        lost += traffic.lost_percent() / 100.0 * (300.0 + 120.0 * 0.3 / load);
        told += world.told(0).lost_ms as f64 / 1000.0;
    }

    say(&format!("sim history, {name}: clients lost {lost:.0} s, and the servers tell {told:.0} s"));
    assert!((0.75..1.25).contains(&(told / lost)), "{name}: {told} s instead of {lost} s");
}

#[test]
fn a_flaky_server_counts_by_its_share() {
    assert_loss_is_that_of_the_clients("one of two fails 30 %", 48, 0.3, &[0.0, 0.3]);
    assert_loss_is_that_of_the_clients("one of two fails 70 %", 48, 0.3, &[0.0, 0.7]);
}

#[test]
fn an_overloaded_site_counts_by_its_share() {
    assert_loss_is_that_of_the_clients("all fail 20 %", 8, 0.3, &[0.2; 3]);
    assert_loss_is_that_of_the_clients("a rush of 130 %", 12, 1.3, &[0.0; 3]);
}

#[test]
fn repeated_outages_count_like_the_first() {
    for names in [&["n2"][..], &["n1", "n2", "n3"]] {
        for health in [Health::Wrong, Health::Hang] {
            let share =
                sample(6).map(|seed| told_share_of_five_outages(seed, names, health)).sum::<f64>() / 6.0;
            say(&format!("sim history, {health:?} on {names:?} five times: {share:.2} of the loss is told"));
            assert!((0.87..1.25).contains(&share), "{names:?} {health:?}: {share}");
        }
    }
}

#[test]
fn an_outage_goes_on_through_a_restart_of_picored() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed, 3);
        world.set_health("n2", "web", Health::Wrong);
        world.run_for(mins(1));
        world.crash("n2", Down::Process);
        world.start("n2");
        world.run_for(secs(15));
        assert_eq!(world.ask(0, r#"{"cmd":"status"}"#)["apps"][0]["site"], "degraded");

        world.run_for(secs(45));
        world.set_health("n2", "web", Health::Up);
        let down_secs: u32 = world.agreed().outages.iter().map(|(.., secs)| secs).sum();
        assert!((110..145).contains(&down_secs), "{down_secs}");
    });
}

#[test]
fn a_shared_hang_also_costs_the_visitors_of_a_server_without_its_picored() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed, 3);
        world.crash("n3", Down::Process);
        world.run_for(mins(3));
        for (health, time) in [(Health::Hang, mins(5)), (Health::Up, mins(1))] {
            for name in world.names() {
                world.set_health(&name, "web", health);
            }
            world.run_for(time);
        }
        let lost_secs = world.agreed().lost_ms / 1000;
        assert!((270..330).contains(&lost_secs), "{lost_secs}");
    });
}

fn told_share_of_five_outages(seed: u64, names: &[&str], health: Health) -> f64 {
    let mut world = cluster(seed, 3);
    let mut traffic = Traffic::new(&world, secs(TTL.into()), secs(8));
    let began = world.now;

    for (health, time) in [(health, secs(70)), (Health::Up, secs(100))].repeat(5) {
        for name in names {
            world.set_health(name, "web", health);
        }
        let time = time + world.rng.duration_below(secs(10));
        traffic.run(&mut world, 0.1, time);
    }

    let lost = traffic.lost_percent() / 100.0 * world.now.since(began).as_secs_f64();
    world.run_for(mins(12));
    world.told(0).lost_ms as f64 / 1000.0 / lost
}

#[test]
fn hours_of_overload_are_one_incident_and_need_few_writes() {
    let shares = sample(3).map(|seed| {
        let mut world = cluster(seed, 2);
        world.nodes.iter_mut().for_each(|node| node.failure_share = 0.3);
        world.run_for(hours(3));
        world.nodes[0].disk.history_writes = 0;
        world.run_for(hours(3));

        assert_eq!(world.page_states(0)[0], "overloaded");
        assert!(world.nodes[0].disk.history_writes <= 3 * 6 + 1, "{}", world.nodes[0].disk.history_writes);
        assert!(world.nodes[0].disk.history.to_string().len() < 2 * 6_000);

        world.nodes.iter_mut().for_each(|node| node.failure_share = 0.0);
        world.run_for(mins(10));
        assert_eq!(world.incidents()[0], ":overloaded");
        world.agreed().lost_ms as f64 / hours(6).as_millis() as f64
    });
    // The checks only sample the failures, so one history may miss by two points.
    let share = shares.sum::<f64>() / 3.0;
    assert!((0.28..0.32).contains(&share), "{share}");
}

#[test]
fn the_hold_is_no_downtime_and_a_planned_reboot_costs_nothing() {
    for_seeds(8, |seed| {
        let mut world = cluster(seed, 3);
        // From the second time on, the hold lasts for 30 s and more.
        for _ in 0..3 {
            world.set_health("n2", "web", Health::Wrong);
            world.run_for(mins(1));
            world.set_health("n2", "web", Health::Up);
            world.run_for(mins(3));
        }
        let before = world.agreed();
        before.has(&[("n2", "down", secs(65)); 3]);
        world.maint("n3", "n3", "web", true);
        world.run_for(mins(2));
        loses_power(&mut world, "n3", mins(2));
        world.maint("n3", "n3", "web", false);
        assert_eq!(world.agreed(), before);
    });
}

#[test]
fn servers_that_publish_only_themselves_have_no_figure_for_the_site() {
    let own = |settings: &mut Settings| {
        settings.handlers =
            vec![Config { mode: Mode::Picored1, place: Place::SelfOnly, ..settings.handler() }];
        settings.handler = false;
    };
    let mut world = new(first_seed(), 3).with(own).started();
    world.run_for(mins(2));
    world.set_health("n2", "web", Health::Down);
    world.run_for(mins(3));
    world.set_health("n2", "web", Health::Up);
    let told = world.agreed();
    told.has(&[("n2", "down", mins(3))]);
    let (history, now) = world.history(1);
    assert_eq!((UptimeReport::new(&history, now).apps[0].periods[0].site, told.lost_ms), (None, 0));
}

/// Only the server itself knows when its check began to fail, and when it passed again.
#[test]
fn one_servers_observation_reaches_a_large_cluster_within_ten_minutes() {
    let mut world = cluster(first_seed(), number_from_environment("NODES").unwrap_or(12) as usize);
    world.set_health("n2", "web", Health::Wrong);
    world.run_for(mins(2));
    world.set_health("n2", "web", Health::Up);
    world.run_for(mins(8));
    world.agreed().has(&[("n2", "down", secs(125))]);
}

/// The last quick round can fall into the second of a change, or ask a peer that has only just learned of it.
#[test]
fn the_page_shows_the_last_change_without_waiting_for_the_idle_round() {
    for_seeds(12, |seed| {
        for nodes in [2, 3, 5] {
            let mut world = cluster(seed, nodes);
            for state in ["down", "up", "failed", "up"].repeat(2) {
                match state {
                    "down" => world.set_health("n2", "web", Health::Wrong),
                    "failed" => world.crash("n2", Down::Machine),
                    _ => world.set_health("n2", "web", Health::Up),
                }
                if state == "up" {
                    world.start_all_within(Duration::ZERO);
                }
                let pause = mins(3) + world.rng.duration_below(secs(10));
                world.run_for(pause);
                for index in (0..nodes).filter(|&index| world.nodes[index].is_awake()) {
                    let wanted = &["up", "up", state, "up", "up", "up"][..=nodes];
                    assert_eq!(world.page_states(index), wanted, "n{} of {nodes}", index + 1);
                }
            }
        }
    });
}

#[test]
fn a_reinstalled_server_gets_the_history() {
    for_seeds(4, |seed| {
        let mut world = cluster(seed, 3);
        loses_power(&mut world, "n1", mins(5));
        let before = world.agreed();
        for node in world.names() {
            world.crash(&node, Down::Process);
            world.start_with(&node, Memory::Lost);
            world.run_for(mins(1));
        }
        assert_eq!(world.agreed(), before);
    });
}

#[test]
fn one_wrong_clock_changes_nothing() {
    const YEAR: i64 = 365 * 86_400;
    for_seeds(4, |seed| {
        for (nodes, wrong) in
            [2, 3].into_iter().flat_map(|nodes| [-50 * YEAR, -3600, 90, 10 * YEAR].map(|it| (nodes, it)))
        {
            let mut world = new(seed, nodes);
            // Of two clocks that were never alike, nobody can tell which is right.
            world.node_mut("n1").clock_off = if nodes > 2 { wrong } else { 0 };
            let mut world = at_rest(world);
            world.set_clock("n1", wrong);
            let began = world.node("n2").date(world.now).as_secs();
            loses_power(&mut world, "n1", mins(4));
            world.set_health("n1", "web", Health::Down);
            world.run_for(mins(3));
            world.set_health("n1", "web", Health::Up);
            let before = world.agreed();
            before.has(&[("n1", "failed", mins(4)), ("n1", "down", mins(3))]);
            assert!(began.abs_diff(before.outages[0].2.into()) < 10, "{nodes} {wrong}: {before:?}");
            world.set_clock("n1", 0);
            world.run_for(mins(25));
            assert_eq!(world.agreed(), before, "{nodes} {wrong}");
        }
    });
}

/// After a restart of the other, a pair follows the wrong clock.
#[test]
fn outages_before_during_and_after_a_wrong_clock_count_once() {
    let fails_for = |world: &mut World, time| {
        world.set_health("n1", "web", Health::Down);
        world.run_for(time);
        world.set_health("n1", "web", Health::Up);
        world.run_for(mins(4));
    };

    for_seeds(4, |seed| {
        for nodes in [1, 2] {
            let mut world = cluster(seed, nodes);
            fails_for(&mut world, mins(1));
            world.set_clock("n1", 3600);
            world.run_for(mins(1));
            world.crash(&format!("n{nodes}"), Down::Process);
            world.start_all_within(Duration::ZERO);
            world.run_for(mins(2));
            fails_for(&mut world, mins(2));
            world.set_clock("n1", 0);
            fails_for(&mut world, mins(3));

            let told = world.agreed();
            told.has(&[1, 2, 3].map(|minutes| ("n1", "down", mins(minutes))));
            world.run_for(hours(1));
            assert_eq!(world.agreed(), told);
        }
    });
}

#[test]
fn a_full_disk_loses_nothing_and_shows_in_status() {
    let mut world = cluster(first_seed(), 1);
    world.nodes[0].disk.broken = true;
    world.set_health("n1", "web", Health::Down);
    world.run_for(mins(15));
    let is_reported =
        |world: &mut World| world.ask(0, r#"{"cmd":"status"}"#).to_string().contains("history of uptime");
    assert!(is_reported(&mut world));
    world.set_health("n1", "web", Health::Up);
    world.run_for(mins(15));
    world.nodes[0].disk.broken = false;
    world.agreed().has(&[("n1", "down", mins(15))]);
    assert!(!is_reported(&mut world));
    assert_eq!(world.count("history-failed"), 1);
}

#[test]
fn an_idle_server_writes_once_in_ten_minutes_and_is_sent_no_rows() {
    let mut world = cluster(first_seed(), 3);
    loses_power(&mut world, "n1", mins(5));
    world.run_for(mins(5));
    world.nodes.iter_mut().for_each(|node| node.disk.history_writes = 0);
    world.run_for(hours(2));
    let writes: Vec<_> = world.nodes.iter().map(|node| node.disk.history_writes).collect();
    assert!(writes.iter().all(|count| (11..=12).contains(count)), "{writes:?}");
    let written = &world.nodes[0].disk.history;
    let hashes = written.hashes(written.until);
    let (peers, now) = world.history(1);
    assert_eq!(peers.answer(&hashes, now), "");
}

/// Goal: the figure is what clients lose that try one address.
/// Method: every second, there are clients with a cached answer of each age.
#[test]
fn the_loss_is_that_of_clients_with_caches_of_all_ages() {
    for_seeds(8, |seed| {
        let mut world = cluster(seed, 3);
        let (mut caches, mut lost) = (VecDeque::from(vec![world.records("web"); TTL as usize]), 0.0);
        for round in 0..9 {
            let (node, length) = (format!("n{}", round % 3 + 1), 60 + world.rng.below(240));
            match round / 3 {
                0 => world.crash(&node, Down::Machine),
                kind => world.set_health(&node, "web", [Health::Down, Health::Wrong][kind - 1]),
            }
            for second in 0..600 {
                if second == length {
                    world.set_health(&node, "web", Health::Up);
                    world.start_all_within(Duration::ZERO);
                }
                world.run_for(secs(1));
                caches.rotate_left(1);
                caches[0] = world.records("web");
                let failing = caches.iter().filter(|cache| second < length && cache.contains(&node));
                lost += failing.map(|cache| 1.0 / cache.len() as f64).sum::<f64>() / f64::from(TTL);
            }
        }
        let told = world.agreed().lost_ms as f64 / 1000.0;
        say(&format!("sim history: clients lost {lost:.0} s, and the servers tell {told:.0} s"));
        assert!((0.9..1.1).contains(&(told / lost)), "{told} s instead of {lost} s");
    });
}

/// Goal: the start of a fault is an estimate that is about right on average, also if a closed port has hurried the check.
/// Method: the simulated handlers change DNS as they end, so the exact loss is known.
#[test]
fn a_fault_is_charged_from_its_start() {
    for (fault, allowed) in
        [(Some(Health::Down), 0.0..2.5), (Some(Health::Wrong), -2.5..2.5), (None, -2.5..2.5)]
    {
        let excess = mean_excess_secs(fault, millis(200));
        say(&format!("sim history, {fault:?}: a fault is charged {excess:.1} s too long"));
        assert!(allowed.contains(&excess), "{fault:?}: {excess}");
    }
}

/// A handler may change DNS early in its run. But picored cannot know when, and a guess could make the figure too good.
/// So with three servers, each second that a handler runs on after its change adds a third of a second to the loss.
#[test]
fn a_fault_is_charged_until_the_handler_ends() {
    let excess = mean_excess_secs(Some(Health::Down), secs(10));
    say(&format!(
        "sim history, a handler of 10 s: a fault is charged {excess:.1} s longer than until its end"
    ));
    assert!((0.0..2.5).contains(&excess), "{excess}");
}

fn mean_excess_secs(fault: Option<Health>, run_time: Duration) -> f64 {
    sample(24).map(|seed| excess_secs(seed, fault, run_time)).sum::<f64>() / 24.0
}

/// By how much the history overstates the time for which a broken server was in DNS. `None` is a power failure.
fn excess_secs(seed: u64, fault: Option<Health>, run_time: Duration) -> f64 {
    let mut world = cluster(seed, 3);
    world.nodes.iter_mut().for_each(|node| node.behaviour = Behaviour::Takes(run_time));
    let pause = world.rng.duration_below(secs(10));
    world.run_for(pause);

    let victim = format!("n{}", seed % 3 + 1);
    let failed_at = world.now;
    match fault {
        Some(health) => world.set_health(&victim, "web", health),
        None => world.crash(&victim, Down::Machine),
    }
    world.expect_within(mins(2), "it is removed", |world| !world.records("web").contains(&victim));
    let in_dns = world.outside.writes.last().expect("the removal").at.since(failed_at);

    world.run_for(mins(2));
    let charged = 3.0 * world.told((seed as usize + 1) % 3).lost_ms as f64 / 1000.0 - f64::from(TTL) / 2.0;
    charged - in_dns.as_secs_f64()
}

/// All other judges of the simulator watch these histories too.
#[test]
fn after_random_faults_all_tell_the_same() {
    for_seeds(24, |seed| {
        let mut world = new(seed, 2 + seed as usize % 5).settled();
        let plot = swarm::draw::mendable(seed, world.nodes.len(), mins(12));
        swarm::faults::play(&mut world, &plot);
        world.names().iter().for_each(|node| world.set_clock(node, 0));
        swarm::comes_to_rest(&mut world);
        world.run_for(hours(1));
        let running: Vec<_> = (0..world.nodes.len()).filter(|&index| world.nodes[index].is_awake()).collect();
        let lost: Vec<_> = running.into_iter().map(|index| world.told(index).lost_ms / 1000).collect();
        // An outage may still last, and the clocks differ by fractions of a second.
        assert!(lost.iter().all(|secs| secs.abs_diff(lost[0]) <= 2), "{}", world.blame(&format!("{lost:?}")));
    });
}
